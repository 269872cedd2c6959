//! What the sessions of a scenario file do, as data: which script or worker begins when, and what holds it back.
//!
//! A race needs one transaction to overtake another between two statements. So turns begin in rounds, and statements are *held* for
//! far longer than the database takes for them. The holds then decide the order, and it stays when shrinking removes other turns.

use scenarios::file::{Call, ClientFaults, ScenarioFile};
use serde::{Deserialize, Serialize};
use sim_hardware::draw::{Dice, below};

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"a  story");

/// The records of all turns stay in memory.
pub(crate) const MAX_TURNS: usize = 100_000;

/// No turn begins later, and no hold is longer.
const DAY_US: u64 = 86_400_000_000;

/// The sessions connect before the first round.
const FIRST_ROUND_US: u64 = 20_000;

/// How many holds a turn has. Further statements use them again.
const HOLDS_OF_SCRIPT: usize = 6;
const HOLDS_OF_WORKER: usize = 23;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Story {
    /// A session takes its turns in this order.
    pub turns: Vec<Turn>,
    /// Whether a statement pauses after each of the first rows that it writes, so that two statements can take turns. That needs a
    /// server with the [triggers](scenarios::file::export::row_holds) for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub holds_rows: bool,
    /// Whether only the turns are left that its failure needs. Its serial orders are then worth their cost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shrunk: bool,
}

/// A script with its retries, or the whole life of a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Turn {
    /// From 1.
    pub session: u32,
    /// It begins later if its session is still busy.
    pub start_us: u64,
    pub call: Call,
    /// The pause before each statement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holds_us: Vec<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut: Option<Cut>,
}

/// A fault at a statement that commits a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Cut {
    /// Among those of its turn, from 0.
    pub commit: u32,
    /// Whether the database gets the statement, so that only its answer is lost.
    pub is_after: bool,
    /// Without one, the connection is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blow: Option<Blow>,
}

/// What happens to a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Blow {
    /// If true, it is killed, and starts again after this time. Otherwise it stands still for so long, and keeps its connections.
    pub is_kill: bool,
    pub for_us: u64,
}

impl Cut {
    pub fn ends_connection(&self) -> bool {
        self.blow.is_none_or(|blow| blow.is_kill)
    }

    /// What the relay prints at this moment, so that the supervisor strikes the worker. `None` for a lost connection.
    pub fn cue(&self, session: u32) -> Option<String> {
        let deed = if self.blow?.is_kill { "killed" } else { "paused" };
        let moment = if self.is_after { "between a commit and its answer" } else { "before a commit" };
        Some(format!("worker {session} is {deed} {moment}"))
    }

    /// Half of the seeds that may do so strike half of their workers, mostly at their first commits.
    fn draw_blow(seed: u64, worker: u64, faults: ClientFaults) -> Option<Self> {
        let dice = &mut Dice::of([seed, DICE, 2, worker]);
        if !(faults.kill || faults.pause) || below(&mut Dice::of([seed, DICE, 3, 0]), 2) == 0 || below(dice, 2) == 0 {
            return None;
        }
        let is_kill = faults.kill && (below(dice, 3) > 0 || !faults.pause);
        // The longest time outlasts the usual leases and timeouts of 30 seconds.
        let for_us = [1_000, 100_000, 2_000_000, 40_000_000][below(dice, 4) as usize];
        let bound = [1, 2, 2, 4, 8][below(dice, 5) as usize];
        Some(Self {
            commit: below(dice, bound) as u32,
            is_after: below(dice, 2) == 0,
            blow: Some(Blow { is_kill, for_us }),
        })
    }
}

/// What a seed may not choose.
pub struct Frame {
    pub sessions: u32,
    pub turns: usize,
    /// The time that the turns should fill. Without it, the rounds follow each other closely.
    pub duration_us: Option<u64>,
    pub faults: ClientFaults,
    pub allows_row_holds: bool,
}

