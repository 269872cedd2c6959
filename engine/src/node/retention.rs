//! When the leader moves the watermark.
//!
//! The *history* is what only snapshots before the newest one can see. Three limits end it, whichever is reached first:
//!
//! | limit | the watermark moves | to |
//! | --- | --- | --- |
//! | [positions](super::Config::retention) | at twice the limit | the limit |
//! | [time](Retention::time_ms) | at twice the limit | the limit |
//! | [bytes](Retention::ratio), as the [census](super::census) finds them | at the limit | half of it |
//!
//! Each collection reads the whole store, so it waits until that much has accumulated, unless [VACUUM](super::vacuum) asks for it.
//! The watermark stays behind the [readers](super::readers). Without a [`history`](super::Config::history), only the positions count.

use super::census::Census;
use super::protocol::Message;
use super::readers::{Holds, ReadersReport, Reports};
use super::vacuum::Vacuum;
use super::{Command, Error, Node};
use crate::mvcc::{self, Store, Time, Version};
use crate::raft::{Index, NodeId, Role};
use crate::storage::Storage;

/// How many reports a gateway sends in an election timeout.
const REPORTS: u32 = 4;
/// Large transactions move to a new snapshot with one of so many reports.
const LARGE_RENEWALS: u64 = 32;

/// The limits of the history, besides [`Config::retention`](super::Config::retention).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// For how many milliseconds a state stays readable after the next commit. The host must [tell the time](Node::tell_clocks)
    /// with its ticks.
    pub time_ms: Option<u64>,
    /// The history may take so many times the bytes of the live data.
    pub ratio: u64,
    /// It may take so many bytes, however little data is live.
    pub bytes: u64,
    /// For how many ticks a reader can keep the watermark from passing its snapshot.
    pub reader_ticks: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self { time_ms: None, ratio: 2, bytes: 64 << 20, reader_ticks: 144_000 }
    }
}

/// What a node needs to follow its readers.
pub(super) struct Collector {
    limits: Retention,
    holds: Holds,
    reports: Reports,
    pub census: Census,
    /// Whether the census knows the tables that were dropped before the node has opened or installed its store.
    knows_retired: bool,
    /// The VACUUM that the leader serves next, and how many counts the census has to finish before.
    next_vacuum: Option<(Vacuum, u64)>,
    /// The index of the last VACUUM that this node has proposed. A gateway before it still asks for that one.
    last_vacuum: Index,
    /// No gateway has a transaction with a lower number under way. 0 unless the node leads, and knows.
    pub oldest_transaction: u64,
}

impl Node {
    /// Lets the watermark wait for the readers of all members, and follow these limits too. It also makes VACUUM work, and lets
    /// [`Node::ready`] ask for further turns while garbage is left.
    pub(super) fn follow_readers(&mut self, limits: Retention) {
        self.machine.replace(Store::count_writes);
        self.gateway.vacuums.are_served = true;
        self.collector = Some(Box::new(Collector {
            limits,
            holds: Holds::default(),
            reports: Reports::default(),
            census: Census::default(),
            knows_retired: false,
            next_vacuum: None,
            last_vacuum: 0,
            oldest_transaction: 0,
        }));
    }

    pub(super) fn note_readers(&mut self, from: NodeId, report: ReadersReport) {
        if let Some(collector) = &mut self.collector {
            collector.reports.note(from, report, self.gateway.now);
        }
    }

    fn report_ticks(&self) -> u64 {
        u64::from(self.config.raft.election_ticks.div_ceil(REPORTS))
    }

    pub(super) fn tick_retention(&mut self) -> Result<(), Error> {
        if let Some(collector) = &mut self.collector {
            collector.census.tick();
        }
        let is_due = self.gateway.now.is_multiple_of(self.report_ticks()) || self.gateway.wanted_vacuum().is_some();
        if let Some(mut collector) = self.collector.take_if(|_| is_due) {
            let result = self.report(&mut collector).and_then(|()| self.decide(&mut collector));
            self.begin_analysis(&mut collector.census);
            self.collector = Some(collector);
            return result;
        }
        if self.collector.is_none() && self.raft.role() == Role::Leader && self.gateway.has_space(0) {
            let readers = self.machine.store().oldest_staged().unwrap_or(Version::MAX);
            if let Some(watermark) = self.by_positions(readers).filter(|target| target.is_due) {
                self.propose_collection(&Command::Collect { watermark: watermark.position });
            }
        }
        Ok(())
    }

    fn report(&mut self, collector: &mut Collector) -> Result<(), Error> {
        collector.census.note(self.machine.replace(Store::take_writes));
        if !collector.knows_retired && !self.raft.lacks_state() {
            collector.census.note(self.machine.store().retired_tables()?);
        }
        collector.knows_retired = !self.raft.lacks_state();
        let Some(leader) = self.raft.leader().filter(|_| !self.raft.lacks_state()) else { return Ok(()) };
        let (store, applied, now) = (self.machine.store(), self.machine.applied(), self.gateway.now);
        self.gateway.renew_snapshots(&store, now.is_multiple_of(LARGE_RENEWALS * self.report_ticks()))?;
        let snapshots = self.gateway.needs().map(|needs| needs.snapshot);
        let report = ReadersReport {
            applied,
            oldest: collector.holds.oldest(snapshots, applied, now, collector.limits.reader_ticks),
            oldest_transaction: self.gateway.needs().map(|needs| needs.transaction).min(),
            vacuum: self.gateway.wanted_vacuum(),
        };
        let from = self.config.id;
        if leader == from {
            collector.reports.note(from, report, now);
        } else {
            self.out.messages.push(Message::Readers { from, to: leader, report });
        }
        Ok(())
    }

