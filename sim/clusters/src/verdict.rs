//! Decides whom a run blames: the database, the scenario file, or the supervisor.
//!
//! A limit of the supervisor comes first, because nothing in such a run can be trusted. A wrong answer comes before a cluster
//! that does not recover, and that before a server that has crashed and come back. A cluster that fails before any fault has
//! tested nothing, and most likely its file is wrong. A server that a refused call has stopped is not to blame, but no
//! refusal excuses a wrong answer.

use checkers::history::Outcome as Answer;
use scenarios::file::interleaving::Statement;
use scenarios::file::slug;
use sim_clients::{Judgement, Symptom, Verdict as Judged};
use sim_core::account::{self, Account};
use sim_core::verdict::{Finding, Verdict};
use sim_supervisor::cluster::{Ending, EventKind, Exit, Outcome, Refusals};

use crate::cluster::{Cluster, name};
use crate::crash::{Unprovoked, begins_panic, reports_exception};
use crate::plan::{FINAL_CLIENT, FIRST_CLIENT};
use crate::race::Statements;
use crate::timeline::{Entry, Timeline, What, printable};
use crate::vacuity::{self, Vacuity};
use crate::{invariants, stacks, workers};

/// About how many entries of the time line a finding quotes.
const QUOTED: usize = 16;

/// A client that got an answer so shortly before the end of the run was still making progress.
const RECENT_US: u64 = 100_000;

type Class = fn(Finding) -> Verdict;

pub(crate) fn of(
    cluster: &Cluster,
    outcome: &Outcome,
    judgement: &Result<Judgement, sim_clients::Error>,
    account: &Account,
    timeline: &Timeline,
    statements: &mut Statements,
) -> Verdict {
    let mut verdict = of_ending(&outcome.ending, judgement, timeline);
    if let Some(vacuity) = account.vacuity()
        && is_explained_by(&verdict, vacuity.anomaly)
    {
        let checker = if workers::of(cluster).is_empty() { "vacuity" } else { "worker" };
        let evidence = vacuity.evidence.iter().map(|line| printable(line)).collect();
        verdict =
            Verdict::Vacuous(Finding { evidence, ..finding(checker, vacuity.anomaly, &vacuity.message, timeline) });
    }
    if matches!(verdict, Verdict::Pass | Verdict::Vacuous(_))
        && let Some(of_worker) = workers::judge(cluster, outcome, &statements.run, timeline)
    {
        (verdict, statements.blamed) = of_worker;
    }
    if verdict.is_pass()
        && let Some(of_command) = invariants::judge(cluster, outcome, timeline)
    {
        (verdict, statements.blamed) =
            (of_command, statements.run.blame(|it| it.statements.iter().any(Statement::is_lost)));
    }
    if let Verdict::Safety(found)
    | Verdict::Rule(found)
    | Verdict::Liveness(found)
    | Verdict::Panic(found)
    | Verdict::Vacuous(found)
    | Verdict::GaveUp(found) = &mut verdict
    {
        let stacks = stacks::evidence(found, outcome);
        found.evidence.extend(stacks);
    }
    if let Verdict::Rule(finding) = &mut verdict {
        let blows = outcome.events.iter().filter_map(|event| match event.kind {
            EventKind::ClientStruck { client, .. } => {
                Some(format!("at {:.6} s, {}", event.time.as_secs_f64(), workers::blow(cluster, client)?))
            }
            _ => None,
        });
        finding.evidence.extend(blows);
        finding.evidence.extend(statements.run.lines(&statements.blamed).iter().map(|line| printable(line)));
        if timeline.entries.iter().any(|entry| matches!(entry.what, What::Fault { .. } | What::Exit { .. })) {
            finding.evidence.extend(events_among_blamed(timeline, "meanwhile:", |_| false));
        }
    }
    match verdict {
        Verdict::Pass => vacuity::of(cluster.promise, &outcome.storage, timeline)
            .map_or(Verdict::Pass, |Vacuity { anomaly, message }| {
                Verdict::Vacuous(finding("faults", anomaly, &message, timeline))
            }),
        failure => with_refusals(failure, &outcome.refusals),
    }
}

