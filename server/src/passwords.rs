//! What a server does about passwords at its start: it gives the superuser its initial one, and refuses to serve other machines
//! without any.
//!
//! A node with peers may lack a quorum for long, and so cannot wait for that. It opens at once, and tries in the background.
//! That is safe, because each login checks for itself whether its client can be trusted.
//!
//! Later, an operator can [`reset`] the password of the superuser.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use engine::sql::SqlState;
use engine_postgres::Connection;
use tokio::sync::oneshot;

use crate::failure::Error;
use crate::gate::is_public;
use crate::hub::{Hub, Message};
use crate::link::Link;
use crate::runtime::Origin;
use crate::settings::Settings;

/// The pause between two attempts in a cluster.
const PAUSE: Duration = Duration::from_secs(1);

pub struct FirstPassword {
    /// `initial_password_file`, and its password.
    initial: Option<(PathBuf, String)>,
    /// Where the server listens for clients, if that is beyond loopback.
    public: Option<SocketAddr>,
}

impl FirstPassword {
    pub fn read(settings: &Settings) -> Result<Self, Error> {
        let read = |path: &PathBuf| {
            let failed = |reason: String| Error::PasswordFile { path: path.clone(), reason };
            let text = fs::read_to_string(path).map_err(|error| failed(error.to_string()))?;
            match text.lines().collect::<Vec<_>>()[..] {
                [password] if !password.is_empty() => Ok((path.clone(), password.into())),
                _ => Err(failed("it must have one line, with the password".into())),
            }
        };
        let initial = settings.initial_password_file.as_ref().map(read).transpose()?;
        Ok(Self { initial, public: Some(settings.listen).filter(|address| is_public(*address)) })
    }

    /// Starts a task that goes on with `open`, unless it must stop the node. Then the receiver gets the reason.
    pub fn settle_before(
        self,
        open: impl Future<Output = ()> + Send + 'static,
        is_alone: bool,
        hub: &Hub,
    ) -> oneshot::Receiver<Error> {
        let (refuse, refusal) = oneshot::channel();
        let own = hub.clone();
        hub.spawn_vital("the task that opens the ports", async move {
            if !is_alone {
                own.spawn_vital("the task that sets the first password", self.settle_in_cluster(own.clone()));
            } else if let Err(error) = self.settle(&own).await {
                // The node may have stopped for another reason.
                let _ = refuse.send(error);
                return own.send(Message::Stop);
            }
            open.await;
        });
        refusal
    }

    async fn settle_in_cluster(self, hub: Hub) {
        loop {
            match self.settle(&hub).await {
                Ok(()) => return,
                Err(Error::Public(address)) => {
                    return tracing::warn!(%address, "clients on other machines are refused until a role has a password");
                }
                Err(error) => tracing::debug!(%error, "the passwords are checked later"),
            }
            hub.runtime.sleep(PAUSE).await;
        }
    }

    async fn settle(&self, hub: &Hub) -> Result<(), Error> {
        if self.initial.is_none() && self.public.is_none() {
            return Ok(());
        }
        let (path, password) = self.initial.clone().unzip();
        let connection = Connection::securing(password, self.public.is_some());
        let mut link = Link::new(connection, Box::new(tokio::io::empty()), Origin::Process, hub.clone());
        let Some(error) = link.run().await else { return Ok(()) };
        Err(match (self.public, path) {
            (Some(address), _) if error.state == SqlState::INVALID_AUTHORIZATION_SPECIFICATION => {
                Error::Public(address)
            }
            (_, Some(path)) => Error::PasswordFile { path, reason: error.message },
            (_, None) => Error::Connection(format!("cannot tell whether a role has a password: {}", error.message)),
        })
    }
}

/// Replaces the password of the superuser for an operator, or says why not. The right to open the control socket stands in for
/// the old password. A peer port without TLS is open to each user of the machine, so it does not.
pub async fn reset(password: String, origin: Origin, hub: &Hub) -> Result<(), String> {
    if origin != Origin::Unix {
        return Err("a peer port resets no password: run this on the machine of a node, with its directory".into());
    }
    // To SQL, an empty password means none, with which the database would trust each local client.
    if password.is_empty() || password.contains('\0') {
        return Err("a password cannot be empty, or have a zero byte".into());
    }
    hub.observation.allow_password_reset().map_err(|error| format!("cannot write the audit log: {error}"))?;
    let connection = Connection::resetting_password(password);
    let mut link = Link::new(connection, Box::new(tokio::io::empty()), Origin::Process, hub.clone());
    link.run().await.map_or(Ok(()), |error| Err(error.message))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::process::{Listeners, Process};
    use crate::runtime::real;
    use crate::settings::SharedSettings;
    use crate::{STACK, directory};

    /// Starts and ends a process that believes to serve the network. It has no listeners.
    fn start_public(data: &Path, initial_password_file: Option<PathBuf>) -> Result<(), Error> {
        let listen = "0.0.0.0:5433".parse().unwrap();
        let settings = Settings { data: data.into(), listen, initial_password_file, ..Settings::default() };
        let run = async {
            let (disk, _lock) = directory::acquire(&settings)?;
            let process = Process::open(
                real::runtime(),
                disk,
                SharedSettings::new(settings),
                listen,
                None,
                &engine::plugin::Plugins::default(),
            )
            .await?;
            let (ready, is_ready) = oneshot::channel();
            let end = async { drop(is_ready.await) };
            Box::pin(process.run(Listeners::default(), crate::job::Job::run, ready, end)).await.map(drop)
        };
        real::executor()?.block_on(run)
    }

    #[test]
    fn the_network_is_served_only_with_a_password() {
        let test = || {
            let place = tempfile::tempdir().unwrap();
            let (data, file) = (place.path().join("data"), place.path().join("password"));
            assert!(matches!(start_public(&data, None), Err(Error::Public(_))));
            fs::write(&file, "\n").unwrap();
            assert!(matches!(start_public(&data, Some(file.clone())), Err(Error::PasswordFile { .. })));
            fs::write(&file, "pencil\n").unwrap();
            start_public(&data, Some(file)).unwrap();
            start_public(&data, None).unwrap();
        };
        std::thread::Builder::new().stack_size(STACK).spawn(test).unwrap().join().unwrap();
    }
}
