//! The trial of limits that an operator sets and lifts while the server runs. Each must take effect soon, and end again.

use std::time::Duration;

use engine::sql::SqlState;
use madsim::time::sleep;
use server::Settings;

use super::machines::{Machine, World};
use super::sql::Connection;
use super::trials::{Broken, require};
use crate::mixed::Failure;

#[derive(Clone, Copy, Debug)]
enum Limit {
    DataSize,
    MessageSize,
    IdleTransaction,
    Connections,
}

pub(super) async fn hold(world: &World, machine: &Machine) -> Result<(), Broken> {
    let shared = machine.settings.borrow().clone().expect("a member runs");
    let lifted = Settings::clone(&shared.get());
    // With these, the server is beyond the new limit of connections, and not just at it.
    let _others = [Connection::open(world, machine).await?, Connection::open(world, machine).await?];
    for limit in [Limit::DataSize, Limit::MessageSize, Limit::IdleTransaction, Limit::Connections] {
        let mut limited = lifted.clone();
        limit.set(&mut limited);
        shared.replace(limited);
        let is_refused = async || limit.exceed(world, machine).await.is_err_and(|failure| limit.explains(&failure));
        require(world.within(3, is_refused).await, || format!("the new limit {limit:?} has no effect"))?;
        shared.replace(lifted.clone());
        let is_accepted = async || limit.exceed(world, machine).await.is_ok();
        require(world.within(3, is_accepted).await, || format!("the limit {limit:?} stays after it was lifted"))?;
    }
    Ok(())
}

impl Limit {
    fn set(self, settings: &mut Settings) {
        match self {
            Self::DataSize => settings.max_data_size = Some(1),
            Self::MessageSize => settings.max_message_size = 1_024,
            Self::IdleTransaction => settings.idle_in_transaction_session_timeout = Some(Duration::from_millis(100)),
            Self::Connections => settings.max_connections = 1,
        }
    }

    async fn exceed(self, world: &World, machine: &Machine) -> Result<Vec<String>, Failure> {
        let mut client = Connection::open(world, machine).await?;
        match self {
            Self::DataSize => client.query("UPDATE trials SET v = 'limited' WHERE k = 0").await,
            Self::MessageSize => client.query(&format!("SELECT 1 {:1100}", "")).await,
            Self::IdleTransaction => {
                client.query("BEGIN").await?;
                sleep(Duration::from_millis(400)).await;
                client.query("COMMIT").await
            }
            Self::Connections => client.query("SELECT 1").await,
        }
    }

    fn explains(self, failure: &Failure) -> bool {
        match self {
            Self::DataSize => failure.state() == Some(SqlState::DISK_FULL),
            Self::Connections => failure.state() == Some(SqlState::TOO_MANY_CONNECTIONS),
            // The server may hang up before the client has read the error.
            Self::MessageSize | Self::IdleTransaction => failure.ends_connection(),
        }
    }
}
