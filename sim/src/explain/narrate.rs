//! Tells the story of a run in words, in order of time: what happened to the nodes, what went wrong, and what clients
//! saw.
//!
//! An [`Account`] is a run that is prepared for this. Each operation has one name, and it is known what is to blame.
//! The story tells everything about the operations to blame: what their clients sent and received, their commands in
//! the log, and the results of applying these. Other operations get one sentence each, or none if there are many.

use std::collections::{BTreeMap, BTreeSet};

use checkers::history::Outcome;
use scenarios::{Observation, Told};
pub use sim_core::event::Sentence;
pub(crate) use sim_core::event::sentence;
pub use sim_core::report::moment;

use crate::explain::blame::{blame, blame_decisive, core, decide, event_at};
use crate::explain::names::{self, Names, mentions};
use crate::explain::statements;
use crate::play::Footage;
use crate::run::verdict::{Finding, Verdict};
use sim_core::event::{Event, What};
pub use sim_core::page::Decisive;

/// If a run has more operations than this, the story tells only those to blame.
const FEW_OPERATIONS: usize = 60;

/// How many events [`Account::before`] returns.
const LED_THERE: usize = 5;

/// How many passes of probes near the decisive moment the story tells. It always tells the first pass of each probe.
const NEAR_PROBES: usize = 20;

/// The same limit for the film, which the page shows.
const KEPT_PROBES: usize = 400;

/// A run with everything that its explanation needs.
#[derive(Clone, Debug, Default)]
pub struct Account {
    /// Contains repeated passes of probes only near the decisive moment.
    pub film: Vec<Event>,
    pub told: Vec<Told>,
    /// `None` if the run passed.
    pub finding: Option<Finding>,
    /// The ids of the operations to blame, with the reasons.
    pub blamed: BTreeMap<u64, String>,
    /// `None` if the run passed.
    pub decisive: Option<Decisive>,
    pub names: Names,
}

impl Account {
    /// `told` must be in the order of invocation.
    pub fn new(film: &[Event], told: Vec<Told>, finding: Option<&Finding>) -> Self {
        let observations = finding.map_or_else(Vec::new, |finding| names::observations(finding, &told));
        let past_reads = told.iter().filter(|told| told.reads_past()).map(|told| told.id).collect();
        Self::with_reads(film, told, finding, &observations, &past_reads)
    }

    /// `observations` say when clients saw the evidence. `past_reads` are the operations that are stale on purpose.
    fn with_reads(
        film: &[Event],
        mut told: Vec<Told>,
        finding: Option<&Finding>,
        observations: &[Observation],
        past_reads: &BTreeSet<u64>,
    ) -> Self {
        // The order matters: blame is found by names, so all texts need these first.
        let names = Names::new(film, &told);
        let film: Vec<Event> = film.iter().map(|event| names.event(event)).collect();
        statements::fill(&mut told, &film);
        let finding = finding.map(|finding| names::finding(finding, &told, observations));
        let reasons = finding.as_ref().map_or_else(BTreeMap::new, |finding| blame(&film, &told, finding, past_reads));
        let decisive = finding.as_ref().map(|finding| decide(&film, &told, finding, &reasons));
        let mut blamed = reasons.iter().map(|(id, reasons)| (*id, reasons.text())).collect();
        if let Some(decisive) = &decisive {
            blame_decisive(&mut blamed, &told, decisive);
        }
        let mut account = Self { film, told, finding, blamed, decisive, names };
        account.thin_probes();
        account
    }

    /// The account of a filmed run.
    pub(crate) fn of(footage: &Footage, outcome: &Verdict) -> Self {
        let Verdict::Rule(finding) = outcome else {
            let Footage { film, record, .. } = footage;
            return Self::with_reads(
                film,
                record.told(),
                outcome.finding(),
                &record.observations(),
                &record.past_reads(),
            );
        };
        // The engine has done nothing wrong, and the finding says itself what is to blame.
        let decisive = Decisive { at_ns: finding.time_us * 1_000, event: finding.event, text: finding.message.clone() };
        Self {
            blamed: finding.operations.iter().map(|&id| (id, "part of the evidence".to_owned())).collect(),
            finding: Some(finding.clone()),
            decisive: Some(decisive),
            ..Self::new(&footage.film, footage.record.told(), None)
        }
    }

    /// Whether a text names an operation to blame.
    pub fn concerns(&self, text: &str) -> bool {
        self.blamed.keys().any(|id| mentions(text, *id))
    }

    /// Whether a text names an operation that the finding or the decisive moment is about.
    pub fn is_about(&self, text: &str) -> bool {
        let lines = || self.finding.iter().flat_map(core).chain(self.decisive.iter().map(|decisive| &decisive.text));
        self.blamed.keys().any(|id| mentions(text, *id) && lines().any(|line| mentions(line, *id)))
    }

