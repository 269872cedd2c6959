//! The subjects of a program, and how options or a file choose one of them.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use engine_base::probe::Probe;

use super::adapter::{Offer, Subject};
use super::file_kind::FileKind;
use super::testing::NEAR;
use super::{Adapter, Choices, Flag};
use crate::file::table;
use crate::hardware::faults::{FaultName, Selection};
use crate::hardware::spelling::suggest;
use crate::saved::{Saved, UNNAMED};
use crate::worker::{Connection, Player};
use crate::{System, Universe};

pub struct Subjects(Vec<Box<dyn Subject>>);

impl Subjects {
    /// The first subject is played unless `--system` or a file chooses another one.
    pub fn new<S: System>(first: Adapter<S>) -> Self {
        Self(vec![Box::new(first)])
    }

    pub fn add<S: System>(&mut self, adapter: Adapter<S>) {
        assert!(self.named(S::NAME).is_none(), "each subject has a name of its own: {}", S::NAME);
        self.0.push(Box::new(adapter));
    }

    /// The name of each subject that takes `--faults`, with its faults.
    pub fn faults(&self) -> impl Iterator<Item = (&'static str, Vec<FaultName>)> {
        let takers = self.offers().filter(|offer| offer.subcommand_advice.is_none() || !offer.faults.is_empty());
        takers.filter(|offer| offer.transactions_of.is_none()).map(|offer| (offer.name, offer.faults.clone()))
    }

    /// Returns what draws the universe of a seed.
    pub fn universes(&self, choices: &Choices) -> anyhow::Result<impl Fn(u64) -> Universe + Sync + use<>> {
        let draw = self.choose(choices)?.universes(choices)?;
        Ok(move |seed| draw(seed).0)
    }

