//! The database as a library: the same SQL and transactions as in a cluster, in one process and without Raft.
//!
//! ```
//! use engine::Database;
//! use engine::sql::Output;
//!
//! let database = Database::in_memory();
//! let mut session = database.session();
//! session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO t VALUES (1, 'one')")?;
//! let select = session.prepare("SELECT name FROM t WHERE id = $1")?;
//! let Output::Select { rows, .. } = session.run(&select, &[1.into()])? else { unreachable!() };
//! assert_eq!(rows, [["one".into()]]);
//! # Ok::<(), engine::sql::Failure>(())
//! ```
//!
//! Sessions share the database, and their transactions can interleave. If two conflict, the first one to commit wins, and
//! the other one fails with 40001. Under READ COMMITTED, they wait for each other instead.
//! A statement outside a transaction is a transaction of its own, and never conflicts. A
//! commit is durable when it returns, unless [`DatabaseOptions::sync`] is off. Each thread can have sessions of its own, if
//! the storage can be shared between threads; [`Memory`] and [`BitCask`] on files can.

mod analysis;
mod background;
mod checks;
mod encrypted;
mod instances;
mod keys;
mod locks;
mod notify;
mod session;
mod shared;
mod snapshots;
mod space;
#[cfg(test)]
mod tests;
mod tuning;
mod upkeep;
mod vacuum;

use std::path::Path;
use std::sync::Arc;

use crate::disk::{self, Disk, ErrorKind, OsDisk};
use crate::mvcc::{Store, Time, Version};
use crate::plugin::Plugins;
use crate::sql::executor::{Clock, DiskSpill};
use crate::sql::functions::Scalar;
use crate::sql::{self, Failure, Options};
use crate::storage::{self, AnyStorage, BitCask, BitCaskOptions, Engine, Memory, Storage};

pub use crate::sql::Prepared;
use background::Owner;
pub use keys::Keys;
pub use session::Session;
use shared::{CreateTemporary, Shared};

/// How a [`Database`] commits, and how much of its past it keeps.
#[derive(Clone, Copy, Debug)]
pub struct DatabaseOptions {
    /// Whether a commit is durable before it returns.
    pub sync: bool,
    /// How many commits back AS OF SYSTEM TIME can read. Older versions of rows are garbage-collected from time to
    /// time.
    pub history: u64,
    /// The settings that a session starts with.
    pub statements: Options,
    /// Returns the time for AS OF SYSTEM TIME, in milliseconds since 1970, UTC. Without it, commits have no time, and
    /// only positions name the past.
    pub time: Option<fn() -> Time>,
    /// The clock of `statement_timeout`, EXPLAIN ANALYZE and [`Database::checkpoint_every`]. It must not go back.
    /// Without it, 1,000 steps count as a millisecond of the timeout, and EXPLAIN ANALYZE shows no times.
    pub clock: Option<Clock>,
}

impl Default for DatabaseOptions {
    fn default() -> Self {
        Self { sync: true, history: 10_000, statements: Options::default(), time: None, clock: None }
    }
}

/// A handle to a database. Clones share the database.
pub struct Database<S: Storage = AnyStorage>(Arc<Shared<S>>, Arc<Owner>);

impl Database<Memory> {
    /// An empty database, which is dropped with its last handle or session.
    pub fn in_memory() -> Self {
        let database = Self::on(Memory::new(), DatabaseOptions::default());
        database.unwrap_or_else(|error| unreachable!("it is empty: {error}")).with_upkeep_thread()
    }
}

impl Database {
    /// Like [`Database::in_memory`], with the type of a database on an [`AnyDisk`](disk::AnyDisk). A program that has both then
    /// compiles the database once. It has no [thread for its upkeep](Database::with_upkeep_thread), so each run does the same.
    pub fn transient() -> Self {
        Self::on(AnyStorage::in_memory(), DatabaseOptions::default())
            .unwrap_or_else(|error| unreachable!("it is empty: {error}"))
    }
}

impl Database<BitCask<OsDisk>> {
    /// Opens the database in a directory, which is created if it is missing. Only one process at a time can have it
    /// open. The files are in the subdirectories `data` and `temporary`.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, Failure> {
        Self::open_with(path, DatabaseOptions::default())
    }

    /// Like [`Database::open`], with options.
    pub fn open_with(path: impl AsRef<Path>, options: DatabaseOptions) -> Result<Self, Failure> {
        Self::on_disk(encrypted::plain_directory(path.as_ref())?, options).map(Self::with_upkeep_thread)
    }
}

/// The directory of the store.
const DATA: &str = "data";
/// The directory for temporary files.
const TEMPORARY: &str = "temporary";

