//! Decides each level: from the dependency graph, from the search for an unobserved version order, and from the
//! findings for other levels.
//!
//! If the graph has no cycle at all, sessions and real time included, it violates no level, so one pass suffices for a
//! correct history. Otherwise the [smallest cycles](super::witness) are searched, and each level that none of them
//! violates is tested in its own view of the graph.

use std::collections::BTreeMap;

use super::absent::explained;
use super::anomaly::{Anomaly, Name, Through};
use super::choices;
use super::cycles::Shape;
use super::facts::{Chosen, Facts, NONE, UNSURE, Unseen};
use super::graph::{DATA, Graph, ITEMS, Labels, SESSION, SESSIONS, View};
use super::ledger::Ledger;
use super::level::Level;
use super::links::Links;
use super::orders::Orders;
use super::saturation::{Observations, Weak};
use super::search::Isolation;
use super::undetermined::{Answer, Question, answer, open_rows};
use super::weak::observations;
use super::words::Words;
use super::{Finding, Judgement, Options, uncommitted};
use crate::budget::{Clock, Stopped};
use crate::history::History;

/// All levels, each before those that it implies.
const STRONG_FIRST: [Level; 12] = [
    Level::StrictSerializable,
    Level::StrongSessionSerializable,
    Level::Serializable,
    Level::StrongSnapshotIsolation,
    Level::StrongSessionSnapshotIsolation,
    Level::SnapshotIsolation,
    Level::RepeatableRead,
    Level::CursorStability,
    Level::Causal,
    Level::ReadAtomic,
    Level::ReadCommitted,
    Level::ReadUncommitted,
];

/// Levels that may need a search, each after those that it implies.
const SEARCHED: [Level; 6] = [
    Level::SnapshotIsolation,
    Level::StrongSessionSnapshotIsolation,
    Level::StrongSnapshotIsolation,
    Level::Serializable,
    Level::StrongSessionSerializable,
    Level::StrictSerializable,
];

/// Levels that saturation decides, from the weakest.
const WEAK: [(Level, Weak); 3] =
    [(Level::ReadCommitted, Weak::ReadCommitted), (Level::ReadAtomic, Weak::ReadAtomic), (Level::Causal, Weak::Causal)];

fn timed(level: Level) -> bool {
    matches!(level, Level::StrongSnapshotIsolation | Level::StrictSerializable)
}

/// Like [`super::judge_until`], and tells `listener` what is certain so far whenever that changes.
pub(crate) fn judge(
    history: &History,
    options: &Options,
    stop: &mut dyn FnMut() -> bool,
    listener: &mut dyn FnMut(&Judgement),
) -> Judgement {
    let (clock, ledger) = (Clock::new(stop), Ledger::new(&options.levels, listener));
    let mut watch = Watch { clock, ledger, pass: PASS * steps(history) };
    let judged = told(history, options, None, &mut watch).and_then(|Told { mut judgement, ambiguous, .. }| {
        if ambiguous {
            choices::decide(history, options, &mut watch, &mut judgement)?;
        }
        Ok(judgement)
    });
    judged.unwrap_or_else(|Stopped| watch.ledger.into_judgement())
}

/// The time, and what was decided within it.
pub(super) struct Watch<'a> {
    pub(super) clock: Clock<'a>,
    ledger: Ledger<'a>,
    /// The steps of one pass over the history.
    pass: u64,
}

impl Watch<'_> {
    /// Announces one pass over the history.
    fn pass(&mut self) -> Result<(), Stopped> {
        self.clock.tick(self.pass)
    }
}

/// The steps that one pass takes for each step of the history.
const PASS: u64 = 8;

/// A judgement under assumptions.
pub(super) struct Told {
    pub(super) judgement: Judgement,
    /// Whether reported commit positions were used as a version order.
    trusted: bool,
    /// A transaction that was assumed not to have committed, though that may be wrong.
    hidden: Option<u32>,
    /// Whether rows were left out because a value was written to them more than once.
    ambiguous: bool,
}

/// Judges a history. `chosen` says who wrote the values that several transactions wrote.
pub(super) fn told(
    history: &History,
    options: &Options,
    chosen: Option<&Chosen>,
    watch: &mut Watch<'_>,
) -> Result<Told, Stopped> {
    let mut told = settled(history, options, options.positions, chosen, watch)?;
    if told.trusted && told.judgement.findings.values().any(|finding| *finding != Finding::Holds) {
        // The positions may be wrong. A version order that explains the history proves a level wherever it comes from,
        // but a contradiction may be the fault of the positions, so the remaining levels are judged again without them.
        let mut proven = told.judgement.findings;
        proven.retain(|_, finding| *finding == Finding::Holds);
        let levels = options.levels.iter().copied().filter(|level| !proven.contains_key(level)).collect();
        told = settled(history, &Options { levels, ..options.clone() }, false, chosen, watch)?;
        told.judgement.findings.append(&mut proven);
    }
    Ok(told)
}

