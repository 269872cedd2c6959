//! Makes a [`System`] a subject of all commands. This is the only code of the command line that knows the system's types.

use std::path::Path;
use std::sync::OnceLock;

use anyhow::{Context, bail};
use commands::files;
use engine_base::probe::{self, Probe};

use super::line::{Command, SweepCommand};
use super::testing::Vicinity;
use super::{Caption, Choices, Flag, Reports, Subjects, Sweep, WhatIf, Why, runs, say, showing, whatif};
use crate::brief::Detail;
use crate::debug::{self, Film};
use crate::directed::Ability;
use crate::explanation::Explanation;
use crate::hardware::faults::FaultName;
use crate::neighbours::Neighbours;
use crate::odds::{self, Fork};
use crate::saved::Saved;
use crate::state::Plan;
use crate::sweep::{Options, Shard, Summary, Tally, branching_into, play_here, sweep_into};
use crate::trace::Trace;
use crate::verdict::Verdict;
use crate::worker::{Pool, Setup};
use crate::{Purpose, System, Universe, page, program};

/// What the commands need beyond [`System`]. All public fields have defaults.
pub struct Adapter<S: System> {
    offer: Offer,
    overrides: fn(&Choices) -> anyhow::Result<S::Overrides>,
    branching: Branching<S>,
    /// Checks that this machine can play a trace, so that a missing program is an error and no verdict.
    pub prepare: fn(&S::Scenario) -> anyhow::Result<()>,
    /// The universe of a seed without `--system`, which may be of another system.
    pub draw_any: Draw<S>,
    /// The system's own search: for `--guided --corpus`, and for `--guided` if it cannot branch. `None` refuses these.
    pub sweep_guided: Option<Search<S>>,
    /// Plays a scenario for `show`.
    pub show: fn(&S::Scenario) -> Explanation,
    /// Plays a scenario, and returns its HTML for `report`.
    pub page: fn(&S::Scenario, &Caption) -> (String, Verdict),
    /// Plays a scenario for `debug`.
    pub film: fn(&S::Scenario) -> Film,
    /// Runs the command `whatif`.
    pub whatif: fn(&S::Scenario, &WhatIf) -> anyhow::Result<u8>,
    /// Whether `shrink` plays its candidates in other processes of this program, where it can end one that hangs.
    pub shrinks_in_workers: bool,
    /// Gives the story of a trace to an edited scenario file, for `replay --scenario` and `verify --scenario`.
    pub with_file: WithFile<S>,
}

type WithFile<S> = fn(&<S as System>::Scenario, &Path) -> anyhow::Result<<S as System>::Scenario>;
type Draw<S> = fn(u64, &<S as System>::Overrides) -> Universe;
type Search<S> = fn(&Options<S>, Tally<'_, S>) -> anyhow::Result<Summary<S>>;

/// How `why` lets a run go another way.
#[non_exhaustive]
pub enum Branching<S: System> {
    /// Puts a fork into a scenario.
    Forks(fn(&S::Scenario, Fork) -> S::Scenario),
    /// The system has steps of its own, and calls [`Why::run`].
    Own(fn(&S::Scenario, &Why) -> anyhow::Result<u8>),
}

/// What a subject offers to the user.
pub(super) struct Offer {
    pub name: &'static str,
    pub about: &'static str,
    pub flags: &'static [Flag],
    pub faults: Vec<FaultName>,
    pub ability: Ability,
    pub is_instrumented: bool,
    has_probes: bool,
    /// Only a subject with [its own subcommand](Adapter::of_subcommand) has it.
    pub subcommand_advice: Option<&'static str>,
    pub is_its_file: Option<fn(&[u8]) -> bool>,
    /// The value of `--on` that chooses it.
    pub database: Option<&'static str>,
    /// The name of the subject in whose place this one plays a file with transactions.
    pub transactions_of: Option<&'static str>,
}

impl Offer {
    pub fn probes(&self) -> Vec<&'static Probe> {
        probe::all().into_iter().filter(|probe| self.has_probes && (self.ability.runs_probe)(probe)).collect()
    }
}

fn draw<S: System>(seed: u64, overrides: &S::Overrides) -> Universe {
    Universe::of::<S>(S::draw(seed, overrides))
}

