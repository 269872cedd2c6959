//! A store whose engine is chosen when it is opened.
//!
//! The compiler copies a generic function into each crate that calls it, unless the function is `#[inline(never)]` and an earlier
//! crate has the same instance. With these marks, a program has the engines on [`AnyDisk`] only once.

use std::fmt;
use std::ops::Bound;

use super::{
    BTree, BTreeOptions, Batch, BitCask, BitCaskOptions, Block, Checkpoint, Cost, EngineName, Entry, Error, Flushing,
    KeyRange, Lent, Lsm, LsmLevel, LsmOptions, LsmUse, Memory, Packed, Pair, PluginEngine, PluginStorage, Progress,
    Status, Storage, Survey,
};
use crate::checks::{CheckedScan, Model};
use crate::closed;
use crate::lsm::is_file_of_lsm;
use crate::plugin::marked_engine;
use engine_base::disk::{AnyDisk, Disk};

/// Defines an enum of storage engines that is one itself, with iterators that are enums too, so that no call allocates.
macro_rules! any_storage {
    ($($Engine:ident: $type:ty),*) => {
        /// A store of an engine that is chosen when it is opened.
        #[allow(clippy::large_enum_variant, reason = "a database has one store, which never moves")]
        pub enum AnyStorage<D: Disk = AnyDisk> {
            $(
                #[doc = concat!("A `", stringify!($type), "`.")]
                $Engine($type),
            )*
        }

        /// An iterator of one of the engines.
        enum Any<$($Engine),*> {
            $($Engine($Engine),)*
        }

        impl<T, $($Engine: Iterator<Item = T>),*> Iterator for Any<$($Engine),*> {
            type Item = T;

            #[inline(never)]
            fn next(&mut self) -> Option<T> {
                match self {
                    $(Self::$Engine(entries) => entries.next(),)*
                }
            }
        }

        impl<T, $($Engine: DoubleEndedIterator<Item = T>),*> DoubleEndedIterator for Any<$($Engine),*> {
            #[inline(never)]
            fn next_back(&mut self) -> Option<T> {
                match self {
                    $(Self::$Engine(entries) => entries.next_back(),)*
                }
            }
        }

        impl<D: Disk> Storage for AnyStorage<D> {
            #[inline(never)]
            fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.get(key),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    model.check_value(key, found.as_deref());
                }
                result
            }

            #[inline(never)]
            fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
                CheckedScan::<_, Pair>::new(self.model(), range, |pair| &pair.0, move |range| match self {
                    $(Self::$Engine(store) => Any::$Engine(store.scan(range)),)*
                })
            }

            #[inline(never)]
            fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
                CheckedScan::<_, Vec<u8>>::new(self.model(), range, Vec::as_slice, move |range| match self {
                    $(Self::$Engine(store) => Any::$Engine(store.scan_keys(range)),)*
                })
            }

            #[inline(never)]
            fn entries(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Entry<'_>, Error>> + '_ {
                CheckedScan::<_, Entry<'_>>::new(self.model(), range, |entry| &entry.key, move |range| match self {
                    $(Self::$Engine(store) => Any::$Engine(store.entries(range)),)*
                })
            }

            #[inline(never)]
            fn last_up_to(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.last_up_to(key),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    let found = found.as_ref().map(|entry| &*entry.key);
                    model.check_first(Bound::Unbounded, Bound::Included(key), true, found);
                }
                result
            }

            #[inline(never)]
            fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.find(key, reverse),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    model.check_find(key, reverse, found.as_ref());
                }
                result
            }

            #[inline(never)]
            fn find_range(&self, first: &[u8], last: &[u8], pairs: usize) -> Result<Option<(Block, usize)>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.find_range(first, last, pairs),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    model.check_find(first, false, found.as_ref());
                }
                result
            }

            #[inline(never)]
            fn find_range_back(&self, first: &[u8], last: &[u8]) -> Result<Option<(Block, usize)>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.find_range_back(first, last),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    model.check_find(last, true, found.as_ref());
                }
                result
            }

            #[inline(never)]
            fn key_after(&self, key: &[u8], bytes: usize) -> Result<Option<Vec<u8>>, Error> {
                match self {
                    $(Self::$Engine(store) => store.key_after(key, bytes),)*
                }
            }

            #[inline(never)]
            fn find_last(&self, key: &[u8]) -> Result<Option<(Block, usize)>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.find_last(key),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    model.check_find(key, true, found.as_ref());
                }
                result
            }

            #[inline(never)]
            fn find_version(&self, key: &[u8]) -> Result<Option<(Block, usize)>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.find_version(key),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    model.check_version(key, found.as_ref().map(|(block, position)| block.key(*position)));
                    if let Some((block, _)) = found {
                        model.check_block(block);
                    }
                }
                result
            }

            #[inline(never)]
            fn find_equal(&self, prefix: &[u8]) -> Result<Option<Block>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.find_equal(prefix),)*
                };
                if let (Some(model), Ok(Some(block))) = (self.model(), &result) {
                    model.check_group(prefix, block);
                }
                result
            }

            #[inline(never)]
            fn last_version(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
                let result = match self {
                    $(Self::$Engine(store) => store.last_version(key),)*
                };
                if let (Some(model), Ok(found)) = (self.model(), &result) {
                    model.check_version(key, found.as_ref().map(|entry| &*entry.key));
                }
                result
            }

            #[inline(never)]
            fn apply(&mut self, batch: Batch) -> Result<(), Error> {
                match self {
                    $(Self::$Engine(store) => store.apply(batch),)*
                }
            }

            #[inline(never)]
            fn apply_lent(&mut self, batch: &mut Batch) -> Result<(), Error> {
                match self {
                    $(Self::$Engine(store) => store.apply_lent(batch),)*
                }
            }

            #[inline(never)]
            fn lend_last(&self, keys: &Packed) -> Option<Vec<Option<Lent<'_>>>> {
                match self {
                    $(Self::$Engine(store) => store.lend_last(keys),)*
                }
            }

            #[inline(never)]
            fn copy_last(&self, keys: &Packed) -> Option<crate::Copies> {
                let copies = match self {
                    $(Self::$Engine(store) => store.copy_last(keys),)*
                };
                if let (Some(model), Some(copies)) = (self.model(), &copies) {
                    model.check_copies(keys, copies);
                }
                copies
            }

            #[inline(never)]
            fn compact_step(&mut self) -> Result<bool, Error> {
                match self {
                    $(Self::$Engine(store) => store.compact_step(),)*
                }
            }

            #[inline(never)]
            fn checkpoint_step(&mut self, checkpoint: &mut Checkpoint) -> Result<Progress, Error> {
                match self {
                    $(Self::$Engine(store) => store.checkpoint_step(checkpoint),)*
                }
            }

            #[inline(never)]
            fn shrink_step(&mut self) -> Result<Progress, Error> {
                match self {
                    $(Self::$Engine(store) => store.shrink_step(),)*
                }
            }

            #[inline(never)]
            fn flush(&mut self) -> Result<(), Error> {
                match self {
                    $(Self::$Engine(store) => store.flush(),)*
                }
            }

            fn is_volatile(&self) -> bool {
                match self {
                    $(Self::$Engine(store) => store.is_volatile(),)*
                }
            }

            #[inline(never)]
            fn flushing(&self) -> Option<Flushing> {
                match self {
                    $(Self::$Engine(store) => store.flushing(),)*
                }
            }

            #[inline(never)]
            fn close(&mut self) -> Result<(), Error> {
                match self {
                    $(Self::$Engine(store) => store.close(),)*
                }
            }

            #[inline(never)]
            fn sample(&self) -> Result<Option<Survey>, Error> {
                match self {
                    $(Self::$Engine(store) => store.sample(),)*
                }
            }

            #[inline(never)]
            fn lsm_use(&self) -> Option<LsmUse> {
                match self {
                    $(Self::$Engine(store) => store.lsm_use(),)*
                }
            }

            #[inline(never)]
            fn lsm_levels(&self) -> Vec<LsmLevel> {
                match self {
                    $(Self::$Engine(store) => store.lsm_levels(),)*
                }
            }

            #[inline(never)]
            fn free_space(&self) -> Result<Option<u64>, Error> {
                match self {
                    $(Self::$Engine(store) => store.free_space(),)*
                }
            }

            #[inline(never)]
            fn room_to_spill(&self) -> Result<Option<u64>, Error> {
                match self {
                    $(Self::$Engine(store) => store.room_to_spill(),)*
                }
            }

            #[inline(never)]
            fn removable(&self, keys: &[Vec<u8>]) -> Result<usize, Error> {
                match self {
                    $(Self::$Engine(store) => store.removable(keys),)*
                }
            }

            fn cost(&self) -> Cost {
                match self {
                    $(Self::$Engine(store) => store.cost(),)*
                }
            }

            #[inline(never)]
            fn status(&self) -> Status {
                match self {
                    $(Self::$Engine(store) => store.status(),)*
                }
            }
        }
    };
}

