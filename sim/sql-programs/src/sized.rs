//! Programs that can be played at any size, such as a number of rows, locks or roles.

use crate::grammar::{Generator, Grammar, Statement, statements};
use crate::script::{Program, Step};

pub const SIZED_TEMPLATES: &str = concat!(include_str!("programs.txt"), include_str!("sizes.txt"));

/// The step that divides a drawn program.
const MEASURE: &str = "measure";

/// Its steps have `~n` where the size belongs.
pub struct SizedProgram {
    setup: Program,
    work: Program,
}

impl SizedProgram {
    /// `grammar` is that of [`SIZED_TEMPLATES`], and `rule` is `sized` or `bulky`.
    pub fn draw<'g>(grammar: &'g Grammar, rule: &str, seed: u64, number: u64) -> (Self, Statement<'g>) {
        let drawn = Generator::new(grammar, seed, number).with_habits().statement(rule);
        let all = Program::of_statements(statements(&drawn.whole.sql).iter().map(String::as_str));
        let Program(mut setup) = all.expect("the templates have only valid steps");
        let at = setup.iter().position(|step| step.text == MEASURE).expect("each sized program has two parts");
        let work = setup.drain(at..).skip(1).collect();
        (Self { setup: Program(setup), work: Program(work) }, drawn)
    }

    /// Builds the database.
    pub fn setup(&self, size: u32) -> Program {
        with_size(&self.setup, size)
    }

    /// Uses the database. It rolls its writes back, so it can be played again and again.
    pub fn work(&self, size: u32) -> Program {
        with_size(&self.work, size)
    }
}

fn with_size(program: &Program, size: u32) -> Program {
    let fill = |step: &Step| Step { text: step.text.replace("~n", &size.to_string()), ..*step };
    Program(program.0.iter().map(fill).collect())
}
