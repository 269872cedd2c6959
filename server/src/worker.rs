//! Runs a database on a thread of its own, for a client in this process.

use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;

use engine::database::DatabaseOptions;
use engine::plugin::Plugins;
use engine::sql::Failure;
use engine::storage::{AnyStorage, Engine};
use engine_postgres::Embedded;
use tokio::sync::oneshot;

use crate::directory::{self, Place};
use crate::failure::Error;
use crate::host::Host;
use crate::hub::{Hub, Message, STACK};
use crate::keys;
use crate::runtime::real;
use crate::runtime::threads::JobThreads;
use crate::settings::{Settings, SharedSettings};

/// Tells when and why a database has stopped. It stops when its last hub is gone.
pub type Stopped = oneshot::Receiver<Result<(), Error>>;

/// Opens the node in the directory of the settings, and creates one if the directory is missing or empty.
pub fn start_node(settings: Settings, plugins: Plugins) -> Result<(Hub, Stopped), Error> {
    spawn(move |opened| {
        directory::check_engine(&settings, &plugins)?;
        let (disk, _lock) = directory::acquire(&settings)?;
        let place = Place { disk, path: settings.data.clone() };
        let description = if place.is_in_use()? { place.raise_format()? } else { place.create()? };
        let description = place.allow(settings.compression.unwrap_or_default(), description)?;
        let (hub, messages) = Hub::new(description.id.get(), real::runtime(), SharedSettings::new(settings))?;
        let host = Host::open(&place.disk, &description, None, (&hub, messages), false, &plugins, ())?;
        opened(hub);
        let jobs = JobThreads::new();
        real::executor()?.block_on(host.run(jobs.starter())).map(drop)
    })
}

/// Opens a database that a program embeds in place of a node. It serves one client.
pub fn start_embedded(path: PathBuf, key_file: Option<PathBuf>, plugins: Plugins) -> Result<(Hub, Stopped), Error> {
    spawn(move |opened| {
        let options = DatabaseOptions { time: Some(real::time), clock: Some(real::now), ..DatabaseOptions::default() };
        let disk = directory::files(&path, keys::read_if_given(key_file.as_deref())?.as_ref())?;
        let store =
            AnyStorage::open_with(disk, directory::EMBEDDED, Engine::BitCask, plugins.engines()).map_err(Failure::from);
        let database = store.and_then(|store| engine::Database::on_any_with_plugins(store, options, plugins));
        let mut database = database.and_then(|database| Embedded::new(database.session())).map_err(Error::Embedded)?;
        let settings = SharedSettings::new(Settings { data: path, ..Settings::default() });
        let (hub, mut messages) = Hub::new(1, real::runtime(), settings)?;
        opened(hub);
        while let Some(message) = messages.blocking_recv() {
            if let Message::Request { call, reply: Some(waiter) } = message {
                // A client that is gone needs no reply.
                let _ = waiter.reply.send(database.answer(call).map_err(Error::Embedded)?);
            }
        }
        Ok(())
    })
}

/// Returns when `serve` has passed its hub on, or has failed.
fn spawn(serve: impl FnOnce(&dyn Fn(Hub)) -> Result<(), Error> + Send + 'static) -> Result<(Hub, Stopped), Error> {
    let (opened, opening) = mpsc::channel();
    let (stopped, stopping) = oneshot::channel();
    // If a receiver is gone, then so is the client.
    let run = move || drop(stopped.send(serve(&|hub| drop(opened.send(hub)))));
    thread::Builder::new().name("node".into()).stack_size(STACK).spawn(run).map_err(Error::Thread)?;
    match opening.recv() {
        Ok(hub) => Ok((hub, stopping)),
        Err(mpsc::RecvError) => match stopping.blocking_recv() {
            Ok(Err(error)) => Err(error),
            Ok(Ok(())) | Err(_) => Err(Error::Panicked),
        },
    }
}
