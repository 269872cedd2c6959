//! The calls that the supervisor has refused in a run, and what a verdict says about them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Without the calls that libraries probe in nearly every program, unless the program has complained about one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals(pub(crate) BTreeSet<Refusal>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Refusal {
    /// Like `io_uring_setup with ENOSYS`.
    pub call: String,
    pub host: usize,
    /// Whether the program has done no more work after it.
    pub is_fatal: bool,
}

impl Refusals {
    /// Why a failure says nothing against the program, if a refused call has stopped it. `None` stands for any node or client.
    pub fn excuse(&self, node: Option<usize>) -> Option<String> {
        let calls = self.list(|refusal| refusal.is_fatal && node.is_none_or(|node| node == refusal.host))?;
        Some(format!("the supervisor has refused {calls}, and the program found no other way"))
    }

    /// Names all refused calls, for a failure that they do not excuse.
    pub fn note(&self) -> Option<String> {
        self.list(|_| true).map(|calls| format!("the supervisor has refused {calls}"))
    }

    /// Leaves out the calls that were also refused in a run that passed.
    pub(crate) fn without(&self, harmless: &Self) -> Self {
        let is_new = |refusal: &&Refusal| harmless.0.iter().all(|known| known.call != refusal.call);
        Self(self.0.iter().filter(is_new).cloned().collect())
    }

    fn list(&self, is_listed: impl Fn(&Refusal) -> bool) -> Option<String> {
        let mut calls: Vec<_> = self.0.iter().filter(|it| is_listed(it)).map(|it| it.call.as_str()).collect();
        calls.dedup();
        (!calls.is_empty()).then(|| calls.join(" and "))
    }
}
