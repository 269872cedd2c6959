//! Searches for evidence, many of them within one budget.

use super::Options;
use super::decide::search;
use super::model::{Hints, Model};
use super::plan::Call;
use super::search::{Progress, Resume};
use super::unique::{self, Unique};
use crate::budget::Budget;

/// The steps that it takes to prepare one call for a search.
pub(super) const CALL: u64 = 32;

/// The number of steps after which the budget is checked.
const SLICE: u64 = 1 << 18;

pub(super) enum Found {
    /// A legal order, as indices into the history.
    Legal(Vec<usize>),
    /// There is no legal order.
    Illegal,
    /// The budget was spent before it was decided.
    Unknown,
}

/// Lets a search go on until it is decided, has explored `configurations` more, or the budget is spent.
pub(super) fn run<M>(search: &mut (dyn Resume<M> + '_), mut configurations: u64, budget: &mut Budget<'_>) -> Progress {
    let mut progress = Progress::More;
    while progress == Progress::More && configurations > 0 && !budget.is_spent() {
        let (explored, steps) = (search.explored(), search.steps());
        progress = search.run(configurations, SLICE);
        configurations = configurations.saturating_sub(search.explored() - explored);
        budget.spend(search.steps() - steps);
    }
    progress
}

/// Looks for a legal order of the calls.
pub(super) fn order<'a, M: Model + 'a, H: Hints<M> + 'a>(
    model: &M,
    calls: &[Call<'a, M>],
    (options, configurations): (&Options, u64),
    budget: &mut Budget<'_>,
) -> Found {
    budget.spend(CALL * calls.len() as u64);
    if budget.is_spent() {
        return Found::Unknown;
    }
    let special = match options.special.then(|| unique::decide::<M, H>(model, calls)) {
        Some(Unique::Other) => H::shortcut(model, calls),
        decided => decided.unwrap_or(Unique::Other),
    };
    match special {
        Unique::Legal(order) => return Found::Legal(order),
        Unique::Illegal(_) => return Found::Illegal,
        Unique::Other => {}
    }
    let mut search = search::<M, H>(model, calls, options.prunings, options.verify);
    match run(&mut *search, configurations, budget) {
        Progress::Legal => Found::Legal(search.order()),
        Progress::Illegal => Found::Illegal,
        Progress::More => Found::Unknown,
    }
}
