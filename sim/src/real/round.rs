//! One round: a workload in a fresh schema, the faults beside it, the final read, and the verdict.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::anyhow;
use checkers::history::Outcome;
use checkers::transactions::Level;
use scenarios::file::{self, Application, Objection, ObjectionKind};
use scenarios::{CheckResult, Client as _, ClientProgram, FinalRead, Recorder, Scenario, SetupError, real};
use sim_clients::complete;
use sim_core::account::Account;
use sim_core::verdict::{Finding, Verdict};

use super::client::{Database, LONG_TIMEOUT, RealClient, Session};
use super::counter::Counter;
use super::faults::Faults;
use super::pace::Pace;
use super::report::{Counts, Report};
use super::{Halt, PATIENCE, finding};
use sim_core::host::interrupt;
use sim_core::host::stacks;

/// Every other client gives up after this time, so that it leaves a paused node while its statement is still there.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Of a client's thread, in bytes.
const STACK: usize = 8 << 20;

/// How often a round without faults looks whether it is over.
const POLL: Duration = Duration::from_millis(20);

pub(super) struct Round<'a> {
    pub database: &'a Database,
    /// From 1.
    pub number: u32,
    pub scenario: Scenario,
    /// Its timeout is that of the clients that set up and read back.
    pub session: Session,
    /// The timeout of the other clients, if the user has chosen one.
    pub timeout: Option<Duration>,
    pub promised: Level,
    pub rate: u32,
    /// No new fault begins after this time.
    pub length: Duration,
    pub recorder: Recorder,
}

impl<'a> Round<'a> {
    /// Its schema must exist.
    pub fn play(
        &mut self,
        mut faults: Option<&mut Faults<'_>>,
        counter: &mut Counter<'_>,
        report: &mut Report,
    ) -> Result<(), Halt> {
        self.set_up()?;
        let worked = self.work(faults.as_deref_mut(), counter, report);
        let read = worked.and_then(|()| {
            if let Some(faults) = faults {
                faults.cluster.settle()?;
            }
            counter.increment_everywhere()?;
            self.read_finally(report)
        });
        // A wrong answer says more than a cluster that has stopped, so the history is judged in any case.
        let has_finding = matches!(&read, Err(Halt::Verdict(verdict)) if matches!(**verdict, Verdict::Safety(_)));
        if self.scenario.application().is_none() && !has_finding {
            let final_read = read.as_ref().ok().and_then(Option::as_ref);
            for result in real::judge(&self.scenario, &self.recorder, final_read, self.promised) {
                self.note(result, report)?;
            }
        }
        read.map(drop)
    }

