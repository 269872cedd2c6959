//! `sim model`, and the replay of its counterexamples.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use commands::files;
use serde::{Deserialize, Serialize};
use sim_core::command::{say, say_json};
use sim_core::saved::Saved;
use stateright::{Checker as _, HasDiscoveries, Model as _};

use super::rules::{self, Rule};
use super::{Action, Bounds, COMPLETE, Cluster, SAFE};
use sim_core::host::WallClock;
use sim_core::host::interrupt;

const FORMAT: u32 = 1;

/// The result of the model that a signal has stopped. No model follows it.
const INTERRUPTED: &str = "gave up: interrupted";

#[derive(Args)]
pub struct Arguments {
    /// The models to check [default: the short ones]
    names: Vec<String>,
    /// Check the long models too, which takes minutes
    #[arg(long)]
    long: bool,
    /// Read the models from a file like sim/src/model/models.json
    #[arg(long, value_name = "PATH")]
    models: Option<PathBuf>,
    /// Give a model up after this many steps
    #[arg(long, value_name = "N", default_value_t = 200_000_000)]
    max_steps: usize,
    /// Save counterexamples here, for `replay`
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Serialize, Deserialize)]
struct Counterexample {
    model_format: u32,
    model: Bounds,
    actions: Vec<Action>,
}

#[derive(Serialize)]
struct Checked {
    model: Bounds,
    states: usize,
    depth: usize,
    seconds: f64,
    result: &'static str,
    exit_code: u8,
    steps: Vec<String>,
    trace: Option<PathBuf>,
}

pub fn run(arguments: &Arguments) -> anyhow::Result<u8> {
    let models = select(arguments)?;
    interrupt::listen()?;
    let tell = |text: String| {
        if !arguments.json {
            say(&(text + "\n"));
        }
    };
    tell(format!("rules: {}\n", rules::ALL.join(", ")));
    tell(format!("{:<20} nodes    states depth seconds states/s  result", "model"));
    let mut all = Vec::new();
    for model in models {
        let checked = check(model, arguments)?;
        let Checked { model: Bounds { name, nodes, .. }, states, depth, seconds, result, steps, trace, .. } = &checked;
        let (rate, verb) = (*states as f64 / seconds, if trace.is_some() { "FAIL " } else { "" });
        tell(format!("{name:<20} {nodes:>5} {states:>9} {depth:>5} {seconds:>7.1} {rate:>8.0}  {verb}{result}"));
        if let Some(trace) = trace {
            tell(format!("{}\nreplay: {}", steps.join("\n"), sim_core::program::command_for("replay", trace)));
        }
        let was_interrupted = checked.result == INTERRUPTED;
        all.push(checked);
        if was_interrupted {
            break;
        }
    }
    if arguments.json {
        say_json(&serde_json::json!({ "rules": rules::ALL, "models": all }));
    }
    Ok(all.iter().map(|checked| checked.exit_code).filter(|&code| code > 0).min().unwrap_or(0))
}

fn select(Arguments { names, long, models, .. }: &Arguments) -> anyhow::Result<Vec<Bounds>> {
    let mut models = match models {
        None => Bounds::built_in(),
        Some(path) => serde_json::from_slice(Saved::read(path)?.json())
            .with_context(|| format!("{} is no list of models", path.display()))?,
    };
    let known: Vec<&str> = models.iter().map(|model| &*model.name).collect();
    for name in names {
        ensure!(known.contains(&&**name), "there is no model {name:?}: choose from {}", known.join(", "));
    }
    models.retain(|model| if names.is_empty() { *long || !model.long } else { names.contains(&model.name) });
    ensure!(!models.is_empty(), "no model is selected: name one, or add --long");
    models.iter().try_for_each(Bounds::validate).map(|()| models)
}

#[expect(clippy::disallowed_methods, reason = "waits for the checker's thread, outside of any universe")]
fn check(model: Bounds, arguments: &Arguments) -> anyhow::Result<Checked> {
    let clock = WallClock::start();
    // With one thread, the search is strictly breadth-first and repeatable.
    let checker = model
        .clone()
        .checker()
        .finish_when(HasDiscoveries::AnyFailures)
        .target_state_count(arguments.max_steps)
        .spawn_bfs();
    for waits in (1..).take_while(|_| !checker.is_done() && !interrupt::has_come()) {
        std::thread::sleep(Duration::from_millis(10));
        if waits % 1_000 == 0 {
            commands::note!(
                "{}: {} states up to depth {}",
                model.name,
                checker.unique_state_count(),
                checker.max_depth()
            );
        }
    }
    let was_interrupted = !checker.is_done();
    let (is_done, mut steps, mut trace) = (checker.state_count() < arguments.max_steps, Vec::new(), None);
    let (states, depth, seconds) = (checker.unique_state_count(), checker.max_depth(), clock.elapsed().as_secs_f64());
    let (result, exit_code) = match checker.discovery(SAFE) {
        Some(path) => {
            let found = Counterexample { model_format: FORMAT, model: model.clone(), actions: path.into_actions() };
            let path = trace.insert(arguments.failures.join(format!("model-{}.json", model.name)));
            files::write(path, &serde_json::to_vec(&found)?)?;
            (found.play(&mut steps)?.context("the counterexample does not repeat")?, 1)
        }
        None if was_interrupted => (INTERRUPTED, 6),
        None if !is_done => ("gave up: too many states", 6),
        None if checker.discovery(COMPLETE).is_none() => ("vacuous: no schedule has all events and commits them", 5),
        None => ("all rules hold", 0),
    };
    Ok(Checked { model, states, depth, seconds, result, exit_code, steps, trace })
}

impl Counterexample {
    /// Returns the broken rule, if there is one.
    fn play(&self, steps: &mut Vec<String>) -> anyhow::Result<Option<Rule>> {
        self.model.validate()?;
        let mut cluster = Cluster::new(&self.model);
        for (number, &action) in (1..).zip(&self.actions) {
            let mut possible = Vec::new();
            cluster.actions(&mut possible);
            let Some(next) = possible.contains(&action).then(|| cluster.after(action, &self.model)).flatten() else {
                steps.push(format!("{number:>4}  {action:?} cannot happen in this version"));
                break;
            };
            steps.push(format!("{number:>4}  {}", cluster.describe(action, &next)));
            cluster = next;
        }
        Ok(cluster.broken)
    }
}

/// Replays a counterexample. `None` if the file is something else.
pub fn replay(file: &Saved, json: bool) -> Option<anyhow::Result<u8>> {
    let content: serde_json::Value = serde_json::from_slice(file.json()).ok()?;
    let format = content.get("model_format")?;
    let replay = || {
        ensure!(
            format == FORMAT,
            "it has format {format}, but this version reads format {FORMAT}: use a newer version"
        );
        let mut steps = Vec::new();
        let broken = Counterexample::deserialize(&content)?.play(&mut steps)?;
        if json {
            say_json(&serde_json::json!({ "steps": steps, "broken": broken }));
        } else {
            say(&format!("{}\n{}\n", steps.join("\n"), broken.map_or("PASS".into(), |rule| format!("FAIL {rule}"))));
        }
        Ok(u8::from(broken.is_some()))
    };
    Some(replay().with_context(|| format!("cannot replay {}", file.path().display())))
}
