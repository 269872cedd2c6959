//! The lines of the log that have yet to be written.
//!
//! Whoever logs only adds a line here, and one thread writes them. So a reader of the log that stalls holds up no client. A full
//! queue drops its oldest lines, because the last words of a process matter most.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The queue before standard error. The metrics count what it drops.
pub static LOG: LogQueue = LogQueue::new(1 << 20);

/// [`LogQueue::flush`] gives up when the output has taken no line for so long.
const PATIENCE: Duration = Duration::from_secs(2);

pub struct LogQueue {
    /// In bytes. The newest line stays even if it is longer.
    capacity: usize,
    state: Mutex<State>,
    has_lines: Condvar,
    has_progressed: Condvar,
}

struct State {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    added: u64,
    written: u64,
    dropped: u64,
    /// Whether the output ends in the middle of a line.
    is_torn: bool,
}

impl State {
    fn pop(&mut self) -> Option<Vec<u8>> {
        let line = self.lines.pop_front()?;
        self.bytes -= line.len();
        Some(line)
    }
}

impl LogQueue {
    pub const fn new(capacity: usize) -> Self {
        let state = State { lines: VecDeque::new(), bytes: 0, added: 0, written: 0, dropped: 0, is_torn: false };
        Self { capacity, state: Mutex::new(state), has_lines: Condvar::new(), has_progressed: Condvar::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a line, which ends with a line break. Never waits for the output.
    pub fn push(&self, line: Vec<u8>) {
        let mut state = self.state();
        while state.bytes + line.len() > self.capacity && state.pop().is_some() {
            state.dropped += 1;
        }
        state.added += 1;
        state.bytes += line.len();
        state.lines.push_back(line);
        self.has_lines.notify_one();
    }

    /// How many lines were lost, because the queue was full or the output has failed.
    pub fn dropped(&self) -> u64 {
        self.state().dropped
    }

    /// Writes the oldest line, if there is one. Returns whether the output has taken it.
    pub fn write_next(&self, output: &mut impl Write) -> Option<bool> {
        let mut line = self.state().pop()?;
        let mut is_torn = self.state().is_torn;
        if is_torn {
            line.insert(0, b'\n');
        }
        let is_written = write_line(output, &line, &mut is_torn).is_ok();
        let mut state = self.state();
        state.is_torn = is_torn;
        state.written += u64::from(is_written);
        state.dropped += u64::from(!is_written);
        self.has_progressed.notify_all();
        Some(is_written)
    }

    /// The work of the log's thread.
    pub fn write_for_ever(&self, mut output: impl Write) -> ! {
        let mut reported = 0;
        loop {
            drop(self.has_lines.wait_while(self.state(), |state| state.lines.is_empty()));
            let has_caught_up = std::iter::from_fn(|| self.write_next(&mut output)).last() == Some(true);
            let lines = self.dropped() - reported;
            if has_caught_up && lines > 0 {
                reported += lines;
                tracing::warn!(lines, "the log has lost lines, because its output was blocked or has failed");
            }
        }
    }

    /// Waits until the lines so far are written, or the output stalls.
    pub fn flush(&self) {
        let mut state = self.state();
        let goal = state.added;
        while state.written + state.dropped < goal {
            let (next, wait) =
                self.has_progressed.wait_timeout(state, PATIENCE).unwrap_or_else(PoisonError::into_inner);
            if wait.timed_out() {
                return;
            }
            state = next;
        }
    }
}

/// Each write is one line, as `tracing` makes them.
impl Write for &LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Like `write_all`, but notes whether the output now ends in the middle of a line.
pub(super) fn write_line(output: &mut impl Write, mut rest: &[u8], is_torn: &mut bool) -> io::Result<()> {
    while !rest.is_empty() {
        let count = Some(output.write(rest)?).filter(|&count| count > 0).ok_or(io::ErrorKind::WriteZero)?;
        *is_torn = rest[count - 1] != b'\n';
        rest = &rest[count..];
    }
    Ok(())
}
