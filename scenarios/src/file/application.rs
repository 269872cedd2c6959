//! What a user simulates: a setup, transactions and invariants, as a trace stores them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::account::{Account, Item, ItemKind};
use sim_core::verdict::Finding;

use super::rules::slug;
use super::script::{self, Command, DEFAULT_SEED, Script, Value, Variables};
use super::setup::{self, Image};
use crate::faults::Fault;
use sim_core::file::{Mistake, Source, quoted};
use sim_hardware::spelling::suggest;

/// The most steps of one statement of a script, and of one invariant. A step is a row that an operator looks at.
pub const MAX_STATEMENT_STEPS: u64 = 10_000_000;

/// The most retries of one transaction.
pub(super) const MAX_RETRIES: u32 = 100;

/// The variables that the client sets before each attempt.
pub(super) const OF_ATTEMPT: [&str; 3] = ["client_id", "serial", "attempt"];

/// In bytes. The deepest statement needs that much in a build without optimisation.
const STACK: usize = 128 << 20;

/// The tables, the transactions and the rules of a scenario file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Application {
    /// SQL that runs once, before the cluster starts.
    pub(super) setup: Vec<Source>,
    /// What each client starts with.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) transactions: Vec<Transaction>,
    pub(super) invariants: Vec<Invariant>,
    /// After which endings a client runs a script again.
    pub(super) retry: BTreeSet<Retry>,
    /// How often it does that at most.
    pub(super) retries: u32,
    /// The SQLSTATEs of errors that the application expects.
    pub(super) expected: BTreeSet<String>,
    /// Whether some seeds give many transactions the same random values.
    pub(super) hot_spots: bool,
    /// Tells the faults that the user has written from those that a seed has drawn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) faults: Vec<WrittenFault>,
    /// The rules that are not judged, because a sweep has excused them, like `invariant/no-seat-is-sold-twice`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) excused: BTreeSet<String>,
    #[serde(skip)]
    pub(super) loaded: Cache,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Transaction {
    pub name: String,
    /// How often it is drawn, relative to the others.
    pub weight: u32,
    pub script: Source,
    /// Whether a sweep may miss it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rare: bool,
    /// Whether the database is expected to refuse it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails: bool,
}

/// A `[[fault]]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct WrittenFault {
    pub fault: Fault,
    /// Whether a sweep may miss it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rare: bool,
}

impl WrittenFault {
    pub fn item(&self) -> Item {
        Item::new(ItemKind::Fault, &format!("{}: {}", self.fault.when, self.fault.kind))
    }
}

/// An invariant that is judged.
pub struct Rule<'a> {
    pub(super) invariant: &'a Invariant,
    /// Its name in a signature, which no other invariant of the file has.
    pub(super) slug: String,
}

