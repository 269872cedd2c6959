//! Shows a conda prefix as if it had been installed at a fixed path.
//!
//! Conda writes the prefix into some files while it installs them, so a mount alone does not move it. A run gets copies of these
//! files with the fixed path, as a layer over the prefix. They are large, so they stay in the user's temporary directory.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use memchr::{memchr, memmem};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::mounts::{handle, stack};
use super::{ROOT, View};
use crate::cache::{self, Cache};
use crate::error::{Context, Error};

/// The directory with a record of each installed package.
const RECORDS: &str = "conda-meta";

/// The clock for the dates of files advances at least so often.
const KERNEL_TICK: Duration = Duration::from_millis(10);

pub struct Prefix {
    real: PathBuf,
    fixed: PathBuf,
    copies: PathBuf,
    patched: Patched,
}

/// What the installer has done.
#[derive(Serialize, Deserialize)]
struct Patched {
    /// The path that it has written. The prefix may have been moved since.
    written: Vec<u8>,
    /// Relative to the prefix.
    files: Vec<PathBuf>,
}

#[derive(Deserialize)]
struct Record {
    #[serde(default)]
    paths_data: RecordedFiles,
}

#[derive(Default, Deserialize)]
struct RecordedFiles {
    paths: Option<Vec<RecordedFile>>,
}

#[derive(Deserialize)]
struct RecordedFile {
    #[serde(rename = "_path")]
    path: PathBuf,
    path_type: Option<String>,
    prefix_placeholder: Option<String>,
    sha256: Option<String>,
    sha256_in_prefix: Option<String>,
}

impl RecordedFile {
    /// Micromamba notes no placeholder, but only the two hashes.
    fn has_prefix(&self) -> bool {
        self.prefix_placeholder.is_some()
            || self.path_type.as_deref() == Some("unix_python_entry_point")
            || matches!((&self.sha256, &self.sha256_in_prefix), (Some(before), Some(after)) if before != after)
    }
}

impl Patched {
    fn read(prefix: &Path) -> io::Result<Self> {
        let mut files = Vec::new();
        for entry in fs::read_dir(prefix.join(RECORDS))? {
            let path = entry?.path();
            if path.extension() == Some("json".as_ref()) {
                let record: Record = serde_json::from_slice(&fs::read(path)?)?;
                let recorded = record.paths_data.paths.into_iter().flatten();
                files.extend(recorded.filter(RecordedFile::has_prefix).map(|file| file.path));
            }
        }
        files.retain(|file| file.components().all(|part| matches!(part, Component::Normal(_))));
        files.sort();
        let of_pkg_config = files.iter().filter(|file| file.starts_with("lib/pkgconfig")).find_map(|file| {
            let text = fs::read_to_string(prefix.join(file)).ok()?;
            text.lines()
                .find_map(|line| line.strip_prefix("prefix=").filter(|path| path.starts_with('/')).map(Vec::from))
        });
        Ok(Self { written: of_pkg_config.unwrap_or_else(|| prefix.as_os_str().as_bytes().into()), files })
    }
}

/// Those to which these directories of programs belong, with their copies up to date.
pub fn prefixes(search: &[PathBuf]) -> Result<Vec<Prefix>, Error> {
    let mut all: Vec<Prefix> = Vec::new();
    for real in search.iter().filter(|directory| directory.ends_with("bin")).filter_map(|directory| directory.parent())
    {
        if real.join(RECORDS).is_dir() && all.iter().all(|prefix| prefix.real != real) {
            let prefix = Prefix::prepare(real, format!("{ROOT}/conda{}", all.len() + 1).into());
            all.push(prefix.doing(format_args!("copy files of the conda prefix {} to $TMPDIR", real.display()))?);
        }
    }
    Ok(all)
}

impl Prefix {
    fn prepare(real: &Path, fixed: PathBuf) -> io::Result<Self> {
        let records = real.join(RECORDS).metadata()?;
        let key = format!("{} {} {} {}", real.display(), fixed.display(), records.ctime(), records.ctime_nsec());
        let cache = Cache::open("conda")?;
        let copies = cache.path().join(format!("{:016x}", xxh3_64(key.as_bytes())));
        let list = copies.with_extension("json");
        let mut has_written = !list.exists();
        if has_written {
            cache.publish(&list, |file| file.write_all(&serde_json::to_vec(&Patched::read(real)?)?))?;
        }
        fs::create_dir_all(&copies)?;
        let prefix = Self { real: real.into(), fixed, copies, patched: serde_json::from_slice(&fs::read(list)?)? };
        for file in &prefix.patched.files {
            has_written |= prefix.refresh(file, &cache)?;
        }
        // A run knows the files of the machine by their age.
        if has_written {
            std::thread::sleep(KERNEL_TICK);
        }
        Ok(prefix)
    }

