//! A bucket: a page with a record for each of its groups, in no order.
//!
//! ```text
//! bucket    header | kind u8 | local depth u8 | partial u8 | - | bytes of records u16 | - | records ...
//! record    length of the group u16 | form u16 | group | body
//! ```
//!
//! | form | body |
//! | --- | --- |
//! | 0 | nothing: only the tree has the pairs |
//! | 0xffff | first [overflow](super::overflow) page u32, and the length of the entries u32 |
//! | any other | so many bytes of [entries](super::entries) |

use std::ops::Range;

use super::overflow::Overflow;
use crate::btree::page::{FIELDS, Kind, Page, put, u16_at, u32_at};

const DEPTH: usize = 17;
const PARTIAL: usize = 18;
const USED: usize = 20;

/// The bytes of a record before its group.
const HEAD: usize = 4;
const OVERFLOWS: u16 = u16::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Body<'a> {
    InTree,
    Inline(&'a [u8]),
    Overflow(Overflow),
}

impl Body<'_> {
    pub fn overflow(self) -> Option<Overflow> {
        if let Self::Overflow(overflow) = self { Some(overflow) } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record<'a> {
    pub group: &'a [u8],
    pub body: Body<'a>,
}

impl<'a> Record<'a> {
    pub fn size(&self) -> usize {
        let body = match self.body {
            Body::InTree => 0,
            Body::Inline(entries) => entries.len(),
            Body::Overflow(_) => size_of::<u64>(),
        };
        HEAD + self.group.len() + body
    }

    fn write(&self, out: &mut [u8]) {
        let (head, body) = out.split_at_mut(HEAD + self.group.len());
        let form = match self.body {
            Body::InTree => 0,
            Body::Inline(entries) => {
                body.copy_from_slice(entries);
                entries.len() as u16
            }
            Body::Overflow(Overflow { first, len }) => {
                put(body, 0, first.to_be_bytes());
                put(body, 4, len.to_be_bytes());
                OVERFLOWS
            }
        };
        put(head, 0, (self.group.len() as u16).to_be_bytes());
        put(head, 2, form.to_be_bytes());
        head[HEAD..].copy_from_slice(self.group);
    }

    /// Takes the record at the start of these bytes. `None` if there is no whole one.
    #[inline]
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let head = bytes.split_off(..HEAD)?;
        let group = bytes.split_off(..usize::from(u16_at(head, 0)))?;
        let body = match u16_at(head, 2) {
            0 => Body::InTree,
            OVERFLOWS => {
                let body = bytes.split_off(..size_of::<u64>())?;
                Body::Overflow(Overflow { first: u32_at(body, 0), len: u32_at(body, 4) })
            }
            len => Body::Inline(bytes.split_off(..usize::from(len))?),
        };
        Some(Self { group, body })
    }
}

impl Page {
    /// Makes this page a bucket with these records, which must fit.
    pub(super) fn pack_bucket<'a>(&mut self, depth: u8, records: impl IntoIterator<Item = Record<'a>>) {
        self.reset(Kind::HashBucket);
        self.bytes_mut()[DEPTH] = depth;
        for record in records {
            let fits = self.push_record(record);
            assert!(fits, "the records fit into the bucket");
        }
    }

    pub(super) fn local_depth(&self) -> u8 {
        self.bytes()[DEPTH]
    }

    /// Whether groups that belong here may lack their records.
    pub(super) fn is_partial(&self) -> bool {
        self.bytes()[PARTIAL] != 0
    }

    pub(super) fn set_partial(&mut self, is_partial: bool) {
        self.bytes_mut()[PARTIAL] = u8::from(is_partial);
    }

    pub(super) fn record_bytes(&self) -> usize {
        usize::from(u16_at(self.bytes(), USED))
    }

    pub(super) fn is_sound_bucket(&self) -> bool {
        FIELDS + self.record_bytes() <= self.size()
            && self.records().map(|record| record.size()).sum::<usize>() == self.record_bytes()
    }

    pub(super) fn records(&self) -> impl Iterator<Item = Record<'_>> {
        let mut rest = &self.bytes()[FIELDS..FIELDS + self.record_bytes()];
        std::iter::from_fn(move || Record::take(&mut rest))
    }

    pub(super) fn record(&self, group: &[u8]) -> Option<Record<'_>> {
        self.records().find(|record| record.group == group)
    }

    /// Adds a record. Returns false, and changes nothing, if it does not fit.
    pub(super) fn push_record(&mut self, record: Record<'_>) -> bool {
        let start = FIELDS + self.record_bytes();
        let end = start + record.size();
        if end > self.size() {
            return false;
        }
        let bytes = self.bytes_mut();
        record.write(&mut bytes[start..end]);
        put(bytes, USED, ((end - FIELDS) as u16).to_be_bytes());
        true
    }

    /// Removes the record of a group, which must be here.
    pub(super) fn remove_record(&mut self, group: &[u8]) {
        let (place, end) = (self.place_of(group), FIELDS + self.record_bytes());
        let bytes = self.bytes_mut();
        bytes.copy_within(place.end..end, place.start);
        put(bytes, USED, ((end - place.len() - FIELDS) as u16).to_be_bytes());
    }

    fn place_of(&self, group: &[u8]) -> Range<usize> {
        let mut start = FIELDS;
        for record in self.records() {
            if record.group == group {
                return start..start + record.size();
            }
            start += record.size();
        }
        unreachable!("the bucket has a record of the group")
    }
}
