//! Follows the [`Directions`] of one run: counts the passes of probes, and says which fault is due on which node.
//!
//! It starts no task, sets no timer and draws nothing. So until its first fault, a run equals the one without directions.

use std::cell::{Cell, RefCell};

use engine_base::probe::{PROBES, Probe};

use super::{Action, Directions, Target};
use crate::account::{Account, Expectation, Item, ItemKind};

/// A fault without a duration lasts at least so long, even if it comes at the very end. A server takes no longer to shut down.
const SHORTEST_US: u64 = 1_000_000;

#[derive(Default)]
pub struct Director {
    directions: Directions,
    /// One for each fault.
    states: RefCell<Vec<State>>,
    /// The passes of each probe of `reach` before the faults began.
    earlier_passes: RefCell<Vec<u64>>,
    begin_ns: Cell<Option<u64>>,
    is_active: Cell<bool>,
}

#[derive(Clone, Copy)]
enum State {
    /// `known` is the count of the probe at the last look.
    Waiting {
        probe: &'static Probe,
        known: u64,
        passes: u64,
    },
    Due {
        at_ns: u64,
        passer: Option<u8>,
    },
    Struck,
    Missed(&'static str),
}

/// A fault that the system must inject now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strike {
    pub action: Action,
    pub node: u8,
    pub for_us: u64,
    place: usize,
}

fn find(name: &str) -> Option<&'static Probe> {
    PROBES.iter().find(|probe| probe.name == name)
}

fn passes(name: &str) -> u64 {
    find(name).map_or(0, |probe| probe.hits.get())
}

const UNKNOWN: &str = "this version has no such probe";

impl Director {
    pub fn new(directions: &Directions) -> Self {
        let states = vec![State::Missed("the run ended before its faults began"); directions.faults.len()];
        Self { directions: directions.clone(), states: states.into(), ..Self::default() }
    }

    /// From now on, faults may strike. Times and passes count from the first call.
    pub fn begin(&self, now_ns: u64) {
        self.is_active.set(!self.directions.faults.is_empty());
        if self.begin_ns.get().is_some() {
            return;
        }
        self.begin_ns.set(Some(now_ns));
        self.earlier_passes.replace(self.directions.reach.iter().map(|name| passes(name)).collect());
        for (fault, state) in self.directions.faults.iter().zip(self.states.borrow_mut().iter_mut()) {
            *state = match fault.cue.as_ref().map(|cue| find(&cue.probe)) {
                None => State::Due { at_ns: now_ns + u64::from(fault.after_us) * 1_000, passer: None },
                Some(Some(probe)) => State::Waiting { probe, known: probe.hits.get(), passes: 0 },
                Some(None) => State::Missed(UNKNOWN),
            };
        }
    }

    /// No fault strikes until the next [`Director::begin`].
    pub fn pause(&self) {
        self.is_active.set(false);
    }

    /// Until then, the system must let faults come.
    pub fn end_ns(&self) -> u64 {
        self.begin_ns.get().unwrap_or(0) + u64::from(self.directions.duration_us) * 1_000
    }

    /// To be called after a node has worked, because probes are counted for all nodes together. `None` stands for any other code.
    #[inline]
    pub fn note_work(&self, node: Option<u8>, now_ns: u64) {
        if self.directions.faults.is_empty() {
            return;
        }
        for (fault, state) in self.directions.faults.iter().zip(self.states.borrow_mut().iter_mut()) {
            let (State::Waiting { probe, known, passes }, Some(cue)) = (&mut *state, &fault.cue) else { continue };
            let new = probe.hits.get() - std::mem::replace(known, probe.hits.get());
            if self.is_active.get() && (node.is_some() || fault.target != Target::ThatNode) {
                *passes += new;
            }
            if *passes >= cue.pass.max(1).into() {
                *state = State::Due { at_ns: now_ns + u64::from(fault.after_us) * 1_000, passer: node };
            }
        }
    }

