//! Reads what is left of a damaged log, for an operator who has no other copy.
//!
//! Recovery stops at the first bad record. This goes on at the next byte at which a whole record begins, so the result can
//! have gaps.

use std::collections::BTreeMap;

use super::message::{Entry, Index, Payload, Term};
use super::record::{self, Content, HEADER};
use super::recovery::Reader;
use engine_base::disk::File;
use engine_storage::Error;

/// The whole records of a log.
#[derive(Debug, Default)]
pub struct Salvaged {
    /// The highest term that they name.
    pub term: Term,
    /// The highest index that they name. A base counts.
    pub last_index: Index,
    pub entries: BTreeMap<Index, Entry>,
}

impl Salvaged {
    fn add(&mut self, entry: Entry) {
        // As in a whole log, an entry replaces those from its index on.
        self.entries.split_off(&entry.index);
        self.term = self.term.max(entry.term);
        self.last_index = entry.index;
        if !matches!(entry.payload, Payload::Base(_)) {
            self.entries.insert(entry.index, entry);
        }
    }
}

pub(super) fn salvage<F: File>(file: &F) -> Result<Salvaged, Error> {
    let mut reader = match file.remains()? {
        Some(remains) => Reader::of_remains(file, remains),
        None => Reader::new(file)?,
    };
    let (mut salvaged, mut position, mut knows_salt) = (Salvaged::default(), 0, false);
    while position + HEADER as u64 <= reader.length {
        // Without the first record, the salt is the one under which the next record is whole.
        if !knows_salt {
            reader.salt = record::implied_salt(reader.bytes(position, HEADER as u64)?, position);
        }
        let Some((header, content)) = reader.record(position)? else {
            position += 1;
            continue;
        };
        match Content::decode(content).map(|(content, _)| content) {
            Ok(Content::HardState(hard_state)) => salvaged.term = salvaged.term.max(hard_state.term),
            Ok(Content::Compacted(_, base)) => salvaged.add(base),
            Ok(Content::Entries(entries)) => entries.into_iter().for_each(|entry| salvaged.add(entry)),
            Err(reason) => {
                tracing::warn!(target: "engine::raft::salvage", position, reason, "a record of the log is left out");
            }
        }
        knows_salt = true;
        position += HEADER as u64 + u64::from(header.length);
    }
    Ok(salvaged)
}
