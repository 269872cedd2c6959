//! Adds the values of all keys to the model of the state machine, compares the nodes with it, and blames a function
//! for each difference.

use std::collections::BTreeMap;
use std::ops::Bound;

use engine::mvcc::{Commit, Store, space};
use engine::node::{Abort, Command, Decided};
use engine::raft::{Entry, Index, Term};
use engine::storage::AnyStorage;

use super::collection::is_collected_at;
use super::tables::Tables;
use super::unlisted::explain;
use super::{Mistake, Place, places};
use crate::universe::orrery::caption::{COMMITS, OLDER_THAN, transaction_name};
use crate::universe::orrery::decisions::{Decision, Decisions, Fate};

/// The value of a key since the commit at this index. `None` is a removed key.
pub type Version = (Index, Option<Vec<u8>>);

/// The effect of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ruling {
    pub text: String,
    /// The function that has decided wrongly. `None` if the decision is right.
    pub wrong: Option<Place>,
}

/// What an entry must decide.
#[derive(Clone, Debug, Default)]
struct Outcome {
    term: Term,
    /// `None` if the entry is about no transaction.
    decided: Option<Decided>,
    /// The earlier entry that decided about the same transaction. Then this entry must not change anything.
    settled: Option<Index>,
    /// A staged commit can find another one of its conflicts first.
    is_staged: bool,
    /// Whether applying the entry removes old versions.
    collects: bool,
    /// The first problem in the tables since this entry. It is taken out when it is reported.
    broken: Option<Mistake>,
}

#[derive(Default)]
pub struct Replica {
    /// By index - 1.
    outcomes: Vec<Outcome>,
    decisions: Decisions,
    /// By key: its versions in ascending order.
    versions: BTreeMap<Vec<u8>, Vec<Version>>,
    tables: Tables,
    /// By commit: the keys that it wrote.
    written: BTreeMap<Index, Vec<Vec<u8>>>,
}

impl Replica {
    /// Applies the entries of a node's log that were not applied before. There can be several: a node that stops in the
    /// middle of a step may have applied entries that nobody observed.
    pub fn follow(&mut self, log: &[Entry]) {
        let known = self.outcomes.len() as Index;
        for entry in &log[log.partition_point(|entry| entry.index <= known)..] {
            self.apply(entry);
        }
    }

    fn apply(&mut self, entry: &Entry) {
        let index = entry.index;
        assert_eq!(index, self.outcomes.len() as Index + 1, "entries are applied in order");
        let command = entry.payload.command().and_then(|bytes| Command::decode(bytes).ok());
        if let Some(Command::Estimate { key, value }) = &command {
            self.versions.entry(key.clone()).or_default().push((index, value.clone()));
        }
        let decision = command.and_then(|command| self.decisions.apply(index, command));
        let collects = self.decisions.collected_at == index;
        let mut outcome = Outcome { term: entry.term, collects, ..Outcome::default() };
        if let Some(Decision { decided, settled, terms, commit }) = decision {
            outcome.decided = Some(decided);
            outcome.settled = settled;
            outcome.is_staged = terms.stage.is_some();
            outcome.broken = commit.and_then(|commit| self.write(index, commit));
        }
        self.outcomes.push(outcome);
    }

    /// The fate of a transaction. `None` if no entry has decided it.
    pub fn fate(&self, client: u64, transaction: u64) -> Option<Fate> {
        self.decisions.outcome((client, transaction)).map(|(fate, _)| fate)
    }

    /// Stores the values of a commit. Returns the first problem that they cause in the tables.
    fn write(&mut self, index: Index, commit: Commit) -> Option<Mistake> {
        let problem = self.tables.commit(&commit.writes);
        let broken = problem.map(|problem| explain(problem, &self.versions, &commit, index));
        self.written.insert(index, commit.writes.iter().map(|(key, _)| key.clone()).collect());
        for (key, value) in commit.writes {
            self.versions.entry(key).or_default().push((index, value));
        }
        broken
    }

    /// Whether a log begins like the one that this replica has followed. If not, another node has applied other entries,
    /// and this replica cannot judge the node.
    pub fn has_followed(&self, log: &[Entry]) -> bool {
        let term = |index: Index| self.outcomes.get(index as usize - 1).map(|outcome| outcome.term);
        log.iter().all(|entry| term(entry.index) == Some(entry.term))
    }

