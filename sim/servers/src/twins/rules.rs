//! The differences between twins that are tolerated, each with a name and its reason. A sweep counts them among its faults.

use std::collections::BTreeMap;

use engine::sql::SqlState;
use sql_programs::{Answer, Answers, Kind, Step};

use super::host::Host;
use super::play::Expected;
use super::scenario::Line;
use crate::mixed::{Cause, causes_of};

pub(super) enum Then {
    /// The twins still have the same state.
    GoesOn,
    Ends,
    /// The program ends, and the session's COMMIT must fail.
    MustNotCommit,
}

pub(super) struct Rule {
    pub name: &'static str,
    pub reason: &'static str,
    pub then: Then,
    applies: fn(&Case<'_>) -> bool,
}

/// A difference with its circumstances.
pub(super) struct Case<'a> {
    pub host: &'a Host,
    /// The program so far, and what the plain twin has done. The difference came with the last step.
    pub lines: &'a [Line],
    pub expected: &'a [Expected],
    /// Those of the cluster.
    pub answers: &'a Answers,
    pub session: usize,
    pub kind: &'a Kind,
    pub was_cancelled: bool,
    pub sequences: &'a Sequences,
    /// All notifications of the session, on the cluster and on the plain twin.
    pub heard: &'a [Vec<String>; 2],
}

/// Follows which nodes have drawn from each sequence, by its last values on the plain twin.
#[derive(Default)]
pub(super) struct Sequences {
    leftovers: Vec<String>,
    /// The machine that has the latest block of each sequence.
    holders: BTreeMap<String, u8>,
    /// Whether a node has drawn from a sequence of which another one had a block.
    have_diverged: bool,
}

impl Sequences {
    pub fn follow(&mut self, host: &Host, step: &Step, Expected { answers, leftovers }: &Expected) {
        let Some(leftovers) = leftovers else { return };
        let changed = leftovers.iter().filter(|row| !self.leftovers.contains(row));
        for (name, value) in changed.filter_map(|row| row.split_once(", ")) {
            let only_sets = step.text.starts_with("SELECT setval(") && step.text.matches('(').count() == 1;
            if value == "NULL)" || only_sets {
                self.holders.remove(name);
                continue;
            }
            for (_, gateway) in answers.iter().zip(&host.gateways).filter(|(answer, _)| **answer != Answer::Idle) {
                let earlier = self.holders.insert(name.to_owned(), gateway.number);
                self.have_diverged |= earlier.is_some_and(|earlier| earlier != gateway.number);
            }
        }
        self.leftovers.clone_from(leftovers);
    }
}

impl Case<'_> {
    fn ours(&self) -> &Answer {
        &self.answers[self.session]
    }

    fn plain(&self) -> &Answer {
        &self.expected[self.expected.len() - 1].answers[self.session]
    }

    fn ours_is(&self, codes: &[&str]) -> bool {
        self.ours().code().is_some_and(|code| codes.contains(&code))
    }

    fn program_has(&self, words: &str) -> bool {
        self.lines.iter().any(|line| words.split('|').any(|word| line.step().text.contains(word)))
    }

    /// The statement that has got the different answers.
    fn statement(&self) -> String {
        let was_sent = |at: usize| at == 0 || self.expected[at - 1].answers[self.session] != Answer::Waits;
        let mut steps = self.lines.iter().map(Line::step).enumerate();
        steps
            .rfind(|(at, step)| step.session == self.session && was_sent(*at))
            .map(|(_, step)| step.text)
            .unwrap_or_default()
    }

    fn has_met(&self, cause: Cause) -> bool {
        self.host.world.causes.was_at_work(cause, 0, &[])
    }

    fn gateway_leads(&self) -> bool {
        let latest = self.host.world.members().iter().map(|machine| machine.led_at.get()).max();
        latest == Some(self.host.gateways[self.session].led_at.get())
    }

    fn waiters_before(&self) -> usize {
        let before = self.expected.iter().nth_back(1);
        before.map_or(0, |before| before.answers.iter().filter(|answer| **answer == Answer::Waits).count())
    }
}

/// Whether a line of a reply is the tag of a statement that changes something.
fn is_write(line: &str) -> bool {
    let tags = ["INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE", "CREATE", "ALTER", "DROP", "GRANT", "REVOKE"];
    tags.iter().any(|tag| line.starts_with(tag))
}

fn has_escalated() -> bool {
    engine::probe::counts().contains_key("a lock was escalated to all rows of its table")
}

