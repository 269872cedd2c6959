//! The clients of a run, and the check of what they have seen.
//!
//! They append to lists and read them, in single statements and in serializable transactions. A list shows the order of its
//! writes, so the checker needs no positions. Clients come and go on all nodes, so that the ids of sessions are used again. Some
//! keep a temporary table, which must last as long as their session.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use checkers::history::{History, Micro, Outcome, Transaction};
use checkers::transactions::{self, Level};
use engine::sql::SqlState;
use madsim::time::sleep;

use super::machines::{Machine, World};
use super::network::elapsed;
use super::sql::{Connection, Failure};
use crate::run::verdict::{Finding, Verdict};

/// The errors that faults and other clients can cause.
const EXPECTED: [SqlState; 8] = [
    SqlState::SERIALIZATION_FAILURE,
    SqlState::DEADLOCK_DETECTED,
    SqlState::TRANSACTION_ROLLBACK,
    SqlState::STATEMENT_COMPLETION_UNKNOWN,
    SqlState::SNAPSHOT_TOO_OLD,
    SqlState::CANNOT_CONNECT_NOW,
    SqlState::ADMIN_SHUTDOWN,
    SqlState::CONNECTION_FAILURE,
];

pub struct Clients<'w> {
    world: &'w World,
    history: RefCell<Vec<Transaction>>,
    /// The payloads of all notifications that have arrived. Each is the id of a transaction.
    heard: RefCell<BTreeSet<String>>,
}

/// One connection of a client.
struct Visit<'w> {
    connection: Connection<'w>,
    has_table: bool,
}

impl<'w> Clients<'w> {
    pub fn new(world: &'w World) -> Self {
        Self { world, history: RefCell::default(), heard: RefCell::default() }
    }

    pub async fn set_up(&self, machine: &Machine) -> Result<(), Failure> {
        let last = self.world.scenario.lists - 1;
        let create = format!(
            "CREATE TABLE lists (k int PRIMARY KEY, items text NOT NULL); \
             INSERT INTO lists SELECT k, '' FROM generate_series(0, {last}) k; \
             CREATE TABLE trials (k int PRIMARY KEY, v text); INSERT INTO trials VALUES (0, '')"
        );
        Connection::open(self.world, machine).await?.query(&create).await.map(drop)
    }

    /// Runs so many operations, with pauses that spread them over `duration`.
    pub async fn run(&self, client: u64, operations: u32, duration: Duration) {
        let world = self.world;
        let mean_pause_ms = (duration / operations.max(1)).as_millis() as usize;
        let mut visit = None;
        for _ in 0..operations {
            sleep(Duration::from_millis(world.below(2 * mean_pause_ms + 1) as u64)).await;
            let result = match &mut visit {
                Some(visit) => self.operate(client, visit).await,
                None => match self.connect(client).await {
                    Ok(new) => self.operate(client, visit.insert(new)).await,
                    Err(failure) => Err(failure),
                },
            };
            let is_over = result.as_ref().is_err_and(Failure::ends_connection) || world.below(8) == 0;
            if let Err(failure) = result {
                self.expect(client, &failure);
            }
            if let Some(visit) = &visit {
                self.note_notifications(client, &visit.connection.notifications);
            }
            visit.take_if(|_| is_over);
        }
    }