impl<S: System> Adapter<S> {
    /// `overrides` gets only choices among these flags and faults. All others are refused by name.
    pub fn new(
        about: &'static str,
        flags: &'static [Flag],
        faults: Vec<FaultName>,
        overrides: fn(&Choices) -> anyhow::Result<S::Overrides>,
        branching: Branching<S>,
    ) -> Self {
        Self {
            offer: Offer {
                name: S::NAME,
                about,
                flags,
                faults,
                ability: Ability::of::<S>(),
                is_instrumented: false,
                has_probes: false,
                subcommand_advice: None,
                is_its_file: None,
                database: None,
                transactions_of: None,
            },
            overrides,
            branching,
            prepare: |_| Ok(()),
            draw_any: draw::<S>,
            sweep_guided: None,
            show: Explanation::of::<S>,
            page: page::of::<S>,
            film: Film::of::<S>,
            whatif: |scenario, arguments| whatif::run(Universe::of::<S>(scenario.clone()), arguments),
            shrinks_in_workers: false,
            with_file: |_, _| bail!("a trace of `{}` has no scenario file: leave out --scenario", S::NAME),
        }
    }

    /// For a system whose scenarios come only from the subcommand of its name. The shared commands merge its results and play its
    /// traces. They refuse it as `--system`, and `shrink` and `why` answer with `advice`.
    pub fn of_subcommand(advice: &'static str, faults: Vec<FaultName>) -> Self {
        let branching = Branching::Own(|_, _| unreachable!("`why` is refused"));
        let mut adapter = Self::new("", &[], faults, |_| unreachable!("--system is refused"), branching);
        adapter.offer.subcommand_advice = Some(advice);
        adapter
    }

    /// Says that the code under test has probes and a log. Otherwise `--require-probes` and `-vv` are refused.
    #[must_use]
    pub fn instrumented(mut self) -> Self {
        self.offer.is_instrumented = true;
        self.with_probes()
    }

    /// Says that the code under test may have probes, but no log.
    #[must_use]
    pub fn with_probes(mut self) -> Self {
        self.offer.has_probes = true;
        self
    }

    /// Lets the content of a scenario file choose this subject.
    #[must_use]
    pub fn for_files(mut self, is_its_file: fn(&[u8]) -> bool) -> Self {
        self.offer.is_its_file = Some(is_its_file);
        self
    }

    /// Lets `--on` with this name choose this subject.
    #[must_use]
    pub fn on_database(mut self, name: &'static str) -> Self {
        self.offer.database = Some(name);
        self
    }

    /// Lets this subject play a scenario file with transactions that is meant for the subject of this name.
    #[must_use]
    pub fn for_transactions_on(mut self, name: &'static str) -> Self {
        self.offer.transactions_of = Some(name);
        self
    }

    /// Like [`Self::open`]. With an edited scenario file, the trace still has its old verdict and digest.
    fn open_with(&self, file: &Saved, edited: Option<&Path>) -> anyhow::Result<Trace<S>> {
        let Some(edited) = edited else { return self.open(file) };
        let mut trace = Trace::<S>::parse(file)?;
        let scenario = (self.with_file)(&trace.scenario, edited)?;
        S::validate(&scenario).with_context(|| format!("{} does not fit the trace", edited.display()))?;
        (self.prepare)(&scenario)?;
        if trace.needs.is_empty() && matches!(trace.outcome, Verdict::Rule(_)) {
            // An older trace does not say what its failure needs, but it still has the old file.
            trace.needs = S::play(&trace.scenario, Purpose::Shrinking).report.account.needs();
        }
        Ok(Trace { scenario, ..trace })
    }

    fn open(&self, file: &Saved) -> anyhow::Result<Trace<S>> {
        let trace = Trace::<S>::parse(file)?;
        (self.prepare)(&trace.scenario)?;
        Ok(trace)
    }

    fn draw_for(&self, choices: &Choices) -> Draw<S> {
        if choices.system.is_some() { draw::<S> } else { self.draw_any }
    }

    fn report(&self, file: &Saved, out: &Path) -> anyhow::Result<u8> {
        let trace = self.open(file)?;
        files::check_writable(out)?;
        let caption = Caption::of(&trace, &program::command_for("replay", file.path()));
        let (html, outcome) = (self.page)(&trace.scenario, &caption);
        files::write(out, html.as_bytes())?;
        say(&format!("{}: {}\n", out.display(), outcome.signature()));
        caption.change(&outcome).inspect(|change| say(&format!("{change}\n")));
        Ok(outcome.exit_code())
    }