any_storage! { Memory: Memory, BitCask: BitCask<D>, BTree: BTree<D>, Lsm: Lsm<D>, Plugin: PluginStorage<D> }

/// The engines that keep their data in files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// [`BitCask`]
    BitCask,
    /// [`BTree`]
    BTree,
    /// [`Lsm`]
    Lsm,
    /// The [`PluginEngine`] with this name, which the program need not have.
    Plugin(EngineName),
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BitCask => "bitcask",
            Self::BTree => "btree",
            Self::Lsm => "lsm",
            Self::Plugin(name) => name.as_str(),
        })
    }
}

impl Engine {
    /// The engines that every program has.
    pub const BUILT_IN: &[Self] = &[Self::BTree, Self::BitCask, Self::Lsm];

    /// The engine that is shown with this name; `None` if no engine can have it.
    pub fn named(name: &str) -> Option<Self> {
        let built_in = Self::BUILT_IN.iter().copied().find(|engine| engine.to_string() == name);
        built_in.or_else(|| EngineName::new(name).map(Self::Plugin))
    }

    /// The engine whose files are in a directory; `None` if there is no store.
    pub fn of(disk: &impl Disk, dir: &str) -> Result<Option<Self>, Error> {
        if !disk.exists(dir)? {
            return Ok(None);
        }
        let names = disk.list(dir)?;
        if let Some(name) = marked_engine(dir, &names)? {
            return Ok(Some(Self::Plugin(name)));
        }
        // Without one of its files, a store can look like that of another engine.
        if let Some(engine) = closed::engine(&names) {
            return Ok(Some(engine));
        }
        let has = |start: &str| names.iter().any(|name| name.starts_with(start));
        // Both other engines have the file `data`, which no stray file beside it may hide.
        if !names.iter().any(|name| name == "data") && names.iter().any(|name| is_file_of_lsm(name)) {
            return Ok(Some(Self::Lsm));
        }
        // Only a B+ tree has logs beside its data.
        Ok(if has("log.") { Some(Self::BTree) } else { has("data").then_some(Self::BitCask) })
    }
}

