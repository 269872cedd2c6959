//! What the command needs from its machine: files, lines, clocks and a worker thread.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the command works with files and real time")]

use std::io::{BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use commands::{Progress, files};
use rustix::time::{ClockId, clock_gettime};

/// Reads a whole file, or standard input for `-`.
pub(super) fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    if path == Path::new("-") {
        let mut bytes = Vec::new();
        std::io::stdin().read_to_end(&mut bytes).context("cannot read standard input")?;
        return Ok(bytes);
    }
    std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// The maximum length of a line in a stream, in bytes.
const LONGEST: u64 = 256 << 20;

/// Reads the lines of a file, or of standard input for `-`, as they arrive.
pub(super) struct Lines {
    input: Box<dyn BufRead>,
    line: Vec<u8>,
    number: usize,
}

impl Lines {
    pub(super) fn open(path: &Path) -> anyhow::Result<Self> {
        let input: Box<dyn BufRead> = if path == Path::new("-") {
            Box::new(BufReader::with_capacity(1 << 16, std::io::stdin()))
        } else {
            let file = std::fs::File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
            Box::new(BufReader::with_capacity(1 << 16, file))
        };
        Ok(Self { input, line: Vec::new(), number: 0 })
    }

    /// The buffered start of the remaining input. It is empty only at the end of the input.
    pub(super) fn start(&mut self) -> anyhow::Result<&[u8]> {
        self.input.fill_buf().context("cannot read")
    }

    /// Reads the remaining input.
    pub(super) fn rest(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut rest = Vec::new();
        self.input.read_to_end(&mut rest).context("cannot read the rest of the input")?;
        Ok(rest)
    }

    /// The next line without its line break, and its number from 1; `None` at the end of the input.
    pub(super) fn next(&mut self) -> anyhow::Result<Option<(usize, &[u8])>> {
        self.line.clear();
        self.number += 1;
        let read =
            self.input.by_ref().take(LONGEST).read_until(b'\n', &mut self.line).context("cannot read the next line")?;
        if self.line.last() == Some(&b'\n') {
            self.line.pop();
        } else if read as u64 == LONGEST {
            bail!("a line has more than {LONGEST} bytes");
        }
        Ok((read > 0).then_some((self.number, &self.line)))
    }
}

pub(super) fn output() -> impl Write {
    BufWriter::with_capacity(1 << 16, std::io::stdout().lock())
}

/// Checks before the work starts that the output is writable and is not the input itself.
pub(super) fn check_output(input: &Path, out: &Path) -> anyhow::Result<()> {
    if files::are_same(input, out) {
        bail!("{} is the input file: choose another output file", out.display());
    }
    Ok(files::check_writable(out)?)
}

/// The CPU time that the calling thread has used.
pub(super) fn thread_cpu() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The CPU time that the process has used.
fn process_cpu() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The end of the time for one file.
#[derive(Clone, Copy)]
pub(super) struct Deadline {
    began: Instant,
    limit: Option<Duration>,
}

impl Deadline {
    /// So many seconds from now; `None` means never.
    pub(super) fn after(seconds: Option<u64>) -> Self {
        Self { began: Instant::now(), limit: seconds.map(Duration::from_secs) }
    }

    /// The deadline after half of the time.
    pub(super) fn half(self) -> Self {
        Self { limit: self.limit.map(|limit| limit / 2), ..self }
    }

    pub(super) fn has_passed(self) -> bool {
        self.limit.is_some_and(|limit| self.began.elapsed() >= limit)
    }
}

/// The CPU time after the deadline in which work may end by itself.
const GRACE: Duration = Duration::from_millis(250);

/// Runs `work` in a thread of its own, and updates the progress display meanwhile. `work` hands in ever better results,
/// of which the last one is returned with the CPU time. `result` counts until there is a better one.
///
/// The work should end at the deadline. But one pass over a long history, or freeing its memory, can take seconds, so it
/// is waited for only during [`GRACE`]. After that it is left to end by itself, or with the process.
pub(super) fn within<T: Send + 'static>(
    deadline: Deadline,
    progress: &Progress,
    mut result: T,
    work: impl FnOnce(&dyn Fn(T)) + Send + 'static,
) -> anyhow::Result<(T, Duration)> {
    const STACK: usize = 16 << 20;
    let began = process_cpu();
    let (sender, receiver) = channel();
    // Sending fails only if the result is too late to be wanted.
    let worker = move || work(&|better| drop(sender.send(better)));
    let thread = std::thread::Builder::new().stack_size(STACK).spawn(worker).context("cannot start a thread")?;
    let mut cpu_at_deadline = None;
    loop {
        match receiver.recv_timeout(Duration::from_millis(20)) {
            Ok(better) => result = better,
            Err(RecvTimeoutError::Disconnected) => {
                thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                break;
            }
            Err(RecvTimeoutError::Timeout) => progress.advance(0),
        }
        if deadline.has_passed() && *cpu_at_deadline.get_or_insert_with(process_cpu) + GRACE <= process_cpu() {
            result = receiver.try_iter().last().unwrap_or(result);
            break;
        }
    }
    Ok((result, process_cpu().saturating_sub(began)))
}
