//! The trial of clients that leave at a bad moment.
//!
//! A departure combines what the client has, what it is in the middle of, its last bytes, and whether it hangs up or an operator
//! terminates its session. In each case the session must end soon, give everything up, and commit nothing.

use sim_core::in_words;
use std::time::Duration;

use engine_postgres::driver::encode;
use engine_postgres::message::{Bind, Frontend};
use madsim::time::sleep;
use tokio::io::AsyncWriteExt;

use super::machines::{Machine, World};
use super::sql::Connection;
use super::trials::{Broken, require};

const DEPARTURES: usize = 6;
const INSERT: &str = "INSERT INTO unfinished VALUES (1)";

/// What the client has begun when it leaves.
#[derive(Clone, Copy, Debug)]
enum Activity {
    Nothing,
    /// A pipeline without its Sync.
    Batch,
    Copy,
    /// For a lock that the operator holds until the session has ended.
    Wait,
    /// A result that is larger than the connection's buffers, and that it does not read.
    LargeResult,
}

#[derive(Clone, Copy, Debug)]
enum LastBytes {
    None,
    Terminate,
    Flush,
    HalfOfMessage,
}

#[derive(Clone, Copy, Debug)]
struct Departure {
    has_temporary_table: bool,
    has_transaction: bool,
    activity: Activity,
    last_bytes: LastBytes,
    /// Otherwise the client hangs up.
    is_terminated: bool,
}

pub(super) async fn hold(world: &World, machine: &Machine) -> Result<(), Broken> {
    let mut operator = Connection::open(world, machine).await?;
    operator.query("CREATE TABLE unfinished (k int)").await?;
    for _ in 0..DEPARTURES {
        let departure = Departure::draw(world);
        world.record.note(in_words!("a client leaves: {departure:?}"));
        departure.play(world, machine, &mut operator).await?;
    }
    Ok(operator.query("DROP TABLE unfinished").await.map(drop)?)
}

impl Departure {
    fn draw(world: &World) -> Self {
        let activities = [Activity::Nothing, Activity::Batch, Activity::Copy, Activity::Wait, Activity::LargeResult];
        let last_bytes = [LastBytes::None, LastBytes::Terminate, LastBytes::Flush, LastBytes::HalfOfMessage];
        Self {
            has_temporary_table: world.below(2) == 0,
            has_transaction: world.below(3) == 0,
            activity: activities[world.below(activities.len())],
            last_bytes: last_bytes[world.below(last_bytes.len())],
            is_terminated: world.below(2) == 0,
        }
    }

    async fn play(self, world: &World, machine: &Machine, operator: &mut Connection<'_>) -> Result<(), Broken> {
        operator.query("SELECT pg_advisory_lock(70)").await?;
        let mut client = Connection::open(world, machine).await?;
        let pid = client.query("SELECT pg_backend_pid(), pg_advisory_lock(71)").await?.concat();
        if self.has_temporary_table {
            client.query("CREATE TEMP TABLE left_behind (k int)").await?;
        }
        if self.has_transaction {
            client.query(&format!("BEGIN; {INSERT}")).await?;
        }
        let mut socket = client.into_socket();
        for bytes in [encode(&self.activity.messages(world)).to_vec(), self.last_bytes.encode()] {
            // After Terminate, the server may have hung up already.
            drop(socket.write_all(&bytes).await.and(socket.flush().await));
            sleep(Duration::from_millis(world.below(200) as u64)).await;
        }
        let _silent_socket = self.is_terminated.then_some(socket);
        if self.is_terminated {
            let terminate = format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = {pid}");
            operator.query(&terminate).await?;
        }
        for (is_gone, what) in [
            ("SELECT pg_try_advisory_lock(71)".to_owned(), "its advisory lock"),
            (format!("SELECT count(*) = 0 FROM pg_stat_activity WHERE pid = {pid}"), "its session"),
            ("SELECT count(*) = 0 FROM pg_class WHERE relname = 'left_behind'".to_owned(), "its temporary table"),
        ] {
            let has_gone = world.within(10, async || operator.query(&is_gone).await.is_ok_and(|rows| rows == ["t"]));
            require(has_gone.await, || format!("10 s after a client has left, the server still has {what}"))?;
        }
        operator.query("SELECT pg_advisory_unlock_all()").await?;
        let rows = operator.query("TABLE unfinished").await?;
        require(rows.is_empty(), || "a client that has left has committed its unfinished transaction".into())
    }
}

impl Activity {
    fn messages(self, world: &World) -> Vec<Frontend> {
        let query = |sql: String| Frontend::Query(sql.into());
        match self {
            Self::Nothing => Vec::new(),
            Self::Batch => vec![
                Frontend::Parse { name: String::new(), sql: INSERT.into(), oids: Vec::new() },
                Frontend::Bind(Bind {
                    portal: String::new(),
                    statement: String::new(),
                    param_formats: Vec::new(),
                    params: Vec::new(),
                    result_formats: Vec::new(),
                }),
                Frontend::Execute { portal: String::new(), max_rows: 0 },
                Frontend::Flush,
            ],
            Self::Copy => vec![query("COPY unfinished FROM STDIN".into()), Frontend::CopyData("1\n2\n".into())],
            Self::Wait => vec![query(format!("SELECT pg_advisory_xact_lock(70); {INSERT}"))],
            Self::LargeResult => {
                let rows = 20 + world.scenario.window / 500;
                vec![query(format!("SELECT repeat('x', 1000) FROM generate_series(1, {rows})"))]
            }
        }
    }
}

impl LastBytes {
    fn encode(self) -> Vec<u8> {
        match self {
            Self::None => Vec::new(),
            Self::Terminate => encode(&[Frontend::Terminate]).to_vec(),
            Self::Flush => encode(&[Frontend::Flush]).to_vec(),
            Self::HalfOfMessage => encode(&[Frontend::Sync])[..3].to_vec(),
        }
    }
}
