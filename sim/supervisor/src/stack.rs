//! Where a thread stands in its program, and what an *inspection* of a run collects.
//!
//! Stacks take time to find, so a run collects none. A failing run is played again anyway, and only that replay is inspected.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How many frames of a stack are shown, and how many different stacks of a run.
const SHOWN_FRAMES: usize = 8;
const SHOWN_STACKS: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    pub function: String,
    /// Like `store.c:12`. Without debug information, it is the name of the program or the library.
    pub place: String,
    /// Whether it is the user's code, and not that of a library or a runtime.
    pub is_own: bool,
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.function, self.place)
    }
}

/// The innermost frame comes first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stack(pub Vec<Frame>);

impl Stack {
    /// The innermost frame of the user's code.
    pub fn own_frame(&self) -> Option<&Frame> {
        self.0.iter().find(|frame| frame.is_own)
    }

    /// The user's frames, and the function of a library that the innermost one has called.
    pub fn lines(&self) -> Vec<String> {
        let first = self.0.iter().position(|frame| frame.is_own);
        let is_shown = |(place, frame): &(usize, &Frame)| first.is_none_or(|first| frame.is_own || place + 1 == first);
        let mut lines: Vec<_> = self.0.iter().enumerate().filter(is_shown).map(|(_, it)| format!("in {it}")).collect();
        if lines.len() > SHOWN_FRAMES {
            lines.splice(SHOWN_FRAMES.., ["...".into()]);
        }
        lines
    }
}

/// A thread at a moment that matters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    pub time: Duration,
    /// In a cluster, the position of its node, or a greater number for a client.
    pub host: usize,
    /// Like `thread 2 (store)`.
    pub thread: String,
    /// Like `gets SIGSEGV` or `waits in futex`.
    pub deed: String,
    /// The signal that kills it.
    pub signal: Option<i32>,
    pub stack: Stack,
}

/// A heading for each different stack, and its frames below. Threads that stand in the user's code come first.
pub fn describe<'a>(sightings: impl IntoIterator<Item = &'a Sighting>) -> Vec<String> {
    let mut groups: Vec<(&Sighting, usize)> = Vec::new();
    for sighting in sightings {
        match groups.iter_mut().find(|(known, _)| known.stack == sighting.stack && known.deed == sighting.deed) {
            Some((_, others)) => *others += 1,
            None => groups.push((sighting, 0)),
        }
    }
    groups.sort_by_key(|(sighting, _)| sighting.stack.own_frame().is_none());
    let mut lines = Vec::new();
    for (Sighting { thread, deed, stack, .. }, others) in groups.iter().take(SHOWN_STACKS) {
        let others = if *others == 0 { String::new() } else { format!(", like {others} more") };
        lines.push(format!("{thread} {deed}{others}"));
        lines.extend(stack.lines().iter().map(|line| format!("  {line}")));
    }
    lines.extend((groups.len() > SHOWN_STACKS).then(|| "further threads are in a core file: see `sim core`".into()));
    lines
}

/// A change of a data directory: its host, and how many changes of that host came before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChangeId {
    pub(crate) host: usize,
    pub(crate) serial: usize,
}

/// What to collect besides the stacks of crashes, and of the threads that are left at the end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Inspection {
    pub changes: BTreeSet<ChangeId>,
    /// Whether to note where clients write to their sockets.
    pub sends: bool,
    pub core: Option<CoreRequest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoreRequest {
    pub path: PathBuf,
    pub moment: Moment,
    /// Without these two, the moment chooses the process.
    pub host: Option<usize>,
    pub process: Option<i32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moment {
    /// A crash, a panic or a broken assertion up to this time. Otherwise an exit with an error, or else this time itself.
    Failure(Duration),
    Time(Duration),
    /// The end of the call with this number in the film.
    Call(u64),
    Change(ChangeId),
}

/// What an inspection has collected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sightings {
    /// Fatal signals of a program's own making, panics of Rust, and broken assertions.
    pub crashes: Vec<Sighting>,
    pub at_end: Vec<Sighting>,
    pub changes: BTreeMap<ChangeId, Stack>,
    pub sends: Vec<Sent>,
    pub core: Option<CoreFile>,
}

/// A write of a client to a socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    pub time: Duration,
    /// The port of the peer.
    pub port: u16,
    /// The first bytes.
    pub text: String,
    pub frame: Frame,
}

/// What a core file holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoreFile {
    /// Where the machine has the program.
    pub program: PathBuf,
    pub process: i32,
    pub threads: usize,
    /// The thread that a debugger shows first.
    pub sighting: Sighting,
    /// The other processes of its host, like `7 (postgres)`.
    pub others: Vec<String>,
}
