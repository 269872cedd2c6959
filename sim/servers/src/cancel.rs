//! The trial of cancel requests, which come on connections of their own, and of the timeout of an idle transaction.

use sim_core::in_words;
use std::cell::Cell;
use std::time::Duration;

use bytes::BytesMut;
use engine::sql::SqlState;
use engine_postgres::message::{CancelKey, Greeting};
use futures_util::future::join;
use madsim::time::sleep;
use tokio::io::AsyncWriteExt;

use super::machines::{Machine, World};
use super::sql::{Connection, next_message};
use super::trials::{Broken, require};
use crate::mixed::Failure;

const LOCK: &str = "BEGIN; SELECT k FROM trials WHERE k = 0 FOR UPDATE";

pub(super) async fn hold(world: &World, machine: &Machine) -> Result<(), Broken> {
    let [mut idler, mut holder] = [Connection::open(world, machine).await?, Connection::open(world, machine).await?];
    idler.query(&format!("{LOCK}; SET idle_in_transaction_session_timeout = 200")).await?;
    lock_while_cancelling(world, machine, &mut holder, false).await?;
    require(idler.query("COMMIT").await.is_err(), || "a session has committed after its timeout".into())?;

    let other = world.any_member();
    let mut waiter = Connection::open(world, &other).await?;
    let answer = lock_while_cancelling(world, &other, &mut waiter, true).await;
    let is_cancelled = answer.as_ref().is_err_and(|failure| failure.state() == Some(SqlState::QUERY_CANCELED));
    require(is_cancelled, || in_words!("a cancelled wait has given {answer:?}"))?;
    waiter.query("ROLLBACK").await?;
    holder.query("COMMIT").await?;
    Ok(())
}

/// A cancel request can overtake its statement, so it is repeated until the answer comes.
async fn lock_while_cancelling(
    world: &World,
    machine: &Machine,
    connection: &mut Connection<'_>,
    knows_secret: bool,
) -> Result<Vec<String>, Failure> {
    let CancelKey { process, secret } = connection.cancel_key.expect("a session has a key");
    let mut request = BytesMut::new();
    Greeting::Cancel(CancelKey { process, secret: if knows_secret { secret } else { !secret } }).encode(&mut request);
    let is_answered = Cell::new(false);
    let lock = async {
        let answer = connection.query(LOCK).await;
        is_answered.set(true);
        answer
    };
    let cancel = async {
        while !is_answered.get() {
            let mut socket = world.runtime.connect(&machine.sql_address().to_string()).await.ok()?;
            socket.write_all(&request).await.and(socket.flush().await).ok()?;
            // The server hangs up when it has acted, so the request cannot hit a later statement.
            next_message(&mut socket, &mut BytesMut::new()).await;
            sleep(Duration::from_millis(100)).await;
        }
        Some(())
    };
    let (answer, sent) = join(lock, cancel).await;
    sent.ok_or(Failure::Lost).and(answer)
}
