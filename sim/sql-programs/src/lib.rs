//! SQL programs of one to three sessions: draws them, plays them on a server, and compares the answers of two servers.
//!
//! A program defines code in views, triggers, policies and the like, changes what that code refers to, and runs statements as several
//! roles. `programs.txt` draws it by combination, and lists no cases. `sizes.txt` adds programs with a size.
//!
//! No model says what the answers must be. The judge is a second server: PostgreSQL for `differential-postgres`, and a plain Orrery for
//! the simulator's system `twins`. This crate does no I/O, and reaches a server through a [`Host`].

mod difference;
pub mod grammar;
mod script;
mod server;
mod sized;
mod wire;

pub use difference::{Kind, differences, own, raised};
pub use script::{Action, Program, SESSIONS, Step, letter};
pub use server::{Answer, Answers, Host, PRELUDE, Server};
pub use sized::{SIZED_TEMPLATES, SizedProgram};
pub use wire::{Reply, Report, Wire};

pub const TEMPLATES: &str = include_str!("programs.txt");

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("there is no session {0}: take a, b or c")]
    UnknownSession(String),
    #[error(
        "\\{0} is no message: write \\parse NAME SQL, \\bind PORTAL NAME VALUES, \\execute PORTAL ROWS, or \\describe, \
         \\describe-portal, \\close or \\close-portal with a name"
    )]
    UnknownMessage(String),
    #[error("the connection has failed: {0}")]
    Connection(#[from] std::io::Error),
    #[error("the server has closed the connection, after: {0}")]
    Closed(Box<Reply>),
    #[error("the server has sent a message of COPY or of a login, which programs do not have")]
    UnexpectedMessage,
    #[error("no answer to {0}")]
    NoAnswer(String),
    /// A statement that is not part of the program has failed.
    #[error("{sql}: {reply}")]
    Refused { sql: String, reply: Box<Reply> },
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::grammar::Grammar;
    use super::*;

    #[test]
    fn programs_use_each_rule_and_leave_no_hole() {
        let grammar = Grammar::load(SIZED_TEMPLATES);
        let mut unused: BTreeSet<_> = grammar.rules().collect();
        for number in 0..300 {
            let (plain, drawn) = Program::draw(&grammar, 0, number);
            let (sized, drawn_sized) = SizedProgram::draw(&grammar, "sized", 0, number);
            let (_, drawn_bulky) = SizedProgram::draw(&grammar, "bulky", 0, number);
            for program in [plain, sized.setup(100), sized.work(100)] {
                let script = program.to_string();
                assert!(!script.contains(['@', '~']) && !script.contains("%TABLE"), "{script}");
                assert_eq!(Program::parse(&script).unwrap(), program);
            }
            for expansion in [drawn, drawn_sized, drawn_bulky].iter().flat_map(|drawn| &drawn.expansions) {
                unused.remove(expansion.rule);
            }
        }
        assert_eq!(unused, BTreeSet::new());
    }
}
