//! Copies the parts of a database to a new directory. The original stays as it was.

use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use commands::Progress;
use engine::disk::{AnyDisk, EncryptedDisk};
use engine::disk::{DeferringDisk, Disk, EncryptionKey, File as _, OsDisk, Owner};
use engine::node::Freshness;
use engine::plugin::Plugins;
use engine::storage::{AnyStorage, Batch, Engine, Storage};
use server::Settings;
use server::directory;

use crate::key::Keys;
use crate::owners;

/// The data is copied in batches of about this size.
const BATCH_BYTES: usize = 1 << 20;

/// A store and its copy, both open.
pub struct Copied {
    from: PathBuf,
    pub source: AnyDisk,
    pub target: AnyDisk,
    pub new: AnyStorage,
    /// Its lock keeps a server away while the other parts are read.
    _old: AnyStorage,
}

/// Creates the directory `to`, and copies the store in the subdirectory `store` of `from` to it, durably. Without an engine
/// or a size of pages in the settings, the copy has that of the original.
pub fn store(
    from: &Path,
    to: &Path,
    store: &str,
    mut settings: Settings,
    keys: &Keys,
    plugins: &Plugins,
) -> anyhow::Result<Copied> {
    require_empty(to)?;
    let source = directory::files_to_read(from, keys.old.as_ref())?;
    let Some(old_engine) = Engine::of(&source, store)? else { bail!("{} has no data yet", from.display()) };
    settings.engine.get_or_insert(old_engine);
    let old = AnyStorage::open_with(
        AnyDisk::new(DeferringDisk::dry_run(source.clone())),
        store,
        old_engine,
        plugins.engines(),
    )?;
    let old_page_size = if let AnyStorage::BTree(tree) = &old { Some(tree.page_size()) } else { None };
    settings.page_size = settings.page_size.or(old_page_size);
    owners::prepare_directory(to, Owner::of(&from.join(store)).or_else(|| Owner::of_place(to)))?;
    let (target, new) = create(to, store, &settings, keys.new.as_ref(), plugins, |new| pairs(&old, new))?;
    Ok(Copied { from: from.into(), source, target, new, _old: old })
}

/// What a directory holds, apart from what belongs to its file system.
pub fn entries(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| !path.ends_with(directory::LOST_AND_FOUND));
    Ok(paths)
}

pub fn require_empty(to: &Path) -> anyhow::Result<()> {
    if to.exists() && !entries(to).with_context(|| format!("cannot use {}", to.display()))?.is_empty() {
        bail!("{} is not empty", to.display());
    }
    Ok(())
}

/// Creates the directory `to` with a store in its subdirectory `store`. `fill` makes the content durable, and closes it.
pub fn create(
    to: &Path,
    store: &str,
    settings: &Settings,
    key: Option<&EncryptionKey>,
    plugins: &Plugins,
    fill: impl FnOnce(AnyStorage) -> anyhow::Result<()>,
) -> anyhow::Result<(AnyDisk, AnyStorage)> {
    let target = AnyDisk::new(EncryptedDisk::new(OsDisk::create(to)?, key)?);
    // Until it is complete, the copy has another name. So nobody takes a part of it for the whole.
    let unfinished = format!("{store}.new");
    fill(settings.open_store_in(&target, &unfinished, Freshness::Kept, plugins)?)?;
    fs::rename(to.join(&unfinished), to.join(store)).with_context(|| format!("cannot use {}", to.display()))?;
    target.sync_dir("")?;
    let store = settings.open_store_in(&target, store, Freshness::Kept, plugins)?;
    Ok((target, store))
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

impl Copied {
    /// Copies the file or directory `name` from one database to the other, durably. Leaves out what was set aside or is unfinished.
    pub fn also(&self, name: &str) -> anyhow::Result<()> {
        let Self { source, target, .. } = self;
        if self.from.join(name).is_dir() {
            target.create_dir(name)?;
            for file in source.list(name)? {
                let path = format!("{name}/{file}");
                match path.rsplit_once('.') {
                    // A file that was set aside may not decrypt. Until it has a successor, its name says that the node has
                    // lost its log, and is not new.
                    Some((original, "damaged")) if !source.exists(original)? => target.open(&path)?.sync()?,
                    Some((_, "damaged" | "next")) => {}
                    _ => self.also(&path)?,
                }
            }
            target.sync_dir(name)?;
        } else {
            // Opening a missing file would create it.
            ensure!(source.exists(name)?, "{} is missing", self.from.join(name).display());
            let (old, new) = (source.open(name)?, target.open(name)?);
            let length = old.len()?;
            for offset in (0..length).step_by(BATCH_BYTES) {
                let mut bytes = vec![0; (length - offset).min(BATCH_BYTES as u64) as usize];
                old.read_at(&mut bytes, offset)?;
                new.write_at(&bytes, offset)?;
            }
            new.sync()?;
        }
        Ok(target.sync_dir(name.rsplit_once('/').map_or("", |(parent, _)| parent))?)
    }
}
