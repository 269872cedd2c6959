//! Runs the workload `generated` on an embedded database. Without a cluster and its faults, that is many times as fast.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use engine::Database;
use engine::database::Session;
use engine::sql::types::Value;
use scenarios::{
    Client, Executed, Failure, Overrides, Recorder, Scenario, Verdict, WorkloadKind, judge, run_client, run_final,
    run_setup,
};

/// A client that never waits. It loses the answer to each fifth COMMIT, and every other one of these COMMITs too.
struct Embedded<'a> {
    id: u64,
    database: &'a Database,
    session: Session,
    commits: u64,
}

impl<'a> Embedded<'a> {
    fn new(id: u64, database: &'a Database) -> Self {
        let mut session = database.session();
        session.execute("SET dialect = postgresql").unwrap();
        Self { id, database, session, commits: 0 }
    }
}

impl Client for Embedded<'_> {
    fn id(&self) -> u64 {
        self.id
    }

    fn now(&self) -> u64 {
        self.database.position()
    }

    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure> {
        self.commits += u64::from(sql == "COMMIT");
        if sql == "COMMIT" && self.commits.is_multiple_of(5) {
            // The client must cope with any outcome.
            let _ = self.session.execute(if self.commits.is_multiple_of(10) { "ROLLBACK" } else { sql });
            return Err(Failure::Unknown { reason: "the answer was lost".to_owned() });
        }
        match self.session.prepare(sql).and_then(|prepared| self.session.run(&prepared, params)) {
            Ok(output) => Ok(Executed { output, snapshot: Some(self.database.position()), committed: None }),
            Err(engine::sql::Failure::Sql(error)) => Err(Failure::Failed(error)),
            Err(failure) => panic!("{sql}: {failure}"),
        }
    }

    async fn sleep(&mut self, _duration_us: u64) {}
}

fn at_once<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("an embedded client never waits"),
    }
}

#[test]
fn the_engine_agrees_with_the_model() {
    let overrides = Overrides { scenario: Some(WorkloadKind::Generated), clients: Some(4), ..Overrides::default() };
    for seed in 0..effort::scaled(30) {
        let (scenario, database, mut recorder) =
            (Scenario::draw(seed, &overrides), Database::transient(), Recorder::new());
        let setup = at_once(run_setup(&scenario.workload, &mut Embedded::new(0, &database), &mut recorder)).unwrap();
        for program in &scenario.clients {
            at_once(run_client(
                &scenario,
                program,
                setup,
                &mut Embedded::new(program.id.into(), &database),
                &mut recorder,
            ));
        }
        let read = at_once(run_final(&scenario.workload, &mut Embedded::new(0, &database), &mut recorder)).unwrap();
        for result in judge(&scenario, &recorder, Some(&read)) {
            assert!(result.verdict == Verdict::Pass && result.comparisons > 0, "seed {seed}: {result:#?}");
        }
        assert!(recorder.stats().by_operation.contains_key("settle a commit"), "seed {seed}");
    }
}