    /// The time of the next fault whose probe has been passed, or that needs none. It is in the past if a fault waits for its node.
    pub fn next_ns(&self) -> Option<u64> {
        let time = |state: &State| if let State::Due { at_ns, .. } = state { Some(*at_ns) } else { None };
        self.states.borrow().iter().filter(|_| self.is_active.get()).filter_map(time).min()
    }

    /// Returns the next fault that is due. `find` returns a node for any target but [`Target::ThatNode`]. Without one, the fault waits.
    #[inline]
    pub fn take_due(&self, now_ns: u64, find: &dyn Fn(Target) -> Option<u8>) -> Option<Strike> {
        if !self.is_active.get() {
            return None;
        }
        let mut states = self.states.borrow_mut();
        self.directions.faults.iter().zip(states.iter_mut()).enumerate().find_map(|(place, (fault, state))| {
            let State::Due { at_ns, passer } = *state else { return None };
            let target = Some(fault.target).filter(|_| at_ns <= now_ns)?;
            let node = if target == Target::ThatNode { passer } else { find(target) }?;
            *state = State::Struck;
            let rest_us = (self.end_ns().saturating_sub(now_ns) / 1_000).max(SHORTEST_US);
            let rest_us = if fault.action.lasts() { rest_us } else { SHORTEST_US };
            Some(Strike { action: fault.action, node, for_us: fault.for_us.map_or(rest_us, u64::from), place })
        })
    }

    /// Says that the system has not injected this fault after all.
    pub fn hold_back(&self, strike: Strike, why: &'static str) {
        self.states.borrow_mut()[strike.place] = State::Missed(why);
    }

    /// Each fault and each probe, with whether this run has had it. To be called on the thread of the run.
    pub fn account(&self) -> Account {
        let mut account = Account::default();
        for (fault, state) in self.directions.faults.iter().zip(self.states.borrow().iter()) {
            let count = account.count(Item::new(ItemKind::Fault, &fault.to_string()));
            if fault.is_rare {
                count.expected = Expectation::Rare;
            }
            match state {
                State::Struck => count.succeed(1),
                State::Missed(why) => count.stop(why),
                State::Waiting { passes: 0, .. } => count.explain("its probe was not passed while faults could come"),
                State::Waiting { .. } => count.explain("its probe was not passed often enough"),
                State::Due { .. } => count.explain("the faults ended while it waited for its time or its node"),
            }
        }
        let earlier = self.earlier_passes.borrow();
        for (place, name) in self.directions.reach.iter().enumerate() {
            let count = account.count(Item::new(ItemKind::Probe, name));
            match earlier.get(place) {
                _ if find(name).is_none() => count.stop(UNKNOWN),
                Some(&earlier) if passes(name) > earlier => count.succeed(1),
                _ => count.ran += 1,
            }
        }
        account
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Cue, PlacedFault};
    use super::*;

    const PROBE: &str = "a director's test passes";

    fn pass() {
        engine_base::probe!("a director's test passes");
    }

    #[test]
    fn a_fault_hits_the_node_of_its_pass_and_earlier_passes_do_not_count() {
        let fault = PlacedFault {
            cue: Some(Cue { probe: PROBE.into(), pass: 2 }),
            after_us: 1,
            action: Action::Crash,
            target: Target::ThatNode,
            for_us: Some(5),
            is_rare: false,
        };
        let director = Director::new(&Directions { faults: vec![fault], reach: vec![PROBE.into()], duration_us: 0 });
        pass();
        director.begin(0);
        assert_eq!(director.account().missing().len(), 2);
        for node in [Some(1), None, Some(3)] {
            assert_eq!(director.next_ns(), None);
            pass();
            director.note_work(node, 10);
        }
        let due = |now_ns| director.take_due(now_ns, &|_| None).map(|strike| (strike.node, strike.for_us));
        assert_eq!([due(1_009), due(1_010), due(1_011)], [None, Some((3, 5)), None]);
        assert_eq!(director.account().missing(), [""; 0]);
    }
}