    /// Compares a node's decision about the last entry of its log with the right one. The log must have been
    /// [followed](Self::follow).
    pub fn rule(&self, log: &[Entry], decided: Option<&Decided>) -> Ruling {
        let entry = log.last().expect("a decision is about an entry");
        let outcome = &self.outcomes[entry.index as usize - 1];
        let Some(Decided { client, transaction, fate }) = decided else {
            let text = match (entry.payload.command(), outcome.collects) {
                (None, _) => "nothing to decide",
                (_, true) => "old versions are removed",
                (_, false) => "nothing changes",
            };
            return Ruling { text: text.to_string(), wrong: None };
        };
        let name = transaction_name(*client, *transaction);
        let expected = outcome.decided.as_ref().filter(|_| self.has_followed(log));
        let is_conflict = |fate: &Fate| outcome.is_staged && matches!(fate, Err(Abort::Conflict { .. }));
        let wrong = expected
            .filter(|expected| Some(*expected) != decided && !(is_conflict(fate) && is_conflict(&expected.fate)));
        if let Some(Decided { fate: right, .. }) = wrong {
            let (text, place) = correct(&name, entry, outcome.settled, fate, right);
            return Ruling { text, wrong: Some(place) };
        }
        let text = match (fate, outcome.settled) {
            (Ok(version), Some(_)) => {
                format!("nothing changes: {name} was committed by entry {version}, and that is the answer again")
            }
            (Err(Abort::Superseded | Abort::Expired), _) | (_, None) => told(&name, fate),
            (Err(_), Some(before)) => format!("nothing changes: {name} was aborted by entry {before}"),
        };
        Ruling { text, wrong: None }
    }

    /// A store with the right state at one position, also if the nodes have collected it.
    pub fn state_at(&self, at: Index) -> Option<Store> {
        let mut store =
            Store::new(AnyStorage::in_memory()).ok().filter(|_| (1..=self.outcomes.len() as Index).contains(&at))?;
        let newest = |(key, versions): (&Vec<u8>, &Vec<Version>)| {
            versions.iter().rfind(|(version, _)| *version <= at).map(|(_, value)| (key.clone(), value.clone()))
        };
        store.commit(at, self.versions.iter().filter_map(newest), []).ok()?;
        Some(store)
    }

    /// Returns the first problem in the tables since an entry, unless it was reported before.
    pub fn broken_by(&mut self, index: Index) -> Option<Mistake> {
        self.outcomes.get_mut(index as usize - 1)?.broken.take()
    }

    /// Whether any index or foreign key did not fit the rows so far.
    pub fn has_broken_tables(&self) -> bool {
        self.tables.are_broken()
    }

    /// Describes the first value that a lookup encodes in another way than an index.
    pub fn misencoded(&self) -> Option<String> {
        self.tables.misencoded()
    }

    /// Whether an entry removes old versions.
    pub fn collects(&self, index: Index) -> bool {
        self.outcomes.get(index as usize - 1).is_some_and(|outcome| outcome.collects)
    }

    /// Compares what a store has made of the commit at `index` with what it should hold.
    pub fn check_commit(&self, store: &Store, index: Index) -> Option<Mistake> {
        let keys = || self.written.get(&index).into_iter().flatten();
        let stored = self.check(store, keys(), index).map(|text| Mistake::new(places::COMMIT_BATCH, text));
        stored.or_else(|| keys().find_map(|key| self.check_scans(store, key, index)))
    }

    /// Checks that scans in both directions find the value of a key since the commit at `index`, and the value before.
    fn check_scans(&self, store: &Store, key: &[u8], index: Index) -> Option<Mistake> {
        let range = (Bound::Included(key.to_vec()), Bound::Included(key.to_vec()));
        let positions = [index, index - 1].into_iter().filter(|at| (store.watermark()..=store.applied()).contains(at));
        let wrong = |(at, reverse): &(Index, bool)| {
            let Ok(right) = store.snapshot_get(key, *at) else { return false };
            let found = store
                .snapshot_cursor(&range, *at, *reverse)
                .and_then(|mut cursor| Ok(cursor.next(false)?.map(|(_, value)| value.to_vec())));
            found.is_ok_and(|found| found != right)
        };
        let (at, reverse) = positions.flat_map(|at| [(at, false), (at, true)]).find(wrong)?;
        let Decided { client, transaction, .. } = self.outcomes.get(index as usize - 1)?.decided.as_ref()?;
        let name = transaction_name(*client, *transaction);
        let way = if reverse { "backward" } else { "forward" };
        let text = format!(
            "has applied entry {index} ({name}), but a scan {way} at position {at} does not find \
             the value of a key that the entry wrote"
        );
        Some(Mistake { text, place: places::VISIBLE })
    }

