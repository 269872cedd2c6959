//! The trial of a forgotten password, and the control socket through which an operator resets it.

use sim_core::in_words;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use server::OperatorError;
use server::hosting::{Listener, Origin, Remote, Socket, Task};

use super::machines::{Machine, World};
use super::sql::Connection;
use super::trials::{Broken, Trial, require};

/// A port whose connections count as those of a Unix socket.
struct ControlSocket(Box<dyn Listener>);

impl Listener for ControlSocket {
    fn accept(&mut self) -> Task<'_, io::Result<(Socket, Origin)>> {
        Box::pin(async { self.0.accept().await.map(|(socket, _)| (socket, Origin::Unix)) })
    }
}

fn control_address(machine: &Machine) -> SocketAddr {
    (machine.peer_address().ip(), 6_001).into()
}

/// `None` in a run that does not use it.
pub(super) async fn control_socket(world: &World, machine: &Machine) -> Option<Box<dyn Listener>> {
    if !world.scenario.trials.contains(&Trial::Password) {
        return None;
    }
    Some(Box::new(ControlSocket(world.network.listen(control_address(machine)).await)))
}

/// A password in its stored form, which can be compared, and takes no time to hash.
fn verifier(salt: &str) -> String {
    format!("SCRAM-SHA-256$1:{salt}${key}=:{key}=", key = "A".repeat(43))
}

pub(super) async fn hold(world: &World, machine: &Machine) -> Result<(), Broken> {
    let (forgotten, new) = (verifier("lost"), verifier("next"));
    let stored = "SELECT rolpassword FROM pg_authid WHERE rolname = 'orrery'";
    let mut witness = Connection::open(world, &world.any_member()).await?;
    witness.query(&format!("ALTER ROLE orrery PASSWORD '{forgotten}'")).await?;

    let control = Remote::at(&control_address(machine).to_string(), Arc::clone(&world.runtime));
    for (what, remote, password) in [("on the peer port", &world.remote(machine), &*new), ("to nothing", &control, "")]
    {
        let answer = remote.reset_password(password).await;
        let is_refused =
            matches!(answer, Err(OperatorError::Refused(_))) && witness.query(stored).await? == [&*forgotten];
        require(is_refused, || in_words!("a reset of the password {what} was not refused: {answer:?}"))?;
    }

    control.reset_password(&new).await.map_err(|error| Broken(format!("the password was not reset: {error}")))?;
    let found = witness.query(stored).await?;
    require(found == [new], || format!("after a reset, the password is {found:?}"))?;
    Ok(witness.query("ALTER ROLE orrery PASSWORD NULL").await.map(drop)?)
}
