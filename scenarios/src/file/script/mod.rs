//! Scripts in the language of pgbench: SQL with variables, and commands that begin with a backslash.
//!
//! A script becomes a flat list of [`Command`]s, in which `\if` jumps ahead. There are no loops, so each command runs at most
//! once. The language is described in PostgreSQL's manual, under "pgbench", "Custom Scripts". `\assert` and `\rare` are additions.

mod check;
mod expression;
mod functions;
mod sql;
mod value;

use std::collections::BTreeSet;
use std::ops::Range;

use engine::sql::client::is_empty;

pub use self::check::is_write;
pub(crate) use self::check::{WRITES, check_sql, check_variables};
pub(crate) use self::expression::{Expression, is_name};
pub(crate) use self::functions::DEFAULT_SEED;
pub(crate) use self::sql::substitute;
pub(crate) use self::value::{Value, Variables};
use crate::file::places::first_word;
use sim_core::file::Flaw;

/// The longest script, in bytes. Finding the end of a statement can take time that is quadratic in its length.
const MAX_BYTES: usize = 64 << 10;

const COMMANDS: [&str; 10] = ["set", "sleep", "if", "elif", "else", "endif", "gset", "aset", "assert", "rare"];

#[derive(Debug)]
pub(crate) struct Script {
    /// Each with its bytes in the text.
    pub commands: Vec<(Command, Range<usize>)>,
    /// How many calls of random functions the script has.
    pub randoms: usize,
    /// The indexes of the commands that a sweep may miss.
    pub rare: BTreeSet<usize>,
    /// Those of the statements that are meant to change rows.
    pub writes: BTreeSet<usize>,
}

#[derive(Debug)]
pub(crate) enum Command {
    Sql(String, Option<Capture>),
    Set(String, Expression),
    /// With the microseconds of its unit.
    Sleep(Expression, u64),
    /// Goes on with the command at this index, unless the condition holds.
    Unless(Expression, usize),
    Jump(usize),
    Assert(Expression),
    /// Does nothing. It begins a branch of an `\if`, so that the account can tell whether that was taken.
    Branch,
    /// Does nothing. The rest of its branch, or of the script, is rare.
    Rare,
}

/// Makes variables of the columns of a result.
#[derive(Debug)]
pub(crate) struct Capture {
    pub prefix: String,
    /// `\aset` takes the last row of each statement. `\gset` needs exactly one row of the last statement.
    pub takes_all: bool,
}

/// An `\if` whose `\endif` has not come yet.
struct Open {
    at: usize,
    /// The index of the last condition. `None` after `\else`.
    condition: Option<usize>,
    /// The indexes of the jumps from the ends of its branches.
    exits: Vec<usize>,
    /// The index of the start of its present branch.
    branch: usize,
}

impl Script {
    pub fn parse(text: &str) -> Result<Self, Flaw> {
        if text.len() > MAX_BYTES {
            return Err(Flaw::new(0, "the script is longer than 64 KiB", "put its data into the setup"));
        }
        let (mut script, mut open) =
            (Self { commands: Vec::new(), randoms: 0, rare: BTreeSet::new(), writes: BTreeSet::new() }, Vec::new());
        let mut at = first_word(text);
        while at < text.len() {
            let end = if text[at..].starts_with('\\') && !text[at..].starts_with("\\;") {
                let end = end_of_command(text, at);
                script.add_command(&text[..end], at, &mut open)?;
                end
            } else {
                let sql = sql::take_statement(&text[at..]);
                let end = at + sql.len();
                if !is_empty(&sql) {
                    script.writes.extend(is_write(&sql).then_some(script.commands.len()));
                    script.commands.push((Command::Sql(sql.trim_end().to_owned(), None), at..end));
                }
                end
            };
            at = end + first_word(&text[end..]);
        }
        if let Some(Open { at, .. }) = open.pop() {
            return Err(Flaw::new(at, "this \\if has no end", "add a line with \\endif"));
        }
        if !script.commands.iter().any(|(command, _)| matches!(command, Command::Sql(..))) {
            return Err(Flaw::new(0, "the script has no SQL", "add a statement"));
        }
        script.mark_rare(None);
        Ok(script)
    }

