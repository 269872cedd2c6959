//! The ways in which a system can break the promise of a workload.

use serde::{Serialize, Serializer};

/// A kind of wrong observation. Reports list the kinds in this order, the gravest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Anomaly {
    /// The balances of a read do not add up to the total.
    WrongTotal,
    /// An account has no balance.
    NilBalance,
    /// A read has an account twice.
    DuplicateAccount,
    /// An account has less than nothing.
    NegativeBalance,
    /// One offset of a log has two messages.
    InconsistentOffsets,
    /// An acknowledged element or message is gone.
    Lost,
    /// A final read misses acknowledged changes.
    Diverged,
    /// A client saw what no call explains.
    Unexpected,
    /// A client saw the effect of a call that failed.
    AbortedRead,
    /// An element, id or message appears more often than it was put in.
    Duplicate,
    /// A consumer passed over a message.
    PollSkip,
    /// A consumer went back in a log.
    NonmonotonicPoll,
    /// The later message of a producer did not get a higher offset.
    NonmonotonicSend,
    /// A transaction polled its own message before it committed.
    PrecommittedRead,
    /// The committed offset of a log went back.
    LostCommit,
    /// A read misses a change that was known before the read began.
    StaleRead,
    /// An element never came out of a queue, but a call that timed out may have taken it.
    MaybeLost,
    /// No consumer got as far as an acknowledged message.
    Unseen,
}

impl Anomaly {
    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::WrongTotal => "wrong-total",
            Self::NilBalance => "nil-balance",
            Self::DuplicateAccount => "duplicate-account",
            Self::NegativeBalance => "negative-balance",
            Self::InconsistentOffsets => "inconsistent-offsets",
            Self::Lost => "lost",
            Self::Diverged => "diverged",
            Self::Unexpected => "unexpected",
            Self::AbortedRead => "aborted-read",
            Self::Duplicate => "duplicate",
            Self::PollSkip => "poll-skip",
            Self::NonmonotonicPoll => "nonmonotonic-poll",
            Self::NonmonotonicSend => "nonmonotonic-send",
            Self::PrecommittedRead => "precommitted-read",
            Self::LostCommit => "lost-commit",
            Self::StaleRead => "stale-read",
            Self::MaybeLost => "maybe-lost",
            Self::Unseen => "unseen",
        }
    }

    #[cfg(feature = "command")]
    pub(crate) fn named(name: &str) -> Option<Self> {
        let all = super::Workload::ALL.iter().flat_map(|workload| workload.anomalies());
        all.copied().find(|anomaly| anomaly.name() == name)
    }
}

impl Serialize for Anomaly {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