/// Whether the vacuity of the account says more than this verdict.
fn is_explained_by(verdict: &Verdict, vacuity: &str) -> bool {
    match verdict {
        Verdict::Pass => true,
        Verdict::Vacuous(found) => found.checker == "history",
        // A final client cannot succeed with a call that the server does not know.
        Verdict::Liveness(found) => found.anomaly == "no-answer" && vacuity == account::Vacuity::REJECTED_CALLS,
        _ => false,
    }
}

fn with_refusals(mut verdict: Verdict, refusals: &Refusals) -> Verdict {
    use Verdict::{GaveUp, Liveness, Panic, Rule, Safety, Vacuous};
    if let Liveness(found) | Panic(found) | Vacuous(found) = &verdict
        && let Some(excuse) = refusals.excuse(found.node.map(|number| usize::from(number) - 1))
    {
        return GaveUp(Finding {
            checker: "supervisor".into(),
            anomaly: "refused-call".into(),
            message: excuse,
            ..found.clone()
        });
    }
    if let Safety(found) | Rule(found) | Liveness(found) | Panic(found) | Vacuous(found) | GaveUp(found) = &mut verdict
    {
        found.evidence.extend(refusals.note());
    }
    verdict
}

fn of_ending(ending: &Ending, judgement: &Result<Judgement, sim_clients::Error>, timeline: &Timeline) -> Verdict {
    let judged = judgement.as_ref().map(|judgement| &judgement.verdict);
    let found = |checker, anomaly: &str, message: &str| finding(checker, anomaly, message, timeline);
    match (ending, judged) {
        (Ending::GaveUp(why), _) => Verdict::GaveUp(found("supervisor", "limit", why)),
        (Ending::Broken { node, assertion }, _) => Verdict::Rule(Finding {
            node: node.map(|node| node as u8 + 1),
            ..found("assertion", &slug(&assertion.message), &assertion.to_string())
        }),
        (_, Ok(Judged::Violated(symptom @ Symptom { checker: "invariant" | "assertion", .. }))) => {
            Verdict::Rule(violation(symptom, timeline))
        }
        (_, Ok(Judged::Violated(symptom))) => {
            let mut found = violation(symptom, timeline);
            found.evidence.extend(events_among_blamed(timeline, "in order of time:", Entry::is_blamed));
            Verdict::Safety(found)
        }
        (Ending::Completed, _) if let Some(crash) = first_crash(timeline) => Verdict::Panic(crash),
        (Ending::Completed, Ok(Judged::Pass)) => Verdict::Pass,
        (Ending::Completed, Ok(Judged::Vacuous(why))) => Verdict::Vacuous(found("history", "nothing-tested", why)),
        (Ending::Completed, Ok(Judged::Undecided(why))) => Verdict::GaveUp(found("history", "undecided", why)),
        (Ending::Completed, Err(why)) => Verdict::GaveUp(found("history", "malformed", &why.to_string())),
        _ => match unfinished(ending, timeline) {
            // A client often fails because its server has.
            Verdict::GaveUp(_) if let Some(crash) = first_crash(timeline) => Verdict::Panic(crash),
            verdict => verdict,
        },
    }
}

/// A finding at the end of the run.
pub(crate) fn finding(checker: &str, anomaly: &str, message: &str, timeline: &Timeline) -> Finding {
    Finding {
        checker: checker.into(),
        anomaly: printable(anomaly),
        message: printable(message),
        event: timeline.entries.len() as u64,
        time_us: timeline.end_us,
        ..Finding::nothing()
    }
}

