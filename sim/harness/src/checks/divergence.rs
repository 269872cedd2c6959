//! Finds the first key and position at which two replicas differ.
//!
//! Each version has the position of the entry that wrote it. So the oldest version that two stores do not share is where they
//! parted, unless garbage collection has removed an older one since.

use sim_core::in_words;
use std::collections::BTreeMap;

use engine::mvcc::{self, Store, Stored};
use engine::sql::stored_table;

use super::contents::line;

/// How many characters of a row are shown.
const SHOWN: usize = 200;

/// A copy of a replica's data, without its garbage.
#[derive(Clone)]
pub struct Listing {
    pub applied: u64,
    watermark: u64,
    values: BTreeMap<Stored, Option<Vec<u8>>>,
}

impl Listing {
    pub fn of(store: &Store) -> Result<Self, mvcc::Error> {
        Ok(Self { applied: store.applied(), watermark: store.watermark(), values: store.listing()? })
    }

    /// `names` are those of the two replicas. If one is ahead, only the versions that both must have are compared.
    pub fn first_difference(&self, other: &Self, names: [&str; 2]) -> Option<String> {
        let shared = self.watermark.max(other.watermark) + 1..=self.applied.min(other.applied);
        let differs = |stored: &&Stored| {
            let is_shared = matches!(stored, Stored::Version { position, .. } if shared.contains(position));
            (is_shared || self.applied == other.applied) && self.values.get(*stored) != other.values.get(*stored)
        };
        let first = [self, other].into_iter().filter_map(|listing| listing.values.keys().find(differs)).min()?;
        let place = match first {
            Stored::Version { position, key } => format!("at position {position}, in the key {}", key.escape_ascii()),
            Stored::Time(position) => format!("at position {position}, in the time of the commit"),
            Stored::Stage { id, part: Some(position) } => format!("at position {position}, in a part of stage {id}"),
            Stored::Stage { id, part: None } => format!("in the state of stage {id}"),
            Stored::Watermark => "in the watermark".to_owned(),
            Stored::Other(key) => format!("in the metadata {}", key.escape_ascii()),
            unknown => in_words!("in {unknown:?}"),
        };
        let [here, there] = [self, other].map(|listing| listing.describe(first));
        Some(format!(
            "the first difference is {place}: {} has {here:.SHOWN$}, and {} has {there:.SHOWN$}",
            names[0], names[1]
        ))
    }

    fn describe(&self, stored: &Stored) -> String {
        match (stored, self.values.get(stored)) {
            (_, None) => "nothing".to_owned(),
            (_, Some(None)) => "a deletion".to_owned(),
            (Stored::Version { key, .. }, Some(Some(value))) => {
                // The newest schema of a table comes first.
                let tables = self.values.iter().rev().filter_map(|pair| match pair {
                    (Stored::Version { key, .. }, Some(value)) => stored_table(key, value),
                    _ => None,
                });
                format!("the {}", line(&tables.collect::<Vec<_>>(), key, value))
            }
            (_, Some(Some(value))) => value.escape_ascii().to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deletions(applied: u64, versions: &[(u64, &str)]) -> Listing {
        let values = versions.iter().map(|&(position, key)| (Stored::Version { position, key: key.into() }, None));
        Listing { applied, watermark: 0, values: values.collect() }
    }

    #[test]
    fn the_oldest_difference_is_named_and_a_lag_is_none() {
        let whole = deletions(9, &[(3, "m"), (5, "z"), (7, "a")]);
        assert_eq!(
            whole.first_difference(&deletions(9, &[(3, "m")]), ["n1", "n2"]).unwrap(),
            "the first difference is at position 5, in the key z: n1 has a deletion, and n2 has nothing"
        );
        assert_eq!(whole.first_difference(&deletions(4, &[(3, "m")]), ["n1", "n2"]), None);
    }
}
