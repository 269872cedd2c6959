//! Records what happens in a universe.
//!
//! [`Universe::record`] is the only source of the digest, the counters, the story and the log. The film has its events,
//! and what the camera observes in addition. Events are put into words only for a film or a log, because most universes
//! have neither.

use scenarios::{FaultKind, MessageKind};
use xxhash_rust::xxh3::xxh3_64;

use super::{Universe, tasks};
use crate::hardware::network::{Address, Sent};
use crate::run::digest::Digest;
use crate::run::story::{Change, Moment};
use sim_core::event::What;

pub enum Occurrence<'a> {
    /// A packet was sent, and the network has decided its fate.
    Sent {
        from: Address,
        to: Address,
        kind: MessageKind,
        term: Option<u64>,
        fingerprint: u64,
        sent: Sent,
        text: String,
    },
    /// A packet or a copy of one has arrived.
    Arrived { from: Address, to: Address, kind: MessageKind },
    /// A process of a node starts. `life` is its number, from 1.
    Starts { node: u8, life: u32 },
    /// The process of a node ends. `cause` is the name under which this is counted.
    Stops { node: u8, cause: &'static str, why: String },
    /// A node is the first to lead a term.
    Leads { node: u8 },
    /// A node's process is frozen.
    Pauses { node: u8 },
    /// A frozen process continues.
    Resumes { node: u8 },
    /// A node has applied log entries up to `last`. `decided` combines the hashes of their decisions.
    Applies { node: u8, last: u64, decided: u64 },
    /// A node that had lost its log may vote again.
    Reinstated { node: u8 },
    /// A scheduled fault happens.
    Fault { kind: &'a FaultKind },
    /// Data on a node's disk are damaged or replaced. `name` is the name under which this is counted.
    Damage { node: u8, name: &'static str, text: String },
    /// The atlas has blocked a fault that the cluster might not survive.
    HeldBack { node: u8 },
    /// All faults have ended.
    Peace,
    /// The run is over and will be judged.
    Over,
    /// A rule is broken. `node` is `None` if that concerns no single node.
    Violation { node: Option<u8>, text: &'a str },
    /// Any other event, which is only counted.
    Counted { name: &'static str },
}

impl Occurrence<'_> {
    /// The node of the event, if it has one.
    fn node(&self) -> Option<u8> {
        match *self {
            Self::Sent { from: Address::Node(node), .. }
            | Self::Arrived { to: Address::Node(node), .. }
            | Self::Starts { node, .. }
            | Self::Stops { node, .. }
            | Self::Leads { node }
            | Self::Pauses { node }
            | Self::Resumes { node }
            | Self::Applies { node, .. }
            | Self::Reinstated { node }
            | Self::Damage { node, .. } => Some(node),
            Self::Violation { node, .. } => node,
            _ => None,
        }
    }

    /// Adds the event to the digest. Returns false if the digest does not cover events of this kind. The numbers of the
    /// kinds must not change, because traces hold digests.
    #[inline]
    fn hash(&self, now: u64, digest: &mut Digest) -> bool {
        match *self {
            Self::Sent { from, to, kind, fingerprint, .. } => {
                digest.event(1, &[address(from), address(to), kind as u64, fingerprint]);
            }
            Self::Arrived { from, to, .. } => digest.event(2, &[now, address(from), address(to)]),
            Self::Starts { node, life } => digest.event(3, &[now, u64::from(node), u64::from(life)]),
            Self::Stops { node, cause, .. } => digest.event(4, &[now, u64::from(node), xxh3_64(cause.as_bytes())]),
            Self::Fault { kind } => digest.event(5, &[now, xxh3_64(kind.name().as_bytes())]),
            Self::Applies { node, last, decided } => digest.event(6, &[now, u64::from(node), last, decided]),
            Self::Peace => digest.event(7, &[now]),
            Self::Over => digest.event(8, &[now]),
            _ => return false,
        }
        true
    }

    /// The name under which the event is counted.
    fn counter(&self) -> Option<&'static str> {
        match *self {
            Self::Stops { cause, .. } => Some(cause),
            Self::Pauses { .. } => Some("pause"),
            Self::Reinstated { .. } => Some("reinstated"),
            Self::Damage { name, .. } | Self::Counted { name } => Some(name),
            Self::HeldBack { .. } => Some(crate::run::remarks::HELD_BACK),
            _ => None,
        }
    }

    /// The event for the story of the nodes, if it belongs there.
    fn change(&self) -> Option<Change> {
        match self {
            Self::Starts { .. } => Some(Change::Starts),
            Self::Stops { .. } => Some(Change::Stops),
            Self::Leads { .. } => Some(Change::Leads),
            Self::Pauses { .. } => Some(Change::Pauses),
            Self::Resumes { .. } => Some(Change::Resumes),
            _ => None,
        }
    }

    /// Whether the event is rare enough for the log.
    fn is_logged(&self) -> bool {
        !matches!(
            self,
            Self::Sent { .. } | Self::Arrived { .. } | Self::Applies { .. } | Self::Leads { .. } | Self::Counted { .. }
        )
    }

    /// The event for the film and the log. `None` if the camera films the same by itself, or there is nothing to tell.
    fn words(&self, universe: &Universe) -> Option<What> {
        let note = |text: String| Some(What::Note { text });
        match self {
            Self::Sent { from, to, kind, term, sent, text, .. } => {
                let (arrives_ns, fate) = match sent {
                    Sent::Due { at, .. } => (Some(*at), "on its way".to_string()),
                    Sent::Lost => (None, "lost".to_string()),
                    Sent::Cut(shape) => (None, format!("cut off ({})", shape.name())),
                };
                let (from, to, kind) = (from.to_string(), to.to_string(), kind.to_string());
                Some(What::Message { from, to, kind, term: *term, text: text.clone(), arrives_ns, fate })
            }
            Self::Arrived { from, to, kind } => {
                Some(What::Arrives { from: from.to_string(), to: to.to_string(), kind: kind.to_string() })
            }
            Self::Starts { life, .. } => Some(What::Starts { life: *life }),
            Self::Stops { why, .. } => Some(What::Stops { why: why.clone() }),
            Self::Pauses { .. } => Some(What::Pauses),
            Self::Resumes { .. } => Some(What::Resumes),
            Self::Reinstated { node } => note(format!("n{node} may vote again")),
            Self::Fault { kind } => Some(universe.describe_fault(kind)),
            Self::Damage { text, .. } => Some(What::Disk { text: text.clone() }),
            Self::HeldBack { node } => {
                note(format!("a fault of n{node} is held back, because the cluster might not survive it"))
            }
            // The explanation of a run looks for this text in the film.
            Self::Peace => Some(What::Peace),
            Self::Violation { text, .. } => Some(What::Violation { text: (*text).to_string() }),
            Self::Leads { .. } | Self::Applies { .. } | Self::Over | Self::Counted { .. } => None,
        }
    }
}

/// An address as a number for hashes.
pub fn address(address: Address) -> u64 {
    match address {
        Address::Node(id) => u64::from(id),
        Address::Client(id) => 1 << 32 | u64::from(id),
    }
}

impl Universe {
    /// Records an event that happens now.
    #[inline]
    pub fn record(&self, occurrence: &Occurrence<'_>) {
        // Most events are messages that leave. The time of their arrival tells enough.
        let now = if let Occurrence::Sent { .. } = occurrence { self.last_ns.get() } else { tasks::now_ns() };
        if occurrence.hash(now, &mut self.digest.borrow_mut()) {
            self.last_ns.set(now);
        }
        if let Some(name) = occurrence.counter() {
            *self.faults.borrow_mut().entry(name).or_default() += 1;
        }
        if let (Some(change), Some(node)) = (occurrence.change(), occurrence.node()) {
            self.story.borrow_mut().push(Moment { at_us: now / 1_000, node, change });
        }
        if let Occurrence::Fault { kind } = occurrence {
            self.troubles.borrow_mut().push((now, now + kind.for_us().unwrap_or(0) * 1_000));
        }
        let logged = occurrence.is_logged() && tracing::enabled!(tracing::Level::INFO);
        if (logged || self.is_filmed())
            && let Some(what) = occurrence.words(self)
        {
            if logged {
                tracing::info!(node = occurrence.node(), "{what}");
            }
            self.film(occurrence.node(), what);
        }
    }

    /// Counts an event that matters for nothing else.
    pub fn count(&self, name: &'static str) {
        self.record(&Occurrence::Counted { name });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(occurrence: &Occurrence<'_>) -> u64 {
        let mut digest = Digest::new();
        assert!(occurrence.hash(1, &mut digest));
        digest.value()
    }

    #[test]
    fn the_digest_tells_all_kinds_of_messages_and_faults_apart() {
        let mut digests: Vec<u64> = Vec::new();
        for kind in MessageKind::ALL {
            let (from, to, sent, text) = (Address::Node(1), Address::Node(2), Sent::Lost, String::new());
            digests.push(digest(&Occurrence::Sent { from, to, kind, term: None, fingerprint: 0, sent, text }));
        }
        let rot = |node| FaultKind::Rot { node, file: scenarios::Target::Log, permille: 1 };
        let stall = FaultKind::DiskStall { node: 1, for_us: 1 };
        digests.extend([digest(&Occurrence::Fault { kind: &rot(1) }), digest(&Occurrence::Fault { kind: &stall })]);
        let mut distinct = digests.clone();
        distinct.sort_unstable();
        distinct.dedup();
        assert_eq!(distinct.len(), digests.len());
    }
}