fn unfinished(ending: &Ending, timeline: &Timeline) -> Verdict {
    let (class, checker, anomaly, node): (Class, _, _, _) = match ending {
        Ending::NeverReady { node, .. } => (Verdict::Vacuous, "start", "never-ready", Some(node)),
        Ending::NoAnswer { client } | Ending::ClientFailed { client, .. } if client == FIRST_CLIENT => {
            (Verdict::Vacuous, "start", "no-answer", None)
        }
        Ending::NotReadyAgain { node, .. } => (Verdict::Liveness, "recovery", "does-not-start", Some(node)),
        Ending::ActionFailed { node, .. } => (Verdict::Liveness, "recovery", "failover-fails", Some(node)),
        Ending::NoAnswer { client } if client == FINAL_CLIENT && is_still_answered(timeline) => {
            (Verdict::GaveUp, "client", "needs-more-patience", None)
        }
        Ending::NoAnswer { client } | Ending::ClientFailed { client, exit: Exit::Code(1) }
            if client == FINAL_CLIENT =>
        {
            (Verdict::Liveness, "recovery", "no-answer", None)
        }
        // A client without timeouts hangs after a power loss, however well the cluster recovers.
        Ending::NoAnswer { .. } => (Verdict::GaveUp, "client", "hangs", None),
        Ending::ClientFailed { .. } => (Verdict::GaveUp, "client", "fails", None),
        _ => (Verdict::GaveUp, "supervisor", "limit", None),
    };
    let is_of_host = |entry: &Entry| entry.node.map(name).as_ref() == node;
    let entries = &timeline.entries;
    let host = entries.iter().find(|entry| is_of_host(entry)).and_then(|entry| entry.node);
    // A server that exits is started again and again, and the last attempt may be cut off.
    let last_exit = entries.iter().rposition(|entry| is_of_host(entry) && matches!(entry.what, What::Exit { .. }));
    let evidence = last_words(&entries[..last_exit.map_or(entries.len(), |last| last + 1)], host);
    let is_news = |line: &&str| !evidence.iter().any(|quoted| quoted.ends_with(&printable(line.trim_start())));
    let mut message = ending.to_string().lines().filter(is_news).collect::<Vec<_>>().join(" ");
    // A sweep shows only the message, and each of its seeds would end in this way.
    if let (Ending::NeverReady { .. }, Some(last)) = (ending, last_exit) {
        let life =
            entries[..last].iter().rev().filter(|entry| is_of_host(entry)).take_while(|it| it.what != What::Start);
        let mut said = life.filter(|entry| entry.what == What::Log && !entry.text.trim().is_empty());
        let is_error = |entry: &&Entry| ["error", "fatal"].iter().any(|word| entry.text.to_lowercase().contains(word));
        message.extend(said.clone().filter(is_error).last().or_else(|| said.next()).map(|it| format!(": {}", it.text)));
    }
    class(Finding { evidence, node: host.map(|node| node as u8 + 1), ..finding(checker, anomaly, &message, timeline) })
}

fn first_crash(timeline: &Timeline) -> Option<Finding> {
    let place = timeline.entries.iter().position(|entry| matches!(entry.what, What::Exit { unprovoked: Some(_) }))?;
    let Entry { at_us, node, text, what } = &timeline.entries[place];
    let (anomaly, why) = match what {
        What::Exit { unprovoked: Some(Unprovoked::Crash) } => ("crash", "its disk had reported no error"),
        _ => ("exit", "no fault gave it a cause; if it may, list the code under `exits` of its [[node]]"),
    };
    Some(Finding {
        evidence: last_words(&timeline.entries[..=place], *node),
        node: node.map(|node| node as u8 + 1),
        event: place as u64 + 1,
        time_us: *at_us,
        ..finding("server", anomaly, &format!("{text}, although {why}"), timeline)
    })
}

/// The end of what a node has printed, or else the clients.
fn last_words(entries: &[Entry], node: Option<usize>) -> Vec<String> {
    let is_said = |entry: &&Entry| entry.node == node && matches!(entry.what, What::Log | What::Exit { .. });
    let said: Vec<&Entry> = entries.iter().filter(is_said).collect();
    let (earlier, last) = said.split_at(said.len().saturating_sub(QUOTED));
    // A stack trace often pushes the reason out of the last lines.
    let life = earlier.iter().rev().take_while(|entry| entry.what == What::Log);
    let reason = life.filter(|entry| begins_panic(&entry.text) || reports_exception(&entry.text)).last();
    let reason = reason.into_iter().flat_map(|entry| [entry.line(), "...".into()]);
    reason.chain(last.iter().map(|entry| entry.line())).collect()
}

