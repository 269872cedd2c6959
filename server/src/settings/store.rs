//! Opens the store of a node as the settings ask.

use engine::disk::AnyDisk;
use engine::disk::{self, ErrorKind};
use engine::node::Freshness;
use engine::plugin::Plugins;
use engine::storage::{
    self, AnyStorage, BTree, BTreeOptions, BitCask, BitCaskOptions, Engine, EngineSettingError, EngineSettings, Lsm,
    LsmOptions, PluginEngine, PluginStorage,
};

use super::Settings;
use super::form::{Engines, Form as _, PageSize};
use crate::directory::STORE;

/// A store that is not what the settings ask for.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Mismatch {
    #[error(
        "the setting engine is {wanted}, but the directory has {found}: leave the setting out, or copy the database with \
         `orrery convert DIRECTORY NEW-DIRECTORY --engine {wanted}`"
    )]
    Engine { wanted: String, found: String },
    #[error(
        "the setting page_size is {wanted}, but the directory has pages of {found}: leave the setting out, or copy the \
         database with `orrery convert DIRECTORY NEW-DIRECTORY --engine btree --page-size {wanted}`"
    )]
    PageSize { wanted: String, found: String },
    #[error("the setting {setting} is for the engine {engines}, but the directory has {found}: leave the setting out")]
    OfAnotherEngine { setting: &'static str, engines: String, found: String },
    #[error(
        "the setting {setting} is for the engine {engines}, but the new directory would get {new}: choose that engine \
         with --engine, or leave the setting out"
    )]
    NotOfNewEngine { setting: &'static str, engines: String, new: Engine },
    #[error("this program has no storage engine {wanted}: choose one of {known}, or use a program with its plugin")]
    UnknownEngine { wanted: Engine, known: String },
    #[error("the directory needs the storage engine {0}, which this program lacks: use a program with its plugin")]
    MissingEngine(Engine),
    #[error("the setting engine_settings is for the engine of a plugin, and not for {0}: leave the setting out")]
    NotOfPlugin(Engine),
    #[error("in the setting engine_settings, {0}")]
    EngineSetting(EngineSettingError),
}

/// Reads the name of an engine as the setting does. The error says what is allowed.
pub fn parse_engine(text: &str) -> Result<Engine, String> {
    Engines.parse(text).ok_or_else(|| format!("it must be {}", Engines.allowed()))
}

/// Fails unless an engine is built in, or that of one of the plugins.
pub fn require_engine(wanted: Engine, plugins: &Plugins) -> Result<(), Mismatch> {
    let added = plugins.engines().iter().map(|engine| Engine::Plugin(engine.name()));
    let known: Vec<Engine> = Engine::BUILT_IN.iter().copied().chain(added).collect();
    if known.contains(&wanted) { Ok(()) } else { Err(Mismatch::UnknownEngine { wanted, known: names(&known, ", ") }) }
}

fn names(engines: &[Engine], separator: &str) -> String {
    engines.iter().map(Engine::to_string).collect::<Vec<_>>().join(separator)
}

/// Reads a size of pages as the setting does. The error says what is allowed.
pub fn parse_page_size(text: &str) -> Result<usize, String> {
    PageSize.parse(text).ok_or_else(|| format!("it must be {}", PageSize.allowed()))
}

impl Settings {
    /// An existing store keeps its engine and its size of pages.
    pub(crate) fn open_store(
        &self,
        disk: &AnyDisk,
        freshness: Freshness,
        plugins: &Plugins,
    ) -> Result<AnyStorage, storage::Error> {
        self.open_store_in(disk, STORE, freshness, plugins)
    }

