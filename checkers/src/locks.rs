//! Checks the content of a lock table between two steps: no two holders conflict, each waiter has a reason to wait, and no
//! waiters form a cycle.
//!
//! The checker works out who waits for whom by itself, from PostgreSQL's table of conflicts. It does not know the order of
//! the queue, so any conflicting waiter counts as a reason if that one has a reason too.

use std::collections::{BTreeMap, BTreeSet};

use crate::Violation;

/// A lock that an owner holds, or waits for.
#[derive(Clone, Debug)]
pub struct Lock<'a> {
    /// The gateway, and the client.
    pub owner: (u64, u64),
    /// The locked key, or the first key of a range.
    pub key: &'a [u8],
    /// The first key behind a range. `None` for one key.
    pub end: Option<&'a [u8]>,
    /// From 0 for ACCESS SHARE to 7 for ACCESS EXCLUSIVE.
    pub mode: u8,
    /// False while its owner waits for it.
    pub is_granted: bool,
}

impl Lock<'_> {
    fn conflicts_with(&self, other: &Self) -> bool {
        let covers = |a: &Self, b: &Self| a.end.map_or(a.key == b.key, |end| (a.key..end).contains(&b.key));
        // The table is a triangle, with three exceptions around SHARE.
        let modes = match (self.mode.min(other.mode), self.mode.max(other.mode)) {
            (4, 4) => false,
            (2, 4) | (3, 3) => true,
            (weak, strong) => weak + strong >= 7,
        };
        modes && self.owner != other.owner && (covers(self, other) || covers(other, self))
    }
}

/// Checks all entries that a lock table has at one moment.
pub fn check(locks: &[Lock<'_>]) -> Result<(), Violation> {
    let fail = |anomaly: &str, message| {
        Err(Violation {
            checker: "locks",
            anomaly: anomaly.to_owned(),
            message,
            evidence: Vec::new(),
            at: None,
            operations: Vec::new(),
        })
    };
    // For each waiter: the holders that it waits for, and the waiters that it may be behind.
    let mut waiters: BTreeMap<_, [BTreeSet<_>; 2]> = BTreeMap::new();
    for lock in locks {
        let mut others = locks.iter().filter(|other| lock.conflicts_with(other));
        if !lock.is_granted {
            let reasons = waiters.entry(lock.owner).or_default();
            others.for_each(|other| _ = reasons[usize::from(!other.is_granted)].insert(other.owner));
        } else if let Some(other) = others.find(|other| other.is_granted) {
            return fail(
                "two-holders",
                format!("clients {} and {} hold locks that conflict", lock.owner.1, other.owner.1),
            );
        }
    }
    let forgotten = remaining(&waiters, |[holders, ahead], left| holders.is_empty() && ahead.is_subset(left));
    if let Some((_, client)) = forgotten.first() {
        return fail("forgotten-waiter", format!("client {client} waits for a lock that nobody holds"));
    }
    let stuck = remaining(&waiters, |[holders, _], left| !holders.is_disjoint(left));
    if !stuck.is_empty() {
        let clients: Vec<String> = stuck.iter().map(|(_, client)| client.to_string()).collect();
        return fail(
            "undetected-deadlock",
            format!("clients {} wait for each other, and none is aborted", clients.join(", ")),
        );
    }
    Ok(())
}

/// The largest set of waiters in which each one meets a condition about that set.
fn remaining<O: Copy + Ord, R>(waiters: &BTreeMap<O, R>, stays: impl Fn(&R, &BTreeSet<O>) -> bool) -> BTreeSet<O> {
    let mut left: BTreeSet<O> = waiters.keys().copied().collect();
    while let Some(&goes) = left.iter().find(|owner| !stays(&waiters[owner], &left)) {
        left.remove(&goes);
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word has a client, a key, a mode, and `?` for a waiter.
    fn anomaly(table: &str) -> Option<String> {
        let locks = table.split(' ').map(str::as_bytes).map(|word| Lock {
            owner: (0, word[0].into()),
            key: &word[1..2],
            end: None,
            mode: word[2] - b'0',
            is_granted: word.len() == 3,
        });
        check(&locks.collect::<Vec<_>>()).err().map(|violation| violation.anomaly)
    }

    #[test]
    fn only_wrong_tables_are_rejected() {
        for table in ["1a4 2a4", "1a4 1a7", "1a7 2b7", "1a4 2a6? 3a4?", "1a6 2b6 2a6? 3b6?"] {
            assert_eq!(anomaly(table), None, "{table}");
        }
        for (table, expected) in [
            ("1a2 2a4", "two-holders"),
            ("1a4 2a4?", "forgotten-waiter"),
            ("1a6? 2a6?", "forgotten-waiter"),
            ("1a6 2b6 1b6? 2a6?", "undetected-deadlock"),
            ("1a4 2a4 1a6? 2a6?", "undetected-deadlock"),
        ] {
            assert_eq!(anomaly(table).as_deref(), Some(expected), "{table}");
        }
    }
}
