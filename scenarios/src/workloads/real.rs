//! Workloads on a real database, which reports no log positions.
//!
//! The clients run the programs that a seed draws, with two changes. Reads of the past become reads of the present. And half of
//! the lists of `append` give way to lists that the clients create and retire, because some bugs need an insertion to meet a read
//! (Kingsbury, *Jepsen: PostgreSQL 12.3*, 2020).

use checkers::transactions::Level;

use super::run::{backoff_us, fill_tables, note_setup};
use super::session::{Ended, Session, is_expected};
use super::{FinalRead, Operation, SetupError, Workload, WorkloadKind, run_final};
use crate::client::{Client, Failure};
pub use crate::judge::judge_without_positions as judge;
use crate::recorder::Recorder;
use crate::scenario::{ClientProgram, Scenario};

/// The checkers that need positions.
pub const LEFT_OUT: [&str; 4] = ["snapshot", "aborted-reads", "tables", "timestamps"];

/// For how many bursts a created list is in use.
const LIFE_OF_LIST: u32 = 3;

/// Why a workload cannot run on a real database that promises a level. `None` if it can.
pub fn obstacle(kind: WorkloadKind, is_orrery: bool, promised: Level) -> Option<&'static str> {
    use WorkloadKind as Kind;
    match kind {
        Kind::TimeTravel | Kind::SharedTables => Some("needs log positions"),
        Kind::Sql | Kind::Generated => Some("needs to learn the outcome of each lost commit from the simulator"),
        Kind::Objects => Some("creates schemas and roles outside of the run's schema"),
        Kind::Append | Kind::WriteSkew | Kind::LongFork | Kind::File => None,
        _ if !promised.implies(Level::SnapshotIsolation) => Some("needs snapshot isolation"),
        Kind::Unique | Kind::ForeignKey | Kind::Ddl if !is_orrery => {
            Some("expects constraints and the catalog to follow the snapshot, as Orrery's do")
        }
        Kind::Locks | Kind::Types if !is_orrery => Some("relies on settings or types of Orrery"),
        Kind::Register | Kind::Bank | Kind::Index | Kind::JobQueue => None,
        Kind::Unique | Kind::ForeignKey | Kind::Ddl | Kind::Locks | Kind::Types => None,
    }
}

/// Whether another try may succeed after this failure.
pub fn is_transient(failure: &Failure) -> bool {
    match failure {
        Failure::Failed(error) => is_expected(error),
        Failure::Unknown { .. } => true,
    }
}

/// Like [`run_setup`](super::run_setup).
pub async fn set_up<C: Client>(workload: &Workload, client: &mut C, recorder: &mut Recorder) -> Result<(), SetupError> {
    let read = fill_tables(workload, client).await?;
    note_setup(&read, client, recorder);
    Ok(())
}

/// Runs a client's program without its pauses. Before each step, `pace` gets its number and waits for its turn. It returns the
/// number of the present burst, which all clients share, or `None` to end the program.
pub async fn run_client<C: Client>(
    scenario: &Scenario,
    program: &ClientProgram,
    client: &mut C,
    recorder: &mut Recorder,
    mut pace: impl FnMut(usize) -> Option<u32>,
) {
    let mut session = Session::new(client, recorder, 0);
    for (number, step) in program.steps.iter().enumerate() {
        let Some(burst) = pace(number) else { return };
        let operation = adapt(&scenario.workload, step.operation.clone(), burst);
        session.begin_step();
        for attempt in 0..=scenario.conflict_retries {
            if scenario.workload.perform(&mut session, &operation, 0).await != Ended::Conflict {
                break;
            }
            session.client.sleep(backoff_us(attempt)).await;
        }
    }
}

fn adapt(workload: &Workload, mut operation: Operation, burst: u32) -> Operation {
    if let Operation::ReadAccounts { back } | Operation::OnRows { back, .. } = &mut operation {
        *back = None;
    }
    if let Workload::Append { lists } = *workload {
        operation.for_each_number_mut(&mut |_, list| {
            if *list % 2 == 0 {
                *list = lists + burst + *list / 2 % LIFE_OF_LIST;
            }
        });
    }
    operation
}

/// Like [`run_final`]. The checker of linearizability knows only single calls, so each register is also read alone.
pub async fn read_finally<C: Client>(
    workload: &Workload,
    client: &mut C,
    recorder: &mut Recorder,
) -> Result<FinalRead, SetupError> {
    if let Workload::Register { keys } = *workload {
        let mut session = Session::new(client, recorder, 0);
        for key in 0..keys {
            let mut tries = 0;
            while workload.perform(&mut session, &Operation::Read { key }, 0).await != Ended::Ok && session.is_calm() {
                session.client.sleep(backoff_us(tries)).await;
                tries += 1;
            }
        }
    }
    run_final(workload, client, recorder).await
}
