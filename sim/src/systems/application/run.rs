//! Plays a scenario: the setup, then the story under the faults, and then the rules.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use scenarios::file::export::Failure;
use scenarios::file::{Objection, ObjectionKind, real};
use scenarios::{Client as _, Recorder};
use sim_core::account::{Account, Vacuity};
use sim_core::verdict::{Finding, Verdict};
use sim_core::{Played, Purpose, System as _};
use sim_servers::stage::{self, PATIENCE, Stage};

use super::client::Visitor;
use super::{Application, Scenario};

/// What the clients have done, and what their rules say.
struct Judged {
    outcome: Verdict,
    account: Account,
    /// What a script of the failure needs: the statements, and the rows of `sim.told`.
    statements: Statements,
}

type Statements = (scenarios::file::interleaving::Interleaving, String);

pub(super) fn play(scenario: &Scenario, purpose: Purpose) -> (Played<()>, Option<Statements>) {
    let own = scenario.clone();
    let (mut played, judged) =
        stage::play(Application::NAME, &scenario.cluster, purpose, async move |stage| run(stage, &own).await);
    let Some(Judged { outcome, account, statements }) = judged else { return (played, None) };
    played.report.outcome = outcome;
    played.report.checks.extend(Some(("your rules".to_owned(), account.checks())).filter(|(_, checks)| *checks > 0));
    played.report.account.extend(account);
    (played, Some(statements))
}

async fn run(stage: Stage<'_>, scenario: &Scenario) -> Result<Judged, Verdict> {
    let (application, story) = (scenario.file.application(), &scenario.story);
    let unanswered = |what: &str, patience: Duration, client: &Visitor<'_>| {
        let message = format!(
            "without faults, {what} has not ended within {} s: its client gets {}",
            patience.as_secs(),
            client.trouble
        );
        Verdict::Liveness(stage.finding("recovery", "unavailable", message))
    };
    let mut owner = Visitor::new(stage, scenario, 0);
    let first = stage
        .within(PATIENCE, set_up(stage, &mut owner, scenario))
        .await
        .ok_or_else(|| unanswered("the setup", PATIENCE, &owner))??;
    // A dump changes the settings of its session.
    drop(owner);

    let (sessions, begin_ns) = (story.sessions(), stage.now_ns());
    let mut recorders: Vec<Recorder> = sessions.iter().map(|_| Recorder::new()).collect();
    let work = sessions.iter().zip(&mut recorders).map(async |(&id, recorder)| {
        let mut turns = story.turns.iter().filter(|turn| turn.session == id);
        real::run_scripts(application, &mut Visitor::new(stage, scenario, id), recorder, |client| {
            turns.next().inspect(|turn| client.begin_turn(turn, begin_ns)).map(|turn| turn.call.clone())
        })
        .await;
    });
    stage.under_faults(join_all(work).map(drop)).await?;
    let mut all = Recorder::new();
    for recorder in recorders {
        all.merge(recorder);
    }

    let (mut judge, mut account) = (Visitor::new(stage, scenario, 0), application.account(&all));
    // The time for the rules grows with the log.
    let patience = PATIENCE * (1 + story.turns.len() as u32 / 50);
    let judged =
        stage.within(patience, real::judge_with_past(application, &mut judge, &all, first, &mut account)).await;
    let outcome =
        match (judged.ok_or_else(|| unanswered("the check of the rules", patience, &judge))?, account.vacuity()) {
            (Err(objection), _) => verdict(stage, scenario, objection),
            (Ok(()), Some(Vacuity { anomaly, message, evidence, .. })) => {
                Verdict::Vacuous(Finding { evidence, ..stage.finding("vacuity", anomaly, message) })
            }
            (Ok(()), None) => Verdict::Pass,
        };
    Ok(Judged { outcome, account, statements: (real::interleaving(&all), real::told(&all)) })
}

/// Returns the position of the log after the setup.
async fn set_up(stage: Stage<'_>, client: &mut Visitor<'_>, scenario: &Scenario) -> Result<u64, Verdict> {
    client.open_session().await;
    for statement in real::setup(scenario.file.application()) {
        if let Err(failure) = client.exchange(statement.sql, Some(statement.data)).await.result {
            let message = format!("{}: the setup fails: {failure}", statement.place);
            return Err(Verdict::Vacuous(stage.finding("vacuity", "failed-setup", message)));
        }
    }
    Ok(real::position(client).await)
}

fn verdict(
    stage: Stage<'_>,
    scenario: &Scenario,
    Objection { kind, name, message, evidence, at_ns, .. }: Objection,
) -> Verdict {
    let finding = stage.finding("", &name, message);
    let mut finding = Finding { evidence, time_us: at_ns.map_or(finding.time_us, |ns| ns / 1_000), ..finding };
    if kind == ObjectionKind::Vacuous {
        return Verdict::Vacuous(Finding { checker: "vacuity".into(), ..finding });
    }
    finding.evidence.push(format!(
        "the default level was {}; on the system `cluster`, the same file also gets a remedy",
        scenario.isolation
    ));
    let checker = if kind == ObjectionKind::Assertion { "assertion" } else { "invariant" };
    Verdict::Rule(Finding { checker: checker.into(), ..finding })
}

/// Plays a scenario, and returns a script that repeats its broken rule on a plain PostgreSQL.
pub(crate) fn script(scenario: &Scenario) -> Option<String> {
    let (played, statements) = play(scenario, Purpose::Verdict);
    let (Verdict::Rule(finding), (run, told)) = (played.report.outcome, statements?) else { return None };
    let invariant = (finding.checker == "invariant").then_some(&*finding.anomaly);
    Some(scenario.file.script(&Failure::new(&run, Some(scenario.isolation), &told, invariant, &finding.message)))
}
