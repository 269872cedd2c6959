//! The workloads of Jepsen and Maelstrom that promise less than linearizability: banks, sets that may lag, unique ids,
//! queues, counters and Kafka-style logs.
//!
//! Each promise can be checked by counting, without a search for an order. So a check takes about linear time, however
//! many calls have timed out. [`read_with`](crate::formats::read_with) reads a [`History`], and [`judge`] gives a
//! [`Report`] with all kinds of [`Anomaly`] in it. Some anomalies, such as a stale read of a set, are reported but
//! allowed; [`Options`] changes which.

mod anomaly;
mod bank;
mod counter;
mod findings;
mod ids;
mod kafka;
mod operation;
#[cfg(feature = "command")]
mod page;
mod queue;
mod report;
mod set;
mod table;

pub use anomaly::Anomaly;
pub use operation::History;
pub(crate) use operation::{Marks, Operation};
#[cfg(feature = "command")]
pub(crate) use page::page;
pub use report::{Example, Found, Report};

use self::findings::{Findings, Stop};
use crate::history::HistoryError;

/// What the clients of a test do, and what they are promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Workload {
    /// Transfers between accounts keep the total.
    Bank,
    /// A set that only grows, and whose reads may lag.
    Set,
    /// No id is handed out twice.
    UniqueIds,
    /// What was enqueued comes out once, in any order.
    Queue,
    /// A read includes all acknowledged additions.
    Counter,
    /// Only the final reads must include all acknowledged additions.
    EventualCounter,
    /// Logs with offsets, producers and consumers.
    Kafka,
}

impl Workload {
    /// In the order in which messages list them.
    pub const ALL: &[Self] =
        &[Self::Bank, Self::Set, Self::UniqueIds, Self::Queue, Self::Counter, Self::EventualCounter, Self::Kafka];

    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bank => "bank",
            Self::Set => "set",
            Self::UniqueIds => "unique-ids",
            Self::Queue => "queue",
            Self::Counter => "counter",
            Self::EventualCounter => "eventual-counter",
            Self::Kafka => "kafka",
        }
    }

    /// The other names that Jepsen and Maelstrom have for the workload.
    pub(crate) fn aliases(self) -> &'static [&'static str] {
        match self {
            Self::Set => &["set-full", "g-set", "broadcast"],
            Self::Queue => &["total-queue"],
            Self::EventualCounter => &["g-counter", "pn-counter"],
            Self::Bank | Self::UniqueIds | Self::Counter | Self::Kafka => &[],
        }
    }

    /// The workload with this [name](Self::name) or alias.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|workload| workload.name() == name || workload.aliases().contains(&name))
    }

    /// The names of its operations.
    pub(crate) fn operations(self) -> &'static [&'static str] {
        match self {
            Self::Bank => &["transfer", "read"],
            Self::Set => &["add", "broadcast", "read"],
            Self::UniqueIds => &["generate"],
            Self::Queue => &["enqueue", "dequeue", "drain"],
            Self::Counter | Self::EventualCounter => &["add", "increment", "decrement", "read"],
            Self::Kafka => &["send", "poll", "txn", "assign", "subscribe", "commit-offsets", "list-committed-offsets"],
        }
    }

    /// The anomalies that its checker looks for.
    #[cfg(feature = "command")]
    pub(crate) fn anomalies(self) -> &'static [Anomaly] {
        use Anomaly as A;
        match self {
            Self::Bank => &[A::WrongTotal, A::NegativeBalance, A::NilBalance, A::DuplicateAccount],
            Self::Set => &[A::Lost, A::Diverged, A::Unexpected, A::AbortedRead, A::Duplicate, A::StaleRead],
            Self::UniqueIds => &[A::Duplicate],
            Self::Queue => &[A::Lost, A::Unexpected, A::AbortedRead, A::Duplicate, A::MaybeLost],
            Self::Counter => &[A::Unexpected, A::StaleRead],
            Self::EventualCounter => &[A::Diverged, A::Unexpected, A::StaleRead],
            Self::Kafka => &[
                A::Lost,
                A::Unexpected,
                A::AbortedRead,
                A::Duplicate,
                A::InconsistentOffsets,
                A::PollSkip,
                A::NonmonotonicPoll,
                A::NonmonotonicSend,
                A::PrecommittedRead,
                A::LostCommit,
                A::Unseen,
            ],
        }
    }

    /// Whether the anomaly is no violation, unless it is forbidden by [`Options::forbid`].
    pub(crate) fn allows(self, anomaly: Anomaly) -> bool {
        match anomaly {
            Anomaly::StaleRead => self != Self::Counter,
            Anomaly::MaybeLost | Anomaly::Unseen => true,
            _ => false,
        }
    }

    /// Whether its checker must know when each call began.
    pub(crate) fn needs_invocations(self) -> bool {
        !matches!(self, Self::Bank | Self::UniqueIds | Self::Kafka)
    }
}

impl std::fmt::Display for Workload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// What a history does not say about its test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The total of a bank. Without it, the total that most reads saw is taken for the right one.
    pub total: Option<i64>,
    /// The value of a counter before the first addition.
    pub initial: i64,
    /// Anomalies that are no violations.
    pub allow: Vec<Anomaly>,
    /// Anomalies that are violations, although the workload or `allow` allows them.
    pub forbid: Vec<Anomaly>,
}

/// Judges a history. `source` names it in the report. If `stop` returns true, the check ends soon, and the verdict is
/// unknown unless a violation has been found.
///
/// # Errors
/// An operation whose value has another form than the workload needs.
pub fn judge(
    source: &str,
    history: &History,
    options: &Options,
    stop: &mut dyn FnMut() -> bool,
) -> Result<Report, HistoryError> {
    let mut findings = Findings::new(stop);
    let checked = history.objects().try_for_each(|operations| match history.workload() {
        Workload::Bank => bank::check(operations, options.total, &mut findings),
        Workload::Set => set::check(operations, &mut findings),
        Workload::UniqueIds => ids::check(operations, &mut findings),
        Workload::Queue => queue::check(operations, &mut findings),
        Workload::Counter => counter::check(operations, options.initial, &mut findings),
        Workload::EventualCounter => counter::check_eventual(operations, options.initial, &mut findings),
        Workload::Kafka => kafka::check(operations, &mut findings),
    });
    let is_complete = match checked {
        Ok(()) => true,
        Err(Stop::TimeLimit) => false,
        Err(Stop::BadInput(error)) => return Err(error),
    };
    Ok(Report::new(source, history, options, findings, is_complete))
}