fn is_still_answered(timeline: &Timeline) -> bool {
    let mut recent = timeline.entries.iter().rev().take_while(|entry| entry.at_us + RECENT_US >= timeline.end_us);
    recent.any(|entry| matches!(entry.what, What::Operation { answer: Answer::Ok, .. }))
}

/// A finding at the last operation to blame.
fn violation(symptom: &Symptom, timeline: &Timeline) -> Finding {
    let mut found = finding(symptom.checker, &symptom.kind, &symptom.message, timeline);
    found.evidence = symptom.evidence.iter().map(|line| printable(line)).collect();
    let Some(last) = timeline.entries.iter().rposition(Entry::is_blamed) else { return found };
    Finding { event: last as u64 + 1, time_us: timeline.entries[last].at_us, ..found }
}

/// What has happened to the nodes between the first and the last operation to blame, with the operations that `is_listed` chooses.
fn events_among_blamed(timeline: &Timeline, heading: &str, is_listed: fn(&Entry) -> bool) -> Vec<String> {
    let Some(last) = timeline.entries.iter().rposition(Entry::is_blamed) else { return Vec::new() };
    let first_call_us = timeline.entries.iter().filter(|entry| entry.is_blamed()).map(Entry::start_us).min();
    let between = timeline.entries[..=last].iter().skip_while(|entry| Some(entry.at_us) < first_call_us);
    let is_event = |entry: &Entry| !matches!(entry.what, What::Log | What::Operation { .. });
    let mut lines: Vec<String> = between.filter(|entry| is_listed(entry) || is_event(entry)).map(Entry::line).collect();
    if lines.len() > QUOTED {
        lines.splice(QUOTED / 2..lines.len() - QUOTED / 2, ["...".into()]);
    }
    let heading = (!lines.is_empty()).then(|| heading.to_owned());
    heading.into_iter().chain(lines.iter().map(|line| format!("  {line}"))).collect()
}

#[cfg(test)]
mod tests {
    use sim_clients::Promise;

    use super::*;

    #[test]
    fn only_the_faults_of_the_database_count_against_it() {
        let signature = |ending: &Ending, read: &str| {
            let write =
                |id| format!(r#"{{"client":{id},"kind":"write","value":3,"call_ts":0,"return_ts":1,"output":"ok"}}"#);
            let read = format!(r#"{{"client":0,"kind":"read","call_ts":2,"return_ts":3,"output":{read}}}"#);
            let history = [write(0), write(1), write(2), read].join("\n");
            let judge = sim_clients::Judge::new(Promise::Linearizable, Some("register")).unwrap();
            of_ending(ending, &judge.check(history.as_bytes()), &Timeline::default()).signature()
        };
        let down = Ending::NotReadyAgain { node: "n1".into(), why: String::new() };
        let failed = |client: &str, code| Ending::ClientFailed { client: client.into(), exit: Exit::Code(code) };
        for (ending, read, expected) in [
            (&Ending::Completed, "3", "pass"),
            (&Ending::Completed, "null", "safety/"),
            (&Ending::Completed, "]", "gave-up/history/malformed"),
            (&Ending::GaveUp(String::new()), "null", "gave-up/supervisor/limit"),
            (&down, "3", "liveness/recovery/does-not-start"),
            (&down, "null", "safety/"),
            (&failed(FIRST_CLIENT, 1), "3", "vacuous/start/no-answer"),
            (&failed("client 1", 1), "3", "gave-up/client/fails"),
            (&failed(FINAL_CLIENT, 1), "3", "liveness/recovery/no-answer"),
            (&failed(FINAL_CLIENT, 127), "3", "gave-up/client/fails"),
        ] {
            let found = signature(ending, read);
            assert!(found.starts_with(expected), "{ending:?} with {read}: {found}");
        }
    }
}