impl AnyStorage {
    /// An empty store without files.
    pub fn in_memory() -> Self {
        Self::Memory(Memory::new())
    }
}

impl<D: Disk> AnyStorage<D> {
    /// Opens the store in a directory with the engine that wrote it. A new one gets the engine `new`.
    pub fn open(disk: D, dir: &str, new: Engine) -> Result<Self, Error> {
        Self::open_with(disk, dir, new, &[])
    }

    /// Like [`AnyStorage::open`], in a program that also has the engines of plugins.
    pub fn open_with(disk: D, dir: &str, new: Engine, plugins: &[PluginEngine]) -> Result<Self, Error> {
        Ok(match Engine::of(&disk, dir)?.unwrap_or(new) {
            Engine::BitCask => Self::BitCask(BitCask::open(disk, dir, BitCaskOptions::default())?),
            Engine::BTree => Self::BTree(BTree::open(disk, dir, BTreeOptions::default())?),
            Engine::Lsm => Self::Lsm(Lsm::open(disk, dir, LsmOptions::default())?),
            Engine::Plugin(name) => {
                Self::Plugin(PluginStorage::open(disk, dir, PluginEngine::among(plugins, name, dir)?)?)
            }
        })
    }

    /// Opens an empty store in a directory, and sets the data aside that is there. The engine is that of this data, or `new`.
    /// For the engine of a plugin, use [`PluginStorage::open_empty`].
    pub fn open_empty(disk: D, dir: &str, new: Engine) -> Result<Self, Error> {
        Ok(match Engine::of(&disk, dir)?.unwrap_or(new) {
            Engine::BitCask => Self::BitCask(BitCask::open_empty(disk, dir, BitCaskOptions::default())?),
            Engine::BTree => Self::BTree(BTree::open_empty(disk, dir, BTreeOptions::default())?),
            Engine::Lsm => Self::Lsm(Lsm::open_empty(disk, dir, LsmOptions::default())?),
            Engine::Plugin(engine) => return Err(Error::MissingEngine { path: dir.to_owned(), engine }),
        })
    }

    /// The engine of the store; `None` if it is in memory.
    pub fn engine(&self) -> Option<Engine> {
        match self {
            Self::Memory(_) => None,
            Self::BitCask(_) => Some(Engine::BitCask),
            Self::BTree(_) => Some(Engine::BTree),
            Self::Lsm(_) => Some(Engine::Lsm),
            Self::Plugin(store) => Some(Engine::Plugin(store.engine().name())),
        }
    }

    /// What reads are compared with, if step checks are on.
    #[inline]
    fn model(&self) -> Option<&Model> {
        match self {
            Self::Memory(_) | Self::Plugin(_) => None,
            Self::BitCask(store) => store.model.as_ref(),
            Self::BTree(store) => store.model.as_ref(),
            Self::Lsm(store) => store.model.as_ref(),
        }
    }

    /// Runs reads that have no effect on later operations, see [`BTree::unnoticed`].
    pub fn unnoticed<T>(&self, read: impl FnOnce() -> T) -> T {
        match self {
            Self::Memory(_) | Self::BitCask(_) | Self::Plugin(_) => read(),
            Self::BTree(store) => store.unnoticed(read),
            Self::Lsm(store) => store.unnoticed(read),
        }
    }

    /// The disk with the store's files, if it has any.
    #[doc(hidden)]
    pub fn disk(&self) -> Option<&D> {
        match self {
            Self::Memory(_) => None,
            Self::BitCask(store) => Some(store.disk()),
            Self::BTree(store) => Some(store.disk()),
            Self::Lsm(store) => Some(store.disk()),
            Self::Plugin(store) => Some(store.disk()),
        }
    }
}
