//! The disk that a node sees: the simulated one with its encryption, or a [`DeferringDisk`] on that, as in the server.
//!
//! One type serves both, because each further type of disk would compile the node and its stores again.

use engine::disk::{DeferringDisk, DeferringFile, Disk, EncryptedFile, Error, File};

use super::encryption::Files;
use crate::hardware::disk::{SimFile, SimLock};

#[derive(Clone)]
pub enum NodeDisk {
    Direct(Files),
    Deferring(DeferringDisk<Files>),
}

pub enum NodeFile {
    Direct(EncryptedFile<SimFile>),
    Deferring(DeferringFile<EncryptedFile<SimFile>>),
}

/// Implements methods by calling those of the variant.
macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*) => {
        $(fn $name(&self, $($argument: $type),*) $(-> $result)? {
            match self {
                Self::Direct(inner) => inner.$name($($argument),*),
                Self::Deferring(inner) => inner.$name($($argument),*),
            }
        })*
    };
}

impl Disk for NodeDisk {
    type File = NodeFile;
    type Lock = Option<SimLock>;

    fn open(&self, path: &str) -> Result<NodeFile, Error> {
        match self {
            Self::Direct(disk) => disk.open(path).map(NodeFile::Direct),
            Self::Deferring(disk) => disk.open(path).map(NodeFile::Deferring),
        }
    }

    fn lock(&self, path: &str) -> Result<Self::Lock, Error> {
        match self {
            Self::Direct(disk) => disk.lock(path).map(Some),
            Self::Deferring(disk) => disk.lock(path),
        }
    }

    forward! {
        fn exists(path: &str) -> Result<bool, Error>;
        fn rename(from: &str, to: &str) -> Result<(), Error>;
        fn remove(path: &str) -> Result<(), Error>;
        fn list(dir: &str) -> Result<Vec<String>, Error>;
        fn create_dir(dir: &str) -> Result<(), Error>;
        fn sync_dir(dir: &str) -> Result<(), Error>;
        fn is_name_synced(path: &str) -> Option<bool>;
        fn free_space() -> Result<Option<u64>, Error>;
        fn salt() -> u32;
        fn can_fall_behind() -> bool;
        fn is_behind() -> bool;
        fn catch_up() -> Result<(), Error>;
    }
}

impl File for NodeFile {
    /// Other threads of an embedded database go on during a sync, which does not cover what they write meanwhile.
    fn sync(&self) -> Result<(), Error> {
        let result = match self {
            Self::Direct(file) => file.sync(),
            Self::Deferring(file) => file.sync(),
        };
        sim_core::threads::switch();
        result
    }

    forward! {
        fn read_at(buf: &mut [u8], offset: u64) -> Result<(), Error>;
        fn write_at(data: &[u8], offset: u64) -> Result<(), Error>;
        fn len() -> Result<u64, Error>;
        fn set_len(len: u64) -> Result<(), Error>;
        fn is_synced() -> Option<bool>;
        fn remains() -> Result<Option<Vec<u8>>, Error>;
        fn read_ahead(offset: u64, len: u64);
        fn write_back();
        fn is_writing_back() -> bool;
    }
}
