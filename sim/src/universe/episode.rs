//! Episodes in which the network loses messages of one kind.

use std::cell::{Cell, RefCell};

use scenarios::MessageKind;

use super::record::address;
use super::{Universe, tasks};
use crate::hardware::draw::{Dice, chance};
use crate::hardware::network::Address;

pub struct Episodes {
    pub seed: Cell<u64>,
    /// The lost kinds, each with its rate in parts per million and its end in nanoseconds.
    losing: RefCell<Vec<(MessageKind, u32, u64)>>,
    /// How many messages were sent during episodes. This numbers the random choices.
    looked: Cell<u64>,
}

impl Episodes {
    pub fn new(seed: u64) -> Self {
        Self { seed: Cell::new(seed), losing: RefCell::default(), looked: Cell::new(0) }
    }
}

impl Universe {
    /// Loses messages of a kind, at a rate in parts per million, until a time in nanoseconds.
    pub fn begin_losing(&self, kind: MessageKind, ppm: u32, until: u64) {
        self.episodes.losing.borrow_mut().push((kind, ppm, until));
    }

    pub fn end_losing(&self) {
        self.episodes.losing.borrow_mut().clear();
    }

    /// Decides whether an episode loses this message. Each call makes a new random choice.
    pub fn loses(&self, from: Address, to: Address, kind: MessageKind) -> bool {
        let mut losing = self.episodes.losing.borrow_mut();
        if losing.is_empty() {
            return false;
        }
        let now = tasks::now_ns();
        losing.retain(|(_, _, until)| *until > now);
        let Some(&(_, ppm, _)) = losing.iter().find(|(lost, ..)| *lost == kind) else { return false };
        self.episodes.looked.set(self.episodes.looked.get() + 1);
        let link = address(from) << 8 ^ address(to) << 40;
        let mut dice = Dice::of([self.episodes.seed.get(), link, kind as u64, self.episodes.looked.get()]);
        let lost = chance(&mut dice, ppm);
        if lost {
            self.count("message of a kind lost");
        }
        lost
    }
}
