//! Copies the parts of a database to a new directory. The original stays as it was.

use std::fs;
use std::io;
use std::ops::Bound;
use std::path::Path;

use anyhow::{Context, bail};
use commands::Progress;
use engine::disk::{DeferringDisk, Disk, OsDisk};
use engine::node::Freshness;
use engine::plugin::Plugins;
use engine::storage::{AnyStorage, Batch, Engine, Storage};
use server::Settings;

/// The data is copied in batches of about this size.
const BATCH_BYTES: usize = 1 << 20;

/// A store and its copy, both open.
pub struct Copied {
    pub new: AnyStorage<OsDisk>,
    /// Its lock keeps a server away while the other parts are read.
    _old: AnyStorage<DeferringDisk<OsDisk>>,
}

/// Creates the directory `to`, and copies the store in the subdirectory `store` of `from` to it, durably. Without an engine
/// or a size of pages in the settings, the copy has that of the original.
pub fn store(from: &Path, to: &Path, store: &str, mut settings: Settings, plugins: &Plugins) -> anyhow::Result<Copied> {
    require_empty(to)?;
    let source = DeferringDisk::dry_run(OsDisk::new(from.into()));
    let Some(old_engine) = Engine::of(&source, store)? else { bail!("{} has no data yet", from.display()) };
    settings.engine.get_or_insert(old_engine);
    let old = AnyStorage::open_with(source, store, old_engine, plugins.engines())?;
    let old_page_size = if let AnyStorage::BTree(tree) = &old { Some(tree.page_size()) } else { None };
    settings.page_size = settings.page_size.or(old_page_size);
    Ok(Copied { new: create(to, store, &settings, plugins, |new| pairs(&old, new))?, _old: old })
}

pub fn require_empty(to: &Path) -> anyhow::Result<()> {
    if to.exists() && fs::read_dir(to).with_context(|| format!("cannot use {}", to.display()))?.next().is_some() {
        bail!("{} is not empty", to.display());
    }
    Ok(())
}

/// Creates the directory `to` with a store in its subdirectory `store`. `fill` makes the content durable, and closes it.
pub fn create(
    to: &Path,
    store: &str,
    settings: &Settings,
    plugins: &Plugins,
    fill: impl FnOnce(AnyStorage<OsDisk>) -> anyhow::Result<()>,
) -> anyhow::Result<AnyStorage<OsDisk>> {
    let target = OsDisk::create(to)?;
    // Until it is complete, the copy has another name. So nobody takes a part of it for the whole.
    let unfinished = format!("{store}.new");
    fill(settings.open_store_in(&target, &unfinished, Freshness::Kept, plugins)?)?;
    fs::rename(to.join(&unfinished), to.join(store)).with_context(|| format!("cannot use {}", to.display()))?;
    target.sync_dir("")?;
    Ok(settings.open_store_in(&target, store, Freshness::Kept, plugins)?)
}

fn pairs(old: &impl Storage, mut new: impl Storage) -> anyhow::Result<()> {
    let progress = Progress::new(old.status().keys, "keys", None);
    let (mut batch, mut size) = (Batch::default(), 0);
    for pair in old.scan((Bound::Unbounded, Bound::Unbounded)) {
        let (key, value) = pair?;
        size += key.len() + value.len();
        batch.set(key, value);
        if size >= BATCH_BYTES {
            progress.advance(batch.operations.len() as u64);
            new.apply(std::mem::take(&mut batch))?;
            size = 0;
        }
    }
    new.apply(batch)?;
    new.flush()?;
    Ok(new.close()?)
}

/// Copies the file or directory `name` from one database to the other, durably. The copies get the permissions of new files.
pub fn files(from: &Path, to: &Path, name: &str) -> anyhow::Result<()> {
    let (source, target) = (OsDisk::new(from.into()), OsDisk::new(to.into()));
    if from.join(name).is_dir() {
        target.create_dir(name)?;
        for file in source.list(name)? {
            files(from, to, &format!("{name}/{file}"))?;
        }
    } else {
        target.open(name)?;
        let copy = || {
            let mut file = fs::OpenOptions::new().write(true).open(to.join(name))?;
            io::copy(&mut fs::File::open(from.join(name))?, &mut file)?;
            file.sync_all()
        };
        copy().with_context(|| format!("cannot copy {} to {}", from.join(name).display(), to.display()))?;
    }
    Ok(target.sync_dir(name.rsplit_once('/').map_or("", |(parent, _)| parent))?)
}
