//! `lose kind`: messages of one kind are lost for a while.
//!
//! Random losses hardly ever hit all messages of one kind, such as all answers to appends.

use super::{Class, Definition, FaultKind, Us, World, kinds};
use crate::fate::MessageKind;

/// The longest duration that is drawn.
const LONGEST_US: u64 = 2_000_000;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// Messages of one kind are lost.
        LoseKind = "lose kind" {
            kind: MessageKind,
            /// How many messages of this kind are lost.
            ppm: u32 = rate,
            for_us: u64 = duration,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class {
    weight: 1,
    heavy: false,
    draw: |draft| {
        // With later kinds, each seed would choose another one than it did.
        let kind = draft.record.choose(&MessageKind::ALL[..=MessageKind::Version as usize]);
        let all = draft.record.percent(40);
        let ppm = if all { 1_000_000 } else { draft.record.range(100_000, 900_000) as u32 };
        draft.push(FaultKind::LoseKind { kind, ppm, for_us: draft.for_us.min(LONGEST_US) });
    },
};

impl Definition for kinds::LoseKind {
    fn text(&self) -> String {
        format!("{} of the {} messages are lost, for {}", super::percent(self.ppm), self.kind, Us(self.for_us))
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.for_us)
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.lose(self.kind, self.ppm, self.for_us);
        false
    }
}