    /// Checks that a store has the right value of every key at a position that it can read. `place` is the function
    /// that has just changed the store.
    pub fn check_all(&self, store: &Store, at: Index, place: Place) -> Option<Mistake> {
        self.check(store, self.versions.keys(), at).map(|text| Mistake::new(place, text))
    }

    /// Checks that the collection of old versions by the entry at `index` has left what snapshots can still see.
    pub fn check_collection(&self, store: &Store, index: Index) -> Option<Mistake> {
        let watermark = store.watermark();
        let text = self.check(store, self.versions.keys(), watermark)?;
        let (how, place) = if is_collected_at(&self.versions, store, index) {
            (
                format!("removed all that is invisible from position {index} on, where it happened"),
                places::MOVE_WATERMARK,
            )
        } else {
            ("removed a version that is visible from there on".to_string(), places::IS_GARBAGE)
        };
        Some(Mistake::new(place, format!("{text}. The watermark is {watermark}, and the collection has {how}")))
    }

    /// Whether a commit up to a position has retired a prefix of the key, after the key's last write.
    fn is_retired(&self, key: &[u8], at: Index) -> bool {
        let written = self.versions[key].last().map_or(0, |(version, _)| *version);
        let retirements = (2..key.len()).filter(|_| space::is_data(key)).map(|length| space::retired(&key[..length]));
        let mut versions = retirements.filter_map(|retirement| self.versions.get(&retirement)).flatten();
        versions.any(|(version, _)| (written..=at).contains(version))
    }

    fn check<'a>(&self, store: &Store, mut keys: impl Iterator<Item = &'a Vec<u8>>, at: Index) -> Option<String> {
        if !(store.watermark()..=store.applied()).contains(&at) || at > self.outcomes.len() as Index {
            return None;
        }
        keys.find_map(|key| {
            let versions = &self.versions[key];
            // The newest version up to the position.
            let last = versions[..versions.partition_point(|(version, _)| *version <= at)].last();
            let (index, value) = last.map_or((0, None), |(index, value)| (*index, value.as_ref()));
            let found = match store.snapshot_get(key, at) {
                Ok(found) if found.as_ref() == value => return None,
                // The collection removes the versions of a key one by one, so any of them may be left.
                Ok(_) if self.is_retired(key, store.watermark()) => return None,
                Ok(None) => "nothing is there".to_string(),
                Ok(Some(_)) if value.is_none() => "there is a value".to_string(),
                Ok(Some(_)) => "another value is there".to_string(),
                Err(error) => format!("reading fails: {error}"),
            };
            let who = self.outcomes.get(index.checked_sub(1)? as usize)?.decided.as_ref()?;
            let wrote = if value.is_none() { "removed" } else { "wrote" };
            let name = transaction_name(who.client, who.transaction);
            Some(format!("has a store that, at position {at}, lacks what entry {index} ({name}) {wrote}: {found}"))
        })
    }
}

