//! Judges the queue of a server's log, while its reader stalls and its disk runs full.
//!
//! The lines are numbered ones, and not those of a server: `tracing` has one set of filters for all universes of a process.

use server::hosting::LogQueue;

use super::trials::{Broken, require};
use sim_hardware::draw::{Dice, below};

const LINES: u64 = 300;

/// With its line break.
const LINE_BYTES: usize = 8;

pub(super) fn hold(dice: &mut Dice) -> Result<(), Broken> {
    let capacity = LINE_BYTES + below(dice, 100) as usize;
    let queue = LogQueue::new(capacity);
    let mut output = Vec::new();
    let mut stalled_until = 0;
    for number in 1..=LINES {
        queue.push(format!("{number:07}\n").into());
        if number == LINES || number >= stalled_until && below(dice, 3) > 0 {
            let waited = std::iter::from_fn(|| queue.write_next(&mut output)).count() * LINE_BYTES;
            require(waited <= capacity, || format!("a log with room for {capacity} bytes has kept {waited}"))?;
            stalled_until = number + below(dice, 30);
        } else if number >= stalled_until {
            let mut room = vec![0; below(dice, LINE_BYTES as u64 - 1) as usize];
            queue.write_next(&mut &mut room[..]);
            output.extend(room);
        }
    }
    let output = String::from_utf8_lossy(&output);
    let whole: Vec<u64> = output.lines().filter(|line| line.len() == LINE_BYTES - 1).flat_map(str::parse).collect();
    let dropped = queue.dropped();
    let is_right =
        whole.is_sorted_by(|a, b| a < b) && whole.last() == Some(&LINES) && whole.len() as u64 + dropped == LINES;
    require(is_right, || format!("of {LINES} lines, the log counts {dropped} as dropped, and has {whole:?}"))
}
