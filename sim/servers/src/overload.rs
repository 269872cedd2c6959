//! The trial of a server's budgets: it refuses the surplus with the right error, keeps working, and recovers without a restart.
//!
//! One trial has all resources, because the calm before and after a trial costs more than its parts do.

use sim_core::in_words;
use std::net::SocketAddr;
use std::time::Duration;

use engine::sql::SqlState;
use engine_postgres::message::Backend;
use futures_util::future::join_all;
use madsim::time::sleep;
use server::hosting::Socket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::machines::{Machine, World};
use super::resources::Doom;
use super::sql::Connection;
use super::stalled_log;
use super::trials::{Broken, require};
use crate::mixed::Failure;

/// The memory of the machine, while clients try to hold more.
const MEMORY: usize = 12 << 20;

/// The bytes in the row of each cursor.
const ROW: usize = 200_000;

pub(super) async fn hold(world: &World, machine: &Machine) -> Result<(), Broken> {
    stalled_log::hold(&mut world.new_dice())?;
    let ports = [machine.peer_address(), machine.metrics_address(), machine.sql_address()];
    let mut resident = Connection::open(world, machine).await?;
    if let Some(limit) = world.scenario.open_files {
        flood(world, machine, &mut resident, [ports[world.below(2)], machine.sql_address()], limit).await?;
    }
    for port in ports {
        machine.resources.0.write().failing_accepts = 1;
        let _lost = dial(world, port).await?;
        world.within(5, async || machine.resources.0.read().failing_accepts == 0).await;
    }
    require_operator_ports(world, machine).await?;
    let has_room = async || Connection::open(world, machine).await.is_ok();
    require(world.within(5, has_room).await, || "the port for clients has not recovered".into())?;
    hoard_memory(world, machine, &mut resident).await?;
    refuse_threads(machine, &mut resident).await?;
    kill_port(world, machine, ports[world.below(ports.len())]).await
}

async fn dial(world: &World, port: SocketAddr) -> Result<Socket, Broken> {
    world.runtime.connect(&port.to_string()).await.map_err(|error| Broken(format!("{port} is closed: {error}")))
}

fn require_refusal<T>(what: &str, answer: Result<T, Failure>, state: SqlState) -> Result<(), Broken> {
    let Err(failure) = answer else { return Err(Broken(format!("{what} has succeeded, instead of {state}"))) };
    require(failure.state() == Some(state), || format!("{what} has got {failure} instead of {state}"))
}

/// Each of these ports gets as many idle connections as the process can have files.
async fn flood(
    world: &World,
    machine: &Machine,
    resident: &mut Connection<'_>,
    ports: [SocketAddr; 2],
    limit: u32,
) -> Result<(), Broken> {
    let mut idle = Vec::new();
    for port in ports {
        for socket in join_all((0..limit).map(|_| dial(world, port))).await {
            idle.push(socket?);
        }
    }
    // Without a word, because a write could find the connection closed already.
    let (mut surplus, mut refusal) = (dial(world, machine.sql_address()).await?, Vec::new());
    world.runtime.timeout(Duration::from_secs(10), surplus.read_to_end(&mut refusal)).await;
    // A checkpoint needs new files.
    resident.query("UPDATE trials SET v = 'flooded' WHERE k = 0").await?;
    resident.query("CHECKPOINT").await?;
    let refusal = Backend::decode(&mut refusal[..].into());
    let state = SqlState::TOO_MANY_CONNECTIONS.to_string();
    let is_refused = matches!(&refusal, Ok(Some(Backend::Error(fields))) if fields.get(b'C') == Some(&*state));
    require(is_refused, || in_words!("a client beyond the limit of open files has got {refusal:?} instead of 53300"))?;
    require_operator_ports(world, machine).await
}

async fn require_operator_ports(world: &World, machine: &Machine) -> Result<(), Broken> {
    let patience = Duration::from_secs(10);
    let status = world.runtime.timeout(patience, world.remote(machine).status()).await;
    require(matches!(status, Some(Ok(_))), || in_words!("the peer port answers {status:?}"))?;
    let (mut socket, mut response) = (dial(world, machine.metrics_address()).await?, String::new());
    let ask = async {
        socket.write_all(b"GET /health HTTP/1.1\r\n\r\n").await?;
        socket.flush().await?;
        socket.read_to_string(&mut response).await
    };
    world.runtime.timeout(patience, ask).await;
    require(response.starts_with("HTTP/1.1 200 "), || format!("the port for metrics answers {response:?}"))
}

/// Several sessions keep cursors, each of which is far below the limits of a session.
async fn hoard_memory(world: &World, machine: &Machine, resident: &mut Connection<'_>) -> Result<(), Broken> {
    let declare = |number| format!("DECLARE c{number} CURSOR WITH HOLD FOR SELECT repeat('x', {ROW})");
    let settings = [("work_mem", "4MB".to_owned())];
    let mut hoarders = Vec::new();
    for _ in 0..3 {
        hoarders.push(Connection::open_with(world, machine, &settings).await?);
    }
    resident.query("SET work_mem = '4MB'").await?;
    machine.resources.0.write().memory = Some(MEMORY);
    // The next tick notices that.
    sleep(Duration::from_millis(200)).await;
    // It fits into `work_mem`, but not into the share of all sessions.
    let sorted =
        resident.query("SELECT g FROM generate_series(100, 199) g ORDER BY repeat(g::text, 5000) DESC").await?;
    let expected: Vec<_> = (100..200).rev().map(|number: u32| number.to_string()).collect();
    require(sorted == expected, || in_words!("a sort with little memory has given {sorted:?}"))?;
    let hoard = async {
        for number in 0..=MEMORY / ROW {
            hoarders[number % 3].query(&declare(number)).await?;
        }
        Ok(())
    };
    require_refusal("a cursor beyond the memory of the machine", hoard.await, SqlState::OUT_OF_MEMORY)?;
    drop(hoarders);
    let has_room = async || resident.query(&declare(0)).await.is_ok();
    require(world.within(5, has_room).await, || "the memory of sessions that have ended stays taken".into())?;
    machine.resources.0.write().memory = None;
    Ok(())
}

async fn refuse_threads(machine: &Machine, resident: &mut Connection<'_>) -> Result<(), Broken> {
    resident.query("BEGIN; UPDATE trials SET v = 'kept' WHERE k = 0; SAVEPOINT before").await?;
    machine.resources.0.write().lacks_threads = true;
    let answer = resident.query("UPDATE trials SET v = md5(repeat(v, 1000000)) WHERE k = 0").await;
    machine.resources.0.write().lacks_threads = false;
    require_refusal("a long statement without a thread", answer, SqlState::INSUFFICIENT_RESOURCES)?;
    let found = resident.query("ROLLBACK TO before; COMMIT; SELECT v FROM trials WHERE k = 0").await?;
    require(found == ["kept"], || format!("a transaction with a refused statement has left {found:?}"))
}

async fn kill_port(world: &World, machine: &Machine, port: SocketAddr) -> Result<(), Broken> {
    machine.resources.0.write().doom = Doom::Armed;
    // Another connection can be faster.
    let _fatal = dial(world, port).await;
    require(world.within(10, async || !machine.is_running()).await, || format!("{port} has died, and its node runs on"))
}
