//! Storage engines that a program brings along.
//!
//! [`Storage`] returns `impl Iterator`, so it cannot be boxed. A plugin implements [`PluginStore`] instead, which can, and
//! [`PluginStorage`] makes a `Storage` of it.
//!
//! ```text
//! AnyStorage<D> ─ PluginStorage<D> ┬ Box<dyn PluginStore>   the plugin's data structures, always Send and Sync
//!                                  └ Directory<D>           its files, lent to each call as `&dyn Files`
//! ```
//!
//! The plugin's store never holds a disk. So the same compiled code runs on real files and on a simulated disk, and an
//! `AnyStorage<D>` can be shared between threads whenever `D` can. For example, `apply` appends a record with
//! `files.write_at("journal", …)`, and `flush` calls `files.sync("journal")`.

mod directory;
mod name;
mod settings;
#[cfg(test)]
mod tests;

use std::fmt;
use std::panic::AssertUnwindSafe;

use super::{Batch, Error, KeyRange, Pair, Status, Storage, is_empty_range};
use directory::Directory;
pub use directory::Files;
pub(crate) use directory::marked_engine;
use engine_base::disk::Disk;
pub use name::EngineName;
pub use settings::{EngineSetting, EngineSettingError, EngineSettings};

/// The pairs of a range in key order, from both ends.
pub type Pairs<'a> = Box<dyn DoubleEndedIterator<Item = Result<Pair, Error>> + 'a>;

/// An open store of a plugin's engine. Each method has the rules of its namesake in [`Storage`].
///
/// All I/O must go through `files`, or the simulator cannot test it. After a write has failed for another reason than a full
/// disk, the store gets no further call.
pub trait PluginStore: Send + Sync {
    /// The value of a key after all applied batches, flushed or not. An empty value is a value.
    fn get(&self, files: &dyn Files, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;
    /// The start of the range is never after its end.
    fn scan<'a>(&'a self, files: &'a dyn Files, range: KeyRange) -> Pairs<'a>;
    /// After a crash, a batch is there completely or not at all, and those that are there are a prefix of those applied. If
    /// the disk [is full](Error::is_full), nothing may change.
    fn apply(&mut self, files: &dyn Files, batch: Batch) -> Result<(), Error>;
    /// Makes all applied batches durable.
    fn flush(&mut self, files: &dyn Files) -> Result<(), Error>;
    /// Its `name` is replaced by that of the engine.
    fn status(&self) -> Status;
    /// Continues a compaction by a step of bounded size. Returns whether more is left.
    fn compact_step(&mut self, _files: &dyn Files) -> Result<bool, Error> {
        Ok(false)
    }
    /// Prepares the store for a quick start, before it is dropped. Nothing may be lost without it.
    fn close(&mut self, _files: &dyn Files) -> Result<(), Error> {
        Ok(())
    }
}

/// Recovers the store in these files, or begins one if there are none. It reports damage as [`Error::Corrupt`].
pub type OpenStore = fn(&dyn Files) -> Result<Box<dyn PluginStore>, Error>;

/// Like [`OpenStore`], for an engine with settings. Each needs a default, and can have another value at the next start.
pub type OpenStoreWith = fn(&dyn Files, &EngineSettings) -> Result<Box<dyn PluginStore>, Error>;

#[derive(Clone, Copy)]
enum Open {
    Plain(OpenStore),
    WithSettings(OpenStoreWith),
}

/// A storage engine that is not built in.
#[derive(Clone, Copy)]
pub struct PluginEngine {
    name: &'static str,
    settings: &'static [EngineSetting],
    open: Open,
}

impl PluginEngine {
    /// The name is stored in each directory of the engine, so it must never change.
    ///
    /// # Panics
    /// If the name is no [`EngineName`]. In a `const`, that is an error of the compiler.
    pub const fn new(name: &'static str, open: OpenStore) -> Self {
        Self::checked(name, &[], Open::Plain(open))
    }

    /// Like [`PluginEngine::new`], for an engine that has settings.
    pub const fn with_settings(name: &'static str, settings: &'static [EngineSetting], open: OpenStoreWith) -> Self {
        Self::checked(name, settings, Open::WithSettings(open))
    }

    const fn checked(name: &'static str, settings: &'static [EngineSetting], open: Open) -> Self {
        assert!(
            EngineName::new(name).is_some(),
            "the name of an engine has 1 to 32 lower-case letters, digits and underscores, and begins with a letter"
        );
        Self { name, settings, open }
    }

    pub fn name(self) -> EngineName {
        EngineName::new(self.name).expect("it was checked")
    }