    /// Opens a store as a node does, in any directory of the disk.
    #[doc(hidden)]
    pub fn open_store_in(
        &self,
        disk: &AnyDisk,
        dir: &str,
        freshness: Freshness,
        plugins: &Plugins,
    ) -> Result<AnyStorage, storage::Error> {
        let engine = Engine::of(disk, dir)?.unwrap_or(self.new_engine());
        let options = BTreeOptions {
            page_size: self.page_size.unwrap_or(BTreeOptions::default().page_size),
            memory: self.pool_size,
            replacement: self.pool_replacement,
            log_bytes: self.checkpoint_size as u64,
            compression: self.compression.unwrap_or_default(),
            heap: self.heap,
        };
        let mut lsm = LsmOptions::default();
        (lsm.memtable_bytes, lsm.cache_bytes) = (self.memtable_size, self.pool_size);
        (lsm.compaction, lsm.compression) = (self.compaction, self.compression.unwrap_or(lsm.compression));
        let mut bitcask = BitCaskOptions::default();
        if let Some(percent) = self.compaction_threshold {
            bitcask.compact_garbage_percent = percent.min(100) as u8;
            lsm.compact_garbage_percent = Some(bitcask.compact_garbage_percent);
        }
        match (engine, freshness) {
            (Engine::Lsm, Freshness::Kept) => Lsm::open(disk.clone(), dir, lsm).map(AnyStorage::Lsm),
            (Engine::Lsm, Freshness::Empty) => Lsm::open_empty(disk.clone(), dir, lsm).map(AnyStorage::Lsm),
            (Engine::BTree, Freshness::Kept) => BTree::open(disk.clone(), dir, options).map(AnyStorage::BTree),
            (Engine::BTree, Freshness::Empty) => BTree::open_empty(disk.clone(), dir, options).map(AnyStorage::BTree),
            (Engine::BitCask, Freshness::Kept) => BitCask::open(disk.clone(), dir, bitcask).map(AnyStorage::BitCask),
            (Engine::BitCask, Freshness::Empty) => {
                BitCask::open_empty(disk.clone(), dir, bitcask).map(AnyStorage::BitCask)
            }
            (Engine::Plugin(name), _) => {
                let open = if freshness == Freshness::Kept {
                    PluginStorage::open_with
                } else {
                    PluginStorage::open_empty_with
                };
                let settings = self
                    .of_plugin(PluginEngine::among(plugins.engines(), name, dir)?)
                    .map_err(|error| disk::Error::new("open", dir, ErrorKind::Other(error.to_string())))?;
                open(disk.clone(), dir, &settings).map(AnyStorage::Plugin)
            }
        }
    }

    fn of_plugin(&self, engine: PluginEngine) -> Result<EngineSettings, EngineSettingError> {
        self.engine_settings.iter().try_fold(EngineSettings::new(engine), |all, (name, value)| all.with(name, value))
    }

    fn check_engine_settings(&self, engine: Engine, plugins: &Plugins) -> Result<(), Mismatch> {
        match plugins.engines().iter().find(|added| Engine::Plugin(added.name()) == engine) {
            Some(added) => self.of_plugin(*added).map(drop).map_err(Mismatch::EngineSetting),
            None if self.engine_settings.is_empty() => Ok(()),
            None => Err(Mismatch::NotOfPlugin(engine)),
        }
    }

    fn new_engine(&self) -> Engine {
        self.engine.unwrap_or(Engine::BTree)
    }

    /// What can be checked before a store is opened or created. `found` is the engine of the directory, if it has a store.
    pub(crate) fn check_engine(&self, found: Option<Engine>, plugins: &Plugins) -> Result<(), Mismatch> {
        if let Some(found) = found {
            require_engine(found, plugins).map_err(|_| Mismatch::MissingEngine(found))?;
        }
        let new = self.new_engine();
        require_engine(new, plugins)?;
        self.check_engine_settings(self.engine.or(found).unwrap_or(new), plugins)?;
        match (found, self.first_ignored_by(new)) {
            (Some(found), _) => self.check_found(found),
            (None, Some((setting, engines))) => {
                Err(Mismatch::NotOfNewEngine { setting, engines: names(engines, " or "), new })
            }
            (None, None) => Ok(()),
        }
    }