    /// A client beside those of the scenario. Each round asks another server first.
    fn helper(&self) -> RealClient<'a> {
        RealClient::new(self.database, scenarios::MAX_CLIENTS + 1 + self.number % 30, self.session.clone())
    }

    fn set_up(&mut self) -> Result<(), Halt> {
        let mut client = self.helper();
        let Some(application) = self.scenario.application() else {
            let (workload, recorder) = (&self.scenario.workload, &mut self.recorder);
            let result = client.patiently(async |client| real::set_up(workload, client, recorder).await);
            return answered("setup", result, &client)?.map_err(|error| match error {
                SetupError::Sql { .. } if !self.database.is_orrery => {
                    anyhow!("the database cannot run {}: {error}. Choose others with --scenario", workload.kind())
                        .into()
                }
                _ => impossible(&error),
            });
        };
        let connected = client.patiently(async |client| client.open_session().await);
        answered("setup", connected, &client)?;
        for statement in file::real::setup(application) {
            let result = client.send_with(statement.sql, Some(statement.data)).result;
            result.map_err(|failure| anyhow!("{}: the setup fails: {failure}", statement.place))?;
        }
        Ok(())
    }

    /// Runs the clients, and the faults beside them. These are healed when it returns.
    fn work(
        &mut self,
        mut faults: Option<&mut Faults<'_>>,
        counter: &mut Counter<'_>,
        report: &mut Report,
    ) -> Result<(), Halt> {
        let clients = self.log_in();
        let (round, pace) = (&*self, &Pace::new(clients.len(), self.rate));
        let (disturbed, recorders, watched) = std::thread::scope(|scope| {
            let spawn = |(program, client)| {
                stacks::spawn(scope, "client", STACK, move || round.run_client(program, client, pace))
            };
            let clients: Vec<_> = round.scenario.clients.iter().zip(clients).map(spawn).collect();
            let watch = |application| stacks::spawn(scope, "watcher", STACK, move || round.watch(application, pace));
            let watcher = round.scenario.application().map(watch);
            let mut disturbed = Ok(());
            while disturbed.is_ok()
                && pace.elapsed() < round.length
                && !interrupt::has_come()
                && !clients.iter().all(std::thread::ScopedJoinHandle::is_finished)
            {
                match &mut faults {
                    Some(faults) => disturbed = faults.episode(pace, counter, report),
                    None => std::thread::sleep(POLL),
                }
            }
            pace.is_over.store(true, Ordering::Relaxed);
            (disturbed, clients.into_iter().map(join).collect::<Vec<_>>(), watcher.map(join))
        });
        let mut counts = Counts { rounds: 1, ..Counts::default() };
        let is_file = self.scenario.application().is_some();
        for recorder in recorders {
            for transaction in recorder.history() {
                *match transaction.outcome {
                    Outcome::Ok if is_file || transaction.writes() => &mut counts.commits,
                    Outcome::Ok => &mut counts.reads,
                    Outcome::Failed => &mut counts.failed,
                    Outcome::Unknown => &mut counts.unknown,
                } += 1;
            }
            self.recorder.merge(recorder);
        }
        report.add_round(self.scenario.name(), &counts);
        if let Some(watched) = watched {
            report.add_account(&watched.map_err(objected)?);
        }
        disturbed
    }

    /// A login can take long, so it comes before the time of the round.
    fn log_in(&self) -> Vec<RealClient<'a>> {
        let log_in = |&ClientProgram { id, .. }| {
            let timeout = self.timeout.unwrap_or(if id % 2 == 0 { SHORT_TIMEOUT } else { LONG_TIMEOUT });
            let mut client = RealClient::new(self.database, id, Session { timeout, ..self.session.clone() });
            // Its first operation tries again, and records the failure.
            _ = client.connect();
            client
        };
        self.scenario.clients.iter().map(log_in).collect()
    }

    fn run_client(&self, program: &ClientProgram, client: RealClient<'_>, pace: &Pace) -> Recorder {
        let mut client = client.until(&pace.is_over);
        let mut recorder = Recorder::new();
        complete(real::run_client(&self.scenario, program, &mut client, &mut recorder, |step| pace.turn(step)));
        recorder
    }

    /// Evaluates the invariants in each burst.
    fn watch(&self, application: &Application, pace: &Pace) -> Result<Account, Objection> {
        let (mut client, mut account) = (self.helper().until(&pace.is_over), Account::default());
        while !pace.is_over.load(Ordering::Relaxed) {
            complete(file::real::watch(application, &mut client, &mut account)).transpose()?;
            pace.await_burst();
        }
        Ok(account)
    }

    /// A scenario file has no final read: its rules are judged here.
    fn read_finally(&mut self, report: &mut Report) -> Result<Option<FinalRead>, Halt> {
        let (mut client, recorder) = (self.helper(), &mut self.recorder);
        if let Some(application) = self.scenario.application() {
            let mut account = application.account(recorder);
            let judged =
                client.patiently(async |client| file::real::judge(application, client, recorder, &mut account).await);
            answered("final-read", judged, &client)?.map_err(objected)?;
            report.add_account(&account);
            return Ok(None);
        }
        let workload = &self.scenario.workload;
        let read = client.patiently(async |client| real::read_finally(workload, client, recorder).await);
        answered("final-read", read, &client)?.map(Some).map_err(|error| impossible(&error))
    }

    fn note(&self, result: CheckResult, report: &mut Report) -> Result<(), Halt> {
        let CheckResult { checker, verdict, comparisons, operations } = result;
        report.compare(checker, comparisons);
        match verdict {
            scenarios::Verdict::Pass => {}
            scenarios::Verdict::GaveUp { reason } => {
                report.gave_up.push(format!("{checker} in round {} ({}): {reason}", self.number, self.scenario.name()));
            }
            scenarios::Verdict::Fail { anomaly, mut evidence } => {
                let (message, operations) = (evidence.remove(0), self.recorder.ids(&operations));
                return Err(
                    Verdict::Safety(Finding { evidence, operations, ..finding(checker, &anomaly, message) }).into()
                );
            }
        }
        Ok(())
    }
}

fn join<T>(thread: std::thread::ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn answered<T>(phase: &str, result: Option<T>, client: &RealClient<'_>) -> Result<T, Halt> {
    result.ok_or_else(|| {
        let message = format!("the database has not answered within {PATIENCE:?}; the last try: {}", client.trouble);
        Verdict::Liveness(finding(phase, "no-answer", message)).into()
    })
}

fn impossible(error: &SetupError) -> Halt {
    Verdict::Safety(finding("answers", "impossible-answer", error.to_string())).into()
}

fn objected(Objection { kind, name, message, evidence, operations, .. }: Objection) -> Halt {
    let found = |checker| Finding { evidence, operations, ..finding(checker, &name, message) };
    match kind {
        ObjectionKind::Vacuous => Verdict::Vacuous(found("scripts")),
        ObjectionKind::Assertion => Verdict::Rule(found("assertion")),
        _ => Verdict::Rule(found("invariant")),
    }
    .into()
}
