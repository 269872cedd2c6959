//! Puts a power loss into words: one sentence, and the calls that matter in their order.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::Loss;
use super::draw::first_fault;
use crate::recording::{Change, Damage, Event, Pieces};
use crate::stack::{ChangeId, Stack};
use crate::tree::ATTRIBUTES;

#[derive(Serialize)]
pub struct Explanation {
    pub summary: String,
    pub calls: Vec<Mention>,
    /// The power fails after the call with this number.
    pub after_call: u64,
}

#[derive(Serialize)]
pub struct Mention {
    pub call: u64,
    pub fate: Fate,
    pub what: String,
    /// It is empty for a write through a mapping.
    pub stack: Stack,
    #[serde(skip)]
    pub(super) change: ChangeId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Fate {
    Lost,
    /// Some sectors of a write are lost.
    Torn,
    Survived,
    Failed,
    Printed,
}

/// Why a write is not durable although it may look so.
fn why_unsynced(events: &[Event], at: usize) -> Option<String> {
    let Change::Write { file, is_synced, .. } = events[at].change else { return None };
    if is_synced {
        return Some("a write with O_SYNC or O_DSYNC is durable only once it has succeeded".into());
    }
    events[at..].iter().find_map(|event| match event.change {
        Change::Sync { inode, began, .. } if inode.is_none_or(|inode| inode == file) => {
            let flaw = if began <= at { "had begun before it" } else { "did not cover it" };
            Some(format!("{event} (call {}) {flaw}", event.call))
        }
        _ => None,
    })
}

impl Explanation {
    /// For a power loss from which the program has recovered.
    pub(super) fn brief(loss: Loss<'_>) -> Self {
        let mut whole = Self::of(loss, None, true);
        whole.calls.retain(|mention| matches!(mention.fate, Fate::Failed | Fate::Printed));
        Self { summary: "the power failed, and the check began to recover".into(), ..whole }
    }

    /// The lines of a check acknowledge nothing, so only the program `has_lines`. `needed` are the pieces that have to
    /// survive, if shrinking has found them.
    pub(super) fn of(Loss { disk, lost }: Loss<'_>, needed: Option<&Pieces>, has_lines: bool) -> Self {
        let (recording, mut fates) = (disk.recording(), BTreeMap::new());
        let events = &recording.events[..disk.moment()];
        let last = |from: usize, is_meant: &dyn Fn(usize) -> bool| (from..events.len()).rfind(|&at| is_meant(at));
        let damage = disk.damage(lost);
        fates.extend(damage.iter().map(|(at, how)| (*at, if *how == Damage::Lost { Fate::Lost } else { Fate::Torn })));
        let whole: Vec<usize> =
            needed.into_iter().flatten().map(|piece| piece.event).filter(|at| !fates.contains_key(at)).collect();
        fates.extend(whole.iter().map(|at| (*at, Fate::Survived)));
        let line = last(0, &|at| has_lines && matches!(events[at].change, Change::Acknowledged(_)));
        let fault = first_fault(recording).filter(|at| *at < events.len());
        fates.extend(line.map(|at| (at, Fate::Printed)).into_iter().chain(fault.map(|at| (at, Fate::Failed))));

        let summary = match (damage.first_key_value(), fault) {
            (Some(_), _) if needed.is_none() => {
                let files: BTreeSet<&str> = damage.keys().map(|at| &*events[*at].subject).collect();
                let files = Vec::from_iter(files).join(", ");
                format!(
                    "unsynced changes of {files} were lost; shrinking was cut short, so not all calls below may matter"
                )
            }
            (Some((&at, how)), _) => {
                let (event, reason) = (&events[at], why_unsynced(events, at));
                let sync = match &event.change {
                    Change::Names(names) if names.iter().all(|((_, name), _)| name != ATTRIBUTES) => "its directory",
                    _ => "that file",
                };
                let behind = |later: &usize| *later > at;
                let contrast = match (whole.last().copied().filter(behind), line.filter(behind)) {
                    (Some(later), _) if events[later].to_string() == event.to_string() => {
                        Some("a later write to the same place survived".into())
                    }
                    (Some(later), _) => Some(format!("{} survived", events[later])),
                    (None, line) => line.map(|line| format!("{} was printed", events[line])),
                };
                match (contrast, reason) {
                    (Some(contrast), Some(reason)) => format!("{contrast}, but {event} {how}, because {reason}"),
                    (Some(contrast), None) => {
                        format!("{contrast}, but {event} {how}, and no sync of {sync} lay between them")
                    }
                    (None, Some(reason)) => format!("{event} {how}, because {reason}"),
                    (None, None) => {
                        format!("{event} {how}, because the power failed before a sync of {sync} had ended")
                    }
                }
            }
            (None, Some(at)) => format!("the power loss took nothing, but before it there failed {}", events[at]),
            (None, None) => match last(recording.start, &|at| events[at].change.alters()) {
                Some(at) => {
                    fates.insert(at, Fate::Survived);
                    format!("nothing was lost: it is enough that the program stops after {}", events[at])
                }
                None => "nothing was lost, because the program had changed nothing yet".into(),
            },
        };
        let calls = fates.into_iter().map(|(at, fate)| Mention {
            call: events[at].call,
            fate,
            what: events[at].to_string(),
            stack: Stack::default(),
            change: ChangeId { host: 0, serial: at },
        });
        Self { summary, calls: calls.collect(), after_call: events.last().map_or(0, |event| event.call) }
    }
}
