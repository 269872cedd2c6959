//! Reads a scenario file. Each mistake is reported with its place.

use sim_core::directed::{Ability, Test};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use toml::de::{DeTable, DeValue};

use super::application::{Application, Cache, Invariant, MAX_RETRIES, OF_ATTEMPT, Retry, Transaction, WrittenFault};
use super::script::is_name;
use super::{ABILITY, ClientFaults, CommandInvariant, ScenarioFile, faults, workers};
use crate::faults::FaultChoice;
use crate::validate::{MAX_CLIENTS, MAX_NODES, MAX_STEPS_PER_CLIENT};
use sim_core::file::table::{Item, Table, syntax_error};
use sim_core::file::{Flaw, Mistake, Source};

const KEYS: [&str; 25] = [
    "system",
    "seeds",
    "reach",
    "knobs",
    "options",
    "nodes",
    "clients",
    "ops",
    "duration",
    "isolation",
    "timeout",
    "retry",
    "retries",
    "expect",
    "hot_spots",
    "faults",
    "setup",
    "setup_files",
    "variables",
    "transaction",
    "invariant",
    "fault",
    "migrate",
    "worker",
    "environment",
];

const DEFAULT_RETRIES: u32 = 10;

/// Returns the path for messages and the content of a file that the scenario file names, or why it cannot be read.
type Open<'a> = &'a dyn Fn(&str) -> Result<(String, Vec<u8>), String>;

impl ScenarioFile {
    /// Reads the content of the file at `path`, runs its setup, and checks its scripts and invariants. `open` gets the name of
    /// each further file. It returns the path and the content of that file, or why it cannot be read.
    pub fn read(path: &str, content: &[u8], open: Open<'_>) -> Result<Self, Mistake> {
        let file = Reader { source: &Source::of_file(path, content)?, open, venue: Venue::Cluster }.read()?;
        file.application.load()?;
        Ok(file)
    }

    /// Like [`read`](Self::read), for a real server, which alone decides what SQL is valid. The file may have
    /// [commands](Self::commands).
    pub fn read_for_server(path: &str, content: &[u8], open: Open<'_>) -> Result<Self, Mistake> {
        Reader { source: &Source::of_file(path, content)?, open, venue: Venue::RealServer }.read()
    }

    /// Like [`read`](Self::read), for another simulated system. All faults become those of its [test](Self::test), and the key `faults`
    /// is left to the caller.
    pub fn read_for(ability: Ability, path: &str, content: &[u8], open: Open<'_>) -> Result<Self, Mistake> {
        let file = Reader { source: &Source::of_file(path, content)?, open, venue: Venue::System(ability) }.read()?;
        file.application.load()?;
        Ok(file)
    }
}

/// Where a file is to run.
#[derive(Clone, Copy)]
enum Venue {
    Cluster,
    System(Ability),
    RealServer,
}

struct Reader<'a> {
    source: &'a Source,
    open: Open<'a>,
    venue: Venue,
}