impl Story {
    pub fn draw(file: &ScenarioFile, seed: u64, frame: &Frame) -> Self {
        let dice = &mut Dice::of([seed, DICE, 0, 0]);
        let has_workers = !file.workers().is_empty();
        // Workers take unequal times to start, so their holds must be longer.
        let scales = if has_workers { [2_000, 10_000, 10_000, 50_000] } else { [0, 1_000, 3_000, 10_000] };
        let scale_us = scales[below(dice, 4) as usize];
        let (burst, is_together) = ([1, 1, 2, 4][below(dice, 4) as usize], has_workers || below(dice, 8) > 0);
        let per_round = frame.sessions as usize * burst;
        let busy_us = burst as u64 * (4 * scale_us + 10_000);
        let round_us = frame.duration_us.map_or(busy_us, |us| us / frame.turns.div_ceil(per_round) as u64);
        let cut_percent = match (frame.faults.reset && below(dice, 3) == 0, has_workers) {
            (false, _) => 0,
            (true, false) => 10,
            (true, true) => 40,
        };
        let sessions = || (1..=frame.sessions).cycle().take(frame.turns);
        let turn = |(number, (session, call)): (usize, (u32, Call))| {
            // Each turn has dice of its own, so `--faults` leaves the rest as it is.
            let dice = &mut Dice::of([seed, DICE, 1, number as u64]);
            // Many races need a state that the first commits end, such as an empty table. So the first round is never spread.
            let offset_us =
                if is_together || number < per_round { hold(dice, scale_us) } else { below(dice, round_us.max(1)) };
            let holds = if has_workers { HOLDS_OF_WORKER } else { HOLDS_OF_SCRIPT };
            let holds_us = (0..holds).filter(|_| scale_us > 0).map(|_| hold(dice, scale_us)).collect();
            let cut = Cut {
                commit: below(dice, if has_workers { 4 } else { 1 }) as u32,
                is_after: below(dice, 3) > 0,
                blow: None,
            };
            let start_us = FIRST_ROUND_US + (number / per_round) as u64 * round_us + offset_us;
            let cut = (below(dice, 100) < cut_percent).then_some(cut);
            let blow = || Cut::draw_blow(seed, number as u64, frame.faults).filter(|_| has_workers);
            Turn { session, start_us, call, holds_us, cut: cut.or_else(blow) }
        };
        let turns = sessions().zip(file.draw_calls(seed, sessions())).enumerate().map(turn).collect();
        Self { turns, holds_rows: frame.allows_row_holds && below(dice, 3) == 0, is_shrunk: false }
    }

    /// An error holds the reason.
    pub fn check(&self, file: &ScenarioFile, max_sessions: u32) -> Result<(), String> {
        if !(1..=MAX_TURNS).contains(&self.turns.len()) {
            return Err(format!("a story has 1 to {MAX_TURNS} turns, and not {}", self.turns.len()));
        }
        for Turn { session, start_us, call, holds_us, cut } in &self.turns {
            let blow = cut.and_then(|cut| cut.blow);
            if blow.is_some_and(|blow| blow.for_us > DAY_US || file.workers().is_empty()) {
                return Err(format!("turn {} can have a `blow` only as a worker, and for at most a day", call.serial));
            }
            if !(1..=max_sessions).contains(session) || holds_us.iter().chain([start_us]).any(|us| *us > DAY_US) {
                return Err(format!(
                    "turn {} needs a session from 1 to {max_sessions}, and times within a day",
                    call.serial
                ));
            }
            file.accepts(call)?;
        }
        if !file.workers().is_empty() && self.sessions().len() < self.turns.len() {
            return Err("two workers have the same number".to_owned());
        }
        Ok(())
    }

    /// In ascending order.
    pub fn sessions(&self) -> Vec<u32> {
        let sessions: std::collections::BTreeSet<u32> = self.turns.iter().map(|turn| turn.session).collect();
        sessions.into_iter().collect()
    }

    /// When the last turn is due.
    pub fn end_us(&self) -> u64 {
        self.turns.iter().map(|turn| turn.start_us).max().unwrap_or(0)
    }

    /// Moves all turns, so that the first one begins with the first round.
    #[must_use]
    pub fn without_idle_start(mut self) -> Self {
        let first_us = self.turns.iter().map(|turn| turn.start_us).min().unwrap_or(0);
        for turn in &mut self.turns {
            turn.start_us -= first_us.saturating_sub(FIRST_ROUND_US);
        }
        self
    }

    /// The turns with these serials, beginning in this order and `gap_us` apart. No connection is lost.
    #[must_use]
    pub fn in_order(&self, serials: &[u64], gap_us: u64) -> Self {
        let turn = |(place, serial): (u64, &u64)| {
            let turn = self.turns.iter().find(|turn| turn.call.serial == *serial)?;
            Some(Turn { start_us: FIRST_ROUND_US + place * gap_us, cut: None, ..turn.clone() })
        };
        Self { turns: (0..).zip(serials).filter_map(turn).collect(), holds_rows: self.holds_rows, is_shrunk: false }
    }
}

/// Half of all statements go at once, so that one transaction can do much within a hold of another.
fn hold(dice: &mut Dice, scale_us: u64) -> u64 {
    below(dice, 2) * below(dice, 5) * scale_us / 2
}

/// How far a session has come within its turn.
pub struct Progress<'a> {
    pub turn: &'a Turn,
    statements: usize,
    commits: u32,
}

impl<'a> Progress<'a> {
    pub fn of(turn: &'a Turn) -> Self {
        Self { turn, statements: 0, commits: 0 }
    }

    /// Counts a statement. Returns for how many microseconds it is held, and how its connection is lost.
    pub fn count(&mut self, commits: bool) -> (u64, Option<Cut>) {
        let Turn { holds_us, cut, .. } = self.turn;
        let hold_us = self.statements.checked_rem(holds_us.len()).map_or(0, |place| holds_us[place]);
        let cut = cut.filter(|cut| commits && cut.commit == self.commits);
        self.statements += 1;
        self.commits += u32::from(commits);
        (hold_us, cut)
    }
}