    fn why(&self, scenario: &S::Scenario, why: &Why) -> anyhow::Result<u8> {
        let forked = match self.branching {
            Branching::Own(run) => return run(scenario, why),
            Branching::Forks(forked) => forked,
        };
        let played = S::play(scenario, Purpose::Story);
        let outcome = &played.report.outcome;
        let play = |fork| S::play(&forked(scenario, fork), Purpose::Verdict).report.outcome;
        let look = |_| program::command_for("show", &why.path);
        why.run(played.report.seed, outcome, &|options| odds::of_story(&played.story, outcome, &play, options), &look)
    }

    fn sweep(&self, command: &SweepCommand, all: &Subjects) -> anyhow::Result<u8> {
        let SweepCommand { common, memory, limits, guided, corpus, reports, require_probes, choices, verbose } =
            command;
        let lack = if S::CAN_BRANCH { "corpus: leave out --corpus" } else { "guided sweeps: leave out --guided" };
        let refusal = || format!("the system `{}` has no {lack}", S::NAME);
        let needs_own_search = *guided && (corpus.is_some() || !S::CAN_BRANCH);
        let search = needs_own_search.then(|| self.sweep_guided.with_context(refusal)).transpose()?;
        if *require_probes && !self.offer.probes().into_iter().any(S::has_probe) {
            bail!("the system `{}` has no probes: leave out --require-probes", S::NAME);
        }
        let overrides = (self.overrides)(choices)?;
        common.output.spare_inputs()?;
        let is_system_fixed = choices.system.is_some();
        let start_pool = || Pool::new::<S>(is_system_fixed, &overrides, limits.or_defaults());
        let pool = (memory.state().is_some() || limits.are_given()).then(start_pool).transpose()?;
        if needs_own_search && pool.is_some() {
            bail!("for the system `{}`, --guided cannot be used with --state or the limits of workers", S::NAME);
        }
        if let (Some(_), Some(pool)) = (memory.state(), &pool) {
            let is_alone = all.systems().count() == 1 || self.offer.is_its_file.is_some();
            let system = if is_system_fixed || is_alone { S::NAME } else { "" };
            let plan = Plan {
                is_guided: *guided,
                requires_probes: *require_probes,
                reports: reports.reports,
                shrinks: reports.shrink,
                ..memory.plan(common, system, &common.options::<S>(overrides)?)?
            };
            return memory.run(common, &plan, &|request| pool.ask(request), Detail::of(*verbose));
        }
        let options = Options { corpus: corpus.clone(), ..common.begin::<S>(overrides)? };
        if needs_own_search && options.shard != Shard::WHOLE {
            bail!("for the system `{}`, --guided cannot be used with --shard", S::NAME);
        }
        let mut tally = Tally::new(&options).ending_after(memory.max_failures());
        if !common.output.json {
            tally = tally.announcing(|failure| say(&(failure.line() + "\n")));
        }
        let draw = self.draw_for(choices);
        let draw = |seed| draw(seed, &options.overrides);
        let play = |seed, branch, twice| match &pool {
            Some(pool) => pool.play(seed, branch, twice),
            None => Ok(play_here(&draw, seed, branch, twice)),
        };
        let mut summary = match search {
            Some(search) => search(&options, tally)?,
            None if *guided => branching_into(&options, tally, &draw, &play)?,
            None => sweep_into(&options, tally, &draw, &play)?,
        };
        summary.require_probes = *require_probes;
        common.save(&summary)?;
        for failure in reports.choose(&summary.failures) {
            // One sweep can have failures of several systems.
            let file = Saved::read(&failure.trace)?;
            all.of_file(&file)?.explain(reports, failure.seed, &file, options.jobs)?;
        }
        Ok(common.output.show_table(&summary, Sweep::PARTIAL, Detail::of(*verbose)))
    }
}

/// Returns the universe of a seed, and the options with which `--seed` draws it again.
pub(super) type Universes = Box<dyn Fn(u64) -> (Universe, String) + Sync>;

/// An [`Adapter`] without the types of its system.
pub(super) trait Subject {
    fn offer(&self) -> &Offer;

    fn universes(&self, choices: &Choices) -> anyhow::Result<Universes>;

    fn draw_of_worker(&self, setup: &Setup) -> anyhow::Result<Box<dyn Fn(u64) -> Universe>>;

    /// Plays a trace, and returns its report in HTML.
    fn page(&self, file: &Saved, replay: &str) -> anyhow::Result<String>;

    fn load(&self, file: &Saved) -> anyhow::Result<Universe>;