impl Reader<'_> {
    fn read(&self) -> Result<ScenarioFile, Mistake> {
        let file = self.file().map_err(|flaw| self.source.mistake(flaw))?;
        file.application.parse()?;
        Ok(file)
    }

    fn file(&self) -> Result<ScenarioFile, Flaw> {
        let document = DeTable::parse(&self.source.text).map_err(|error| syntax_error(&error))?;
        let top = Table::new(0, document.get_ref(), &KEYS, &KEYS)?;
        let allows_commands = matches!(self.venue, Venue::RealServer);
        let other_system = if let Venue::System(ability) = self.venue { Some(ability) } else { None };
        if let Some(item) = ["migrate", "worker"].iter().find_map(|key| top.items.get(key))
            && !allows_commands
        {
            let message = format!("`{}` runs a program, and programs need a real database", item.key);
            return Err(item.flaw(message, "add --on postgres"));
        }
        if ["migrate", "worker"].iter().any(|key| top.items.contains_key(key)) {
            check_fits_postgres(&top)?;
        } else if let Some(item) = top.items.get("environment") {
            return Err(
                item.flaw("`environment` is for commands, and this file has none", "remove it, or add a [[worker]]")
            );
        }
        let mut names = BTreeSet::new();
        let workers = workers::read(&top, |table| name(table, "worker", &mut names))?;
        let has_workers = !workers.is_empty();
        let (application, command_invariants) = self.application(&top, has_workers)?;
        let nodes = top.get("nodes", |item| item.number(1..=MAX_NODES.into()))?.map(|nodes| nodes as u8);
        let clients = top.get("clients", |item| item.number(1..=MAX_CLIENTS))?;
        let duration_us = top.get("duration", |item| item.duration(crate::Overrides::DURATIONS_US))?;
        let bounds = faults::Bounds { nodes, clients, duration_us };
        let fault = |item: Item<'_>| {
            let table = item.table(&[faults::keys(), vec!["rare"]].concat())?;
            Ok(WrittenFault { fault: faults::read(&table, &bounds)?, is_rare: table.flag("rare")? })
        };
        let (directed, written): (Vec<_>, Vec<_>) =
            top.all("fault").into_iter().partition(|it| other_system.is_some() || faults::is_directed(*it));
        let faults = written.into_iter().map(fault).collect::<Result<Vec<_>, Flaw>>()?;
        let mut own_keys = ["system", "reach", "knobs", "options"].iter().filter_map(|key| top.items.get(key));
        let direction = own_keys.next().or(directed.first()).copied();
        if let Some(item) = direction.filter(|_| allows_commands) {
            return Err(item.flaw(
                format!("this `{}` is for the simulated cluster", item.key),
                "remove it, or run the file there, which needs scripts in place of workers",
            ));
        }
        let mut test = Test::of(other_system.unwrap_or(ABILITY), &self.source.file, &top, directed)?;
        if other_system.is_some() {
            test.read_duration(&top)?;
            nodes.inspect(|nodes| test.set("nodes", (*nodes).into()));
        }
        let isolation = |item: Item<'_>| {
            let name = item.text()?;
            name.parse()
                .map_err(|suggestion: String| item.flaw(format!("there is no isolation level `{name}`"), suggestion))
        };
        Ok(ScenarioFile {
            path: self.source.file.clone(),
            nodes,
            clients,
            ops: top.get("ops", |item| item.number(1..=MAX_STEPS_PER_CLIENT as u32))?.map(|ops| ops as usize),
            duration_us,
            timeout_ms: top.get("timeout", |item| item.duration(200_000..=15_000_000))?.map(|us| (us / 1_000) as u32),
            isolation: top.get("isolation", isolation)?,
            random_faults: if other_system.is_some() || has_workers { None } else { top.get("faults", random_faults)? },
            worker_faults: if has_workers { top.get("faults", |item| client_faults(item, true))? } else { None },
            command_invariants,
            environment: top
                .get("environment", |item| workers::environment(item, workers::is_own_variable))?
                .unwrap_or_default(),
            faults: faults.iter().map(|written| written.fault.clone()).collect(),
            application: Arc::new(Application { faults, ..application }),
            migration: top.get("migrate", workers::command)?,
            workers,
            test: (direction.is_some() || other_system.is_some()).then_some(test),
        })
    }

    fn application(&self, top: &Table<'_>, has_workers: bool) -> Result<(Application, Vec<CommandInvariant>), Flaw> {
        let of_files = top.all("setup_files").into_iter().map(|item| self.other_file(item));
        let setup =
            of_files.chain(top.all("setup").into_iter().map(|item| self.inline(item))).collect::<Result<_, _>>()?;
        let (mut transactions, mut names) = (Vec::new(), BTreeSet::new());
        for item in top.all("transaction") {
            let table = item.table(&["name", "weight", "script", "file", "rare", "fails"])?;
            let script = table.one_of("transaction", &["script", "file"])?;
            transactions.push(Transaction {
                name: name(&table, "transaction", &mut names)?,
                weight: table.get("weight", |item| item.number(0..=1_000_000))?.unwrap_or(1),
                script: if script.key == "file" { self.other_file(script)? } else { self.inline(script)? },
                is_rare: table.flag("rare")?,
                fails: table.flag("fails")?,
            });
        }
        if !has_workers && transactions.iter().all(|transaction| transaction.weight == 0) {
            let suggestion = "add a [[transaction]] with a name and a script; `sim new` writes an example";
            return Err(Flaw::new(0, "the file has no transaction with a weight above 0", suggestion));
        }
        let (mut invariants, mut commands, mut names) = (Vec::new(), Vec::new(), BTreeSet::new());
        for item in top.all("invariant") {
            let table = item.table(&["name", "never", "finally", "command"])?;
            let query = table.one_of("invariant", &["never", "finally", "command"])?;
            let name = name(&table, "invariant", &mut names)?;
            if query.key == "command" {
                if !has_workers {
                    return Err(query.flaw("a command judges what workers have left", "write a query with `finally`"));
                }
                commands.push(CommandInvariant { name, command: workers::command(query)? });
                continue;
            }
            let invariant = Invariant { name, is_final: query.key == "finally", query: self.inline(query)? };
            if has_workers && invariant.asks_told() {
                let advice = "let the workers check what they are told, and exit with an error";
                return Err(query.flaw("`sim.told` has only what scripts were told", advice));
            }
            invariants.push(invariant);
        }
        let retry = top.get("retry", |item| item.list().into_iter().map(retry).collect())?;
        let application = Application {
            setup,
            variables: top.get("variables", |item| self.variables(item))?.unwrap_or_default(),
            transactions,
            invariants,
            retry: retry.unwrap_or_else(|| [Retry::Conflict, Retry::Deadlock].into()),
            retries: top.get("retries", |item| item.number(0..=MAX_RETRIES))?.unwrap_or(DEFAULT_RETRIES),
            expected: top.all("expect").into_iter().map(sqlstate).collect::<Result<_, _>>()?,
            hot_spots: top.get("hot_spots", Item::boolean)?.unwrap_or(true),
            faults: Vec::new(),
            excused: BTreeSet::new(),
            loaded: Cache::default(),
        };
        Ok((application, commands))
    }

    fn variables(&self, item: Item<'_>) -> Result<BTreeMap<String, String>, Flaw> {
        let table = item.value.get_ref().as_table().ok_or_else(|| item.needs("a table like { scale = 10 }"))?;
        let mut variables = BTreeMap::new();
        for (key, value) in table {
            let (name, item): (&str, _) = (key.get_ref(), Item { key: key.get_ref(), value, ..item });
            if !name.chars().all(is_name)
                || !name.starts_with(|c: char| !c.is_ascii_digit())
                || OF_ATTEMPT.contains(&name)
            {
                let message = format!("a variable cannot be called `{name}`");
                return Err(Flaw::new(
                    key.span().start,
                    message,
                    "choose another name of letters, digits and underscores",
                ));
            }
            let text = match value.get_ref() {
                DeValue::String(text) => text.to_string(),
                DeValue::Integer(number) if number.radix() == 10 => number.as_str().to_owned(),
                DeValue::Float(_) | DeValue::Boolean(_) => self.source.text[item.span()].replace('_', ""),
                _ => return Err(item.needs("a decimal number or a text")),
            };
            variables.insert(name.to_owned(), text);
        }
        Ok(variables)
    }

    fn inline(&self, item: Item<'_>) -> Result<Source, Flaw> {
        let (text, spelled) = (item.text()?, &self.source.text[item.span()]);
        let quotes = if spelled.starts_with("'''") || spelled.starts_with("\"\"\"") { 3 } else { 1 };
        // TOML drops a line break right after the opening quotes.
        let inner = spelled[quotes..].strip_prefix('\n').unwrap_or(&spelled[quotes..]);
        let (line, column) = self.source.place(item.span().end - inner.len());
        let has_escapes = !inner.starts_with(text);
        Ok(Source { file: self.source.file.clone(), line, column, has_escapes, text: text.to_owned() })
    }

    fn other_file(&self, item: Item<'_>) -> Result<Source, Flaw> {
        let unreadable = |why| item.flaw(why, "give its path from the folder of this file");
        let (path, content) = (self.open)(item.text()?).map_err(unreadable)?;
        if content.starts_with(b"PGDMP") || content.starts_with(&[0x1f, 0x8b]) {
            return Err(item.flaw(format!("{path} is an archive, and no SQL"), "write it with pg_dump --format plain"));
        }
        Source::of_file(&path, &content).map_err(|Mistake { line, message, .. }| {
            item.flaw(format!("{path}:{line}: {message}"), "save it as UTF-8, or write it with pg_dump --encoding UTF8")
        })
    }
}