const fn ends(name: &'static str, reason: &'static str, applies: fn(&Case<'_>) -> bool) -> Rule {
    Rule { name, reason, then: Then::Ends, applies }
}

static RULES: &[Rule] = &[
    ends("cancelled", "The statement was cancelled.", |case| case.was_cancelled && case.ours_is(&["57014"])),
    ends("too-many-steps", "The plan decides how soon a statement reaches the limit on its steps.", |case| {
        let errors = [case.ours(), case.plain()].map(|answer| answer.reply()?.error.as_ref());
        errors.into_iter().flatten().any(|error| error.code == "57014" && error.message.contains("steps"))
    }),
    ends("error-of-a-fault", "A fault can cause this error.", |case| {
        let state = case.ours().code().and_then(SqlState::from_code);
        state.is_some() && causes_of(state).0.iter().any(|cause| case.has_met(*cause))
    }),
    ends("lost-locks", "An outage can end the locks of a transaction, or delay their release.", |case| {
        let is_about_waits = matches!(case.kind, Kind::MissingWait | Kind::NeedlessWait | Kind::Endless);
        let looks_at_locks = case.ours_is(&["55P03"])
            || matches!(case.plain().code(), Some("55P03" | "40P01"))
            || *case.kind == Kind::Results && case.program_has("SKIP LOCKED|pg_try_advisory");
        case.has_met(Cause::Outage) && (is_about_waits || looks_at_locks)
    }),
    Rule {
        name: "late-notification",
        reason: "A notification reaches another node a little later. So can that of a statement whose wait has just ended.",
        then: Then::GoesOn,
        applies: |case| {
            let [ours, plain] = case.heard;
            let has_raced = case.expected.iter().any(|step| step.answers.contains(&Answer::Waits));
            let is_late = (has_raced || case.host.world.members().len() > 1) && plain.starts_with(ours);
            *case.kind == Kind::Notifications && (is_late || has_raced && ours.starts_with(plain))
        },
    },
    ends(
        "query-on-a-follower",
        "Outside of a transaction, a query on a follower waits for no lock on a table.",
        |case| {
            let is_query = case
                .ours()
                .reply()
                .is_some_and(|reply| reply.status == 'I' && !reply.results.iter().any(|line| is_write(line)));
            let asks_for_locks =
                ["FOR UPDATE", "SHARE", "KEY UPDATE", "advisory"].iter().any(|words| case.statement().contains(words));
            *case.kind == Kind::MissingWait && is_query && !asks_for_locks && !case.gateway_leads()
        },
    ),
    ends(
        "victim-of-a-deadlock",
        "Transactions with the same first snapshot on different gateways have no order of age, so a deadlock may end either.",
        |case| {
            let victim = |answers: &Answers| answers.iter().position(|answer| answer.code() == Some("40P01"));
            let victims = victim(case.answers).zip(victim(&case.expected[case.expected.len() - 1].answers));
            victims.is_some_and(|(ours, plain)| case.host.gateways[ours].number != case.host.gateways[plain].number)
        },
    ),
    ends("race-of-waiters", "One step has ended two waits, and either statement may go first.", |case| {
        case.waiters_before() > 1
    }),
    ends(
        "reads-of-a-plan",
        "The plan decides which ranges a serializable transaction reads, and so which commits conflict with it.",
        |case| {
            let errors = [case.ours(), case.plain()].map(|answer| answer.reply()?.error.as_ref());
            case.program_has("SERIALIZABLE")
                && case.statement().contains("COMMIT")
                && errors.into_iter().flatten().any(|error| error.message.starts_with("what the transaction read"))
        },
    ),
    ends(
        "values-of-a-failed-wait",
        "A statement may draw from a sequence before or after it waits, and then fail.",
        |case| {
            let has_failed = |[before, after]: &[Expected; 2]| {
                before.answers.iter().zip(&after.answers).any(|(before, after)| {
                    *before == Answer::Waits && (after.code().is_some() || *after == Answer::Idle)
                })
            };
            matches!(case.kind, Kind::Results | Kind::RaisedNotices)
                && case.program_has("nextval('s')|serial|IDENTITY")
                && ["val(", "FROM s", "*"].iter().any(|shows_values| case.statement().contains(shows_values))
                && case.expected.array_windows().any(has_failed)
        },
    ),
    ends("rows-in-memory", "The rows that a recursive UNION has seen must fit into work_mem.", |case| {
        case.ours_is(&["53200"]) && case.statement().contains("WITH RECURSIVE")
    }),
    ends("order-of-a-join", "The plan decides in which order a join or MERGE meets its rows.", |case| {
        ["USING generate_series", " JOIN "].iter().any(|join| case.statement().contains(join))
            && matches!(case.kind, Kind::RaisedNotices | Kind::Notifications | Kind::Errors([Some(_), Some(_)]))
    }),
    ends(
        "blocks-of-a-sequence",
        "Each node draws from a block of its own, and shows the end of another node's block.",
        |case| {
            let gateway = case.host.gateways[case.session].number;
            let is_elsewhere = case.sequences.holders.values().any(|holder| *holder != gateway);
            case.sequences.have_diverged || is_elsewhere && case.program_has("last_value")
        },
    ),
    ends(
        "truncate-by-deletes",
        "TRUNCATE deletes the rows of a small table, which can conflict, and replaces a large one.",
        |case| {
            let has_conflict = [case.ours(), case.plain()].iter().any(|answer| answer.code() == Some("40001"));
            has_conflict && case.statement().starts_with("TRUNCATE")
        },
    ),
    ends("escalated-lock", "An escalated lock covers rows that its transaction does not need.", |case| {
        let waits_more = *case.kind == Kind::NeedlessWait || case.ours_is(&["55P03", "40P01", "40001"]);
        has_escalated() && waits_more
    }),
    Rule {
        name: "conflict-at-commit",
        reason: "Under an escalated lock, or after TRUNCATE has replaced a table, a write that meets a change since the snapshot fails only at COMMIT.",
        then: Then::MustNotCommit,
        applies: |case| {
            (has_escalated() || case.program_has("TRUNCATE"))
                && case.plain().code() == Some("40001")
                && !case.statement().starts_with("SELECT id, v")
        },
    },
];

/// The first rule that applies. None does to an internal error.
pub(super) fn find(case: &Case<'_>) -> Option<&'static Rule> {
    RULES.iter().find(|rule| !case.ours().code().is_some_and(|code| code.starts_with("XX")) && (rule.applies)(case))
}
