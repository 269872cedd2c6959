//! Checks the lock table of a leader after each turn, and notes who waits for whom.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use checkers::Violation;
use checkers::locks::{self, Lock};
use engine::locks::Entry;
use engine::node::Node;

/// For each session, the sessions that it has waited for.
#[derive(Default)]
pub struct Waits(RefCell<BTreeMap<u64, BTreeSet<u64>>>);

impl Waits {
    pub fn note(&self, node: &Node) {
        for Entry { owner, blockers, .. } in node.locks().iter().filter(|entry| entry.waited_ms.is_some()) {
            self.0.borrow_mut().entry(owner.session).or_default().extend(blockers.iter().map(|it| it.session));
        }
    }

    /// Those since the last call.
    pub fn take(&self, session: u64) -> Vec<u64> {
        self.0.borrow_mut().remove(&session).into_iter().flatten().collect()
    }
}

pub fn check(node: &Node) -> Result<(), Violation> {
    let entries = node.locks();
    // Only the leader's own gateway releases locks without delay. The others are checked when the cluster is at rest.
    let is_gone = |Entry { owner, .. }: &&Entry| {
        node.sessions_of(owner.link).is_some_and(|mut all| !all.any(|one| one == owner.session))
    };
    if let Some(Entry { owner, .. }) = entries.iter().find(is_gone) {
        let message =
            format!("client {} has a lock on node {}, though its session there has ended", owner.session, node.id());
        return Err(Violation {
            checker: "locks",
            anomaly: "lock-without-owner".into(),
            message,
            evidence: Vec::new(),
            at: None,
            operations: Vec::new(),
        });
    }
    if entries.iter().all(|entry| entry.owner == entries[0].owner && entry.waited_ms.is_none()) {
        return Ok(());
    }
    let locks = entries.iter().map(|Entry { owner, lock, waited_ms, .. }| Lock {
        owner: (owner.link, owner.session),
        key: &lock.key,
        end: lock.end.as_deref(),
        mode: lock.mode as u8,
        is_granted: waited_ms.is_none(),
    });
    locks::check(&locks.collect::<Vec<_>>())
}
