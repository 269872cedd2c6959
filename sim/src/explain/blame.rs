//! Finds what is to blame for a finding: the operations involved, and the decisive moment.
//!
//! The decisive moment is the mistake of a node that explains the finding best. If the film shows no mistake, it is the
//! moment at which a monitor reported the violation. Otherwise, it is the last answer in the evidence.
//!
//! A finding lists its operations. The rest are heuristics on the texts of the film, which do not influence the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use checkers::history::Outcome;
use checkers::linearizability::UNPLACED;
use scenarios::Told;
use sim_core::page::Decisive;

use crate::explain::last_steps::last_steps;
use crate::explain::names::mentions;
use crate::explain::narrate::{moment, sentence};
use crate::run::verdict::Finding;
use crate::universe::orrery::caption::entries;
use crate::universe::orrery::places;
use sim_core::event::{Event, What};

/// How many wrongly decided operations are blamed if none of them is related to the evidence.
const FEW_WRONG: usize = 3;

/// Why an operation is blamed.
#[derive(Default)]
pub struct Reasons {
    is_evidence: bool,
    wrong_decision: Option<String>,
    stale_read: Option<String>,
}

impl Reasons {
    pub fn text(&self) -> String {
        let evidence = self.is_evidence.then_some("part of the evidence");
        let reasons = [evidence, self.wrong_decision.as_deref(), self.stale_read.as_deref()];
        reasons.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}

/// Returns the ids of the operations to blame, with the reasons: those that the finding lists, which include the writers
/// of the values in question, and operations that the state machine decided wrongly. `past_reads` are stale on purpose.
pub fn blame(film: &[Event], told: &[Told], finding: &Finding, past_reads: &BTreeSet<u64>) -> BTreeMap<u64, Reasons> {
    let listed = told.iter().filter(|told| finding.operations.contains(&told.id));
    let mut blamed: BTreeMap<u64, Reasons> =
        listed.map(|told| (told.id, Reasons { is_evidence: true, ..Reasons::default() })).collect();
    // All nodes apply the same entries, so only the first wrong decision about each operation counts.
    let mut wrong: Vec<(&Told, String)> = Vec::new();
    for event in film {
        if let What::Applies { index, entry, ruling, wrong: true, .. } = &event.what
            && let Some(of) = told.iter().find(|told| mentions(entry, told.id))
            && wrong.iter().all(|(known, _)| known.id != of.id)
        {
            wrong.push((of, format!("entry {index}: {ruling}")));
        }
    }
    let related = |told: &Told| blamed.contains_key(&told.id);
    let chosen: Vec<&(&Told, String)> = match wrong.iter().filter(|(told, _)| related(told)).collect::<Vec<_>>() {
        none if none.is_empty() => wrong.iter().take(FEW_WRONG).collect(),
        some => some,
    };
    for (told, ruling) in chosen {
        blamed.entry(told.id).or_default().wrong_decision = Some(ruling.clone());
    }
    for operation in told.iter().filter(|told| !past_reads.contains(&told.id)) {
        if let Some(reasons) = blamed.get_mut(&operation.id) {
            reasons.stale_read = stale(film, operation);
        }
    }
    blamed
}

/// Returns the lines that tell what the finding is about: its message, and the operation that makes the history
/// illegal.
pub fn core(finding: &Finding) -> impl Iterator<Item = &String> {
    finding.evidence.iter().filter(|line| line.starts_with(UNPLACED)).chain([&finding.message])
}

/// Explains how an operation was stale: it read at a log position before one that was committed when it began. `None`
/// if it was not stale.
fn stale(film: &[Event], operation: &Told) -> Option<String> {
    let Told { invoke, complete, outcome, snapshot, .. } = operation;
    let (snapshot, complete) = ((*snapshot)?, (*complete)?);
    if *outcome != Outcome::Ok {
        return None;
    }
    let before = film.iter().take_while(|event| event.at_ns <= *invoke);
    let committed = before.filter_map(|event| match event.what {
        What::Log { commit, .. } if commit > snapshot => Some((commit, event)),
        _ => None,
    });
    // The first node that had committed the highest position.
    let (commit, event) = committed.reduce(|most, next| if next.0 > most.0 { next } else { most })?;
    let mut text = format!(
        "it read at {snapshot}, though n{} had committed {commit} at {}, before it began",
        event.node?,
        moment(event.at_ns)
    );
    // A deposed leader can serve stale reads. So name the leaders at the moment of the operation with the most of them.
    let mut leading = BTreeMap::new();
    let mut most = BTreeMap::new();
    for event in film.iter().take_while(|event| event.at_ns <= complete) {
        match (&event.what, event.node) {
            (What::Role { role, term }, Some(node)) if role == "leader" => drop(leading.insert(node, *term)),
            (What::Role { .. } | What::Stops { .. }, Some(node)) => drop(leading.remove(&node)),
            _ => continue,
        }
        // Before the operation, only the latest state matters.
        if event.at_ns <= *invoke || leading.len() > most.len() {
            most.clone_from(&leading);
        }
    }
    if most.len() > 1 {
        let leaders = most.iter().map(|(node, term)| format!("n{node} (term {term})")).collect::<Vec<_>>();
        let _ = write!(text, "; meanwhile each of {} believed that it led", leaders.join(" and "));
    }
    Some(text)
}

/// Finds the decisive moment. `blamed` is the result of [`blame()`].
pub fn decide(film: &[Event], told: &[Told], finding: &Finding, blamed: &BTreeMap<u64, Reasons>) -> Decisive {
    let violation = film.iter().find(|event| matches!(event.what, What::Violation { .. }));
    // A mistake after the violation, or after the last answer in question, cannot have caused the finding.
    let answered = || told.iter().filter(|told| blamed.contains_key(&told.id)).filter_map(|told| told.complete);
    let until = violation.map(|event| event.at_ns).or_else(|| answered().max()).unwrap_or(u64::MAX);
    if let Some(event) = mistake(film, finding, blamed, until) {
        let event = first_of_client(film, told, event);
        return Decisive { at_ns: event.at_ns, event: event.n, text: sentence(event).unwrap_or_default() };
    }
    // Monitors check each step while the run goes on, so the violation happened at the time of the report.
    if let Some(event) = violation {
        let before = event.node.filter(|_| finding.anomaly == "panic").map(|node| last_steps(film, node));
        let before = before.filter(|text| !text.is_empty()).map_or(String::new(), |text| format!("; {text}"));
        return Decisive { at_ns: event.at_ns, event: event.n, text: format!("{}{before}", finding.message) };
    }
    let stuck = finding.evidence.iter().find(|line| line.starts_with(UNPLACED));
    let evidence = told.iter().filter(|told| blamed.contains_key(&told.id));
    let answered = evidence.filter(|told| stuck.is_none_or(|line| mentions(line, told.id)));
    // A stale answer is wrong by itself. Otherwise, the evidence is complete only with the last answer.
    let answered = answered.filter_map(|told| Some((told.complete?, told)));
    let last = answered.max_by_key(|(complete, told)| (blamed[&told.id].stale_read.is_some(), *complete));
    let Some((at_ns, Told { id, client, name, outcome, text, .. })) = last else {
        let (at_ns, event) = (finding.time_us * 1_000, finding.event);
        return Decisive { at_ns, event, text: finding.message.clone() };
    };
    let outcome = format!("{outcome:?}").to_lowercase();
    let why = blamed[id].stale_read.as_ref().map_or(String::new(), |stale| format!(" ({stale})"));
    let text = format!("client {client} has the answer to T{id}, {name}, {outcome}: {text}{why}");
    Decisive { at_ns, event: event_at(film, at_ns), text }
}

/// Adds the operations that the decisive moment is about to those to blame.
pub fn blame_decisive(blamed: &mut BTreeMap<u64, String>, told: &[Told], decisive: &Decisive) {
    for Told { id, .. } in told.iter().filter(|told| mentions(&decisive.text, told.id)) {
        blamed.entry(*id).or_insert_with(|| "the decisive moment is about it".to_string());
    }
}

/// Returns the mistake until the time `until` that explains the finding best. In order of preference:
///
/// 1. the first about an operation that the core of the finding names
/// 2. the first about another operation to blame
/// 3. the first about a log entry that the finding names
/// 4. the last of the node that the finding is about
/// 5. the first of all, since a correct engine makes none
fn mistake<'a>(film: &'a [Event], finding: &Finding, blamed: &BTreeMap<u64, Reasons>, until: u64) -> Option<&'a Event> {
    let indexes = entries(&finding.message);
    let close = |event: &Event| {
        let What::Mistake { text, .. } = &event.what else { return 0 };
        // An operation that is blamed only for a wrong decision says nothing about the finding.
        let related = || blamed.iter().filter(|(_, why)| why.is_evidence).map(|(id, _)| id);
        let named = || related().filter(|id| mentions(text, **id));
        match () {
            () if named().any(|id| core(finding).any(|line| mentions(line, *id))) => 4,
            () if named().next().is_some() => 3,
            () if entries(text).iter().any(|index| indexes.contains(index)) => 2,
            () => u8::from(event.node.is_some() && event.node == finding.node),
        }
    };
    let made = film.iter().enumerate().filter(|(_, event)| matches!(event.what, What::Mistake { .. }));
    let made = made.take_while(|(_, event)| event.at_ns <= until);
    // For a node, the last mistake is the best guess: the effects of earlier ones can have been repaired.
    let best = made.max_by_key(|(place, event)| match close(event) {
        1 => (1, *place),
        close => (close, usize::MAX - place),
    });
    best.map(|(_, event)| event)
}