    async fn connect(&self, client: u64) -> Result<Visit<'w>, Failure> {
        let machine = self.world.any_member();
        self.world.record.note(format!("c{client} connects to m{}", machine.number));
        let mut visit = Visit { connection: Connection::open(self.world, &machine).await?, has_table: false };
        match self.world.below(6) {
            0 => visit.has_table = visit.connection.query("CREATE TEMP TABLE own AS SELECT 1").await.map(|_| true)?,
            1 => drop(visit.connection.query("LISTEN appends").await?),
            _ => {}
        }
        Ok(visit)
    }

    fn expect(&self, client: u64, failure: &Failure) {
        self.world.record.note(format!("c{client}: {failure}"));
        self.world.record.compared("errors", 1);
        if let Some(state) = failure.state().filter(|state| !EXPECTED.contains(state)) {
            let message = format!("c{client} has got an error that no fault explains: {failure}");
            self.world.record.fail(self.world.violation(Verdict::Safety, "errors", state.code(), message));
        }
    }

    fn note_notifications(&self, client: u64, payloads: &[String]) {
        let distinct: BTreeSet<String> = payloads.iter().cloned().collect();
        if distinct.len() < payloads.len() {
            let message = format!("c{client} has got a notification twice: {payloads:?}");
            self.world.record.fail(self.world.violation(Verdict::Safety, "notifications", "duplicate", message));
        }
        self.heard.borrow_mut().extend(distinct);
    }

    async fn operate(&self, client: u64, visit: &mut Visit<'_>) -> Result<(), Failure> {
        let (world, connection) = (self.world, &mut visit.connection);
        if visit.has_table {
            connection.query("TABLE own").await?;
        }
        let draw = |_| (world.below(world.scenario.lists.into()) as u64, world.below(3) > 0);
        let steps: Vec<(u64, bool)> = (0..[1, 1, 2, 3][world.below(4)]).map(draw).collect();
        self.transact(client, connection, &steps).await
    }

    /// Each step names a list, and whether to append to it. A single step is a statement without BEGIN.
    async fn transact(
        &self,
        client: u64,
        connection: &mut Connection<'_>,
        steps: &[(u64, bool)],
    ) -> Result<(), Failure> {
        let id = self.begin(client);
        let is_alone = steps.len() == 1;
        let mut operations = Vec::new();
        let run = async {
            if !is_alone {
                connection.query("BEGIN ISOLATION LEVEL SERIALIZABLE").await?;
            }
            for (position, &(key, appends)) in (0..).zip(steps) {
                let element = id as i64 * 10 + position;
                operations.extend(appends.then_some(Micro::Append { key, element }));
                let sql = if appends {
                    format!("UPDATE lists SET items = items || ' {element}' WHERE k = {key} RETURNING items")
                } else {
                    format!("SELECT items FROM lists WHERE k = {key}")
                };
                operations.push(Micro::ReadList { key, elements: elements(&connection.query(&sql).await?) });
            }
            if !is_alone {
                connection.query(&format!("NOTIFY appends, '{id}'")).await?;
            }
            Ok::<_, Failure>(())
        };
        let (result, may_have_committed) = match run.await {
            Ok(()) if !is_alone => (connection.query("COMMIT").await.map(drop), true),
            result => (result, is_alone),
        };
        let outcome = match &result {
            Ok(()) => Outcome::Ok,
            Err(failure) if may_have_committed && failure.is_in_doubt() => Outcome::Unknown,
            Err(_) => Outcome::Failed,
        };
        self.end(id, outcome, operations);
        if !may_have_committed && result.as_ref().is_err_and(|failure| !failure.ends_connection()) {
            connection.query("ROLLBACK").await?;
        }
        result
    }

    fn begin(&self, client: u64) -> u64 {
        let mut history = self.history.borrow_mut();
        let id = history.len() as u64 + 1;
        history.push(Transaction {
            id,
            client,
            invoke: elapsed().as_nanos() as u64,
            complete: None,
            outcome: Outcome::Unknown,
            snapshot: None,
            commit: None,
            historic: false,
            initial: false,
            operations: Vec::new(),
        });
        id
    }

    fn end(&self, id: u64, outcome: Outcome, operations: Vec<Micro>) {
        let transaction = &mut self.history.borrow_mut()[id as usize - 1];
        let steps: Vec<String> = operations.iter().map(describe).collect();
        self.world.record.note(format!("c{}: T{id} is {outcome:?}: {}", transaction.client, steps.join("; ")));
        (transaction.complete, transaction.outcome) = (Some(elapsed().as_nanos() as u64), outcome);
        transaction.operations = operations;
        let counts = &mut *self.world.record.counts();
        if outcome == Outcome::Ok && transaction.writes() {
            counts.committed += 1;
            counts.committed_under_fault += u64::from(self.world.active_faults.get() > 0);
        }
        match outcome {
            Outcome::Ok => counts.ok += 1,
            Outcome::Failed => counts.failed += 1,
            Outcome::Unknown => counts.unknown += 1,
        }
    }

    /// Appends to a list through a machine, and then reads all lists there.
    pub async fn write_and_read(&self, machine: &Machine) -> Result<(), Failure> {
        let mut connection = Connection::open(self.world, machine).await?;
        self.transact(0, &mut connection, &[(0, true)]).await?;
        let all: Vec<(u64, bool)> = (0..self.world.scenario.lists).map(|key| (key.into(), false)).collect();
        self.transact(0, &mut connection, &all).await
    }

    pub fn judge(&self) -> Result<(), Verdict> {
        let (world, level) = (self.world, Level::StrictSerializable);
        let history = History { transactions: self.history.borrow().clone(), timed: true, names: Default::default() };
        let judgement =
            transactions::judge(&history, &transactions::Options { levels: vec![level], ..Default::default() });
        match judgement.verdict("lists", &history, level) {
            checkers::Verdict::Pass { comparisons } => world.record.compared("lists", comparisons),
            checkers::Verdict::Fail(violation) => {
                let finding = world.record.finding("lists", &violation.anomaly, violation.message);
                return Err(Verdict::Safety(Finding { evidence: violation.evidence, ..finding }));
            }
            checkers::Verdict::GaveUp { reason, .. } => {
                return Err(world.violation(Verdict::GaveUp, "lists", "budget", reason));
            }
        }
        let heard = self.heard.borrow();
        world.record.compared("notifications", heard.len() as u64);
        let mut failed = history.transactions.iter().filter(|transaction| transaction.outcome == Outcome::Failed);
        if let Some(Transaction { id, .. }) = failed.find(|transaction| heard.contains(&transaction.id.to_string())) {
            let message = format!("T{id} has failed, but its notification has arrived");
            return Err(world.violation(Verdict::Safety, "notifications", "aborted", message));
        }
        Ok(())
    }
}

/// What is no list of numbers counts as the element -1, which nobody appends.
fn elements(rows: &[String]) -> Vec<i64> {
    let [items] = rows else { return vec![-1] };
    items.split_whitespace().map(|item| item.parse().unwrap_or(-1)).collect()
}

fn describe(micro: &Micro) -> String {
    match micro {
        Micro::Append { key, element } => format!("appends {element} to list {key}"),
        Micro::ReadList { key, elements } => {
            format!(
                "list {key} has {}, ending with {:?}",
                elements.len(),
                &elements[elements.len().saturating_sub(3)..]
            )
        }
        other => unreachable!("{other:?} is not about a list"),
    }
}