/// Says why a decision is wrong, and which function has made it. `right` is the correct fate.
fn correct(name: &str, entry: &Entry, settled: Option<Index>, fate: &Fate, right: &Fate) -> (String, Place) {
    let index = entry.index;
    let is_question =
        entry.payload.command().is_some_and(|command| matches!(Command::decode(command), Ok(Command::Resolve { .. })));
    let by = if is_question { places::RESOLVE } else { places::COMMIT };
    match (fate, right, settled) {
        // A Resolve command must leave a record, so that a later commit of the transaction is refused.
        (Ok(_), Err(Abort::Resolved), Some(before)) => {
            (format!("{name} {COMMITS} AGAIN, though entry {before} had aborted it for good"), places::RESOLVE)
        }
        // All transactions of a client before its last one are over.
        (_, Err(Abort::Superseded), Some(before)) => {
            let text = format!(
                "{}, THOUGH its client had finished a later transaction with entry {before}: it must have no effect",
                told(name, fate)
            );
            (text, places::OUTCOME)
        }
        (_, Err(Abort::Expired), Some(before)) => {
            (format!("{}, THOUGH it had expired with entry {before}", told(name, fate)), places::OUTCOME)
        }
        (Ok(version), _, Some(before)) if *version == index => {
            let first = if right.is_ok() { "committed" } else { "aborted" };
            (format!("{name} {COMMITS} AGAIN, though entry {before} had {first} it already"), by)
        }
        (_, _, Some(before)) => {
            let first = if right.is_ok() { "committed" } else { "aborted" };
            (format!("{}, THOUGH entry {before} had {first} it already", told(name, fate)), by)
        }
        (Ok(_), Err(Abort::Conflict { version, written }), None) => {
            let what = if *written { "wrote" } else { "read" };
            let text = format!(
                "{name} {COMMITS}, THOUGH entry {version} had changed what it {what}, after its snapshot: it must be \
                 aborted"
            );
            (text, places::VALIDATE)
        }
        (Ok(_), Err(Abort::TooOld { watermark }), None) => {
            let text =
                format!("{name} {COMMITS}, THOUGH its snapshot is {OLDER_THAN}{watermark}, the oldest that is kept");
            (text, places::VALIDATE)
        }
        (Err(Abort::Conflict { .. } | Abort::TooOld { .. }), Ok(_), None) => {
            (format!("{}, WITHOUT a reason: no other commit conflicts with it", told(name, fate)), places::VALIDATE)
        }
        _ => (format!("{}, WRONGLY. The right decision is: {}", told(name, fate), told(name, right)), by),
    }
}

/// The fate of a transaction in words.
fn told(name: &str, fate: &Fate) -> String {
    match fate {
        Ok(_) => format!("{name} {COMMITS}"),
        Err(Abort::Conflict { version, written: true }) => {
            format!("{name} is aborted: entry {version} has changed what it wrote, after its snapshot")
        }
        Err(Abort::Conflict { version, written: false }) => {
            format!("{name} is aborted: entry {version} has changed what it read, after its snapshot")
        }
        Err(Abort::TooOld { watermark }) => {
            format!("{name} is aborted: its snapshot is {OLDER_THAN}{watermark}, the oldest that is kept")
        }
        Err(Abort::Resolved) => format!("{name} is aborted for good, since it has not committed so far"),
        Err(Abort::Expired) => format!("nothing changes: {name} has expired"),
        Err(Abort::Superseded) => format!("nothing changes: the client has finished a later transaction than {name}"),
    }
}

#[cfg(test)]
mod tests {
    use engine::raft::Payload;
    use engine::sql::Output;
    use engine::storage::AnyStorage;

    use super::*;
    use crate::universe::orrery::caption::{entries, plain};

    /// An entry with a client's transaction that writes one key.
    fn entry(index: Index, client: u64, transaction: u64, snapshot: Index, key: &str) -> Entry {
        let writes = vec![(key.as_bytes().to_vec(), Some(index.to_be_bytes().to_vec()))];
        let commit = Commit { snapshot, writes, read_keys: Vec::new(), read_ranges: Vec::new() };
        let command = Command::Commit { client, transaction, output: Output::Commit, commit };
        Entry { index, term: 1, payload: Payload::Command(command.encode().unwrap()) }
    }

    fn rule(
        replica: &mut Replica,
        entry: &Entry,
        client: u64,
        transaction: u64,
        fate: Fate,
    ) -> (String, Option<Place>) {
        replica.follow(std::slice::from_ref(entry));
        let Ruling { text, wrong } =
            replica.rule(std::slice::from_ref(entry), Some(&Decided { client, transaction, fate }));
        (text, wrong)
    }

