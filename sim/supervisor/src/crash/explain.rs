//! Puts a power loss into words: one sentence, and the calls that matter in their order.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Loss;
use super::draw::first_fault;
use crate::recording::{Change, Pieces};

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

impl Explanation {
    /// For a power loss from which the program has recovered.
    pub(super) fn brief(loss: Loss<'_>) -> Self {
        let mut whole = Self::of(loss, &Pieces::new(), true);
        whole.calls.retain(|mention| matches!(mention.fate, Fate::Failed | Fate::Printed));
        Self { summary: "the power failed, and the check began to recover".into(), ..whole }
    }

    /// The lines of a check acknowledge nothing, so only the program `has_lines`.
    pub(super) fn of(Loss { disk, lost }: Loss<'_>, needed: &Pieces, has_lines: bool) -> Self {
        let (recording, mut fates) = (disk.recording(), BTreeMap::new());
        let events = &recording.events[..disk.moment()];
        let last = |from: usize, is_meant: &dyn Fn(usize) -> bool| (from..events.len()).rfind(|&at| is_meant(at));
        let is_change =
            |at: usize| matches!(events[at].change, Change::Names(_) | Change::Write { .. } | Change::SetLen { .. });
        fates.extend(lost.iter().map(|piece| (piece.event, Fate::Lost)));
        for piece in disk.unsynced().difference(lost) {
            fates.entry(piece.event).and_modify(|fate| *fate = Fate::Torn);
        }
        let first_lost = fates.first_key_value().map(|(at, fate)| (*at, *fate));
        let whole: Vec<usize> = needed.iter().map(|piece| piece.event).filter(|at| !fates.contains_key(at)).collect();
        fates.extend(whole.iter().map(|at| (*at, Fate::Survived)));
        let line = last(0, &|at| has_lines && matches!(events[at].change, Change::Acknowledged(_)));
        let fault = first_fault(recording).filter(|at| *at < events.len());
        fates.extend(line.map(|at| (at, Fate::Printed)).into_iter().chain(fault.map(|at| (at, Fate::Failed))));

        let summary = match (first_lost, fault) {
            (Some((at, fate)), _) => {
                let (event, how) = (&events[at], if fate == Fate::Torn { "torn" } else { "lost" });
                let sync = if let Change::Names(_) = event.change { "its directory" } else { "that file" };
                let behind = |later: &usize| *later > at;
                match (whole.last().copied().filter(behind), line.filter(behind)) {
                    (Some(later), _) => format!(
                        "{} survived, but {event} was {how}, and no sync of {sync} lay between them",
                        events[later]
                    ),
                    (None, Some(line)) => format!(
                        "{} was printed, but {event} was {how}, and no sync of {sync} lay between them",
                        events[line]
                    ),
                    (None, None) => format!("{event} was {how}, because the power failed before a sync of {sync}"),
                }
            }
            (None, Some(at)) => format!("the power loss took nothing, but before it there failed {}", events[at]),
            (None, None) => match last(recording.start, &is_change) {
                Some(at) => {
                    fates.insert(at, Fate::Survived);
                    format!("nothing was lost: it is enough that the program stops after {}", events[at])
                }
                None => "nothing was lost, because the program had changed nothing yet".into(),
            },
        };
        let calls =
            fates.into_iter().map(|(at, fate)| Mention { call: events[at].call, fate, what: events[at].to_string() });
        Self { summary, calls: calls.collect(), after_call: events.last().map_or(0, |event| event.call) }
    }
}
