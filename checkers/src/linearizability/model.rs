//! What the search needs of a model, and what a model may declare to make the search faster.

use std::fmt::Debug;
use std::hash::Hash;

use stateright::semantics::SequentialSpec;

use super::{Call, Unique};

/// A sequential object: any stateright [`SequentialSpec`] whose states can be kept and compared.
///
/// The search needs only `PartialEq` and `Hash`, since stateright's own models have no `Eq`. Equal values must hash
/// alike.
pub trait Model:
    SequentialSpec<Op: Clone + Debug + Hash + PartialEq, Ret: Clone + Debug + Hash + PartialEq> + Clone + Hash + PartialEq
{
}

impl<M> Model for M where
    M: SequentialSpec<Op: Clone + Debug + Hash + PartialEq, Ret: Clone + Debug + Hash + PartialEq>
        + Clone
        + Hash
        + PartialEq
{
}

/// The role of an operation in a register with unique writes, see [`Hints::role`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Sets a state that does not depend on the one before, and gives the same answer in all states that reads and
    /// writes can reach.
    Write,
    /// Never changes the state, and gives a different answer in every state.
    Read,
    /// Anything else.
    Other,
}

/// Declarations about a model `M`. All are optional: the defaults declare nothing, and neither does the type `()`. A
/// model of this crate declares itself (`impl Hints<Self>`). For a model of another crate, implement this trait for a
/// type of your own.
///
/// A wrong declaration makes verdicts wrong. With [`Options::verify`](super::Options::verify), the search asserts what
/// it can.
pub trait Hints<M: SequentialSpec> {
    /// Identifies a part of the object; `()` if it has no parts.
    type Key: Clone + Debug + Ord;

    /// The part that `op` is about. If all operations of a history have one, the parts are checked apart. The object
    /// must then be a product: an operation on one part neither changes another part nor depends on it.
    fn key(op: &M::Op) -> Option<Self::Key> {
        let _ = op;
        None
    }

    /// How evidence writes an operation.
    fn op_text(op: &M::Op) -> String
    where
        M::Op: Debug,
    {
        format!("{op:?}")
    }

    /// How evidence writes an answer.
    fn ret_text(ret: &M::Ret) -> String
    where
        M::Ret: Debug,
    {
        format!("{ret:?}")
    }

    /// Whether `op` leaves *every* state unchanged in which it answers `ret`. If `ret` is `None`: every state at all.
    fn read_only(op: &M::Op, ret: Option<&M::Ret>) -> bool {
        let _ = (op, ret);
        false
    }

    /// Whether [`reach`](Self::reach) can exclude answers of `op`.
    fn observer(op: &M::Op) -> bool {
        let _ = op;
        false
    }

    /// Whether `op` may lead to states that [`reach`](Self::reach) does not foresee, but
    /// [`reach_after`](Self::reach_after) does.
    fn reset(op: &M::Op) -> bool {
        let _ = op;
        true
    }

    /// Whether operations without [`reset`](Self::reset)s, or no operation at all, may lead from `state` to one in
    /// which the observer `op` answers `ret`. Only operations of the same [`key`](Self::key) matter.
    fn reach(state: &M, op: &M::Op, ret: &M::Ret) -> bool {
        let _ = (state, op, ret);
        true
    }

    /// Whether operations without further resets, or no operation at all, may lead from any state right after the
    /// [`reset`](Self::reset) `reset` to one in which the observer `op` answers `ret`.
    fn reach_after(reset: &M::Op, op: &M::Op, ret: &M::Ret) -> bool {
        let _ = (reset, op, ret);
        true
    }

    /// The role of `op`, for the decision of registers with unique writes.
    fn role(op: &M::Op, ret: Option<&M::Ret>) -> Role {
        let _ = (op, ret);
        Role::Other
    }

    /// Decides the calls without a search, if the model knows how. Only the models of this crate can declare this.
    #[doc(hidden)]
    fn shortcut(initial: &M, calls: &[Call<'_, M>]) -> Unique {
        let _ = (initial, calls);
        Unique::Other
    }

    /// The approximate size of a state in bytes.
    fn bytes(state: &M) -> usize {
        size_of_val(state)
    }
}

impl<M: SequentialSpec> Hints<M> for () {
    type Key = ();
}