    /// A copy has the date of its original. Returns whether it was out of date.
    fn refresh(&self, file: &Path, cache: &Cache) -> io::Result<bool> {
        let (original, copy) = (self.real.join(file), self.copies.join(file));
        let date = |path: &Path| path.symlink_metadata().ok().filter(fs::Metadata::is_file)?.modified().ok();
        let (wanted, found) = (date(&original), date(&copy));
        if wanted == found {
            return Ok(false);
        }
        if found.is_some() {
            cache::remove(&copy)?;
        }
        if let Some(date) = wanted {
            cache.publish(&copy, |copy| {
                let fixed = self.fixed.as_os_str().as_bytes();
                copy.write_all(&with_prefix(fs::read(&original)?, &self.patched.written, fixed))?;
                copy.set_permissions(original.metadata()?.permissions())?;
                copy.set_modified(date)
            })?;
        }
        Ok(true)
    }

    /// The copy that a run sees in place of a file.
    pub fn copy_of(&self, file: &Path) -> Option<PathBuf> {
        Some(self.copies.join(file.strip_prefix(&self.real).ok()?)).filter(|copy| copy.is_file())
    }

    pub(super) fn layers(&self) -> io::Result<[File; 2]> {
        Ok([handle(&self.copies)?, handle(&self.real)?])
    }
}

impl View {
    /// A prefix that cannot get a layer is later relocated like any other directory.
    pub(super) fn add_prefix(&mut self, prefix: &Prefix, layers: &[File; 2]) -> io::Result<()> {
        let Prefix { real, fixed, copies, patched } = prefix;
        fs::create_dir(fixed)?;
        if stack(layers, fixed)? {
            self.real_paths.insert(fixed.clone(), real.clone());
            self.real_paths.extend(patched.files.iter().map(|file| (fixed.join(file), copies.join(file))));
            for directory in &mut self.search {
                if let Ok(rest) = directory.strip_prefix(real) {
                    *directory = fixed.join(rest);
                }
            }
        }
        Ok(())
    }
}

fn replace(bytes: &[u8], old: &[u8], new: &[u8]) -> Vec<u8> {
    let (mut result, mut done) = (Vec::new(), 0);
    for start in memmem::find_iter(bytes, old) {
        result.extend_from_slice(&bytes[done..start]);
        result.extend_from_slice(new);
        done = start + old.len();
    }
    result.extend_from_slice(&bytes[done..]);
    result
}

/// A binary file must keep its offsets. It was built with a long prefix, so zeros follow each string that has one.
fn with_prefix(mut bytes: Vec<u8>, old: &[u8], new: &[u8]) -> Vec<u8> {
    if memchr(0, &bytes).is_none() {
        return replace(&bytes, old, new);
    }
    let mut rest = &mut bytes[..];
    while let Some(start) = memmem::find(rest, old) {
        rest = &mut rest[start..];
        let len = memchr(0, rest).unwrap_or(rest.len());
        let mut string = replace(&rest[..len], old, new);
        string.resize(string.len().max(len), 0);
        let fits = rest.get(len..=string.len()).is_some_and(|room| room.iter().all(|byte| *byte == 0));
        if fits {
            rest[..string.len()].copy_from_slice(&string);
        }
        rest = &mut rest[if fits { string.len() } else { len }..];
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::with_prefix;

    #[test]
    fn a_binary_keeps_its_offsets() {
        assert_eq!(with_prefix(b"/a/x:/a\n".into(), b"/a", b"/bb"), b"/bb/x:/bb\n");
        assert_eq!(with_prefix(b"/a/x:/a\0\0\0y".into(), b"/a", b"/bb"), b"/bb/x:/bb\0y");
        assert_eq!(with_prefix(b"/bb/x\0y".into(), b"/bb", b"/a"), b"/a/x\0\0y");
        assert_eq!(with_prefix(b"/a/x\0y/a".into(), b"/a", b"/bb"), b"/a/x\0y/a");
    }
}