    /// Returns the last events before the decisive moment that can have led to it: faults, stops, starts and disk
    /// errors of its node, and changes of the leader.
    pub fn before(&self) -> Vec<Sentence> {
        let Some(decisive) = &self.decisive else { return Vec::new() };
        let node = self.film.iter().find(|event| self.is_decisive(event)).and_then(|event| event.node);
        // The decisive moment can be an answer to a client. Then the finding may know the node.
        let node = node.or_else(|| self.finding.as_ref()?.node);
        let tells = |event: &&Event| match &event.what {
            What::Fault { nodes, .. } => nodes.is_empty() || node.is_none_or(|node| nodes.contains(&node)),
            What::Role { role, .. } => role == "leader",
            // Every node starts once, so that explains nothing.
            What::Starts { life: 1 } => false,
            What::Stops { .. } | What::Starts { .. } | What::Disk { .. } => {
                node.is_none_or(|node| event.node == Some(node))
            }
            _ => false,
        };
        let before = self.film.iter().take_while(|event| event.at_ns < decisive.at_ns).filter(tells);
        let told = before.filter_map(|event| {
            Some(Sentence { at_ns: event.at_ns, event: event.n, text: sentence(event)?, blamed: false })
        });
        let mut told: Vec<Sentence> = told.collect();
        told.split_off(told.len().saturating_sub(LED_THERE))
    }

    /// Whether the decisive moment is this event.
    pub fn is_decisive(&self, event: &Event) -> bool {
        self.decisive.as_ref().is_some_and(|decisive| {
            // Several events can have the same number and time.
            decisive.event == event.n
                && decisive.at_ns == event.at_ns
                && sentence(event).as_ref() == Some(&decisive.text)
        })
    }

    /// Removes repeated passes of probes from the film, except near the decisive moment. There can be many thousands.
    fn thin_probes(&mut self) {
        let again = |event: &Event| matches!(event.what, What::Probe { count, .. } if count > 1);
        let places = self.film.iter().enumerate().filter(|(_, event)| again(event)).map(|(place, _)| place);
        let places: Vec<usize> = places.collect();
        let kept: BTreeSet<usize> = self.near(&places, KEPT_PROBES).iter().copied().collect();
        let mut place = 0;
        self.film.retain(|event| {
            place += 1;
            !again(event) || kept.contains(&(place - 1))
        });
    }

