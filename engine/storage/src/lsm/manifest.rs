//! The manifest, which names the files that make up the store. Numbers are LEB128.
//!
//! ```text
//! manifest   magic "OLM1" | keys | size | log: number, salt | list of levels | crc u32
//! level      list of runs          run     list of tables          list   count | items
//! table      number | salt | offset of the summary | length
//! ```
//!
//! Each change writes a whole new manifest, and renames it over the old one. For example, a compaction writes `table.9`,
//! replaces the manifest, and removes `table.4` and `table.5`. After a crash, the manifest names either the new table or
//! the old ones, and recovery removes the others.

use super::count::Live;
use super::directory::{Directory, FileId, MANIFEST, NEW_MANIFEST, corrupt, read_checked};
use super::entry::{put_number, take_number};
use super::levels::Levels;
use super::table::Extent;
use crate::Error;
use crate::health::fatal;
use engine_base::disk::{Disk, ErrorKind, File};

const MAGIC: &[u8] = b"OLM1";

pub(super) struct Manifest {
    /// What the tables hold, without the log.
    pub live: Live,
    pub wal: FileId,
    pub levels: Vec<Vec<Vec<Extent>>>,
}

impl Manifest {
    pub fn of<D: Disk>(live: Live, wal: FileId, levels: &Levels<D>) -> Self {
        let levels = levels.0.iter().map(|runs| {
            let extents = runs.iter().map(|run| run.iter().map(|table| table.extent).collect());
            extents.collect()
        });
        Self { live, wal, levels: levels.collect() }
    }

    pub fn read<D: Disk>(directory: &Directory<D>) -> Result<Self, Error> {
        let (file, path) = (directory.open(MANIFEST)?, directory.path(MANIFEST));
        let bytes = read_checked(&file, &path, (0, file.len()? as usize), crc32fast::hash)?;
        Self::decode(&bytes).ok_or_else(|| corrupt(&path, 0, "this is not a manifest, or one of another version"))
    }

    /// Replaces the manifest, durably. If the disk is full, the old one stays for certain. After any other error, either
    /// may be there at the next start, so the caller must remove the files of neither.
    pub fn write<D: Disk>(&self, directory: &mut Directory<D>) -> Result<(), Error> {
        let file = directory.open(NEW_MANIFEST)?;
        if let Err(error) = directory.write(&file, &self.encode(), 0).and_then(|()| Ok(file.sync()?)) {
            if error.is_full() {
                directory.remove(NEW_MANIFEST)?;
            }
            return Err(error);
        }
        // Names become durable in any order, and the manifest must not get ahead of the files that it names.
        directory.sync()?;
        if should_check!("a manifest and its names are synced before it counts") {
            directory.check_new_manifest(self, &file);
        }
        match directory.rename(NEW_MANIFEST, MANIFEST) {
            Ok(()) => directory.sync().inspect(|()| directory.note_manifest(self)),
            Err(error) if error.kind == ErrorKind::NoSpace && directory.has(NEW_MANIFEST)? => {
                directory.remove(NEW_MANIFEST)?;
                Err(error.into())
            }
            Err(error) => Err(fatal(error)),
        }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        let mut put = |numbers: &[u64]| numbers.iter().for_each(|number| put_number(&mut bytes, *number));
        put(&[self.live.keys(), self.live.size(), self.wal.number, self.wal.salt.into(), self.levels.len() as u64]);
        for runs in &self.levels {
            put(&[runs.len() as u64]);
            for run in runs {
                put(&[run.len() as u64]);
                for table in run {
                    put(&[table.id.number, table.id.salt.into(), table.summary, table.bytes]);
                }
            }
        }
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let rest = &mut bytes.strip_prefix(MAGIC)?;
        let (live, wal) = (Live::new(take_number(rest)?, take_number(rest)?)?, take_id(rest)?);
        let take_run = |rest: &mut &[u8]| take_list(rest, take_extent).filter(|run| !run.is_empty());
        let levels = take_list(rest, |rest| take_list(rest, take_run))?;
        rest.is_empty().then_some(Self { live, wal, levels })
    }
}

fn take_list<T>(rest: &mut &[u8], take: impl Fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    (0..take_number(rest)?).map(|_| take(rest)).collect()
}

fn take_id(rest: &mut &[u8]) -> Option<FileId> {
    Some(FileId { number: take_number(rest)?, salt: take_number(rest)?.try_into().ok()? })
}

fn take_extent(rest: &mut &[u8]) -> Option<Extent> {
    let extent = Extent { id: take_id(rest)?, summary: take_number(rest)?, bytes: take_number(rest)? };
    (extent.summary < extent.bytes).then_some(extent)
}