    /// The probes that these universes can pass.
    pub fn probes(&self, choices: &Choices) -> anyhow::Result<Vec<&'static Probe>> {
        let offer = self.choose(choices)?.offer();
        let probes = offer.probes();
        if probes.is_empty() {
            bail!("the system `{}` has no probes", offer.name);
        }
        Ok(probes)
    }

    /// The name of the subject of a trace.
    pub fn name_of(&self, trace: &Saved) -> anyhow::Result<&'static str> {
        Ok(self.of_trace(trace)?.offer().name)
    }

    pub fn load(&self, trace: &Saved) -> anyhow::Result<Universe> {
        self.of_trace(trace)?.load(trace)
    }

    pub(super) fn serve_as_worker(&self) -> anyhow::Result<()> {
        let (connection, setup) = Connection::open()?;
        let subject = self.named(&setup.system).context("a worker lacks the system of its sweep")?;
        connection.serve(&Player {
            draw: &subject.draw_of_worker(&setup)?,
            load: &|trace| self.load(trace),
            page: &|trace, replay| self.of_trace(trace)?.page(trace, replay),
        })
    }

    pub(super) fn offers(&self) -> impl Iterator<Item = &Offer> {
        self.0.iter().map(|subject| subject.offer())
    }

    /// The subjects that `--system` takes.
    pub(super) fn systems(&self) -> impl Iterator<Item = &Offer> {
        self.offers().filter(|offer| offer.subcommand_advice.is_none() && offer.transactions_of.is_none())
    }

    fn named(&self, name: &str) -> Option<&dyn Subject> {
        self.0.iter().find(|subject| subject.offer().name == name).map(Box::as_ref)
    }

    pub(super) fn of_trace(&self, file: &Saved) -> anyhow::Result<&dyn Subject> {
        FileKind::Trace.require(file)?;
        self.of_file(file)
    }

    /// The subject that a trace or the results of a sweep name.
    pub(super) fn of_file(&self, file: &Saved) -> anyhow::Result<&dyn Subject> {
        let (path, name) = (file.path().display(), file.system());
        match self.named(&name) {
            Some(subject) => Ok(subject),
            // A malformed file names no system either, and parsing it tells what is wrong.
            None if name == UNNAMED => Ok(&*self.0[0]),
            None => bail!(
                "{path} is of the system `{name}`, which this version does not have: use a newer version, or the program that wrote it"
            ),
        }
    }

    /// Returns the subject that the options name, and refuses those that it does not take.
    pub(super) fn choose(&self, choices: &Choices) -> anyhow::Result<&dyn Subject> {
        let of_file = self.of_scenario(choices)?;
        let of_file = choices.parse(Flag::On, |name| self.on_database(name))?.or(of_file);
        let subject = match &choices.system {
            Some(name) => self.named(name).with_context(|| {
                format!(
                    "invalid value '{name}' for --system: {}",
                    suggest(name, self.systems().map(|offer| offer.name))
                )
            })?,
            None => of_file.unwrap_or(&*self.0[0]),
        };
        let subject = self.for_transactions(subject, choices)?.unwrap_or(subject);
        if let Some(database) = choices.text(Flag::On)
            && subject.offer().database != Some(database)
        {
            bail!("the system `{}` does not run on {database}: leave out --system or --on", subject.offer().name);
        }
        subject.offer().check(choices)?;
        Ok(subject)
    }

    fn for_transactions(&self, named: &dyn Subject, choices: &Choices) -> anyhow::Result<Option<&dyn Subject>> {
        let stands_in = |subject: &&dyn Subject| subject.offer().transactions_of == Some(named.offer().name);
        let path = choices.text(Flag::Scenario).map(Path::new).filter(|path| path.is_file());
        let Some((subject, path)) = self.0.iter().map(Box::as_ref).find(stands_in).zip(path) else { return Ok(None) };
        Ok(table::top_keys(Saved::read(path)?.json()).iter().any(|key| key == "transaction").then_some(subject))
    }

    fn on_database(&self, name: &str) -> Result<&dyn Subject, String> {
        let subject = self.0.iter().map(Box::as_ref).find(|subject| subject.offer().database == Some(name));
        subject.ok_or_else(|| suggest(name, self.offers().filter_map(|offer| offer.database)))
    }

    fn of_scenario(&self, choices: &Choices) -> anyhow::Result<Option<&dyn Subject>> {
        // A pipe can be read only once, so it is left to the subject.
        let Some(path) = choices.text(Flag::Scenario).map(Path::new).filter(|path| path.is_file()) else {
            return Ok(None);
        };
        let file = Saved::read(path)?;
        FileKind::Scenario.require(&file)?;
        ensure!(
            table::top_text(file.json(), NEAR).is_none(),
            "{} searches the runs near a trace: try `{}`",
            path.display(),
            crate::program::command_for("test", path)
        );
        if let Some(name) = table::top_text(file.json(), "system") {
            let advice = || suggest(&name, self.systems().map(|offer| offer.name));
            let subject = self
                .named(&name)
                .with_context(|| format!("{}: there is no system `{name}`: {}", path.display(), advice()));
            let subject = subject?;
            let offered: Vec<_> = subject.offer().faults.iter().map(|name| ((), *name)).collect();
            let check = |item: table::Item<'_>| match item.faults()? {
                named @ Selection::Named(_) => named
                    .among(&offered)
                    .map(drop)
                    .map_err(|why| item.flaw(format!("these faults do not fit the system `{name}`"), why.to_string())),
                _ => Ok(()),
            };
            let keys = table::top_keys(file.json());
            let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
            table::read(&path.display().to_string(), file.json(), &keys, |top| top.get("faults", check))?;
            return Ok(Some(subject));
        }
        let mut subjects = self.0.iter().map(Box::as_ref);
        Ok(subjects.find(|subject| subject.offer().is_its_file.is_some_and(|is_its_file| is_its_file(file.json()))))
    }
}

impl Offer {
    fn check(&self, choices: &Choices) -> anyhow::Result<()> {
        let name = self.transactions_of.unwrap_or(self.name);
        if self.subcommand_advice.is_some() {
            bail!("--system {name} has a command of its own: see `{} {name} --help`", crate::program::command());
        }
        for &flag in Flag::ALL.iter().filter(|flag| !self.flags.contains(flag)) {
            if let Some(value) = choices.text(flag) {
                let taken: Vec<String> = self.flags.iter().map(|flag| format!("--{}", flag.name())).collect();
                let instead = if self.is_its_file.is_some() { ", and set it in the scenario file" } else { "" };
                bail!(
                    "the system `{name}` takes only {} and --faults: leave out --{} {value}{instead}",
                    taken.join(", "),
                    flag.name()
                );
            }
        }
        if let Some(selection @ Selection::Named(_)) = choices.faults()? {
            let offered: Vec<_> = self.faults.iter().map(|name| ((), *name)).collect();
            selection.among(&offered).with_context(|| format!("--faults does not fit the system `{name}`"))?;
        }
        Ok(())
    }
}
