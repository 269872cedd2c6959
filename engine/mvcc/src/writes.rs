//! Serialises a list of writes with its keys and values as byte strings.
//!
//! postcard gives these the same form as sequences of single bytes, but copies them in one piece.

use serde::{Deserialize, Deserializer, Serializer};
use serde_bytes::{ByteBuf, Bytes};

use super::view::Own;

pub(super) fn serialize<S: Serializer>(writes: &[Own], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(writes.iter().map(|(key, value)| (Bytes::new(key), value.as_deref().map(Bytes::new))))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Own>, D::Error> {
    let writes = Vec::<(ByteBuf, Option<ByteBuf>)>::deserialize(deserializer)?;
    Ok(writes.into_iter().map(|(key, value)| (key.into_vec(), value.map(ByteBuf::into_vec))).collect())
}

#[cfg(test)]
mod tests {
    use engine_storage::encoding::value;

    use crate::Commit;

    /// Logs of released versions have such commits.
    #[test]
    fn writes_are_stored_like_sequences_of_bytes() {
        let writes = vec![(vec![0, 200], Some(vec![255; 300])), (vec![], None)];
        let stored = value::serialize(&(7_u64, &writes, 0_u8, 0_u8)).unwrap();
        let commit = Commit { snapshot: 7, writes, read_keys: Vec::new(), read_ranges: Vec::new() };
        assert_eq!(value::serialize(&commit).unwrap(), stored);
        assert_eq!(value::deserialize::<Commit>(&stored).unwrap(), commit);
    }
}
