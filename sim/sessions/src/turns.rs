//! Lets a dialogue shrink turn by turn.
//!
//! A *turn* is one round of a dialogue's loop, such as a statement or a transaction. It draws what the client says from the dice and
//! from the present state of the model. So a dialogue is still a legal one if some turns are left out, and the model still knows each
//! answer. But the later turns would get other numbers from the dice. Therefore a shrunk dialogue stores where in the numbers each of
//! its turns begins.

use std::cell::RefCell;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use sim_core::shrink::Shrinker;
use sim_hardware::draw::{Dice, Draw as _};

use crate::{Scenario, Sessions};

/// No turn begins later in the numbers of its dice.
const MOST_DRAWS: u32 = 10_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Turn {
    /// From 0.
    number: u32,
    /// How many numbers the whole dialogue had drawn before it.
    draws: u32,
}

thread_local! {
    /// While a run is surveyed: the turns of its latest dialogue.
    static SURVEY: RefCell<Option<Vec<Turn>>> = const { RefCell::new(None) };
}

pub struct Turns {
    /// `None` keeps all.
    kept: Option<Vec<Turn>>,
    next: u32,
    /// The dice of the dialogue after so many draws.
    dice: Dice,
    draws: u32,
}

impl Turns {
    pub fn new(dice: Dice, kept: Option<Vec<Turn>>) -> Self {
        SURVEY.with_borrow_mut(|turns| turns.as_mut().map(Vec::clear));
        Self { kept, next: 0, dice, draws: 0 }
    }

    /// Sets the dice for the next turn, unless that is left out.
    pub fn skips_next(&mut self, dice: &mut Dice) -> bool {
        let number = self.next;
        self.next += 1;
        let Some(kept) = &self.kept else {
            if SURVEY.with_borrow(Option::is_some) {
                let upcoming = dice.clone().draw();
                self.advance_until(|own| own.dice.clone().draw() == upcoming);
                SURVEY.with_borrow_mut(|turns| {
                    turns.as_mut().map(|turns| turns.push(Turn { number, draws: self.draws }))
                });
            }
            return false;
        };
        let Some(&Turn { draws, .. }) = kept.iter().find(|turn| turn.number == number) else { return true };
        self.advance_until(|own| own.draws >= draws);
        dice.clone_from(&self.dice);
        false
    }

    fn advance_until(&mut self, is_there: impl Fn(&Self) -> bool) {
        while !is_there(self) && self.draws < MOST_DRAWS {
            self.dice.draw();
            self.draws += 1;
        }
    }
}

/// A pass of shrinking. It removes turns of the last dialogue, which is the one that fails.
pub fn shrink(shrinker: &mut Shrinker<'_, Sessions>) {
    let turns = |scenario: &Scenario| scenario.operations().last().and_then(|last| last.turns.clone());
    let with = |scenario: &Scenario, turns| {
        let mut scenario = crate::transcript::erased(scenario);
        let last = scenario.lives.iter_mut().flat_map(|life| &mut life.operations).last();
        last.into_iter().zip([turns]).for_each(|(last, turns)| last.turns = Some(turns));
        scenario
    };
    if turns(shrinker.best()).is_none() && shrinker.may_play() && !shrinker.out_of_time() {
        shrinker.adopt(vec![with(shrinker.best(), survey(shrinker.best()))]);
    }
    if let Some(all) = turns(shrinker.best()) {
        shrinker.reduce(|_| all.clone(), with);
    }
}

/// Plays a scenario, and returns the turns of the dialogue in which it ends.
fn survey(scenario: &Scenario) -> Vec<Turn> {
    /// Sends the turns also if the run panics.
    struct Report(std::sync::mpsc::Sender<Vec<Turn>>);
    impl Drop for Report {
        fn drop(&mut self) {
            self.0.send(SURVEY.take().unwrap_or_default()).expect("the caller waits");
        }
    }
    let (sender, receiver) = std::sync::mpsc::channel();
    let hold = async move |machine: Rc<_>, scenario| {
        let _report = Report(sender);
        SURVEY.set(Some(Vec::new()));
        crate::run(&machine, scenario)
    };
    sim_core::machine::play(crate::SUBJECT, scenario, sim_core::Purpose::Verdict, hold);
    receiver.recv().expect("the run has ended")
}
