//! redb on the simulated disk. [`Backend`] gives it a simulated file, and [`Redb`] lets the workload use it.

use redb::{BackendError, Database, Durability, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition};
use sim_kit::storage::{self, Engine, Pair, Write};
use sim_kit::{Disk, File, Result};

const TABLE: TableDefinition<&[u8], &[u8]> = TableDefinition::new("pairs");

/// The cache is small, so that pages are written before their commit, and read again.
const CACHE_BYTES: usize = 256 << 10;

#[derive(Debug)]
struct Backend(File);

type BackendResult<T = ()> = std::result::Result<T, BackendError>;

impl StorageBackend for Backend {
    fn len(&self) -> BackendResult<u64> {
        Ok(self.0.size()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> BackendResult {
        Ok(self.0.read_exact_at(out, offset)?)
    }

    fn set_len(&self, len: u64) -> BackendResult {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> BackendResult {
        Ok(self.0.sync()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> BackendResult {
        Ok(self.0.write_all_at(data, offset)?)
    }
}

struct Redb(Database);

impl Engine for Redb {
    fn open(disk: Disk) -> Result<Self> {
        let file = disk.open("data.redb")?;
        let is_new = file.size()? == 0;
        let mut engine = Self(Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(Backend(file))?);
        if is_new {
            // A backend has no directory, so the name of the file is our business. The commit creates the table.
            disk.sync_dir("")?;
            engine.commit(&[], true)?;
        }
        Ok(engine)
    }

    fn commit(&mut self, writes: &[Write], durable: bool) -> Result {
        let mut transaction = self.0.begin_write()?;
        transaction.set_durability(if durable { Durability::Immediate } else { Durability::None })?;
        let mut table = transaction.open_table(TABLE)?;
        for (key, value) in writes {
            match value {
                Some(value) => table.insert(key.as_slice(), value.as_slice())?,
                None => table.remove(key.as_slice())?,
            };
        }
        drop(table);
        Ok(transaction.commit()?)
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let table = self.0.begin_read()?.open_table(TABLE)?;
        Ok(table.get(key)?.map(|value| value.value().to_vec()))
    }

    fn scan(&mut self, from: &[u8], to: &[u8]) -> Result<Vec<Pair>> {
        let table = self.0.begin_read()?.open_table(TABLE)?;
        let mut pairs = Vec::new();
        for pair in table.range(from..to)? {
            let (key, value) = pair?;
            pairs.push((key.value().to_vec(), value.value().to_vec()));
        }
        Ok(pairs)
    }

    fn maintain(&mut self) -> Result {
        self.0.compact(redb::CompactionMode::Balanced)?;
        Ok(())
    }
}

fn main() -> std::process::ExitCode {
    storage::main::<Redb>()
}

#[test]
fn redb_survives_power_losses() {
    storage::test::<Redb>(0..10);
}