impl Rule<'_> {
    pub fn item(&self) -> Item {
        Item::new(ItemKind::Invariant, &self.invariant.name)
    }

    /// Whether it must hold after each commit, and not only in the end.
    pub fn is_lasting(&self) -> bool {
        !self.invariant.is_final
    }

    pub fn asks_told(&self) -> bool {
        self.invariant.asks_told()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Invariant {
    pub name: String,
    /// Whether it is checked only when the run has come to rest, and not after every commit.
    pub is_final: bool,
    /// It must return no row.
    pub query: Source,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum Retry {
    Conflict,
    Deadlock,
    Unknown,
}

/// The `default_transaction_isolation` of the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum IsolationLevel {
    ReadCommitted,
    /// PostgreSQL calls it REPEATABLE READ.
    Snapshot,
    Serializable,
}

/// What is derived from an application once, and shared by all its universes. It takes no part in comparisons.
#[derive(Clone, Default)]
pub(super) struct Cache {
    parsed: OnceLock<Arc<Result<Parsed, Mistake>>>,
    /// Only a run on Orrery needs it, and only then must Orrery know all the SQL.
    image: OnceLock<Arc<Result<Image, Mistake>>>,
}

pub(super) struct Parsed {
    /// In the order of the transactions.
    pub scripts: Vec<Script>,
    /// The same. The names of operations are static, so these few bytes are never freed.
    pub names: Vec<&'static str>,
}

impl Application {
    /// Of the B+ tree in its [files](Self::files), in bytes.
    pub const PAGE_SIZE: u32 = 4_096;

    /// Parses the scripts, and checks all that holds on any database. Only the first call does any work.
    pub(super) fn parse(&self) -> Result<&Parsed, Mistake> {
        once(&self.loaded.parsed, || {
            let sources = || self.transactions.iter().map(|transaction| &transaction.script);
            let parse = |source: &Source| Script::parse(&source.text).map_err(|flaw| source.mistake(flaw));
            let scripts = sources().map(parse).collect::<Result<Vec<_>, _>>()?;
            for (script, source) in scripts.iter().zip(sources()) {
                script::check_variables(script, &scripts, &self.given()).map_err(|flaw| source.mistake(flaw))?;
            }
            self.setup
                .iter()
                .try_for_each(|source| setup::check_commands(source).map_err(|flaw| source.mistake(flaw)))?;
            let names = self.transactions.iter().map(|transaction| &*transaction.name.clone().leak()).collect();
            Ok(Parsed { scripts, names })
        })
    }

    /// Lets Orrery parse the SQL of the scripts, run the setup, and try the invariants. Only the first call does any work.
    pub(super) fn load(&self) -> Result<&Image, Mistake> {
        once(&self.loaded.image, || {
            for (script, Transaction { script: source, .. }) in self.parse()?.scripts.iter().zip(&self.transactions) {
                script::check_sql(script, &self.given()).map_err(|flaw| source.mistake(flaw))?;
            }
            let image = setup::run(&self.setup)?;
            super::rules::check(self, &image)?;
            Ok(image)
        })
    }

    pub(super) fn parsed(&self) -> &Parsed {
        self.parse().expect("the scenario is valid")
    }

    pub(super) fn image(&self) -> &Image {
        self.load().expect("the scenario is valid")
    }

    /// The variables that each script finds at its start, with stand-ins for those of an attempt.
    fn given(&self) -> Variables {
        let mut given = self.first_variables();
        given.extend(OF_ATTEMPT.map(|name| (name.to_owned(), Value::Int(1))));
        given
    }

    /// The variables with which a client starts.
    pub(super) fn first_variables(&self) -> Variables {
        let usual = [("scale", 1), ("default_seed", DEFAULT_SEED), ("random_seed", DEFAULT_SEED)];
        let usual = usual.into_iter().map(|(name, value)| (name.to_owned(), Value::Int(value)));
        usual.chain(self.variables.iter().map(|(name, text)| (name.clone(), Value::Text(text.clone())))).collect()
    }

    /// Whether it has an invariant or an assertion.
    pub(super) fn has_rules(&self) -> bool {
        let mut commands = self.parsed().scripts.iter().flat_map(|script| &script.commands);
        !self.invariants.is_empty() || commands.any(|(command, _)| matches!(command, Command::Assert(_)))
    }

    /// The invariants that are not excused.
    pub fn rules(&self) -> impl Iterator<Item = Rule<'_>> {
        let mut taken = BTreeSet::new();
        let rules = self.invariants.iter().map(move |invariant @ Invariant { name, .. }| {
            // Names like "x > 0" and "x < 0" have the same words, and one excuse must not cover both.
            let numbered = (2..=usize::MAX).map(|number| format!("{}-{number}", slug(name)));
            let mut slugs = std::iter::once(slug(name)).chain(numbered);
            Rule { invariant, slug: slugs.find(|slug| taken.insert(slug.clone())).expect("a number is free") }
        });
        rules.filter(|rule| !self.is_excused("invariant", &rule.slug))
    }

    /// Whether the rule with this checker and this anomaly is not judged.
    pub fn is_excused(&self, checker: &str, anomaly: &str) -> bool {
        self.excused.contains(&format!("{checker}/{anomaly}"))
    }

    /// The same application without the rule that a finding is about. `None` if that changes nothing.
    pub fn past(&self, excused: &Finding) -> Option<Self> {
        let mut application = self.clone();
        application.excused.insert(format!("{}/{}", excused.checker, excused.anomaly)).then_some(application)
    }

    /// Whether a run that has no finding on this rule has really judged it. A vacuous run skips the final invariants.
    pub fn has_judged(&self, rule: &Finding, account: &Account) -> bool {
        let mut invariants = self.rules().filter(|it| rule.checker == "invariant" && it.slug == rule.anomaly);
        invariants.all(|it| account.has_exercised(&it.item()))
    }

    pub fn written_faults(&self) -> &[WrittenFault] {
        &self.faults
    }

    pub(super) fn position_of(&self, name: &str) -> Option<usize> {
        self.transactions.iter().position(|transaction| transaction.name == name)
    }

    /// The files with which each node starts, by their paths: a log with the setup, and a B+ tree that has applied it.
    pub fn files(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.image().files.iter().map(|(path, bytes)| (path.as_str(), bytes.as_slice()))
    }

    /// The index and the term of the setup's last entry.
    pub fn end_of_setup(&self) -> (u64, u64) {
        self.image().end
    }

    /// Whether the setup is too large to be read or applied again in each universe. The log then begins after it.
    pub fn is_large(&self) -> bool {
        // A real server may be given a setup that Orrery refuses.
        self.load().is_ok_and(|image| image.is_large)
    }

    /// Checks an application from a trace. An error holds the reason.
    pub(crate) fn validate(&self) -> Result<(), String> {
        if self.transactions.iter().all(|transaction| transaction.weight == 0) {
            return Err("no transaction has a weight above 0".to_owned());
        }
        self.validate_without_sql()?;
        self.load().map(drop).map_err(|mistake| mistake.to_string())
    }

    pub(super) fn validate_without_sql(&self) -> Result<(), String> {
        if self.retries > MAX_RETRIES {
            return Err(format!("{} retries are more than {MAX_RETRIES}", self.retries));
        }
        self.parse().map(drop).map_err(|mistake| mistake.to_string())
    }

    /// Checks an operation from a trace. An error holds the reason.
    pub(crate) fn accepts(&self, name: &str, values: &[i64]) -> Result<(), String> {
        let position = self.position_of(name).ok_or_else(|| format!("there is no transaction {}", quoted(name)))?;
        match self.parsed().scripts[position].randoms {
            wanted if wanted == values.len() => Ok(()),
            wanted => Err(format!("{} draws {wanted} values, and not {}", quoted(name), values.len())),
        }
    }

    pub(crate) fn describe(&self, isolation: IsolationLevel) -> String {
        let names: Vec<&str> = self.transactions.iter().map(|transaction| transaction.name.as_str()).collect();
        let rules: Vec<String> = self.invariants.iter().map(|invariant| quoted(&invariant.name)).collect();
        let causes: Vec<String> = self.retry.iter().map(|cause| format!("{cause:?}").to_lowercase()).collect();
        let retry = match causes.join(", ") {
            causes if causes.is_empty() || self.retries == 0 => "no retries".to_owned(),
            causes => format!("up to {} retries after: {causes}", self.retries),
        };
        let rules = if rules.is_empty() { "no invariants".to_owned() } else { rules.join(", ") };
        format!("{} under {isolation}; {retry}; {rules}", names.join(", "))
    }
}

