//! Reads of the past: AS OF SYSTEM TIME.
//!
//! Each commit carries its gateway's [time](super::clocks). Applying it raises that to the previous commit's time if need
//! be, so times never decrease along the log, whatever the clocks do. The state as of a time before the last commit's
//! is therefore final, and the same on every replica.
//!
//! As of a later time, a commit with an earlier one may still be on its way. The gateway then puts the requested time
//! itself into the log, and waits until the log has passed it. (`CockroachDB` solves this with closed timestamps, which
//! its leaders publish all the time; here one is made on demand.)

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Error;
use super::command::Command;
use super::machine::Machine;
use super::proposals::Proposals;
use super::reads::Waiter;
use crate::mvcc::{Era, Store, Time, Version};
use crate::sql::{self, AsOf, Failure, SqlState};
use crate::storage::Storage;

/// The times that the log must pass before requests can read the past before them.
#[derive(Default)]
pub(super) struct Times(BTreeMap<Time, Passing>);

/// A time that was proposed to the log.
struct Passing {
    command: Arc<[u8]>,
    /// The tick at which it was last sent.
    sent: u64,
    waiting: Vec<Waiter>,
}

impl Times {
    pub fn has(&self, waiter: Waiter) -> bool {
        self.0.values().any(|passing| passing.waiting.contains(&waiter))
    }

    pub fn commands(&self) -> impl Iterator<Item = &Arc<[u8]>> {
        self.0.values().map(|passing| &passing.command)
    }

    pub fn under_way(&self) -> usize {
        self.0.len()
    }

    /// Makes a request wait until every later commit has at least this time.
    pub fn wait(&mut self, time: Time, waiter: Waiter, now: u64, proposals: &mut Proposals) -> Result<(), Error> {
        probe!("a read of a time waits for the log to pass it");
        if let Some(passing) = self.0.get_mut(&time) {
            passing.waiting.push(waiter);
            return Ok(());
        }
        let command = Command::Advance { time }.encode().map_err(crate::storage::Error::from)?;
        proposals.send(Arc::clone(&command));
        self.0.insert(time, Passing { command, sent: now, waiting: vec![waiter] });
        Ok(())
    }

    pub fn send_again(&mut self, now: u64, is_late: impl Fn(u64) -> bool, proposals: &mut Proposals) {
        for passing in self.0.values_mut().filter(|passing| is_late(passing.sent)) {
            probe!("a time was sent to the log again");
            passing.sent = now;
            proposals.send(Arc::clone(&passing.command));
        }
    }

    /// Takes requests that waited for a time which the log has passed. `time` is that of the last commit.
    pub fn take_passed(&mut self, time: Time) -> Option<Vec<Waiter>> {
        let passed = self.0.first_entry().filter(|entry| *entry.key() <= time)?;
        Some(passed.remove().waiting)
    }
}

/// What a gateway knows about its time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    Checked,
    /// Half of the clocks show another time.
    Disputed,
}

/// The log position that an AS OF clause names.
pub(super) enum Past {
    At(Version),
    /// Known once the log has passed this time.
    After(Time),
}

/// The time of the store that a request waits for. It stands for the client's time only in this era.
#[derive(Clone, Copy)]
pub(super) struct Awaited {
    pub time: Time,
    pub era: Era,
}

/// Resolves `AS OF` to a log position, or to a time to wait for. `waited` is the time that the request has waited for
/// already, so that a time relative to `now` does not move on while it waits.
pub(super) fn past(
    as_of: AsOf,
    waited: Option<Awaited>,
    now: Option<Time>,
    trust: Trust,
    machine: &Machine,
) -> Result<Past, Failure> {
    let store = machine.store();
    let latest = store.applied();
    if let AsOf::Position(version) = as_of {
        if version > latest {
            let message = format!("position {version} is in the future: the latest is {latest}");
            return Err(sql::Error::new(SqlState::INVALID_PARAMETER_VALUE, message).into());
        }
        return Ok(Past::At(version));
    }
    let time = match waited {
        Some(Awaited { time, era }) if era == store.era() => time,
        Some(_) => return Err(wrong_clock("the clock was set back meanwhile")),
        None => store.era().store_time(as_of.time(now)?),
    };
    match (trust, now) {
        (Trust::Checked, Some(now)) => require_in_era(&store, time, store.time(), now)?,
        (Trust::Disputed, _) => {
            return Err(wrong_clock("the clocks of the nodes disagree, and no majority says which are right"));
        }
        (Trust::Checked, None) => {}
    }
    // Commits at exactly the store's time may still follow, so only earlier times are final.
    Ok(if time < store.time() { Past::At(store.position_at(time)?) } else { Past::After(time) })
}

/// Refuses a time of the store that may not mean what the client means, because a clock was set back. The store's time has
/// `reached` some value, and the clock shows `now`.
pub(crate) fn require_in_era<S: Storage>(
    store: &Store<S>,
    time: Time,
    reached: Time,
    now: Time,
) -> Result<(), Failure> {
    if store.era().successor(reached, now).is_some() {
        let last = AsOf::Time(store.era().clock_time(reached));
        return Err(wrong_clock(&format!("the clock shows {}, but the database has reached {last}", AsOf::Time(now))));
    }
    if store.is_in_era(time, now)? { Ok(()) } else { Err(wrong_clock("the clock was set back since then")) }
}

fn wrong_clock(reason: &str) -> Failure {
    let error =
        sql::Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("cannot read as of this time: {reason}"));
    error.with_hint("use a position instead, and check the clocks").into()
}