/// Search steps that are charged per step of the history whenever the whole history is judged once more.
pub(super) const COST: u64 = 1000;

/// Search steps per step of the history in a short search.
const SHORT: u64 = 100;

/// The number of transactions and operations of a history, at least 1.
pub(super) fn steps(history: &History) -> u64 {
    history.transactions.iter().map(|transaction| 1 + transaction.operations.len() as u64).sum::<u64>().max(1)
}

/// The key by which anomalies are sorted. Those that need sessions or real time come last.
pub(super) fn gravity(anomaly: &Anomaly) -> (Through, Name, usize) {
    let through = match anomaly.name {
        Name::Cycle { through, .. } => through,
        _ => Through::Data,
    };
    (through, anomaly.name, anomaly.cycle.len())
}

struct Case<'a, 'w> {
    facts: Facts<'a>,
    orders: Orders,
    links: Links,
    graph: Graph,
    options: &'a Options,
    watch: &'a mut Watch<'w>,
    /// Whether the graph has no cycle, sessions and real time included.
    clean: bool,
    findings: BTreeMap<Level, Finding>,
    /// The answers of the search.
    answers: BTreeMap<Level, Answer>,
    /// The input of saturation, once it is needed.
    told: Option<Observations>,
    /// The levels that saturation found possible.
    saturated: Vec<Level>,
    /// By level: whether it explains all absent rows. `None` if that could not be decided.
    explained: BTreeMap<Level, Option<bool>>,
    /// How many versions of absent rows may still be tried.
    attempts: u64,
}

/// Judges a history under each assumption about the transactions that may or may not have committed.
fn settled(
    history: &History,
    options: &Options,
    positions: bool,
    chosen: Option<&Chosen>,
    watch: &mut Watch<'_>,
) -> Result<Told, Stopped> {
    let mut attempt = |unseen| attempt(history, options, positions, (unseen, chosen), watch);
    let without = attempt(Unseen::Absent)?;
    let is_open = without.judgement.findings.values().any(|finding| *finding != Finding::Holds);
    let Some(hidden) = without.hidden.filter(|_| is_open) else { return Ok(without) };
    let with = attempt(Unseen::Present)?.judgement;
    let mut judgement = attempt(Unseen::Silent)?.judgement;
    // One assumption that explains the history is enough for a level to hold. `Silent` binds the least, so what it
    // violates is violated under every assumption.
    for (level, finding) in &mut judgement.findings {
        if [&without.judgement, &with].iter().any(|one| one.findings.get(level) == Some(&Finding::Holds)) {
            *finding = Finding::Holds;
        } else if *finding == Finding::Holds {
            let reason = format!("it is not known whether {} committed", Words::new(history).transaction(hidden));
            *finding = Finding::Undecided { reason };
        }
    }
    Ok(Told { judgement, ..without })
}

/// Judges a history under one assumption.
fn attempt(
    history: &History,
    options: &Options,
    positions: bool,
    (unseen, chosen): (Unseen, Option<&Chosen>),
    watch: &mut Watch<'_>,
) -> Result<Told, Stopped> {
    watch.pass()?;
    let mut facts = Facts::new(history, options.shown, unseen, chosen);
    // What is wrong with the reads of certain commits is wrong under every assumption.
    if unseen == Unseen::Absent && chosen.is_none() {
        watch.ledger.anomalies(&facts.found.anomalies);
    }
    watch.pass()?;
    let orders = facts.order(positions);
    let binds_least = unseen == Unseen::Silent || unseen == Unseen::Absent && facts.hidden.is_none();
    let refutes = binds_least && chosen.is_none() && !orders.trusted;
    watch.pass()?;
    let mut links = Links::new(&mut facts, &mut watch.clock)?;
    watch.pass()?;
    let all = std::mem::take(&mut links.all);
    let graph = Graph::new(links.nodes, &all);
    drop(all);
    let mut case = Case {
        facts,
        orders,
        links,
        graph,
        options,
        watch,
        clean: false,
        findings: BTreeMap::new(),
        answers: BTreeMap::new(),
        told: None,
        saturated: Vec::new(),
        explained: BTreeMap::new(),
        attempts: options.budget / COST / steps(history),
    };
    case.search()?;
    // A strong level that holds settles all weaker ones.
    for level in STRONG_FIRST {
        if options.levels.contains(&level) {
            if refutes {
                case.watch.ledger.anomalies(&case.facts.found.anomalies);
            }
            let finding = case.find(level)?;
            // One assumption that explains the history proves a level, unless it leaves reads out.
            if finding == Finding::Holds && unseen != Unseen::Silent {
                case.watch.ledger.holds(level);
            }
            case.findings.insert(level, finding);
        }
    }
    if refutes {
        case.watch.ledger.anomalies(&case.facts.found.anomalies);
    }
    let (trusted, hidden) = (case.orders.trusted, case.facts.hidden);
    let facts = &case.facts;
    let ambiguous = (0_u32..).zip(&facts.versions).any(|(object, versions)| versions.ambiguous && facts.is_row(object));
    Ok(Told { judgement: case.done(), trusted, hidden, ambiguous })
}

