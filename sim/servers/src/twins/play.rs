//! Plays a program on the plain twin, and then compares the cluster's answers with those.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use madsim::time::sleep;
use sim_core::verdict::{Finding, Verdict};
use sim_core::{Played, Purpose, System as _};
use sql_programs::{Answer, Answers, Error, Kind, SESSIONS, Server, Step, differences, letter};

use super::host::Host;
use super::rules::{self, Case, Sequences, Then};
use super::{Scenario, Twins, costs};
use crate::environment::Interleaving;
use crate::machines::World;
use crate::mixed::Cause;
use crate::{direction, run};
use sim_core::event::{Outcome, What};

/// A lock is released by a message, so a statement can seem to wait for a moment. So many seconds later, it really waits.
const SECONDS_TO_WAKE: u64 = 3;

/// What the plain twin has done in one step.
pub(super) struct Expected {
    pub answers: Answers,
    /// The values of the sequences afterwards, if the sessions have several gateways.
    pub leftovers: Option<Vec<String>>,
}

pub(super) fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
    let (plain, own) = (with_streams(scenario.cluster.plain()), scenario.clone());
    let (first, expected) = run::play(Twins::NAME, &plain, purpose, async move |world| transcribe(world, &own).await);
    let Some(expected) = expected else { return first };
    let cluster =
        if scenario.is_frugal { costs::frugal(&scenario.cluster) } else { with_streams(scenario.cluster.clone()) };
    let own = scenario.clone();
    let (mut second, _) =
        run::play(Twins::NAME, &cluster, purpose, async move |world| Box::pin(compare(world, &own, &expected)).await);
    second.report.cpu_us += first.report.cpu_us;
    second
}

/// Only an interleaved job passes its rows on as they come, as a real server's does. Otherwise `work_mem` would limit each result.
fn with_streams(mut cluster: crate::Scenario) -> crate::Scenario {
    cluster.environment.jobs.get_or_insert(Interleaving { held_ppm: 0 });
    cluster
}

async fn start(world: &Rc<World>, scenario: &Scenario) -> Result<(Host, Server<Host>), Verdict> {
    run::found(world).await?;
    run::grow(world).await?;
    let members = world.members();
    let gateways = scenario.gateways.map(|gateway| Rc::clone(&members[usize::from(gateway) % members.len()]));
    let host = Host { world: Rc::clone(world), gateways };
    let connect = async {
        let mut server = Server::connect(host.clone()).await?;
        server.prepare().await.map(|()| server)
    };
    let server = connect.await.map_err(|error| broken(world, "the setup", &error))?;
    Ok((host, server))
}

fn broken(world: &World, what: &str, error: &Error) -> Verdict {
    world.violation(Verdict::Safety, "twins", "no-answer", format!("nothing explains the failure of {what}: {error}"))
}

fn tell(world: &World, step: &Step, answers: &Answers) {
    let client = |session: usize| session as u32 + 1;
    let text = format!("(session {}) sends {}", letter(step.session), step.text);
    world.record.event(None, What::Request { client: client(step.session), text });
    for (session, answer) in answers.iter().enumerate().filter(|(_, answer)| **answer != Answer::Idle) {
        let outcome = if answer.code().is_some() { Outcome::Failed } else { Outcome::Ok };
        world.record.event(None, What::answer(client(session), outcome, format!("gets {:.300}", answer.to_string())));
    }
}

async fn transcribe(world: &Rc<World>, scenario: &Scenario) -> Result<Vec<Expected>, Verdict> {
    world.record.note("the plain twin begins".into());
    let (_, mut server) = start(world, scenario).await?;
    let is_spread = scenario.cluster.nodes > 1;
    let mut expected = Vec::new();
    for step in scenario.program.iter().map(super::scenario::Line::step) {
        let answers = server.play(&step).await.map_err(|error| broken(world, &step.text, &error))?;
        tell(world, &step, &answers);
        let is_grave =
            |answer: &&Answer| **answer == Answer::Endless || answer.code().is_some_and(|code| code.starts_with("XX"));
        if let Some(answer) = answers.iter().find(is_grave) {
            let message = format!("on the plain twin, {} {answer}", step.text);
            return Err(world.violation(Verdict::Safety, "twins", "plain-fails", message));
        }
        let leftovers = if is_spread { server.leftovers().await } else { Ok(None) };
        expected
            .push(Expected { answers, leftovers: leftovers.map_err(|error| broken(world, "the observer", &error))? });
    }
    Ok(expected)
}

async fn compare(world: &Rc<World>, scenario: &Scenario, expected: &[Expected]) -> Result<(), Verdict> {
    let (host, server) = start(world, scenario).await?;
    let mut comparison =
        Comparison { scenario, host, server, heard: Default::default(), sequences: Sequences::default() };
    let program = std::pin::pin!(comparison.run(expected));
    // The faults that have not begun when the program ends would meet nothing.
    match select(program, std::pin::pin!(direction::during(world, run::disturb(world)))).await {
        Either::Left((result, _)) => result,
        Either::Right(((), program)) => {
            // Jobs and chores are held no longer than the faults last, so that each statement can be required to end.
            world.is_disturbed.set(false);
            program.await
        }
    }
}

struct Comparison<'a> {
    scenario: &'a Scenario,
    host: Host,
    server: Server<Host>,
    /// The notifications of each session so far, on the cluster and on the plain twin.
    heard: [[Vec<String>; 2]; SESSIONS],
    sequences: Sequences,
}