    /// Returns up to `count` of the places that are nearest to the decisive moment, three quarters of them before it.
    /// The places are indexes of the film, in order.
    fn near<'a>(&self, places: &'a [usize], count: usize) -> &'a [usize] {
        let moment = self.decisive.as_ref().map_or(u64::MAX, |decisive| decisive.at_ns);
        let before = places.partition_point(|place| self.film[*place].at_ns <= moment);
        let (from, to) = (before.saturating_sub(count * 3 / 4), (before + count / 4).min(places.len()));
        &places[from..to]
    }

    /// Returns the story in order of time.
    pub fn story(&self) -> Vec<Sentence> {
        // The first field orders sentences of the same time: operations begin first and end last.
        let mut story: Vec<(u8, Sentence)> = self.events().into_iter().map(|sentence| (1, sentence)).collect();
        let few = self.told.len() <= FEW_OPERATIONS;
        for operation in &self.told {
            let blamed = self.blamed.get(&operation.id);
            if !few && blamed.is_none() {
                continue;
            }
            let Told { id, client, name, invoke, complete, outcome, text, snapshot, commit } = operation;
            let event = event_at(&self.film, *invoke);
            let Some(why) = blamed else {
                let end = match (outcome, complete) {
                    (Outcome::Ok, Some(at)) => format!("which is done at {}", moment(*at)),
                    (Outcome::Failed, Some(at)) => format!("which fails at {}", moment(*at)),
                    _ => "the outcome stays unknown".to_string(),
                };
                let text = format!("client {client} begins T{id}, {name}: {text}; {end}");
                story.push((0, Sentence { at_ns: *invoke, event, text, blamed: false }));
                continue;
            };
            let never = if complete.is_some() { "" } else { ", and never gets an answer" };
            let begin = format!("client {client} begins T{id}, {name} ({why}){never}");
            story.push((0, Sentence { at_ns: *invoke, event, text: begin, blamed: true }));
            let Some(at_ns) = *complete else { continue };
            let read = snapshot.map_or(String::new(), |snapshot| format!(", read at {snapshot}"));
            let wrote = commit.map_or(String::new(), |commit| format!(", committed at {commit}"));
            let end = match outcome {
                Outcome::Ok => "is done",
                Outcome::Failed => "has failed",
                Outcome::Unknown => "has an unknown outcome",
            };
            let end = format!("for client {client}, T{id} {end}{read}{wrote}: {text}");
            story.push((2, Sentence { at_ns, event: event_at(&self.film, at_ns), text: end, blamed: true }));
        }
        if let Some(finding) = &self.finding {
            // A panic has the time of the last event before it, and the node can have made its mistake after that.
            let decisive_ns = self.decisive.as_ref().map_or(0, |decisive| decisive.at_ns);
            let at_ns = decisive_ns.max(finding.time_us * 1_000);
            let text = format!("{} finds {}: {}", finding.checker, finding.anomaly, finding.message);
            story.push((3, Sentence { at_ns, event: finding.event, text, blamed: true }));
        }
        story.sort_by_key(|(rank, sentence)| (sentence.at_ns, *rank, sentence.event));
        story.into_iter().map(|(_, sentence)| sentence).collect()
    }

    /// Returns the sentences for the events of the film.
    fn events(&self) -> Vec<Sentence> {
        let again = |event: &Event| matches!(event.what, What::Probe { count, .. } if count > 1);
        let places: Vec<usize> = (0..self.film.len()).filter(|place| again(&self.film[*place])).collect();
        let near: BTreeSet<usize> = self.near(&places, NEAR_PROBES).iter().copied().collect();
        // All nodes apply the same entries. The story tells the result of the first node, and results that differ from
        // it.
        let mut rulings: BTreeMap<(u64, &str), &str> = BTreeMap::new();
        let mut story = Vec::new();
        for (place, event) in self.film.iter().enumerate() {
            let blamed = match &event.what {
                What::Violation { .. } => true,
                What::Mistake { text, .. } => self.concerns(text) || self.is_decisive(event),
                What::Message { kind, text, .. } => {
                    let about = ["request", "reply", "propose", "read-index", "read-index-response"];
                    about.contains(&kind.as_str()) && self.concerns(text)
                }
                What::Entry { text, .. } => self.concerns(text),
                What::Applies { index, entry, ruling, wrong, .. } => {
                    let news = rulings.insert((*index, entry), ruling) != Some(ruling);
                    news && (self.concerns(entry) || *wrong)
                }
                _ => false,
            };
            // Messages and entries are frequent, so the story tells only those about something to blame.
            let told = match &event.what {
                What::Message { .. } | What::Entry { .. } | What::Applies { .. } | What::Mistake { .. } => blamed,
                _ => !again(event) || near.contains(&place),
            };
            if let Some(text) = sentence(event).filter(|_| told) {
                story.push(Sentence { at_ns: event.at_ns, event: event.n, text, blamed });
            }
        }
        story
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::examples::{event, told};

    fn applies(at_ns: u64, index: u64, id: u64) -> Event {
        let (entry, ruling) = (format!("commit of T{id}"), format!("T{id} commits"));
        event(at_ns, 1, What::Applies { index, entry, ruling, wrong: false, decided: 0 })
    }

    #[test]
    fn an_account_without_a_recorder_names_observations_and_knows_past_reads() {
        let film = [event(10, 1, What::Log { last: 5, commit: 5, applied: 5, term: 1 })];
        let message = format!("{}: row 7", Observation { client: 1, at_ns: 2_005_700 });
        let finding = Finding { message, operations: vec![1], ..Finding::nothing() };
        let account = |name| {
            let read = Told { name, invoke: 2_005_300, complete: Some(2_005_700), snapshot: Some(4), ..told(1, "") };
            Account::new(&film, vec![read], Some(&finding))
        };
        assert_eq!(account("read").finding.unwrap().message, "T1, client 1 at 0.002005 s: row 7");
        assert!(account("read").blamed[&1].contains("it read at 4"));
        assert_eq!(account("read all as of").blamed[&1], "part of the evidence");
    }

    #[test]
    fn the_story_tells_all_of_what_is_to_blame() {
        let mut film = vec![applies(320, 5, 2), applies(325, 5, 2)];
        film.extend((0..1_000).map(|at| event(at, 1, What::Probe { name: "rare".into(), count: at + 1 })));
        film.sort_by_key(|event| event.at_ns);
        let finding =
            Finding { message: "T2 is lost".into(), operations: vec![2], time_us: 9, event: 900, ..Finding::nothing() };
        let told = vec![told(1, "0 is 7"), told(2, "0 := 7"), told(3, "1 := 8")];
        let account = Account::new(&film, told, Some(&finding));
        let story = account.story();
        let count = |words: &str| story.iter().filter(|sentence| sentence.text.contains(words)).count();
        assert_eq!(count("n1 applies entry 5, commit of T2: T2 commits"), 1, "{story:#?}");
        assert_eq!(
            (count("for the first time: rare"), count("240 times so far: rare"), count("600 times so far: rare")),
            (1, 1, 0)
        );
        assert_eq!(count("client 2 begins T2, write (part of the evidence)"), 1);
        assert_eq!(count("for client 2, T2 is done: 0 := 7"), 1);
        let probes = account.film.iter().filter(|event| matches!(event.what, What::Probe { .. })).count();
        assert!((KEPT_PROBES / 2..=KEPT_PROBES + 1).contains(&probes), "{probes}");
    }
}