/// Returns the first wrong decision about a transaction of the same client, if a mistake is such a decision. The state
/// machine remembers one transaction of each client, so a wrong decision can lead to others.
fn first_of_client<'a>(film: &'a [Event], told: &[Told], mistake: &'a Event) -> &'a Event {
    let client = |event: &Event| match &event.what {
        What::Mistake { text, place } if place.contains(places::COMMIT.file) => {
            told.iter().find(|told| mentions(text, told.id)).map(|told| told.client)
        }
        _ => None,
    };
    let Some(of) = client(mistake) else { return mistake };
    film.iter().find(|event| client(event) == Some(of)).unwrap_or(mistake)
}

/// Returns the [number](Event::n) of the last event until a time, or 0 before the first one.
pub fn event_at(film: &[Event], at_ns: u64) -> u64 {
    let place = film.partition_point(|event| event.at_ns <= at_ns);
    place.checked_sub(1).map_or(0, |place| film[place].n)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::examples::{event, told};

    fn mistake(at_ns: u64, node: u8, text: &str) -> Event {
        event(at_ns, node, What::Mistake { text: text.into(), place: "`f` in g.rs".into() })
    }

    /// The events of a node that commits a transaction a second time.
    fn twice(at_ns: u64, index: u64, id: u64) -> [Event; 2] {
        let (entry, ruling) = (format!("commit of T{id}"), format!("T{id} commits AGAIN"));
        let text = format!("applies entry {index}, {entry}: {ruling}");
        let applies = What::Applies { index, entry, ruling, wrong: true, decided: 0 };
        [event(at_ns, 1, applies), mistake(at_ns, 1, &text)]
    }

    fn finding(message: &str, evidence: &[&str]) -> Finding {
        let operations =
            (1..=3).filter(|id| evidence.iter().chain([&message]).any(|line| mentions(line, *id))).collect();
        let evidence = evidence.iter().map(ToString::to_string).collect();
        Finding { message: message.into(), evidence, operations, time_us: 9, event: 900, ..Finding::nothing() }
    }

    fn judged(film: &[Event], finding: &Finding) -> (Vec<u64>, Decisive) {
        let told = [told(1, "0 is 7"), told(2, "0 := 7"), told(3, "1 := 8")];
        let blamed = blame(film, &told, finding, &BTreeSet::new());
        (blamed.keys().copied().collect(), decide(film, &told, finding, &blamed))
    }

    #[test]
    fn of_wrong_decisions_those_about_what_was_seen_are_to_blame() {
        let film = [twice(110, 4, 3), twice(230, 6, 2)].concat();
        let (blamed, decisive) = judged(&film, &finding("T1 read 7", &["T1 [100, 150] read 7", "T2 wrote 7"]));
        assert_eq!((blamed, decisive.at_ns), (vec![1, 2], 230));
        assert!(decisive.text.ends_with("entry 6, commit of T2: T2 commits AGAIN"), "{decisive:?}");
        // An operation that is blamed only for a wrong decision is no better guess than the first mistake.
        let film = [vec![mistake(50, 1, "removes too much")], film].concat();
        assert_eq!(judged(&film, &finding("the sum is wrong", &[])).1.at_ns, 50);
        let film = &film[1..];
        // If none is related, the first ones are blamed.
        let (blamed, decisive) = judged(film, &finding("the sum is wrong", &[]));
        assert_eq!((blamed, decisive.at_ns), (vec![2, 3], 110));
    }

    #[test]
    fn the_mistake_that_explains_a_finding_is_chosen() {
        let film = [
            mistake(10, 1, "reads at 3 for T3"),
            mistake(20, 2, "acknowledges entry 5"),
            mistake(30, 2, "acknowledges entry 6"),
            mistake(40, 1, "commits entry 12"),
            event(50, 2, What::Violation { text: String::new() }),
            mistake(60, 2, "acknowledges entry 7"),
        ];
        let decides = |message: &str, node| judged(&film, &Finding { node, ..finding(message, &[]) }).1.at_ns;
        assert_eq!(decides("T3 is stale", Some(2)), 10);
        assert_eq!(decides("node 2 has lost index 12", Some(2)), 40);
        // A later sync can have saved what the earlier mistake put at risk.
        assert_eq!(decides("node 2 went back", Some(2)), 30);
        assert_eq!(decides("something else", None), 10);
    }

    #[test]
    fn the_first_wrong_decision_about_a_client_is_chosen() {
        let decides = |at_ns, id: u64| {
            let (text, place) = (format!("applies entry 7, commit of T{id}"), "`commit` in engine/src/node/machine.rs");
            event(at_ns, 1, What::Mistake { text, place: place.into() })
        };
        let film = [decides(10, 3), decides(20, 2), decides(30, 1)];
        let told = [told(1, "0 is 7"), Told { client: 1, ..told(2, "0 := 7") }, told(3, "1 := 8")];
        let finding = finding("T1 is lost", &[]);
        // T2 is of the same client, and T3 is not.
        assert_eq!(decide(&film, &told, &finding, &blame(&film, &told, &finding, &BTreeSet::new())).at_ns, 20);
    }

    #[test]
    fn the_operation_of_the_decisive_moment_is_to_blame() {
        let mut blamed = BTreeMap::from([(1, "part of the evidence".to_string())]);
        let told = [told(1, "0 is 7"), told(2, "0 := 7"), told(3, "1 := 8")];
        blame_decisive(&mut blamed, &told, &Decisive { text: "n1 answers T1 before T3".into(), ..Decisive::default() });
        assert_eq!((blamed.len(), blamed[&1].as_str()), (2, "part of the evidence"));
        assert!(blamed.contains_key(&3));
    }

    #[test]
    fn a_panic_is_told_with_what_the_node_did_before() {
        let panicked = |node| Event { node, ..event(90, 1, What::Violation { text: String::new() }) };
        let finding = Finding { anomaly: "panic".into(), ..finding("panicked", &[]) };
        let text = |node| {
            let film = [event(50, 1, What::Starts { life: 2 }), panicked(node)];
            decide(&film, &[], &finding, &BTreeMap::new()).text
        };
        assert_eq!(text(Some(1)), "panicked; before that, n1 recovered from its disk at 0.000000 s");
        assert_eq!((text(Some(2)), text(None)), ("panicked".to_string(), "panicked".to_string()));
    }

    #[test]
    fn without_a_mistake_the_last_answer_decides() {
        let decisive = |evidence: &[&str]| judged(&[], &finding("illegal", evidence)).1.at_ns;
        assert_eq!(decisive(&["T1 and T2", "then T3"]), 350);
        assert_eq!(decisive(&["T2", "cannot be placed: T1 of client 1"]), 150);
        assert_eq!(decisive(&[]), 9_000);
    }

    #[test]
    fn a_stale_read_is_told_with_who_led() {
        let leads = |term: u64| What::Role { role: "leader".into(), term };
        let log = |commit: u64| What::Log { last: 9, commit, applied: 0, term: 1 };
        let film = [event(10, 1, leads(1)), event(20, 2, leads(2)), event(30, 2, log(5)), event(110, 2, log(7))];
        let read = |snapshot: u64| Told { snapshot: Some(snapshot), ..told(1, "0 is 7") };
        let words = "it read at 4, though n2 had committed 5 at 0.000000 s, before it began; \
                     meanwhile each of n1 (term 1) and n2 (term 2) believed that it led";
        assert_eq!(stale(&film, &read(4)).as_deref(), Some(words));
        assert_eq!(stale(&film, &read(5)), None);
        let (told, finding) = ([read(4), told(2, "0 := 8")], finding("T1 and T2", &[]));
        assert_eq!(blame(&film, &told, &finding, &[1].into())[&1].stale_read, None);
        let decisive = decide(&film, &told, &finding, &blame(&film, &told, &finding, &BTreeSet::new()));
        assert!(decisive.at_ns == 150 && decisive.text.contains(words), "{decisive:?}");
    }
}