impl Comparison<'_> {
    async fn run(&mut self, expected: &[Expected]) -> Result<(), Verdict> {
        let world = &Rc::clone(&self.host.world);
        for (at, line) in self.scenario.program.iter().enumerate() {
            let step = line.step();
            let (answers, was_cancelled) = match line.cancellation {
                Some(cancellation) => cancellation.play(&self.host, &mut self.server, &step).await?,
                None => (self.server.play(&step).await, false),
            };
            let answers = match self.await_wakes(answers, &expected[at].answers).await {
                Ok(answers) => answers,
                Err(error) if world.causes.was_at_work(Cause::Outage, 0, &[]) => {
                    world.record.note(format!("an outage ends the program: {error}"));
                    world.record.count_fault("tolerated: lost-connection");
                    return Ok(());
                }
                Err(error) => return Err(broken(world, &step.text, &error)),
            };
            tell(world, &step, &answers);
            self.sequences.follow(&self.host, &step, &expected[at]);
            if self.scenario.is_frugal {
                costs::judge(world, &step.text)?;
            }
            if !self.judge(&expected[..=at], &answers, was_cancelled).await? {
                break;
            }
        }
        Ok(())
    }

    async fn await_wakes(&mut self, answers: Result<Answers, Error>, expected: &Answers) -> Result<Answers, Error> {
        let mut answers = answers?;
        for _ in 0..10 * SECONDS_TO_WAKE {
            if !answers.iter().zip(expected).any(|(ours, plain)| *ours == Answer::Waits && *plain != Answer::Waits) {
                break;
            }
            sleep(Duration::from_millis(100)).await;
            self.server.look_again(&mut answers).await?;
        }
        Ok(answers)
    }

    /// Judges the last step. Returns whether the twins still have the same state.
    async fn judge(&mut self, expected: &[Expected], answers: &Answers, was_cancelled: bool) -> Result<bool, Verdict> {
        let (world, lines) = (&self.host.world, &self.scenario.program[..expected.len()]);
        let plain = &expected.last().expect("a step was played").answers;
        world.record.compared("twins", 1);
        let (mut unexplained, mut doomed) = (None, None);
        for session in 0..SESSIONS {
            let both = [&answers[session], &plain[session]];
            for (heard, reply) in self.heard[session].iter_mut().zip(both.map(Answer::reply)) {
                heard.extend(reply.iter().flat_map(|reply| reply.notifications.iter().cloned()));
            }
            let counts = &mut *world.record.counts();
            match both[0].reply().map(|reply| reply.error.is_none()) {
                Some(true) => counts.committed += 1,
                Some(false) => counts.failed += 1,
                None => {}
            }
        }
        for session in 0..SESSIONS {
            let both = [&answers[session], &plain[session]];
            for kind in differences(both) {
                let (sequences, heard) = (&self.sequences, &self.heard[session]);
                let case = Case {
                    host: &self.host,
                    lines,
                    expected,
                    answers,
                    session,
                    kind: &kind,
                    was_cancelled,
                    sequences,
                    heard,
                };
                let Some(rule) = rules::find(&case) else {
                    unexplained.get_or_insert((session, kind));
                    continue;
                };
                world.record.note(format!("tolerated by the rule {}: {}", rule.name, rule.reason));
                world.record.count_fault(&format!("tolerated: {}", rule.name));
                match rule.then {
                    Then::GoesOn => {}
                    Then::Ends => return Ok(false),
                    // A fault of a later session can still explain it, if that has failed the conflicting commit.
                    Then::MustNotCommit => doomed = Some(session),
                }
            }
        }
        if let Some(session) = doomed {
            return self.require_conflict(session).await.map(|()| false);
        }
        let Some((session, kind)) = unexplained else { return Ok(true) };
        let message = format!("session {} gets {kind}, after {}", letter(session), lines[lines.len() - 1].step().text);
        world.record.note(format!("found: {message}"));
        let evidence = [("cluster:", answers), ("plain:  ", plain)]
            .map(|(twin, all)| format!("{twin} {:.600}", all[session].to_string()));
        Err(Verdict::Safety(Finding {
            evidence: evidence.into(),
            ..world.record.finding("twins", anomaly(&kind), message)
        }))
    }

    async fn require_conflict(&mut self, session: usize) -> Result<(), Verdict> {
        // A transaction without writes may always commit, because it takes its place in the order at its snapshot.
        let step = Step { session, text: "INSERT INTO dp.log VALUES ('written'); COMMIT".into() };
        let answers = self.server.play(&step).await;
        let reply = answers.as_ref().ok().and_then(|answers| answers[session].reply());
        if reply.is_some_and(|reply| reply.results.last().is_some_and(|tag| tag == "COMMIT")) {
            let message = format!(
                "session {} has committed a transaction that has a conflict on the plain twin",
                letter(session)
            );
            return Err(self.host.world.violation(Verdict::Safety, "twins", "missed-conflict", message));
        }
        Ok(())
    }
}

fn anomaly(kind: &Kind) -> &'static str {
    match kind {
        Kind::Endless => "endless",
        Kind::NeedlessWait => "needless-wait",
        Kind::MissingWait => "missing-wait",
        Kind::Errors(_) => "other-error",
        Kind::Results | Kind::Leftovers | Kind::TransactionStatus => "other-result",
        Kind::RaisedNotices | Kind::OwnNotices => "other-notices",
        Kind::Notifications => "other-notifications",
    }
}