    #[test]
    fn what_no_state_machine_may_decide_is_wrong() {
        let replica = &mut Replica::default();
        let first = entry(1, 3, 5, 0, "a");
        assert_eq!(rule(replica, &first, 3, 5, Ok(1)), ("c3.5 commits".to_string(), None));
        // A second node applies the same entry, or the same node after a restart.
        assert_eq!(rule(replica, &first, 3, 5, Ok(1)), ("c3.5 commits".to_string(), None));
        // A copy of the command must get the same answer, without a second commit.
        let copy = entry(2, 3, 5, 0, "a");
        assert_eq!(rule(replica, &copy, 3, 5, Ok(1)).1, None);
        let (text, wrong) = rule(replica, &copy, 3, 5, Ok(2));
        assert!(
            wrong == Some(places::COMMIT) && text.contains("commits AGAIN, though entry 1 had committed"),
            "{text}"
        );
        // Entry 1 changed the key after this transaction's snapshot.
        let late = entry(3, 4, 1, 0, "a");
        let (text, wrong) = rule(replica, &late, 4, 1, Ok(3));
        assert!(wrong == Some(places::VALIDATE) && text.contains("THOUGH entry 1 had changed what it wrote"), "{text}");
        assert_eq!(rule(replica, &late, 4, 1, Err(Abort::Conflict { version: 1, written: true })).1, None);
        // Nobody else has written this key.
        let (text, wrong) =
            rule(replica, &entry(4, 5, 1, 0, "b"), 5, 1, Err(Abort::Conflict { version: 1, written: true }));
        assert!(wrong == Some(places::VALIDATE) && text.contains("WITHOUT a reason"), "{text}");
        // The client has finished its transaction 5, so 4 is over.
        let old = entry(5, 3, 4, 0, "c");
        assert_eq!(rule(replica, &old, 3, 4, Err(Abort::Superseded)).1, None);
        let (text, wrong) = rule(replica, &old, 3, 4, Ok(5));
        assert!(wrong == Some(places::OUTCOME) && text.contains("a later transaction with entry 1"), "{text}");
        // The same index in another term is another entry.
        let other = Entry { term: 2, ..entry(1, 9, 9, 0, "a") };
        assert_eq!(rule(replica, &other, 9, 9, Ok(1)).1, None);
    }

    #[test]
    fn reports_find_the_positions_in_a_ruling() {
        for written in [false, true] {
            let ruling = |version| told("T1", &Err(Abort::Conflict { version, written }));
            assert_eq!(entries(&ruling(7)), [7].into());
            assert_eq!(plain(&ruling(7)), plain(&ruling(8)));
        }
    }

    #[test]
    fn entries_that_nobody_saw_applied_are_followed_too() {
        let mut replica = Replica::default();
        let log = [entry(1, 3, 1, 0, "a"), entry(2, 4, 1, 1, "b"), entry(3, 5, 1, 0, "a")];
        replica.follow(&log);
        let fate = Err(Abort::Conflict { version: 1, written: true });
        assert_eq!(replica.rule(&log, Some(&Decided { client: 5, transaction: 1, fate })).wrong, None);
    }

    #[test]
    fn a_store_is_compared_with_the_log() {
        let mut replica = Replica::default();
        let mut store = Store::new(AnyStorage::in_memory()).unwrap();
        for index in 1..=3 {
            let key = if index == 2 { "b" } else { "a" };
            let (client, fate) = (index, Ok(index));
            assert_eq!(rule(&mut replica, &entry(index, client, 1, index - 1, key), client, 1, fate).1, None);
            store.commit(index, [(key.as_bytes().to_vec(), Some(index.to_be_bytes().to_vec()))], []).unwrap();
            assert_eq!(replica.check_commit(&store, index), None);
        }
        assert_eq!(replica.check_all(&store, 2, places::IS_GARBAGE), None);
        // This store has lost the writes of entry 2.
        let mut store = Store::new(AnyStorage::in_memory()).unwrap();
        store.commit(1, [(b"a".to_vec(), Some(1_u64.to_be_bytes().to_vec()))], []).unwrap();
        store.commit(2, [], []).unwrap();
        let Mistake { text, place } = replica.check_commit(&store, 2).unwrap();
        assert!(
            place == places::COMMIT_BATCH && text.contains("what entry 2 (c2.1) wrote: nothing is there"),
            "{text}"
        );
        assert_eq!(
            replica.check_all(&store, 2, places::IS_GARBAGE).map(|mistake| mistake.place),
            Some(places::IS_GARBAGE)
        );
        assert_eq!(replica.check_all(&store, 1, places::IS_GARBAGE), None);
    }
}