/// A file with commands runs only on PostgreSQL, so what describes Orrery's cluster could never have an effect.
fn check_fits_postgres(top: &Table<'_>) -> Result<(), Flaw> {
    if let Some(item) = ["nodes", "fault"].iter().find_map(|key| top.items.get(key)) {
        let message =
            format!("`{}` is for Orrery's cluster, and a file with commands runs on one PostgreSQL", item.key);
        return Err(item.flaw(message, "remove it"));
    }
    top.get("faults", |item| client_faults(item, top.items.contains_key("worker"))).map(drop)
}

fn client_faults(item: Item<'_>, has_workers: bool) -> Result<ClientFaults, Flaw> {
    ClientFaults::of(&item.faults()?, has_workers).map_err(|error| {
        item.flaw("a file with commands runs on PostgreSQL, where only connections and workers fail", error.to_string())
    })
}

fn name(table: &Table<'_>, what: &str, taken: &mut BTreeSet<String>) -> Result<String, Flaw> {
    let item = table.one_of(what, &["name"])?;
    let name = item.text()?;
    if name.trim().is_empty() || name.contains(char::is_control) {
        return Err(item.needs("a few words in one line"));
    }
    if !taken.insert(name.to_owned()) {
        return Err(item.flaw(format!("an earlier {what} has this name"), "choose another name"));
    }
    Ok(name.to_owned())
}

fn retry(item: Item<'_>) -> Result<Retry, Flaw> {
    match item.text()? {
        "conflict" => Ok(Retry::Conflict),
        "deadlock" => Ok(Retry::Deadlock),
        "unknown" => Ok(Retry::Unknown),
        other => Err(item.unknown("cause of a retry", other, ["conflict", "deadlock", "unknown"])),
    }
}

fn sqlstate(item: Item<'_>) -> Result<String, Flaw> {
    let is_code = |text: &&str| text.len() == 5 && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let code = item.text().ok().filter(is_code).ok_or_else(|| item.needs("SQLSTATEs in quotes, like [\"23505\"]"))?;
    Ok(code.to_ascii_uppercase())
}

fn random_faults(item: Item<'_>) -> Result<FaultChoice, Flaw> {
    FaultChoice::of(&item.faults()?)
        .map_err(|error| item.flaw("Orrery's cluster cannot play these faults", error.to_string()))
}
