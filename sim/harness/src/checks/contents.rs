//! The rows of a node's store as text, to show what differs between two replicas.

use engine::mvcc::Store;
use engine::sql::schema::Table;
use engine::sql::stored_table;
use engine::storage::Pair;
use xxhash_rust::xxh3::xxh3_64;

/// Returns a line for each pair that a snapshot at `position` sees, in the order of the keys. Rows are decoded, and other
/// pairs are shown as escaped bytes.
pub fn lines(store: &Store, position: u64) -> Result<Vec<String>, engine::mvcc::Error> {
    let (pairs, tables) = read(store, position)?;
    Ok(pairs.iter().map(|(key, value)| line(&tables, key, value)).collect())
}

/// How many rows the tables of this name have at `position`.
pub fn count_rows(store: &Store, position: u64, name: &str) -> Result<usize, engine::mvcc::Error> {
    let (pairs, mut tables) = read(store, position)?;
    tables.retain(|table| table.name == name);
    Ok(pairs.iter().filter(|(key, value)| row(&tables, key, value).is_some()).count())
}

fn read(store: &Store, position: u64) -> Result<(Vec<Pair>, Vec<Table>), engine::mvcc::Error> {
    let all = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
    let pairs: Vec<Pair> = store.snapshot_scan(all, position)?.collect::<Result<_, _>>()?;
    let tables = pairs.iter().filter_map(|(key, value)| stored_table(key, value)).collect();
    Ok((pairs, tables))
}

/// The columns and indexes of a table. The checksum of its `stored` form shows any other difference.
fn outline(table: &Table, stored: &[u8]) -> String {
    let columns = table.columns.iter().filter(|column| !column.dropped);
    let columns = columns.map(|column| format!("{} {}", column.name, column.datatype));
    let parts: Vec<String> = columns.chain(table.indexes.iter().map(|index| format!("INDEX {}", index.name))).collect();
    format!("table {} ({}), checksum {:016x}", table.name, parts.join(", "), xxh3_64(stored))
}

pub fn line(tables: &[Table], key: &[u8], value: &[u8]) -> String {
    if let Some(table) = stored_table(key, value) {
        return format!("schema of {}", outline(&table, value));
    }
    row(tables, key, value)
        .unwrap_or_else(|| format!("key {} with the value {}", key.escape_ascii(), value.escape_ascii()))
}

/// `None` if the pair is no row of these tables.
fn row(tables: &[Table], key: &[u8], value: &[u8]) -> Option<String> {
    tables.iter().find_map(|table| {
        // The key of an index entry is no key of a row.
        table.parse_row_key(key).ok()?;
        let row: Vec<String> = table.decode_row(value).ok()?.iter().map(ToString::to_string).collect();
        Some(format!("row ({}) of {}", row.join(", "), table.name))
    })
}
