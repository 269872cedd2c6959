//! Reports the progress of long work on standard error: as a bar on a terminal, and otherwise, for example in a CI log,
//! as an occasional line.

use std::fmt::{self, Write as _};
use std::io::IsTerminal;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::{HumanCount, HumanDuration, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};

/// The time before the first line. Shorter work prints none.
const FIRST: Duration = Duration::from_secs(10);
/// The time between two lines.
const INTERVAL: Duration = Duration::from_secs(30);

/// Counts the completed units of long work. Threads can share it.
pub struct Progress {
    bar: ProgressBar,
    time_limit: Option<Duration>,
    /// When the next line is due, in milliseconds since the start.
    due_ms: AtomicU64,
}

impl Progress {
    /// Work on `total` units. `what` is their name in the plural, for example "universes". A time limit may end the
    /// work earlier.
    pub fn new(total: u64, what: &'static str, time_limit: Option<Duration>) -> Self {
        let left = move |state: &ProgressState, text: &mut dyn fmt::Write| {
            let left = time_left(state.pos(), state.len(), state.elapsed(), time_limit);
            let left = left.map_or("?".to_owned(), |left| format!("{:#}", HumanDuration(left)));
            text.write_str(&left).expect("the line of a bar takes everything");
        };
        let style = style("{bar:40} {pos}/{len} {prefix}, {per_sec}, {left} left, {msg}").with_key("left", left);
        Self::with(Some(total), what, time_limit, style)
    }

    /// Work on an unknown number of units.
    pub fn open_ended(what: &'static str, time_limit: Option<Duration>) -> Self {
        Self::with(None, what, time_limit, style("{spinner} {pos} {prefix}, {elapsed}, {msg}"))
    }

    /// Counts units without showing them.
    pub fn silent() -> Self {
        Self { bar: ProgressBar::hidden(), time_limit: None, due_ms: AtomicU64::new(u64::MAX) }
    }

    fn with(total: Option<u64>, what: &'static str, time_limit: Option<Duration>, style: ProgressStyle) -> Self {
        let (target, due_ms) = if std::io::stderr().is_terminal() {
            (ProgressDrawTarget::stderr(), u64::MAX)
        } else {
            (ProgressDrawTarget::hidden(), FIRST.as_millis() as u64)
        };
        let bar = ProgressBar::with_draw_target(total, target).with_style(style).with_prefix(what);
        Self { bar, time_limit, due_ms: AtomicU64::new(due_ms) }
    }

    /// Adds completed units.
    pub fn advance(&self, by: u64) {
        self.bar.inc(by);
        self.tell();
    }

    /// Adds completed units and sets the message at once, so that no line has one without the other.
    pub fn advance_and_say(&self, by: u64, message: impl Into<String>) {
        self.bar.inc(by);
        self.say(message);
    }

    pub fn done(&self) -> u64 {
        self.bar.position()
    }

    /// Sets the message next to the numbers.
    pub fn say(&self, message: impl Into<String>) {
        self.bar.set_message(message.into());
        self.tell();
    }

    /// Hides the bar while `print` writes something else to the terminal.
    pub fn aside<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    fn tell(&self) {
        if let Some(line) = self.line(self.bar.elapsed()) {
            crate::note!("{line}");
        }
    }

    /// The line that is due after `elapsed`, if any. If several threads ask, only one gets it.
    fn line(&self, elapsed: Duration) -> Option<String> {
        let (now_ms, due_ms) = (elapsed.as_millis() as u64, self.due_ms.load(Ordering::Relaxed));
        let next_ms = now_ms + INTERVAL.as_millis() as u64;
        if now_ms < due_ms
            || self.due_ms.compare_exchange(due_ms, next_ms, Ordering::Relaxed, Ordering::Relaxed).is_err()
        {
            return None;
        }
        let (done, total) = (self.bar.position(), self.bar.length());
        let mut line = HumanCount(done).to_string();
        let mut add = |part: fmt::Arguments<'_>| line.write_fmt(part).expect("a string takes everything");
        if let Some(total) = total {
            add(format_args!(" of {}", HumanCount(total)));
        }
        add(format_args!(" {} in {}", self.bar.prefix(), HumanDuration(elapsed)));
        let message = self.bar.message();
        if !message.is_empty() {
            add(format_args!(", {message}"));
        }
        if let Some(left) = time_left(done, total, elapsed, self.time_limit) {
            add(format_args!(", {} left", HumanDuration(left)));
        }
        Some(line)
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is a constant")
}

/// The estimated time until the work ends, by its speed so far or by the time limit.
fn time_left(done: u64, total: Option<u64>, elapsed: Duration, time_limit: Option<Duration>) -> Option<Duration> {
    let rest = total.filter(|_| done > 0).map(|total| elapsed.mul_f64(total.saturating_sub(done) as f64 / done as f64));
    let until_limit = time_limit.map(|limit| limit.saturating_sub(elapsed));
    rest.into_iter().chain(until_limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Progress as it is when standard error is a file.
    fn in_a_file(total: Option<u64>, time_limit: Option<Duration>) -> Progress {
        let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::hidden()).with_prefix("universes");
        Progress { bar, time_limit, due_ms: AtomicU64::new(FIRST.as_millis() as u64) }
    }

    #[test]
    fn a_line_comes_from_time_to_time() {
        let progress = in_a_file(Some(50_000), None);
        progress.say("0 failed");
        progress.advance(1_000);
        let at = |seconds| progress.line(Duration::from_secs(seconds));
        assert_eq!(at(9), None);
        assert_eq!(at(10).unwrap(), "1,000 of 50,000 universes in 10 seconds, 0 failed, 8 minutes left");
        assert_eq!((at(11), at(39)), (None, None));
        progress.say("2 failed");
        progress.advance(24_000);
        assert_eq!(at(900).unwrap(), "25,000 of 50,000 universes in 15 minutes, 2 failed, 15 minutes left");
        assert_eq!(at(929), None);
        assert!(at(930).is_some());
    }

    #[test]
    fn a_time_limit_ends_it_before() {
        let limit = Some(Duration::from_mins(1));
        let progress = in_a_file(Some(50_000), limit);
        assert_eq!(
            progress.line(Duration::from_secs(20)).unwrap(),
            "0 of 50,000 universes in 20 seconds, 40 seconds left"
        );
        progress.advance(49_999);
        assert_eq!(
            progress.line(Duration::from_secs(50)).unwrap(),
            "49,999 of 50,000 universes in 50 seconds, 0 seconds left"
        );
        let progress = in_a_file(None, None);
        progress.advance(7);
        assert_eq!(progress.line(Duration::from_secs(50)).unwrap(), "7 universes in 50 seconds");
    }

    #[test]
    fn silent_progress_counts_and_prints_nothing() {
        let progress = Progress::silent();
        progress.advance(1);
        assert_eq!((progress.done(), progress.line(Duration::from_hours(1))), (1, None));
    }
}
