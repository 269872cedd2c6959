//! Draws the operations of a run.
//!
//! Independent steps seldom race with each other, and seldom find anything in a cache. So a run has *phases*, in each of which all
//! clients use the same few ingredients. Operations come in bursts, and a step often repeats a recent one, or one that a rollback
//! has just undone. Half of the phases are *narrow*: they use only two variants of each ingredient, so that these meet again and again.

use std::collections::BTreeSet;

use super::ingredients::{Generators, Kind, Place, Step};
use super::work::{Beginning, Choices, Ending, Level, Operation};
use sim_hardware::draw::{Dice, Draw};

/// The mean number of operations in a phase.
const PHASE_OPERATIONS: u8 = 25;

/// So many of the latest steps can be repeated.
const RECENT_STEPS: u8 = 16;

/// A narrow phase draws so often to get one of its variants.
const DRAWS_FOR_VARIANT: usize = 16;

/// A step of `large` costs as much as dozens of others. Without a bound in each window, a run can take ten times the usual time.
const MAX_LARGE_STEPS: usize = 7;
const WINDOW_STEPS: usize = 150;

pub fn operations(ingredients: &BTreeSet<Kind>, count: u32, random: &mut impl Draw) -> Vec<Operation> {
    let kinds: Vec<Kind> = ingredients.iter().flat_map(|kind| vec![*kind; kind.weight()]).collect();
    let mut next_choices = || Choices(Dice::of([random.draw(), 0, 0, 0]));
    let phase = Phase::draw(&kinds, &mut next_choices());
    let mut drawer = Drawer { phase, generators: Generators::default(), earlier: Vec::new() };
    let draw = |_| {
        let choices = &mut next_choices();
        if choices.below(PHASE_OPERATIONS) == 0 {
            drawer.phase = Phase::draw(&kinds, choices);
        }
        drawer.operation(choices)
    };
    (0..count).map(draw).collect()
}

struct Phase {
    /// An ingredient that is here twice is drawn twice as often.
    kinds: Vec<Kind>,
    levels: [Level; 2],
    /// The steps that only read or append.
    plain_percent: u8,
    /// The operations that are due together with the one before.
    burst_percent: u8,
    /// In a narrow phase, a step of each variant so far.
    variants: Option<Vec<Step>>,
}

impl Phase {
    fn draw(kinds: &[Kind], choices: &mut Choices) -> Self {
        Self {
            kinds: (0..choices.choose(&[1, 2, 2, 3, 3, 8])).map(|_| choices.choose(kinds)).collect(),
            levels: [(); 2].map(|()| choices.choose(&Level::ALL)),
            plain_percent: choices.choose(&[15, 35, 35, 60]),
            burst_percent: choices.choose(&[0, 50, 75]),
            variants: choices.percent(50).then(Vec::new),
        }
    }

    fn step(&mut self, generators: &mut Generators, choices: &mut Choices) -> Step {
        let kind = choices.choose(&self.kinds);
        let mut step = kind.draw(generators, choices);
        let Some(variants) = &mut self.variants else { return step };
        for _ in 0..DRAWS_FOR_VARIANT {
            if variants.iter().any(|known| known.has_variant_of(&step)) {
                break;
            }
            if variants.iter().filter(|known| known.kind() == kind).count() < 2 {
                variants.push(step.clone());
                break;
            }
            step = kind.draw(generators, choices);
        }
        step
    }
}

struct Drawer {
    phase: Phase,
    generators: Generators,
    earlier: Vec<Step>,
}

impl Drawer {
    fn operation(&mut self, choices: &mut Choices) -> Operation {
        let client = choices.below(60);
        let pause_percent = if choices.percent(self.phase.burst_percent) { 0 } else { choices.below(200) };
        let ending = match choices.below(16) {
            0 => Ending::Rollback,
            1 => Ending::Disconnect,
            _ => Ending::Commit,
        };
        let mut steps = vec![self.step(choices)];
        let place = steps[0].place();
        if place == Place::Outside || place == Place::Anywhere && choices.percent(40) {
            return Operation { client, pause_percent, level: None, beginning: Beginning::Plain, steps, ending };
        }
        for _ in 0..choices.choose(&[0, 1, 1, 2, 3, 4, 7]) {
            steps.extend(Some(self.step(choices)).filter(|step| step.place() != Place::Outside));
        }
        while choices.percent(25) && steps.len() < 20 {
            add_savepoint(&mut steps, choices);
        }
        let level = Some(choices.choose(&self.phase.levels));
        let beginning = if choices.percent(30) { choices.choose(&Beginning::OTHERS) } else { Beginning::Plain };
        Operation { client, pause_percent, level, beginning, steps, ending }
    }

    fn step(&mut self, choices: &mut Choices) -> Step {
        let recent = self.earlier.iter().nth_back(choices.below(RECENT_STEPS).into());
        let step = match recent {
            Some(step) if choices.percent(25) => step.clone(),
            _ if choices.percent(self.phase.plain_percent) => Kind::Transactions.draw(&mut self.generators, choices),
            _ => self.phase.step(&mut self.generators, choices),
        };
        let is_large = |step: &Step| step.kind() == Kind::Large;
        let large_steps = self.earlier.iter().rev().take(WINDOW_STEPS).filter(|step| is_large(step)).count();
        if is_large(&step) && large_steps >= MAX_LARGE_STEPS {
            return Kind::Transactions.draw(&mut self.generators, choices);
        }
        self.earlier.push(step.clone());
        step
    }
}

/// Encloses some steps. Drawn as single steps, a savepoint and its end would seldom have anything between them.
fn add_savepoint(steps: &mut Vec<Step>, choices: &mut Choices) {
    let start = usize::from(choices.below(steps.len() as u8));
    let end = start + 1 + usize::from(choices.below((steps.len() - start) as u8));
    let [savepoint, its_end] = Step::savepoint(choices);
    let inner = steps[start..end].to_vec();
    let mut perhaps_again = || if choices.percent(30) { inner.clone() } else { Vec::new() };
    let enclosed = [perhaps_again(), vec![savepoint], inner.clone(), vec![its_end], perhaps_again()];
    steps.splice(start..end, enclosed.concat());
}