impl Case<'_, '_> {
    /// Finds the smallest cycles of the graph, if it has any.
    fn search(&mut self) -> Result<(), Stopped> {
        self.watch.pass()?;
        let historic = self.facts.history.transactions.iter().any(|transaction| transaction.historic);
        // Historic transactions are ordered at their commits only, which only the view of events tells apart.
        self.clean = !(self.late(DATA | SESSION, false) || historic && self.late(DATA | SESSIONS, true));
        if self.clean {
            return Ok(());
        }
        self.watch.pass()?;
        let components = self.view(DATA | SESSIONS, false).components();
        self.facts.smallest_cycles(&self.graph, &components, &mut self.watch.clock)?;
        if self.facts.history.timed {
            self.watch.pass()?;
            self.facts.smallest_cycles_in_time(&self.graph);
        }
        Ok(())
    }

    fn view(&self, labels: Labels, events: bool) -> View<'_> {
        View { graph: &self.graph, labels, events }
    }

    /// Whether there is a cycle, or real time closes one.
    fn late(&self, labels: Labels, events: bool) -> bool {
        let view = self.view(labels, events);
        let components = view.components();
        let transactions = &self.facts.history.transactions;
        components.cyclic || self.facts.history.timed && view.late(&components, transactions).next().is_some()
    }

    /// Whether an anomaly that was found violates a level.
    fn violated(&self, level: Level) -> bool {
        self.facts.found.anomalies.iter().any(|anomaly| anomaly.name.violates(level))
    }

    /// Decides one level. The anomaly of a violation is a placeholder that `Judgement::point` replaces.
    fn find(&mut self, level: Level) -> Result<Finding, Stopped> {
        if self.violated(level) {
            return Ok(Finding::Violated { anomaly: 0 });
        }
        if self.findings.iter().any(|(other, finding)| *finding == Finding::Holds && other.implies(level)) {
            return Ok(Finding::Holds);
        }
        if let Some(gap) = &self.facts.gap {
            return Ok(Finding::Undecided { reason: gap.clone() });
        }
        self.watch.pass()?;
        let (labels, shape, timed) = match level {
            Level::ReadCommitted | Level::ReadAtomic | Level::Causal => return Ok(self.weak(level)),
            Level::CursorStability => return Ok(self.cursor_stability()),
            Level::ReadUncommitted => return self.read_uncommitted(),
            Level::RepeatableRead => (ITEMS, Shape::Any, false),
            Level::SnapshotIsolation => (DATA, Shape::Snapshot, false),
            Level::StrongSessionSnapshotIsolation => (DATA | SESSIONS, Shape::Snapshot, false),
            Level::StrongSnapshotIsolation => (DATA | SESSIONS, Shape::Snapshot, true),
            Level::Serializable => (DATA, Shape::Any, false),
            Level::StrongSessionSerializable => (DATA | SESSION, Shape::Any, false),
            Level::StrictSerializable => (DATA | SESSION, Shape::Any, true),
        };
        if !self.clean {
            let events = shape == Shape::Snapshot;
            let cyclic = self.view(labels, events).components().cyclic;
            if cyclic || timed && self.late(labels, events) {
                self.facts.some_cycle(&self.graph, shape, labels, timed && !cyclic);
                assert!(self.violated(level), "a cycle of the view of {level} violates it");
                return Ok(Finding::Violated { anomaly: 0 });
            }
        }
        // Without times, only a history of a single client tells what real time would.
        if timed && !self.facts.history.timed && !self.one_client() {
            return Ok(Finding::Undecided { reason: "the history has no times".to_owned() });
        }
        if level == Level::RepeatableRead {
            if !self.open() {
                return Ok(Finding::Holds);
            }
            // Without predicate reads, repeatable read is the same as serializability. With them, a violation of
            // serializability may rest on predicate reads alone and says nothing here.
            return Ok(match self.ask(Level::Serializable)? {
                Finding::Violated { .. } if !self.violated(level) => {
                    let reason = "it is not known in which order rows were overwritten";
                    Finding::Undecided { reason: reason.to_owned() }
                }
                finding => finding,
            });
        }
        self.ask(level)
    }

    fn read_uncommitted(&mut self) -> Result<Finding, Stopped> {
        let Some(anomaly) = uncommitted::violation(&self.facts, &mut self.watch.clock)? else {
            return Ok(Finding::Holds);
        };
        self.facts.found.anomalies.push(anomaly);
        Ok(Finding::Violated { anomaly: 0 })
    }

    /// Whether all transactions are of one client, so that real time adds nothing to session order.
    fn one_client(&self) -> bool {
        let mut clients = self.facts.history.transactions.iter().filter(|transaction| !transaction.initial);
        let first = clients.next().map(|transaction| transaction.client);
        clients.all(|transaction| Some(transaction.client) == first)
    }

    /// Whether the version order of some row is open, or which version some read saw.
    fn open(&self) -> bool {
        open_rows(&self.facts, &self.links)
    }

    /// Decides a level by search. If it is violated, the anomaly of the weakest violated level is recorded, since that
    /// says the most.
    fn ask(&mut self, level: Level) -> Result<Finding, Stopped> {
        self.watch.pass()?;
        if self.open() && !self.violated(Level::Causal) && !self.is_possible_within(level, self.short()) {
            // Saturation is cheaper than a long search, and what violates a weak level violates most stronger ones.
            self.watch.pass()?;
            self.saturate(Level::Causal);
            if self.violated(level) {
                return Ok(Finding::Violated { anomaly: 0 });
            }
        }
        self.watch.pass()?;
        let mut unknown = match self.answer(level) {
            Answer::Possible => return Ok(Finding::Holds),
            Answer::Impossible(_) => None,
            Answer::Unknown(reason) => Some(reason.clone()),
        };
        // The level implies itself, so it is the last one to be asked.
        let weaker = SEARCHED.into_iter().filter(|weaker| level.implies(*weaker));
        for weaker in weaker {
            if timed(weaker) && !self.facts.history.timed {
                continue;
            }
            if !self.answers.contains_key(&weaker) {
                self.watch.pass()?;
            }
            match self.answer(weaker) {
                Answer::Possible => {}
                Answer::Impossible(anomaly) => {
                    let anomaly = (**anomaly).clone();
                    if self.facts.found.wanted(anomaly.name) {
                        self.facts.found.anomalies.push(anomaly);
                    }
                    return Ok(Finding::Violated { anomaly: 0 });
                }
                Answer::Unknown(reason) => unknown = Some(reason.clone()),
            }
        }
        let reason = unknown.unwrap_or_else(|| "the search was cut off".to_owned());
        Ok(Finding::Undecided { reason })
    }

    /// Whether a search of at most `budget` steps finds an order. The answer is kept unless more steps may change it.
    fn is_possible_within(&mut self, level: Level, budget: u64) -> bool {
        if !self.answers.contains_key(&level) {
            let answer = self.search_order(level, budget);
            if budget < self.options.budget && matches!(answer, Answer::Unknown(_)) {
                return false;
            }
            self.answers.insert(level, answer);
        }
        matches!(self.answers[&level], Answer::Possible)
    }

    fn answer(&mut self, level: Level) -> &Answer {
        self.is_possible_within(level, self.options.budget);
        &self.answers[&level]
    }

    /// The budget of a short search, which costs no more than saturation. It finds an order for most histories that
    /// have one, and then all weaker levels hold too.
    fn short(&self) -> u64 {
        self.options.budget.min(SHORT * steps(self.facts.history))
    }

    fn search_order(&mut self, level: Level, budget: u64) -> Answer {
        let (isolation, labels, through) = match level {
            Level::SnapshotIsolation => (Isolation::Snapshot, DATA, Through::Data),
            Level::StrongSessionSnapshotIsolation => (Isolation::Snapshot, DATA | SESSION, Through::Session),
            Level::StrongSnapshotIsolation => (Isolation::Snapshot, DATA | SESSION, Through::RealTime),
            Level::Serializable => (Isolation::Serializable, DATA, Through::Data),
            Level::StrongSessionSerializable => (Isolation::Serializable, DATA | SESSION, Through::Session),
            _ => (Isolation::Serializable, DATA | SESSION, Through::RealTime),
        };
        let timed = timed(level) && self.facts.history.timed;
        let question = Question { isolation, labels, timed, through };
        answer(&self.facts, &self.links, &self.graph, question, (budget, &mut *self.watch.clock.stop))
    }

    /// Whether the observations are possible under a level that saturation decides. Weaker levels are tested first.
    fn saturate(&mut self, level: Level) -> bool {
        let told = self.told.get_or_insert_with(|| observations(&self.facts, &self.graph));
        for (weaker, weak) in WEAK.into_iter().filter(|(weaker, _)| level.implies(*weaker)) {
            if !self.saturated.contains(&weaker) && !self.facts.saturated(told, weak) {
                return false;
            }
            self.saturated.push(weaker);
        }
        true
    }

    fn weak(&mut self, level: Level) -> Finding {
        if !self.saturate(level) {
            return Finding::Violated { anomaly: 0 };
        }
        // Only predicate reads and reads of absent rows leave something to explain.
        if !self.links.predicates && self.links.doubts.is_empty() {
            return Finding::Holds;
        }
        let told = self.told.get_or_insert_with(|| observations(&self.facts, &self.graph));
        for (at, (weaker, weak)) in WEAK.into_iter().enumerate().filter(|(_, (weaker, _))| level.implies(*weaker)) {
            if !self.explained.contains_key(&weaker) {
                // Attempts that one level does not use are left for the next.
                let share = self.attempts / (WEAK.len() - at) as u64;
                let mut left = share;
                let answer = explained(&mut self.facts, told, weak, (&mut left, &mut *self.watch.clock.stop));
                self.attempts -= share - left;
                self.explained.insert(weaker, answer);
            }
            if self.explained[&weaker] == Some(false) {
                return Finding::Violated { anomaly: 0 };
            }
        }
        if self.explained.iter().any(|(stronger, answer)| stronger.implies(level) && *answer == Some(true)) {
            return Finding::Holds;
        }
        let reason = "too many versions may explain the predicate reads and reads of absent rows";
        Finding::Undecided { reason: reason.to_owned() }
    }

    /// Whether a transaction may have overwritten another version of an object than the one that it had read.
    fn overtaken(&self) -> bool {
        let facts = &self.facts;
        let lost = facts.found.anomalies.iter().any(|anomaly| anomaly.name == Name::LostUpdate);
        lost || facts.reads.iter().any(|read| {
            let Some(own) = facts.writes.get(read.own as usize) else {
                // The reader saw the object change, so one of its reads was not of the version that it overwrote.
                return !read.first && facts.writes_of(read.reader).iter().any(|write| write.object == read.object);
            };
            if read.version == UNSURE {
                return true;
            }
            let versions = &facts.versions[read.object as usize];
            let others = || versions.loose.iter().any(|write| facts.writes[*write as usize].writer != read.reader);
            let place = if own.position == NONE { versions.order.len() } else { own.position as usize };
            place != facts.length(read.object, read.version) || own.position == NONE && others()
        })
    }

    /// Whether the order in which some row was overwritten is unknown.
    fn blind(&self) -> bool {
        (0_u32..)
            .zip(&self.facts.versions)
            .any(|(object, versions)| self.facts.is_row(object) && !versions.loose.is_empty())
    }

    fn cursor_stability(&self) -> Finding {
        let reason = if self.overtaken() || self.orders.skipped.is_some() {
            "an update may be lost, and the history does not tell whether it read through a cursor"
        } else if self.blind() {
            "it is not known in which order rows were overwritten"
        } else {
            return Finding::Holds;
        };
        Finding::Undecided { reason: reason.to_owned() }
    }

    fn done(self) -> Judgement {
        let (mut anomalies, findings) = (self.facts.found.anomalies, self.findings);
        anomalies.sort_by_key(gravity);
        let comparisons = self.facts.compared + self.graph.links.len() as u64;
        let mut judgement = Judgement { anomalies, findings, comparisons };
        // An anomaly that was found late may violate a level that was left undecided before.
        judgement.point();
        judgement
    }
}
