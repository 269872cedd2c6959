//! One end of a link: delivers items once and in order, over a network that loses, repeats and reorders messages.
//!
//! Each message has all items that the other end has not acknowledged. So any later message replaces a lost one.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

#[derive(Debug)]
pub(super) struct Stream<T> {
    unacknowledged: VecDeque<T>,
    /// The number of the first of them.
    first: u64,
    /// How many items have come from the other end.
    received: u64,
    /// Whether the turn should end with a message.
    pub is_due: bool,
}

/// The part of a stream in one message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Segment<T> {
    first: u64,
    pub items: Vec<T>,
    pub received: u64,
}

impl<T> Segment<T> {
    /// The number of the item behind the last one.
    pub fn end(&self) -> u64 {
        self.first.saturating_add(self.items.len() as u64)
    }
}

impl<T: Clone> Stream<T> {
    pub fn new() -> Self {
        Self { unacknowledged: VecDeque::new(), first: 0, received: 0, is_due: false }
    }

    /// Returns the number of the item.
    pub fn push(&mut self, item: T) -> u64 {
        self.is_due = true;
        self.unacknowledged.push_back(item);
        self.first + self.unacknowledged.len() as u64 - 1
    }

    pub fn is_empty(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    /// The next message, if one is due.
    pub fn send(&mut self) -> Option<Segment<T>> {
        let (first, received) = (self.first, self.received);
        std::mem::take(&mut self.is_due).then(|| Segment { first, items: self.unacknowledged.clone().into(), received })
    }

    /// Takes a message. Returns the items that are new, with their numbers.
    pub fn receive<U>(&mut self, mut segment: Segment<U>) -> impl Iterator<Item = (u64, U)> + use<T, U> {
        while self.first < segment.received && self.unacknowledged.pop_front().is_some() {
            self.first += 1;
        }
        // No correct peer leaves a gap.
        let known = self.received.checked_sub(segment.first).unwrap_or(u64::MAX).min(segment.items.len() as u64);
        segment.items.drain(..known as usize);
        let next = self.received;
        self.received += segment.items.len() as u64;
        (next..).zip(segment.items)
    }
}