    /// As the leader, proposes a new watermark if one is due.
    fn decide(&mut self, collector: &mut Collector) -> Result<(), Error> {
        collector.census.forget(self.machine.store().swept());
        collector.oldest_transaction = 0;
        if self.raft.role() != Role::Leader || self.raft.lacks_state() {
            collector.next_vacuum = None;
            return Ok(());
        }
        let election_ticks = u64::from(self.config.raft.election_ticks);
        let Some(reports) =
            collector.reports.current(&self.raft, self.gateway.now, election_ticks, &self.gateway.space.peers)
        else {
            return Ok(());
        };
        collector.oldest_transaction = reports.iter().filter_map(|it| it.oldest_transaction).min().unwrap_or(u64::MAX);
        if self.leader.is_collecting(self.machine.applied(), self.raft.term()) || !self.gateway.has_space_to_collect() {
            return Ok(());
        }
        let staged = self.machine.store().oldest_staged();
        let readers =
            reports.iter().map(|report| report.oldest).chain(staged).fold(self.machine.applied(), Version::min);
        // VACUUM FULL does not wait for new statistics. Their job then fails, and comes again.
        let targets = self.targets(collector, readers.min(self.analysis.snapshot().unwrap_or(readers)))?;
        if let Some(vacuum) = collector.take_vacuum(&reports) {
            let allowed = targets.iter().map(|target| target.position).max().unwrap_or(0);
            let watermark = if vacuum.is_full { readers.min(vacuum.position) } else { allowed };
            self.check_watermark(watermark, &reports, &collector.limits);
            self.propose_collection(&Command::Vacuum { watermark, vacuum });
            collector.last_vacuum = self.raft.last_index();
        } else if let Some(watermark) =
            targets.iter().filter(|target| target.is_due).map(|target| target.position).max()
        {
            self.check_watermark(watermark, &reports, &collector.limits);
            self.propose_collection(&Command::Collect { watermark });
        }
        Ok(())
    }

    fn propose_collection(&mut self, command: &Command) {
        self.leader.propose_collection(command, self.machine.applied(), &mut self.raft);
    }

    /// What each limit allows, up to the position `readers`.
    fn targets(&self, Collector { limits, census, .. }: &Collector, readers: Version) -> Result<Vec<Target>, Error> {
        let by_positions = self.by_positions(readers);
        let store = self.machine.store();
        let by_time =
            limits.time_ms.zip(self.gateway.commit_time).map(|(limit, now)| by_time(&store, limit, now, readers));
        Ok([by_positions, by_time.transpose()?, by_bytes(&store, census, limits, readers)]
            .into_iter()
            .flatten()
            .collect())
    }

    fn by_positions(&self, readers: Version) -> Option<Target> {
        let (limit, watermark) = (self.config.retention?, self.machine.store().watermark());
        let position = self.machine.applied().saturating_sub(limit).min(readers);
        Some(Target { position, is_due: position >= watermark + limit.max(1) })
    }
}

impl Collector {
    /// Does a step of the census. That is urgent if a VACUUM waits for it, or if the history may be above its limit.
    pub fn continue_count(&mut self, store: &Store) -> Result<bool, mvcc::Error> {
        self.census.step(store, || self.next_vacuum.is_some() || store.storage().status().size > self.limits.bytes)
    }

    /// The VACUUM to propose now.
    fn take_vacuum(&mut self, reports: &[ReadersReport]) -> Option<Vacuum> {
        if self.next_vacuum.is_none() {
            // A later leader may have replaced the last one, and the log with it.
            self.last_vacuum = self.last_vacuum.min(reports.iter().map(|report| report.applied).max().unwrap_or(0));
            let wanted = reports.iter().filter(|report| report.applied >= self.last_vacuum).filter_map(|it| it.vacuum);
            self.next_vacuum = wanted.max().map(|vacuum| (vacuum, self.census.begun()));
        }
        // A report from before its position would pass for a reader.
        let is_ready = |(vacuum, counts): &mut (Vacuum, u64)| {
            (vacuum.is_full || self.census.finished() >= *counts)
                && reports.iter().all(|report| report.applied >= vacuum.position)
        };
        self.next_vacuum.take_if(is_ready).map(|(vacuum, _)| vacuum)
    }
}

/// Where a limit lets the watermark go.
struct Target {
    position: Version,
    /// Whether that is worth a collection.
    is_due: bool,
}

fn by_time(store: &Store, limit: u64, now: Time, readers: Version) -> Result<Target, mvcc::Error> {
    let ago = |ms: u64| match now.saturating_sub(ms) {
        time if time >= store.time() => Ok(readers),
        time => match store.position_at(time) {
            Err(mvcc::Error::TimeTooOld { .. }) => Ok(0),
            position => position.map(|position| position.min(readers)),
        },
    };
    // A collection takes a position but has no time, so it does not make the next one due.
    let overdue = ago(limit.saturating_mul(2))?;
    let is_due = overdue > store.watermark() && store.time_up_to(overdue)? > store.time_up_to(store.watermark())?;
    Ok(Target { position: ago(limit)?, is_due })
}

fn by_bytes(store: &Store, census: &Census, limits: &Retention, readers: Version) -> Option<Target> {
    let size = store.storage().status().size;
    // During a collection, nobody knows how much of the history is left.
    if size <= limits.bytes || store.swept() < store.watermark() {
        return None;
    }
    let history = census.history();
    let all: u64 = history.values().sum();
    let limit = size.saturating_sub(all).saturating_mul(limits.ratio).max(limits.bytes);
    if all <= limit {
        return None;
    }
    let (mut position, mut left) = (0, all);
    for (&end, &bytes) in history.range(..=readers) {
        if left > limit / 2 {
            (position, left) = (end, left - bytes);
        }
    }
    Some(Target { position, is_due: position > store.watermark() && all - left >= limit / 2 })
}
