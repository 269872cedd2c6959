//! `crash loop`: a node crashes again soon after each restart, which can interrupt its recovery at any point.

use super::{Class, Definition, Draft, FaultKind, Us, World, crash, kinds};

/// The most crashes of one fault.
pub(super) const MOST_TIMES: u32 = 1_000;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node crashes again and again.
        CrashLoop = "crash loop" {
            node: u8 = node,
            /// The number of crashes.
            times: u32 = within(1, crash_loop::MOST_TIMES),
            /// How long the node runs between two crashes.
            up_us: u64 = duration,
            /// How long the node is down after each crash.
            down_us: u64 = duration,
            /// Whether each crash is a power loss. Otherwise only the process dies.
            power_loss: bool,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class { weight: 1, heavy: true, draw };

fn draw(draft: &mut Draft<'_>) {
    let node = draft.node;
    let times = draft.record.range(1, 6) as u32;
    let (up_us, down_us) = (draft.record.scale(2_000, 400_000), draft.record.scale(5_000, 400_000));
    let power_loss = draft.record.percent(60);
    let when = draft.moment();
    draft.push_when(when, FaultKind::CrashLoop { node, times, up_us, down_us, power_loss });
}

impl Definition for kinds::CrashLoop {
    fn text(&self) -> String {
        let Self { node, times, up_us, down_us, power_loss } = self;
        let crashes = crash::verb(*power_loss);
        if *times == 1 {
            return format!("n{node} {crashes}, and is down {}", super::lasting(*down_us));
        }
        format!("n{node} {crashes} {times} times, up for {} and down for {}", Us(*up_us), Us(*down_us))
    }

    fn for_us(&self) -> Option<u64> {
        Some(u64::from(self.times) * (self.up_us + self.down_us))
    }

    fn strike(&self, world: &dyn World) -> bool {
        let Self { node, power_loss, .. } = *self;
        for time in 0..u64::from(self.times) {
            let after_us = time * (self.up_us + self.down_us);
            world.later(after_us, Box::new(move |world| world.crash(node, power_loss)));
            world.later(after_us + self.down_us, Box::new(move |world| world.restart(node)));
        }
        // A single crash counts only as that.
        self.times > 1
    }
}
