//! What the [step checks](engine_base::check) of this crate compare with.
//!
//! [`plain`] reads stored versions without any shortcut, and a [`shadow`] notes what a transaction has written and read. Together
//! they tell what each read must return ([`reading`]), and what a commit must carry. The checks of one structure are beside it.

pub(crate) mod plain;
pub(crate) mod reading;
pub(crate) mod shadow;

/// About how many versions or keys a check reads at once. Reads take time, and a node must keep its lead meanwhile.
pub(crate) const WINDOW: usize = 64;

/// Up to [`WINDOW`] items, evenly spread.
pub(crate) fn sample<I: ExactSizeIterator>(items: I) -> impl Iterator<Item = I::Item> {
    let step = items.len() / WINDOW + 1;
    items.step_by(step)
}
