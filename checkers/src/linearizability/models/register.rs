//! A row as a sequential object: absent, or with one value.

use serde::{Deserialize, Serialize};
use stateright::semantics::SequentialSpec;

use crate::linearizability::model::{Hints, Role};
use crate::linearizability::sources::{Access, unwritten};
use crate::linearizability::{Call, Unique};

/// `Register::default()` is an absent row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register(pub Option<i64>);

/// A request to a [`Register`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Op {
    /// Returns [`Ret::Value`]; all others return [`Ret::Changed`].
    Read,
    /// Sets the value if the row is present, like `UPDATE`.
    Write(i64),
    /// Sets the value if it is `from`.
    CompareAndSet {
        /// The value required.
        from: i64,
        /// The new value.
        to: i64,
    },
    /// Creates the row if it is absent.
    Insert(i64),
    /// Deletes the row if it is present.
    Delete,
}

/// An answer of a [`Register`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ret {
    /// The value, `None` if the row is absent.
    Value(Option<i64>),
    /// Whether the operation's condition held, so that it took effect.
    Changed(bool),
}

impl SequentialSpec for Register {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        let (holds, after) = match *op {
            Op::Read => return Ret::Value(self.0),
            Op::Write(value) => (self.0.is_some(), Some(value)),
            Op::CompareAndSet { from, to } => (self.0 == Some(from), Some(to)),
            Op::Insert(value) => (self.0.is_none(), Some(value)),
            Op::Delete => (self.0.is_some(), None),
        };
        if holds {
            self.0 = after;
        }
        Ret::Changed(holds)
    }
}

impl Hints<Self> for Register {
    type Key = ();

    fn op_text(op: &Op) -> String {
        match op {
            Op::Read => "read".into(),
            Op::Write(value) => format!("write {value}"),
            Op::CompareAndSet { from, to } => format!("change {from} to {to}"),
            Op::Insert(value) => format!("insert {value}"),
            Op::Delete => "delete".into(),
        }
    }

    fn ret_text(ret: &Ret) -> String {
        match ret {
            Ret::Value(Some(value)) => value.to_string(),
            Ret::Value(None) => "nothing".into(),
            Ret::Changed(true) => "a change".into(),
            Ret::Changed(false) => "no change".into(),
        }
    }

    fn shortcut(initial: &Self, calls: &[Call<'_, Self>]) -> Unique {
        unwritten(
            calls,
            |value| *value == initial.0,
            |call| match (call.op, call.ret) {
                (Op::Read, Some(Ret::Value(value))) => Some(Access::Saw(*value)),
                (Op::Read, _) | (_, Some(Ret::Changed(false))) => None,
                (Op::Write(to) | Op::Insert(to) | Op::CompareAndSet { to, .. }, _) => {
                    Some(Access::MayHaveWritten(Some(*to)))
                }
                (Op::Delete, _) => Some(Access::MayHaveWritten(None)),
            },
        )
    }

    fn read_only(op: &Op, ret: Option<&Ret>) -> bool {
        match op {
            Op::Read => true,
            Op::CompareAndSet { from, to } if from == to => true,
            _ => ret == Some(&Ret::Changed(false)),
        }
    }

    fn role(op: &Op, ret: Option<&Ret>) -> Role {
        match op {
            Op::Read => Role::Read,
            // If the outcome is unknown, the effect depends on whether the row is there.
            Op::Write(_) if ret == Some(&Ret::Changed(true)) => Role::Write,
            _ => Role::Other,
        }
    }
}
