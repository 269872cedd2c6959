//! The flags for a store that `orrery sql`, `convert` and `restore` share with `orrery serve`.

use anyhow::ensure;
use clap::{Args, ValueEnum};
use engine::plugin::Plugins;
use engine::storage::{Compression, Engine};
use server::Settings;

#[derive(Args)]
pub struct StoreFlags {
    /// How new data is compressed
    #[arg(long, value_enum, default_value = "auto")]
    compression: Codec,
    /// Keep new wide rows of a B+ tree in a table heap instead of its leaves
    #[arg(long)]
    heap: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Codec {
    /// Only an LSM tree compresses
    Auto,
    Lz4,
    None,
}

impl StoreFlags {
    pub fn are_given(&self) -> bool {
        self.compression != Codec::Auto || self.heap
    }

    pub fn settings(&self, engine: Option<Engine>) -> anyhow::Result<Settings> {
        ensure!(!self.heap || engine.is_none_or(|engine| engine == Engine::BTree), "--heap is for the engine btree");
        let mut settings = Settings::default();
        settings.engine = engine;
        settings.heap = self.heap;
        settings.compression = match self.compression {
            Codec::Auto => None,
            Codec::Lz4 => Some(Compression::Lz4),
            Codec::None => Some(Compression::None),
        };
        Ok(settings)
    }

    /// For a command that writes a store, and no entries of a Raft log.
    pub fn settings_of_copy(&self, engine: Engine, plugins: &Plugins) -> anyhow::Result<Settings> {
        server::settings::require_engine(engine, plugins)?;
        ensure!(
            matches!(engine, Engine::BTree | Engine::Lsm) || self.compression != Codec::Lz4,
            "--compression lz4 is for the engines btree and lsm: {engine} does not compress"
        );
        self.settings(Some(engine))
    }
}
