//! A counter in the database's keys and values, without SQL.
//!
//! Each of its last values has a key, which ends with the id of its transaction. So two transactions that count at once add
//! different keys, and mostly only the range that both have read makes them conflict.

use engine::database::Keys;
use engine::sql::Failure;

use super::run::Database;

const PREFIX: &[u8] = b"count/";

/// Each multiple of this removes the values before it.
const PERIOD: u64 = 8;

/// Counts once. Returns the new value, and the values that a read finds afterwards.
pub(super) fn count(database: &Database, id: u64) -> Result<(u64, Vec<u64>), Failure> {
    let value = database.update(|keys| {
        let earlier = entries(keys)?;
        let value: u64 = earlier.last().map_or(0, |(_, last)| last + 1);
        if value.is_multiple_of(PERIOD) {
            for (key, _) in earlier {
                keys.remove(key)?;
            }
        }
        keys.set([PREFIX, &value.to_be_bytes(), &id.to_be_bytes()].concat(), value.to_be_bytes())?;
        Ok(value)
    })?;
    let found = database.view(entries)?;
    Ok((value, found.into_iter().map(|(_, value)| value).collect()))
}

/// Whether these are the values of a counter that has reached `value` or more.
pub(super) fn has_reached(values: &[u64], value: u64) -> bool {
    values.last().is_some_and(|&last| last >= value && values.iter().copied().eq(last - last % PERIOD..=last))
}

fn entries(keys: &Keys<'_>) -> Result<Vec<(Vec<u8>, u64)>, Failure> {
    let mut entries = Vec::new();
    for pair in keys.prefix(PREFIX)? {
        let (key, value) = pair?;
        entries.push((key, u64::from_be_bytes(value.try_into().expect("a value of the counter has 8 bytes"))));
    }
    Ok(entries)
}
