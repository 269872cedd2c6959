//! Opens the store of a node as the settings ask.

use engine::disk::Disk;
use engine::node::Freshness;
use engine::storage::{self, AnyStorage, BTree, BTreeOptions, Engine};

use super::form::{Form as _, PageSize};
use super::{ENGINES, Settings};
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
    #[error("the setting {0} is for the engine btree, but the directory has bitcask: leave the setting out")]
    OfBTree(&'static str),
}

/// Reads a size of pages as the setting does. The error says what is allowed.
pub fn parse_page_size(text: &str) -> Result<usize, String> {
    PageSize.parse(text).ok_or_else(|| format!("it must be {}", PageSize.allowed()))
}

impl Settings {
    /// An existing store keeps its engine and its size of pages.
    pub(crate) fn open_store<D: Disk>(&self, disk: &D, freshness: Freshness) -> Result<AnyStorage<D>, storage::Error> {
        let engine = Engine::of(disk, STORE)?.or(self.engine).unwrap_or(Engine::BTree);
        let options = BTreeOptions {
            page_size: self.page_size.unwrap_or(BTreeOptions::default().page_size),
            memory: self.pool_size,
            replacement: self.pool_replacement,
            log_bytes: self.checkpoint_size as u64,
        };
        match (engine, freshness) {
            (Engine::BTree, Freshness::Kept) => BTree::open(disk.clone(), STORE, options).map(AnyStorage::BTree),
            (Engine::BTree, Freshness::Empty) => BTree::open_empty(disk.clone(), STORE, options).map(AnyStorage::BTree),
            (Engine::BitCask, Freshness::Kept) => AnyStorage::open(disk.clone(), STORE, engine),
            (Engine::BitCask, Freshness::Empty) => AnyStorage::open_empty(disk.clone(), STORE, engine),
        }
    }

    /// Fails if a store that [`Settings::open_store`] has opened ignores a setting.
    pub(crate) fn check_store<D: Disk>(&self, store: &AnyStorage<D>) -> Result<(), Mismatch> {
        let page_size = if let AnyStorage::BTree(tree) = store { Some(tree.page_size()) } else { None };
        let found = if page_size.is_some() { Engine::BTree } else { Engine::BitCask };
        if let Some(wanted) = self.engine.filter(|wanted| *wanted != found) {
            return Err(Mismatch::Engine { wanted: ENGINES.show(&wanted), found: ENGINES.show(&found) });
        }
        match (self.page_size, page_size) {
            (Some(wanted), Some(found)) if wanted != found => {
                Err(Mismatch::PageSize { wanted: PageSize.show(&wanted), found: PageSize.show(&found) })
            }
            (_, Some(_)) => Ok(()),
            (_, None) => self.first_of_btree().map_or(Ok(()), |name| Err(Mismatch::OfBTree(name))),
        }
    }

    /// A setting that only a B+ tree has, and that differs from its default.
    pub(super) fn first_of_btree(&self) -> Option<&'static str> {
        let default = Self::default();
        let differences = [
            ("page_size", self.page_size != default.page_size),
            ("pool_size", self.pool_size != default.pool_size),
            ("pool_replacement", self.pool_replacement != default.pool_replacement),
            ("checkpoint_size", self.checkpoint_size != default.checkpoint_size),
        ];
        differences.into_iter().find(|(_, differs)| *differs).map(|(name, _)| name)
    }
}
