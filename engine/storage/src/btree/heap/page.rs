//! A page of the heap: slots grow from the front, and records from the back.
//!
//! ```text
//! page    header | kind u8 | - | slots u16 | start of the records u16 | - | slots ... free ... records
//! slot    position u16 | length u16, which is 0 if the slot is free
//! ```
//!
//! A removed record leaves a hole. When a new one fits only with the holes, the page moves its records together. They keep
//! their slots, so no leaf has to know.

use crate::btree::page::{FIELDS, Kind, Page, put, u16_at};

const COUNT: usize = 18;
const START: usize = 20;
const SLOT: usize = 4;

/// The most bytes of a record.
pub(in crate::btree) fn max_record(page_size: usize) -> usize {
    page_size - FIELDS - SLOT
}

impl Page {
    /// Makes this an empty page of the heap.
    pub(super) fn reset_heap(&mut self) {
        self.reset(Kind::Heap);
        self.set_start(self.size());
    }

    fn heap_slots(&self) -> u16 {
        u16_at(self.bytes(), COUNT)
    }

    fn start(&self) -> usize {
        u16_at(self.bytes(), START).into()
    }

    fn set_start(&mut self, start: usize) {
        put(self.bytes_mut(), START, (start as u16).to_be_bytes());
    }

    /// The position and the length of the record in a slot. `None` if the slot would be behind the page.
    fn slot(&self, slot: u16) -> Option<(usize, usize)> {
        let bytes = self.bytes().get(place(slot)..place(slot) + SLOT)?;
        Some((u16_at(bytes, 0).into(), u16_at(bytes, 2).into()))
    }

    /// `None` if there is no such record, whatever the page contains.
    pub(super) fn heap_record(&self, slot: u16) -> Option<&[u8]> {
        let (at, len) =
            self.slot(slot).filter(|&(_, len)| self.is(Kind::Heap) && slot < self.heap_slots() && len > 0)?;
        self.bytes().get(at..at + len)
    }

    /// The records with their slots, in the order of these.
    pub(super) fn heap_records(&self) -> impl Iterator<Item = (u16, &[u8])> {
        (0..self.heap_slots()).filter_map(|slot| Some((slot, self.heap_record(slot)?)))
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.heap_records().map(|(_, record)| record.len()).sum()
    }

    /// Whether slots and records lie within their parts of the page, so that it can be changed.
    pub(super) fn is_sound_heap(&self) -> bool {
        let is_within = |(at, len)| len == 0 || self.start() <= at && at + len <= self.size();
        place(self.heap_slots()) <= self.start()
            && self.start() + self.heap_bytes() <= self.size()
            && (0..self.heap_slots()).all(|slot| self.slot(slot).is_some_and(is_within))
    }

    /// The slot for the next record, and how many slots there are then.
    fn next_slot(&self) -> (u16, u16) {
        let free = (0..self.heap_slots()).find(|&slot| self.heap_record(slot).is_none());
        free.map_or((self.heap_slots(), self.heap_slots() + 1), |slot| (slot, self.heap_slots()))
    }

    /// The most bytes of another record.
    pub(super) fn room(&self) -> usize {
        (self.size() - self.heap_bytes()).saturating_sub(place(self.next_slot().1))
    }

    /// Adds a record, and returns its slot.
    pub(super) fn insert_record(&mut self, record: &[u8]) -> u16 {
        assert!((1..=self.room()).contains(&record.len()), "a record of {} bytes does not fit", record.len());
        let (slot, slots) = self.next_slot();
        if place(slots) + record.len() > self.start() {
            let old = self.clone();
            self.set_start(self.size());
            for (slot, record) in old.heap_records() {
                self.write_record(slot, record);
            }
        }
        put(self.bytes_mut(), COUNT, slots.to_be_bytes());
        self.write_record(slot, record);
        slot
    }

    fn write_record(&mut self, slot: u16, record: &[u8]) {
        let start = self.start() - record.len();
        self.set_start(start);
        let bytes = self.bytes_mut();
        bytes[start..start + record.len()].copy_from_slice(record);
        put(bytes, place(slot), (start as u16).to_be_bytes());
        put(bytes, place(slot) + 2, (record.len() as u16).to_be_bytes());
    }

    pub(super) fn clear_slot(&mut self, slot: u16) {
        put(self.bytes_mut(), place(slot), [0; SLOT]);
        let slots = self.heap_records().last().map_or(0, |(last, _)| last + 1);
        put(self.bytes_mut(), COUNT, slots.to_be_bytes());
    }
}

fn place(slot: u16) -> usize {
    FIELDS + usize::from(slot) * SLOT
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn records_keep_their_slots_and_all_room_can_be_used() {
        bolero::check!().with_type::<Vec<(u8, u8)>>().with_iterations(effort::scaled(300)).for_each(|steps| {
            let (mut page, mut model) = (Page::new(512), BTreeMap::new());
            page.reset_heap();
            for &(byte, len) in steps {
                let len = page.room().min(len.into());
                if len > 0 && byte % 3 > 0 {
                    let record = vec![byte; len];
                    assert_eq!(model.insert(page.insert_record(&record), record), None);
                } else if let Some(&slot) = model.keys().nth(usize::from(byte) % model.len().max(1)) {
                    page.clear_slot(slot);
                    assert!(page.room() >= model.remove(&slot).unwrap().len());
                }
                assert!(page.is_sound_heap());
                assert!(page.heap_records().eq(model.iter().map(|(slot, record)| (*slot, &record[..]))));
                assert!(!model.is_empty() || page.room() == max_record(512));
            }
        });
    }

    #[test]
    fn no_contents_cause_a_panic() {
        bolero::check!().with_type::<Vec<(u8, u8)>>().with_iterations(effort::scaled(1_000)).for_each(|changes| {
            let mut page = Page::new(512);
            page.reset_heap();
            for len in [100, 30, 200] {
                page.insert_record(&vec![1; len]);
            }
            for &(at, byte) in changes.iter().take(2) {
                page.bytes_mut()[COUNT + usize::from(at % 20)] = byte;
            }
            assert!(page.heap_records().all(|(_, record)| record.len() <= 512));
            if page.is_sound_heap() && page.room() > 0 {
                page.insert_record(&vec![2; page.room()]);
                assert!(page.is_sound_heap());
            }
        });
    }
}