impl<D: Disk> Database<BitCask<D>> {
    /// Opens a database with the engine [`BitCask`] on a disk of the caller, in the directories `data` and `temporary`.
    pub fn on_disk(disk: D, options: DatabaseOptions) -> Result<Self, Failure> {
        match Engine::of(&disk, DATA)? {
            Some(Engine::Plugin(engine)) => {
                return Err(storage::Error::MissingEngine { path: DATA.to_owned(), engine }.into());
            }
            // A BitCask would begin beside its files, and hide them from then on.
            Some(Engine::Lsm) => {
                let reason = ErrorKind::Other("it has an LSM tree: open it with `Database::open_any`".to_owned());
                return Err(storage::Error::from(disk::Error::new("open", DATA, reason)).into());
            }
            // A BitCask refuses the file of a B+ tree by itself.
            None | Some(Engine::BitCask | Engine::BTree) => {}
        }
        // Open the store first, because it takes the lock. Without the lock, temporary files may belong to a running
        // process.
        let store = BitCask::open(disk.clone(), DATA, BitCaskOptions::default())?;
        DiskSpill::open(disk, TEMPORARY).map_err(storage::Error::from)?;
        Self::with(
            store,
            options,
            Some(|store, next| DiskSpill::create_in(store.disk(), TEMPORARY, next)),
            Plugins::default(),
        )
    }
}

impl Database<AnyStorage<OsDisk>> {
    /// Opens the database in a directory with the storage engine that wrote it. A new database gets the engine `new`: with
    /// [`Engine::BTree`], it can be larger than memory.
    pub fn open_any(path: impl AsRef<Path>, new: Engine, options: DatabaseOptions) -> Result<Self, Failure> {
        Self::open_with_plugins(path, new, options, Plugins::default())
    }

    /// Like [`Database::open_any`], with the functions and engines of plugins. They run until the database has closed.
    pub fn open_with_plugins(
        path: impl AsRef<Path>,
        new: Engine,
        options: DatabaseOptions,
        plugins: Plugins,
    ) -> Result<Self, Failure> {
        let disk = encrypted::plain_directory(path.as_ref())?;
        let store = AnyStorage::open_with(disk, DATA, new, plugins.engines())?;
        Self::on_any_with_plugins(store, options, plugins).map(Self::with_upkeep_thread)
    }
}

impl<D: Disk> Database<AnyStorage<D>> {
    /// Opens a database on one of the engine's stores. If the store has a disk, temporary files go into the directory
    /// `temporary` of that disk.
    pub fn on_any(store: AnyStorage<D>, options: DatabaseOptions) -> Result<Self, Failure> {
        Self::on_any_with_plugins(store, options, Plugins::default())
    }

    /// Like [`Database::on_any`], with the functions of plugins. They run until the database has closed.
    pub fn on_any_with_plugins(
        store: AnyStorage<D>,
        options: DatabaseOptions,
        plugins: Plugins,
    ) -> Result<Self, Failure> {
        let Some(disk) = store.disk() else { return Self::with(store, options, None, plugins) };
        if let Err(error) = DiskSpill::open(disk.clone(), TEMPORARY) {
            // Before the plugins, which may shut down then.
            drop(store);
            return Err(storage::Error::from(error).into());
        }
        Self::with(
            store,
            options,
            Some(|store, next| {
                let disk = store.disk().expect("a store keeps its disk");
                DiskSpill::create_in(disk, TEMPORARY, next)
            }),
            plugins,
        )
    }
}

impl<S: Storage> Clone for Database<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0), Arc::clone(&self.1))
    }
}

impl<S: Storage> Database<S> {
    /// Opens a database on any storage. It has no temporary files, so a statement fails if it exceeds its memory limit.
    pub fn on(storage: S, options: DatabaseOptions) -> Result<Self, Failure> {
        Self::with(storage, options, None, Plugins::default())
    }

    #[inline(never)]
    fn with(
        storage: S,
        options: DatabaseOptions,
        temporary: Option<CreateTemporary<S>>,
        plugins: Plugins,
    ) -> Result<Self, Failure> {
        let shared = Shared::new(Store::new(storage)?, options, temporary, plugins)?;
        let owner = Owner(Arc::clone(&shared.background.closing));
        Ok(Self(Arc::new(shared), Arc::new(owner)))
    }

    /// Begins a session, which has its own settings and at most one open transaction.
    pub fn session(&self) -> Session<S> {
        Session::new(Arc::clone(&self.0), Some(Arc::clone(&self.1)))
    }

    /// Adds a function that SQL can call. It must be pure: equal arguments give equal results.
    pub fn add_function(&self, function: &'static Scalar) -> Result<(), sql::Error> {
        self.0.add_function(function)
    }

    /// Lets a query of a large table start further threads, up to the setting `max_parallel_workers_per_gather`.
    pub fn allow_threads(&self)
    where
        S: Send + Sync,
    {
        self.allow_workers(Box::new(crate::workers::Threads));
    }

    /// Like [`Database::allow_threads`], with the workers of a simulator. Only the first call counts.
    #[doc(hidden)]
    pub fn allow_workers(&self, workers: shared::OwnedWorkers<S>) {
        self.0.workers.get_or_init(|| workers);
    }

    /// The position of the last commit. AS OF SYSTEM TIME accepts it.
    pub fn position(&self) -> Version {
        self.0.snapshots.latest()
    }
}