    /// A trace and its neighbours.
    fn vicinity(&self, file: &Saved) -> anyhow::Result<Vicinity>;

    /// Writes the report of a sweep's failure.
    fn explain(&self, reports: &Reports, seed: u64, file: &Saved, jobs: usize) -> anyhow::Result<()>;

    /// `files` are the inputs of the command.
    fn run(&self, command: &Command, files: &[Saved], all: &Subjects) -> anyhow::Result<u8>;
}

impl<S: System> Subject for Adapter<S> {
    fn offer(&self) -> &Offer {
        &self.offer
    }

    fn universes(&self, choices: &Choices) -> anyhow::Result<Universes> {
        let (overrides, draw) = ((self.overrides)(choices)?, self.draw_for(choices));
        Ok(Box::new(move |seed| {
            let universe = draw(seed, &overrides);
            let options = S::options(seed, universe.describe().name, &overrides);
            (universe, options)
        }))
    }

    fn draw_of_worker(&self, setup: &Setup) -> anyhow::Result<Box<dyn Fn(u64) -> Universe>> {
        let overrides: S::Overrides = serde_json::from_slice(setup.overrides.as_bytes())?;
        let draw = if setup.is_system_fixed { draw::<S> } else { self.draw_any };
        Ok(Box::new(move |seed| draw(seed, &overrides)))
    }

    fn page(&self, file: &Saved, replay: &str) -> anyhow::Result<String> {
        let trace = self.open(file)?;
        Ok((self.page)(&trace.scenario, &Caption::of(&trace, replay)).0)
    }

    fn load(&self, file: &Saved) -> anyhow::Result<Universe> {
        Ok(Universe::of::<S>(self.open(file)?.scenario))
    }

    fn vicinity(&self, file: &Saved) -> anyhow::Result<Vicinity> {
        let Trace { scenario, outcome, needs, .. } = self.open(file)?;
        let neighbours = OnceLock::new();
        let nth = move |index: u64| match index.checked_sub(1) {
            None => Universe::of::<S>(scenario.clone()),
            Some(index) => {
                Universe::of::<S>(neighbours.get_or_init(|| Neighbours::<S>::of(&scenario)).get(index as usize))
            }
        };
        Ok(Vicinity { outcome, needs, faults: S::expected_faults(&S::Overrides::default()), nth: Box::new(nth) })
    }

    fn explain(&self, reports: &Reports, seed: u64, file: &Saved, jobs: usize) -> anyhow::Result<()> {
        reports.write::<S>(seed, file, jobs, self.page)
    }

    fn run(&self, command: &Command, files: &[Saved], all: &Subjects) -> anyhow::Result<u8> {
        if let (Command::Shrink(_) | Command::Why(_), Some(advice)) = (command, self.offer.subcommand_advice) {
            bail!("`shrink` and `why` cannot vary a trace of `{}`: {advice}", S::NAME);
        }
        match command {
            Command::Sweep(sweep) => self.sweep(sweep, all),
            Command::Merge { merge, verbose, .. } => merge.run::<S>(files, Detail::of(*verbose)),
            Command::Replay { scenario, json, log, .. } => {
                let detail = log.detail(&self.offer)?;
                Ok(runs::replay_in(&self.open_with(&files[0], scenario.as_deref())?, scenario.is_some(), *json, detail))
            }
            Command::Shrink(shrink) => {
                self.open(&files[0])?;
                shrink.run::<S>(&files[0], self.shrinks_in_workers)
            }
            Command::Show { verbose, .. } => {
                let trace = self.open(&files[0])?;
                showing::announce(&trace);
                let outcome = showing::tell(&trace, self.show, Detail::of(*verbose), &mut say);
                Caption::of(&trace, "").change(&outcome).inspect(|change| say(&format!("{change}\n")));
                Ok(outcome.exit_code())
            }
            Command::Verify(verify) => verify.run(&files[0], &self.open_with(&files[0], verify.scenario.as_deref())?),
            Command::Report { out, .. } => self.report(&files[0], out),
            Command::Why(why) => self.why(&self.open(&files[0])?.scenario, why),
            Command::Debug(arguments) => {
                let (scenario, film) = (self.open(&files[0])?.scenario, self.film);
                debug::run(arguments, &|| film(&scenario))
            }
            Command::Whatif(arguments) => (self.whatif)(&self.open(&files[0])?.scenario, arguments),
            Command::Test(_) | Command::Keep(_) => unreachable!("these need no types of the system"),
        }
    }
}