    /// Adds the command that begins at the byte `at`, and ends with `text`.
    fn add_command(&mut self, text: &str, at: usize, open: &mut Vec<Open>) -> Result<(), Flaw> {
        let (name, after_name) = word(text, at + 1);
        let mut expression = |from| expression::parse(text, from, &mut self.randoms);
        let lower = name.to_lowercase();
        let command = match lower.as_str() {
            "set" => {
                let (variable, after) = word(text, after_name);
                if variable.is_empty() || variable.starts_with(|c: char| c.is_ascii_digit()) {
                    return Err(Flaw::new(after, "\\set needs the name of a variable", "write it like \\set n 1"));
                }
                Command::Set(variable.to_owned(), expression(after)?)
            }
            "sleep" => {
                let line = text[after_name..].find("--").map_or(text, |end| &text[..after_name + end]).trim_end();
                let lower = line.to_ascii_lowercase();
                let is_unit = |rest: &&str| rest.ends_with(|c: char| c.is_whitespace() || c.is_ascii_digit());
                let mut units = [("us", 1), ("ms", 1_000), ("s", 1_000_000)].into_iter();
                let unit =
                    units.find_map(|(unit, us)| Some((&line[..lower.strip_suffix(unit).filter(is_unit)?.len()], us)));
                let (line, us) = unit.unwrap_or((line, 1_000_000));
                Command::Sleep(expression::parse(line, after_name, &mut self.randoms)?, us)
            }
            "assert" => Command::Assert(expression(after_name)?),
            "rare" => check_end(text, after_name).map(|()| Command::Rare)?,
            "if" => {
                let (condition, next) = (expression(after_name)?, self.commands.len());
                open.push(Open { at, condition: Some(next), exits: Vec::new(), branch: next + 1 });
                self.commands.push((Command::Unless(condition, 0), at..text.len()));
                Command::Branch
            }
            "elif" => {
                let condition = expression(after_name)?;
                let open = self.end_branch(open, at)?;
                (open.condition, open.branch) = (Some(self.commands.len()), self.commands.len() + 1);
                self.commands.push((Command::Unless(condition, 0), at..text.len()));
                Command::Branch
            }
            "else" => {
                check_end(text, after_name)?;
                let open = self.end_branch(open, at)?;
                open.branch = self.commands.len();
                Command::Branch
            }
            "endif" => {
                let Open { condition, exits, branch, .. } = open.pop().ok_or_else(|| without_if(at))?;
                self.mark_rare(Some(branch));
                condition.into_iter().chain(exits).for_each(|jump| self.land(jump));
                return check_end(text, after_name);
            }
            "gset" | "aset" => {
                let Some((Command::Sql(_, capture @ None), _)) = self.commands.last_mut() else {
                    return Err(Flaw::new(
                        at,
                        format!("\\{name} follows no statement"),
                        "put it at the end of a query",
                    ));
                };
                let (prefix, after) = word(text, after_name);
                *capture = Some(Capture { prefix: prefix.to_owned(), takes_all: lower == "aset" });
                return check_end(text, after);
            }
            "shell" | "setshell" => {
                let message = format!("\\{name} is not supported, because a run must repeat exactly");
                return Err(Flaw::new(at, message, "compute the value with \\set or with a query and \\gset"));
            }
            "startpipeline" | "syncpipeline" | "endpipeline" => {
                return Err(Flaw::new(at, "pipelines are not supported", "join the statements with \\; instead"));
            }
            _ => return Err(Flaw::unknown(at, "command", name, COMMANDS)),
        };
        self.commands.push((command, at..text.len()));
        Ok(())
    }

    /// Ends a branch of the innermost `\if` at an `\elif` or an `\else`.
    fn end_branch<'a>(&mut self, open: &'a mut [Open], at: usize) -> Result<&'a mut Open, Flaw> {
        let open = open.last_mut().ok_or_else(|| without_if(at))?;
        let late = || Flaw::new(at, "this branch follows \\else", "make \\else the last branch");
        let condition = open.condition.take().ok_or_else(late)?;
        self.mark_rare(Some(open.branch));
        open.exits.push(self.commands.len());
        self.commands.push((Command::Jump(0), at..at));
        self.land(condition);
        Ok(open)
    }

    /// Marks what follows a `\rare` in the branch that has just ended, or in the whole script. A branch that begins with it is rare
    /// itself. Those of inner branches are marked already.
    fn mark_rare(&mut self, branch: Option<usize>) {
        let is_own = |index: &usize| matches!(self.commands[*index].0, Command::Rare) && !self.rare.contains(index);
        if let Some(first) = (branch.unwrap_or(0)..self.commands.len()).find(is_own) {
            self.rare.extend((first..self.commands.len()).chain(branch.filter(|branch| branch + 1 == first)));
        }
    }

    /// Lets the jump at this index go to the next command that is added.
    fn land(&mut self, jump: usize) {
        let next = self.commands.len();
        let (Command::Unless(_, to) | Command::Jump(to)) = &mut self.commands[jump].0 else {
            unreachable!("only jumps are open")
        };
        *to = next;
    }

    /// Turns the seeds of random functions into their values, as far as these are known before the script runs.
    /// Returns for each of them how many values it can have, if that is known.
    pub fn settle(&self, mut variables: Variables, randoms: &mut [i64]) -> Vec<Option<u64>> {
        let mut ranges = vec![None; randoms.len()];
        for (command, _) in &self.commands {
            if let Command::Set(name, expression) = command {
                expression.visit(&mut |part| {
                    if let Expression::Random(_, number, bounds) = part {
                        let mut bound = |side: usize| bounds[side].evaluate(&variables, randoms).ok()?.int().ok();
                        ranges[*number] =
                            bound(0).zip(bound(1)).map(|(low, high)| high.abs_diff(low).saturating_add(1));
                    }
                });
                match expression.evaluate(&variables, randoms) {
                    Ok(value) => variables.insert(name.clone(), value),
                    // It depends on a result of the database. The client reports an error that remains.
                    Err(_) => variables.remove(name),
                };
            }
        }
        ranges
    }
}

fn without_if(at: usize) -> Flaw {
    Flaw::new(at, "no \\if is open here", "remove this line, or add an \\if before it")
}

/// The end of the line, unless a backslash continues it.
fn end_of_command(text: &str, at: usize) -> usize {
    let mut ends = text[at..].match_indices('\n').map(|(end, _)| at + end);
    ends.find(|&end| !text[at + 1..end].trim_end().ends_with('\\')).unwrap_or(text.len())
}

/// The next name from the byte `at` on, which may be empty, and its end.
fn word(text: &str, at: usize) -> (&str, usize) {
    let rest = text[at..].trim_start();
    let name = &rest[..rest.find(|c| !is_name(c)).unwrap_or(rest.len())];
    (name, text.len() - rest.len() + name.len())
}

fn check_end(text: &str, at: usize) -> Result<(), Flaw> {
    let rest = text[at..].trim_start();
    if rest.is_empty() || rest.starts_with("--") {
        return Ok(());
    }
    Err(Flaw::new(text.len() - rest.len(), "a command ends with its line", "remove this, or move it to the next line"))
}
