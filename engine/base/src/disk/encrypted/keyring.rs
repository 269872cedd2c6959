//! The file `encryption`, which marks a disk as encrypted and holds its sealed data key.
//!
//! Without this file all data is lost, so it has the [envelope] twice, in different sectors. It is only ever replaced whole, by
//! a rename: after a crash during a rotation, either the old key or the new one opens the disk.

use super::{EncryptionKey, Entropy, KeyError, envelope};
use crate::disk::{Disk, Error, ErrorKind, File, READ_TRIES, read_again};

const FILE: &str = "encryption";
const UNFINISHED: &str = "encryption.new";
/// Keeps two processes from writing the file at once.
const LOCK: &str = "encryption.lock";
/// Where the copies of the envelope begin.
const COPIES: [usize; 2] = [0, 4096];

/// Whether the files of a disk need a key.
pub fn is_encrypted(disk: &impl Disk) -> Result<bool, Error> {
    disk.exists(FILE)
}

/// Whether encryption keeps a file of this name in the root of a disk.
#[doc(hidden)]
pub fn is_file_of_keyring(name: &str) -> bool {
    [FILE, UNFINISHED, LOCK].contains(&name)
}

/// Makes `new` the key of an encrypted disk in place of `old`, durably. The disk may be in use. If `new` is its key already,
/// the call succeeds, so a rotation that was interrupted can be repeated.
///
/// The data key stays the same, and no data is written again.
pub fn rotate_key(disk: &impl Disk, old: &EncryptionKey, new: &EncryptionKey, entropy: &Entropy) -> Result<(), Error> {
    if !is_encrypted(disk)? {
        return Err(refusal(KeyError::NotEncrypted));
    }
    let data_key = || match read(disk, old) {
        Err(Error { kind: ErrorKind::Key(KeyError::Wrong), .. }) => read(disk, new),
        result => result,
    };
    // A wrong key must not even create the file of the lock.
    data_key()?;
    let _lock = disk.lock(LOCK)?;
    write(disk, &envelope::seal(&data_key()?, new, entropy)).inspect(|()| check_name(disk))
}

pub(super) fn refusal(error: KeyError) -> Error {
    Error::new("open", FILE, ErrorKind::Key(error))
}

/// The data key of a disk. An empty disk gets a new one.
pub(super) fn open_or_create(disk: &impl Disk, key: &EncryptionKey, entropy: &Entropy) -> Result<EncryptionKey, Error> {
    if !is_encrypted(disk)? {
        // The root may be that of a file system, and a node takes its lock first.
        let holds_no_data = |name: &String| is_file_of_keyring(name) || name == "lost+found" || name == "lock";
        if !disk.list("")?.iter().all(holds_no_data) {
            return Err(refusal(KeyError::NotEncrypted));
        }
        let _lock = disk.lock(LOCK)?;
        if !is_encrypted(disk)? {
            write(disk, &envelope::seal(&EncryptionKey::generate(entropy), key, entropy))?;
        }
    }
    let data_key = read(disk, key)?;
    // An earlier process may have ended between its rename and its sync. No data may be durable without this file.
    disk.sync_dir("")?;
    check_name(disk);
    Ok(data_key)
}

fn check_name(disk: &impl Disk) {
    if should_check!("the name of a sealed data key is synced before the key is used") {
        assert_ne!(disk.is_name_synced(FILE), Some(false), "a power loss could take the file of the data key");
    }
}

fn read(disk: &impl Disk, key: &EncryptionKey) -> Result<EncryptionKey, Error> {
    let file = disk.open(FILE)?;
    let mut failure = refusal(KeyError::Damaged);
    // A read can return wrong bytes once.
    for offset in COPIES.into_iter().cycle().take(COPIES.len() * READ_TRIES as usize) {
        let mut bytes = [0; envelope::LENGTH];
        match read_again(&file, &mut bytes, offset as u64).map(|()| envelope::open(&bytes, key)) {
            Ok(Err(KeyError::Damaged)) | Err(Error { kind: ErrorKind::UnexpectedEof, .. }) => {}
            Ok(opened) => return opened.map_err(refusal),
            Err(error) if error.kind == ErrorKind::Io => failure = error,
            Err(error) => return Err(error),
        }
    }
    Err(failure)
}

fn write(disk: &impl Disk, envelope: &[u8]) -> Result<(), Error> {
    let mut content = Vec::new();
    for offset in COPIES {
        content.resize(offset, 0);
        content.extend(envelope);
    }
    let file = disk.open(UNFINISHED)?;
    file.set_len(0)?;
    file.write_at(&content, 0)?;
    file.sync()?;
    if should_check!("a sealed data key is synced before it gets its name") {
        assert_ne!(file.is_synced(), Some(false), "a power loss could tear the only copy of the data key");
    }
    disk.rename(UNFINISHED, FILE)?;
    disk.sync_dir("")
}
