//! redb as a [`Storage`] on the simulated disk.

use std::cell::RefCell;
use std::io;

use engine::disk::{self, Disk as _, ErrorKind, File as _};
use engine::storage::{Batch, Error, KeyRange, Pair, Status, Storage};
use redb::{
    BackendError, Durability, ReadableDatabase as _, ReadableTable as _, ReadableTableMetadata as _, TableDefinition,
};
use sim::hardware::disk::{SimDisk, SimFile};

const PATH: &str = "data";
const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("pairs");

thread_local! {
    /// A backend must be `Send + Sync`, and a simulated file is neither. So a thread has one database open at a time.
    static FILE: RefCell<Option<SimFile>> = const { RefCell::new(None) };
}

#[derive(Debug)]
struct Backend;

fn with_file<T>(work: impl FnOnce(&SimFile) -> Result<T, disk::Error>) -> Result<T, BackendError> {
    let result = FILE.with_borrow(|file| work(file.as_ref().expect("redb stays on the thread that opened it")));
    result.map_err(|error| io::Error::other(error).into())
}

impl redb::StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        with_file(SimFile::len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        with_file(|file| file.read_at(out, offset))
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        // The simulated disk extends a file as far as there is space. redb relies on `ftruncate`, which does all or nothing.
        with_file(|file| {
            let before = file.len()?;
            file.set_len(len).or_else(|error| file.set_len(before).and(Err(error)))
        })
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        with_file(SimFile::sync)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        with_file(|file| file.write_at(data, offset))
    }
}

pub struct Redb {
    database: redb::Database,
    keys: u64,
}

fn converted<T>(work: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, Error> {
    work().map_err(|error| disk::Error::new("use", PATH, ErrorKind::Other(error.to_string())).into())
}

impl Redb {
    pub fn open(disk: &SimDisk, memory: usize) -> Result<Self, Error> {
        FILE.set(Some(disk.open(PATH)?));
        disk.sync_dir("")?;
        let database =
            converted(|| Ok(redb::Database::builder().set_cache_size(memory).create_with_backend(Backend)?))?;
        let mut store = Self { database, keys: 0 };
        // Creates the table, and makes durable what recovery has found, as the engine's stores do.
        store.flush()?;
        Ok(store)
    }

    fn commit(&mut self, batch: Batch, durability: Durability) -> Result<(), Error> {
        self.keys = converted(|| {
            let mut transaction = self.database.begin_write()?;
            transaction.set_durability(durability)?;
            let mut table = transaction.open_table(TABLE)?;
            for (key, value) in batch.operations {
                match value {
                    Some(value) => table.insert(&key[..], &value[..])?,
                    None => table.remove(&key[..])?,
                };
            }
            let keys = table.len()?;
            drop(table);
            transaction.commit()?;
            Ok(keys)
        })?;
        Ok(())
    }
}

impl Storage for Redb {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        converted(|| Ok(self.database.begin_read()?.open_table(TABLE)?.get(key)?.map(|value| value.value().to_vec())))
    }

    fn scan(&self, (start, end): KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        let pairs = converted(|| {
            let table = self.database.begin_read()?.open_table(TABLE)?;
            let pairs = table.range((start.as_ref().map(Vec::as_slice), end.as_ref().map(Vec::as_slice)))?;
            // Damage can make a cycle of pages. One pair too many shows it.
            let pairs = pairs.take((self.keys as usize).min(1 << 20) + 1);
            pairs.map(|pair| Ok(pair.map(|(key, value)| Ok((key.value().to_vec(), value.value().to_vec())))?)).collect()
        });
        pairs.unwrap_or_else(|error| vec![Err(error)]).into_iter()
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        self.scan(range).map(|pair| Ok(pair?.0))
    }

    fn apply(&mut self, batch: Batch) -> Result<(), Error> {
        self.commit(batch, Durability::None)
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.commit(Batch::default(), Durability::Immediate)
    }

    fn status(&self) -> Status {
        Status { name: "redb", keys: self.keys, ..Status::default() }
    }
}
