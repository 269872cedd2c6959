//! A disk whose type is erased.
//!
//! The stores, the log and the node are compiled again for each type of disk that they run on. So the server, the simulator and
//! the tests all hand them an [`AnyDisk`]. That costs one indirect call for each operation of the disk.

use std::any::Any;
use std::ops::Deref;
use std::sync::Arc;

use send_wrapper::SendWrapper;

use super::{Disk, Error, Extent, File, Writing};

/// A handle to a disk of any type.
#[derive(Clone)]
pub struct AnyDisk(Arc<dyn Erased>);

/// A file of an [`AnyDisk`].
pub struct AnyFile(Box<dyn File + Send + Sync>);

type AnyLock = Box<dyn Any + Send + Sync>;

impl AnyDisk {
    /// Wraps a disk that threads can share.
    pub fn new<D>(disk: D) -> Self
    where
        D: Disk<File: Send + Sync, Lock: Send + Sync> + Send + Sync,
    {
        let (file, lock) = (|file| AnyFile(Box::new(file)), |lock| Box::new(lock) as AnyLock);
        Self(Arc::new(Wrapped { disk: Box::new(disk), file, lock }))
    }

    /// Wraps a disk that belongs to this thread, such as a simulated one. Another thread panics if it uses or drops the result.
    pub fn local<D: Disk>(disk: D) -> Self {
        let file = |file| AnyFile(Box::new(LocalFile(SendWrapper::new(file))));
        let lock = |lock| Box::new(SendWrapper::new(lock)) as AnyLock;
        Self(Arc::new(Wrapped { disk: SendWrapper::new(disk), file, lock }))
    }
}

struct Wrapped<P: Deref<Target: Disk>> {
    disk: P,
    file: fn(<P::Target as Disk>::File) -> AnyFile,
    lock: fn(<P::Target as Disk>::Lock) -> AnyLock,
}

struct LocalFile<F>(SendWrapper<F>);

/// Declares the methods of [`Disk`] once, for the trait [`Erased`] and for both sides of it.
macro_rules! erase_disk {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        /// [`Disk`] without its associated types.
        trait Erased: Send + Sync {
            fn open(&self, path: &str) -> Result<AnyFile, Error>;
            fn lock(&self, path: &str) -> Result<AnyLock, Error>;
            $(fn $name(&self, $($argument: $type),*) -> $result;)*
        }

        impl<P: Deref<Target: Disk> + Send + Sync> Erased for Wrapped<P> {
            fn open(&self, path: &str) -> Result<AnyFile, Error> {
                self.disk.open(path).map(self.file)
            }

            fn lock(&self, path: &str) -> Result<AnyLock, Error> {
                self.disk.lock(path).map(self.lock)
            }

            $(fn $name(&self, $($argument: $type),*) -> $result {
                self.disk.$name($($argument),*)
            })*
        }

        impl Disk for AnyDisk {
            type File = AnyFile;
            type Lock = AnyLock;

            fn open(&self, path: &str) -> Result<AnyFile, Error> {
                self.0.open(path)
            }

            fn lock(&self, path: &str) -> Result<AnyLock, Error> {
                self.0.lock(path)
            }

            $(fn $name(&self, $($argument: $type),*) -> $result {
                self.0.$name($($argument),*)
            })*
        }
    };
}

erase_disk! {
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

/// Passes each method of [`File`] on to the first field of both wrappers.
macro_rules! forward_file {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        impl File for AnyFile {
            $(fn $name(&self, $($argument: $type),*) -> $result { self.0.$name($($argument),*) })*
        }

        impl<F: File> File for LocalFile<F> {
            $(fn $name(&self, $($argument: $type),*) -> $result { self.0.$name($($argument),*) })*
        }
    };
}

forward_file! {
    fn read_at(buf: &mut [u8], offset: u64) -> Result<(), Error>;
    fn write_at(data: &[u8], offset: u64) -> Result<(), Error>;
    fn len() -> Result<u64, Error>;
    fn set_len(len: u64) -> Result<(), Error>;
    fn sync() -> Result<(), Error>;
    fn is_synced() -> Option<bool>;
    fn remains() -> Result<Option<Vec<u8>>, Error>;
    fn read_ahead(offset: u64, len: u64) -> ();
    fn write_behind(extents: Vec<Extent>) -> Result<Writing, Error>;
    fn write_back() -> ();
    fn is_writing_back() -> bool;
}