    /// Finds an engine for the store in `dir`, which the error names.
    pub fn among(engines: &[Self], name: EngineName, dir: &str) -> Result<Self, Error> {
        let found = engines.iter().find(|engine| engine.name() == name);
        found.copied().ok_or_else(|| Error::MissingEngine { path: dir.to_owned(), engine: name })
    }
}

impl fmt::Debug for PluginEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PluginEngine").field(&self.name).finish()
    }
}

/// A store of a [`PluginEngine`], in a directory that bears the engine's name.
pub struct PluginStorage<D: Disk> {
    engine: PluginEngine,
    /// A panic in a write poisons the latch around the store, as with the other engines.
    store: AssertUnwindSafe<Box<dyn PluginStore>>,
    /// After a failed write, the contents of the files are unknown.
    failure: Option<Error>,
    /// The last field, so that the directory stays locked until the store is gone.
    directory: Directory<D>,
}

impl<D: Disk> PluginStorage<D> {
    /// Opens and locks the store in a directory, which is created if it is missing. Fails if another engine has written it.
    pub fn open(disk: D, dir: &str, engine: PluginEngine) -> Result<Self, Error> {
        Self::open_with(disk, dir, &EngineSettings::new(engine))
    }

    /// Like [`PluginStorage::open`], with values for the settings of the engine.
    pub fn open_with(disk: D, dir: &str, settings: &EngineSettings) -> Result<Self, Error> {
        Self::within(Directory::enter(disk, dir, settings.engine.name())?, settings)
    }

    /// Opens an empty store in a directory. Moves the engine's files to `damaged`, in place of older ones there.
    pub fn open_empty(disk: D, dir: &str, engine: PluginEngine) -> Result<Self, Error> {
        Self::open_empty_with(disk, dir, &EngineSettings::new(engine))
    }

    /// Like [`PluginStorage::open_empty`], with values for the settings of the engine.
    pub fn open_empty_with(disk: D, dir: &str, settings: &EngineSettings) -> Result<Self, Error> {
        let directory = Directory::enter(disk, dir, settings.engine.name())?;
        directory.set_aside()?;
        Self::within(directory, settings)
    }

    fn within(directory: Directory<D>, settings: &EngineSettings) -> Result<Self, Error> {
        let engine = settings.engine;
        let opened = match engine.open {
            Open::Plain(open) => open(&directory),
            Open::WithSettings(open) => open(&directory, settings),
        };
        let store = opened.map_err(|error| directory.locate(error))?;
        Ok(Self { engine, store: AssertUnwindSafe(store), failure: None, directory })
    }

    pub fn engine(&self) -> PluginEngine {
        self.engine
    }

    pub(crate) fn disk(&self) -> &D {
        self.directory.disk()
    }

    fn check(&self) -> Result<(), Error> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Runs a change. Any error but a refusal ends the use of the store.
    fn change<T>(
        &mut self,
        is_refusal: fn(&Error) -> bool,
        change: impl FnOnce(&mut dyn PluginStore, &dyn Files) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.check()?;
        let result = change(&mut *self.store.0, &self.directory).map_err(|error| self.directory.locate(error));
        self.failure = result.as_ref().err().filter(|error| !is_refusal(error)).cloned();
        result
    }
}

/// The other methods keep their defaults, which need only these.
impl<D: Disk> Storage for PluginStorage<D> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.check()?;
        self.store.get(&self.directory, key).map_err(|error| self.directory.locate(error))
    }

    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        let has_pairs = self.failure.is_none() && !is_empty_range(&range);
        let pairs = has_pairs.then(|| self.store.scan(&self.directory, range)).into_iter().flatten();
        let pairs = pairs.map(|pair| pair.map_err(|error| self.directory.locate(error)));
        self.failure.clone().map(Err).into_iter().chain(pairs)
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        self.scan(range).map(|pair| Ok(pair?.0))
    }

    fn apply(&mut self, batch: Batch) -> Result<(), Error> {
        let is_refusal = |error: &Error| error.is_full() || matches!(error, Error::TooLarge { .. });
        self.change(is_refusal, |store, files| store.apply(files, batch))
    }

    fn compact_step(&mut self) -> Result<bool, Error> {
        self.change(Error::is_full, |store, files| store.compact_step(files))
    }

    /// A failed sync is never repeated, because the kernel may have dropped the pages.
    fn flush(&mut self) -> Result<(), Error> {
        self.change(|_| false, |store, files| store.flush(files))
    }

    fn close(&mut self) -> Result<(), Error> {
        self.change(Error::is_full, |store, files| store.close(files))
    }

    fn status(&self) -> Status {
        Status { name: self.engine.name, ..self.store.status() }
    }
}
