//! Removes temporary files that a crash left behind.
//!
//! Earlier versions kept a temporary file under a name such as `00000000` while a statement used it. Users may have
//! files with such names too, so a file is removed only if its content also looks like one that [`spill`](super::spill)
//! writes: records, each a length and that many bytes, which hold a row or a sort key and a row. Any other file stays,
//! even an empty one.

use super::spill::row_from;
use engine_base::disk::{Disk, Error, File};

/// How many bytes of a file to examine. A file whose first record is longer stays.
const BEGINNING: u64 = 1 << 20;

pub(super) fn remove<D: Disk>(disk: &D, directory: &str) -> Result<(), Error> {
    for name in disk.list(directory)?.into_iter().filter(|name| is_numbered(name)) {
        let path = format!("{directory}/{name}");
        match disk.open(&path).and_then(|file| begins_with_rows(&file)) {
            Ok(true) => disk.remove(&path)?,
            Ok(false) => {}
            // For example a directory, or a file that belongs to another user.
            Err(error) => {
                tracing::warn!(target: "engine::sql::executor::leftovers", %error, "cannot read a file among the temporary files, so it is kept");
            }
        }
    }
    Ok(())
}

/// Whether earlier versions could have given a temporary file this name.
fn is_numbered(name: &str) -> bool {
    name.len() >= 8 && name.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether the file starts with a complete record, and every complete record within the limit holds a row.
fn begins_with_rows(file: &impl File) -> Result<bool, Error> {
    let mut beginning = vec![0; file.len()?.min(BEGINNING) as usize];
    file.read_at(&mut beginning, 0)?;
    let Some((first, mut rest)) = split_record(&beginning) else { return Ok(false) };
    let mut record = first;
    while has_row(record) {
        match split_record(rest) {
            Some(next) => (record, rest) = next,
            None => return Ok(true),
        }
    }
    Ok(false)
}

/// Splits off a record: a length of four bytes, then that many bytes.
fn split_record(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

/// Whether a record holds a row, or a sort key and a row as [`sort`](super::sort) writes them.
fn has_row(record: &[u8]) -> bool {
    let is_row = |bytes: &[u8]| !bytes.is_empty() && row_from(bytes, &mut Vec::new()).is_ok();
    is_row(record) || split_record(record).is_some_and(|(_key, row)| is_row(row))
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine_base::disk::MemDisk;

    #[test]
    fn only_numbered_files_of_rows_are_removed() {
        let disk = MemDisk::new();
        disk.create_dir("tmp/00000009").unwrap();
        let zeros = vec![0; 10_000];
        let row: [u8; 6] = [2, 0, 0, 0, 4, 1];
        let not_only_rows = [&row[..], &[1, 0, 0, 0, 255]].concat();
        let kept: [(&str, &[u8]); 9] = [
            ("notes.txt", b"mine"),
            ("00000001", b"left"),
            ("20261218", b"a diary of that day, which is text"),
            ("00000002", &zeros),
            ("00000003", b""),
            ("00000004", b"abc"),
            ("00000005", &not_only_rows),
            ("0000006", &row),
            ("00000007.csv", &row),
        ];
        // The second file ends in the middle of a record, as after a crash during a write.
        let removed = [("00000008", row.to_vec()), ("100000000", [&row[..], &row[..5]].concat())];
        let write = |name: &str, content: &[u8]| {
            disk.open(&format!("tmp/{name}")).unwrap().write_at(content, 0).unwrap();
        };
        for (name, content) in kept {
            write(name, content);
        }
        for (name, content) in &removed {
            write(name, content);
        }
        remove(&disk, "tmp").unwrap();
        let mut names: Vec<&str> = kept.iter().map(|(name, _)| *name).chain(["00000009"]).collect();
        names.sort_unstable();
        assert_eq!(disk.list("tmp").unwrap(), names);
        for (name, content) in kept {
            let file = disk.open(&format!("tmp/{name}")).unwrap();
            let mut bytes = vec![0; file.len().unwrap() as usize];
            file.read_at(&mut bytes, 0).unwrap();
            assert_eq!(bytes, content, "{name}");
        }
    }
}