/// Fills a cache on a thread of its own, which has the default knobs, and whose probes count for no universe.
fn once<T: Send>(
    cache: &OnceLock<Arc<Result<T, Mistake>>>,
    work: impl FnOnce() -> Result<T, Mistake> + Send,
) -> Result<&T, Mistake> {
    let on_new_thread = || {
        let thread = std::thread::Builder::new().stack_size(STACK);
        std::thread::scope(|scope| {
            let working = thread.spawn_scoped(scope, work).expect("the machine has room for a thread");
            working.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).into()
        })
    };
    cache.get_or_init(on_new_thread).as_ref().as_ref().map_err(Mistake::clone)
}

impl Invariant {
    pub fn asks_told(&self) -> bool {
        self.query.text.to_ascii_lowercase().contains("sim.told")
    }
}

impl IsolationLevel {
    /// From the weakest to the strongest.
    pub const ALL: &[Self] = &[Self::ReadCommitted, Self::Snapshot, Self::Serializable];

    /// Its name in PostgreSQL.
    pub fn in_sql(self) -> &'static str {
        if self == Self::Snapshot { "repeatable read" } else { self.name() }
    }

    fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read committed",
            Self::Snapshot => "snapshot",
            Self::Serializable => "serializable",
        }
    }
}

impl fmt::Display for IsolationLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for IsolationLevel {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name.to_lowercase().replace(['-', '_'], " ").trim() {
            // PostgreSQL treats the two alike.
            "read committed" | "read uncommitted" => Ok(Self::ReadCommitted),
            "snapshot" | "snapshot isolation" | "repeatable read" => Ok(Self::Snapshot),
            "serializable" | "serialisable" => Ok(Self::Serializable),
            _ => Err(suggest(name, Self::ALL.iter().map(|level| level.name()))),
        }
    }
}

impl PartialEq for Cache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Cache {}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}
