//! A disk that lets the other [threads](sim_core::threads) of an embedded database go on during each sync.

use engine::disk::{AnyDisk, AnyFile, Disk, Error, Extent, File, Writing};

#[derive(Clone)]
struct Yielding<T>(T);

pub fn yielding(disk: AnyDisk) -> AnyDisk {
    AnyDisk::new(Yielding(disk))
}

impl Disk for Yielding<AnyDisk> {
    type File = Yielding<AnyFile>;
    type Lock = <AnyDisk as Disk>::Lock;

    fn open(&self, path: &str) -> Result<Self::File, Error> {
        self.0.open(path).map(Yielding)
    }

    engine_base::forward! { 0;
        fn lock(path: &str) -> Result<Self::Lock, Error>;
        fn exists(path: &str) -> Result<bool, Error>;
        fn rename(from: &str, to: &str) -> Result<(), Error>;
        fn remove(path: &str) -> Result<(), Error>;
        fn list(dir: &str) -> Result<Vec<String>, Error>;
        fn create_dir(dir: &str) -> Result<(), Error>;
        fn sync_dir(dir: &str) -> Result<(), Error>;
        fn is_name_synced(path: &str) -> Option<bool>;
        fn free_space() -> Result<Option<u64>, Error>;
        fn open_file_limit() -> Option<usize>;
        fn salt() -> u32;
        fn can_fall_behind() -> bool;
        fn is_behind() -> bool;
        fn catch_up() -> Result<(), Error>;
        fn hold_reserve(bytes: u64) -> Result<(), Error>;
    }
}

impl File for Yielding<AnyFile> {
    /// The sync does not cover what the other threads write meanwhile.
    fn sync(&self) -> Result<(), Error> {
        let result = self.0.sync();
        sim_core::threads::switch();
        result
    }

    engine_base::forward! { 0;
        fn read_at(buf: &mut [u8], offset: u64) -> Result<(), Error>;
        fn write_at(data: &[u8], offset: u64) -> Result<(), Error>;
        fn len() -> Result<u64, Error>;
        fn set_len(len: u64) -> Result<(), Error>;
        fn is_synced() -> Option<bool>;
        fn remains() -> Result<Option<Vec<u8>>, Error>;
        fn read_ahead(offset: u64, len: u64);
        fn write_behind(extents: Vec<Extent>) -> Result<Writing, Error>;
        fn write_back();
        fn is_writing_back() -> bool;
    }
}