    /// Fails if a store that [`Settings::open_store`] has opened ignores a setting.
    pub(crate) fn check_store(&self, store: &AnyStorage) -> Result<(), Mismatch> {
        self.check_found(store.engine().expect("the store of a server has files"))?;
        if let (Some(wanted), AnyStorage::BTree(tree)) = (self.page_size, store)
            && wanted != tree.page_size()
        {
            return Err(Mismatch::PageSize { wanted: PageSize.show(&wanted), found: PageSize.show(&tree.page_size()) });
        }
        Ok(())
    }

    fn check_found(&self, found: Engine) -> Result<(), Mismatch> {
        if let Some(wanted) = self.engine.filter(|wanted| *wanted != found) {
            return Err(Mismatch::Engine { wanted: wanted.to_string(), found: found.to_string() });
        }
        let Some((setting, engines)) = self.first_ignored_by(found) else { return Ok(()) };
        Err(Mismatch::OfAnotherEngine { setting, engines: names(engines, " or "), found: found.to_string() })
    }

    /// A setting that differs from its default, and that an engine does not have. Also returns the engines that have it.
    pub(super) fn first_ignored_by(&self, engine: Engine) -> Option<(&'static str, &'static [Engine])> {
        let default = Self::default();
        let settings: [(_, _, &[Engine]); 8] = [
            ("page_size", self.page_size != default.page_size, &[Engine::BTree]),
            ("pool_size", self.pool_size != default.pool_size, &[Engine::BTree, Engine::Lsm]),
            ("pool_replacement", self.pool_replacement != default.pool_replacement, &[Engine::BTree]),
            ("checkpoint_size", self.checkpoint_size != default.checkpoint_size, &[Engine::BTree]),
            ("memtable_size", self.memtable_size != default.memtable_size, &[Engine::Lsm]),
            ("compaction", self.compaction != default.compaction, &[Engine::Lsm]),
            ("compaction_threshold", self.compaction_threshold.is_some(), &[Engine::Lsm, Engine::BitCask]),
            ("heap", self.heap != default.heap, &[Engine::BTree]),
        ];
        let ignored = settings.into_iter().find(|(_, differs, engines)| *differs && !engines.contains(&engine));
        ignored.map(|(name, _, engines)| (name, engines))
    }
}

#[cfg(test)]
mod tests {
    use engine::disk::MemDisk;
    use engine::plugin::{Plugin, Registrar, StartError};
    use engine::storage::EngineSetting;

    use super::*;
    use crate::settings::form::{List, NameAndValue};

    const COLOR: &[EngineSetting] = &[EngineSetting::new("color", "crimson", |text| text == "crimson")];

    /// Its engine fails to open, with the value that it has got.
    struct Echo;

    impl Plugin for Echo {
        fn name(&self) -> &'static str {
            "echo"
        }

        fn version(&self) -> &'static str {
            "1"
        }

        fn start(&mut self, registrar: &mut Registrar) -> Result<(), StartError> {
            registrar.add_engine(PluginEngine::with_settings("echo", COLOR, |_, settings| {
                Err(storage::Error::NotFormatted { path: settings.get("color").unwrap_or_default().into() })
            }));
            Ok(())
        }
    }

    #[test]
    fn the_engine_of_a_plugin_gets_only_settings_that_it_allows() {
        let plugins = Plugins::start(vec![Box::new(Echo)]).unwrap();
        let settings = |engine: &str, text: &str| {
            let engine_settings = List(NameAndValue).parse(text).unwrap();
            Settings { engine: Engine::named(engine), engine_settings, ..Settings::default() }
        };
        let right = settings("echo", "color = crimson");
        right.check_engine(None, &plugins).unwrap();
        for freshness in [Freshness::Kept, Freshness::Empty] {
            let echo = right.open_store(&AnyDisk::local(MemDisk::new()), freshness, &plugins).err().unwrap();
            assert!(echo.to_string().contains("crimson"), "{echo}");
        }
        for (engine, text, expected) in [
            ("echo", "colour=crimson", r#"has no setting "colour"; it has color"#),
            ("echo", "color=blue", "it must be crimson"),
            ("echo", "color=crimson,color=crimson", "given twice"),
            ("lsm", "color=crimson", "not for lsm"),
        ] {
            let error = settings(engine, text).check_engine(None, &plugins).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
