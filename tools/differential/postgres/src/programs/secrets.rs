//! Checks that secrets stay secret: two databases that differ only in what a role may not see must give that role the same answers.
//!
//! This is *noninterference*, and needs no model of privileges. A program of `secrets.txt` is played twice, with different secrets.
//! All that the guest gets is compared, down to the details of errors, also for reads of the past.
//!
//! PostgreSQL plays both variants too. If its guest can tell them apart, the program hides nothing, or uses a channel that PostgreSQL
//! also has, such as a function in the condition of a view. Such a program is only counted.

use std::io::Write;
use std::ops::Range;

use anyhow::{Context, Result};
use commands::Progress;
use serde_json::json;

use super::host::{Server, connect_both};
use sql_programs::grammar::Grammar;
use sql_programs::{Action, Answer, Program, Step};

const TEMPLATES: &str = include_str!("secrets.txt");

/// The values for `~1` and `~2`. The conditions of the guest tell them apart by equality, by size and by their order.
const VARIANTS: [[&str; 2]; 2] = [["111", "120"], ["300", "240"]];

const OWNER: usize = 0;
const GUEST: usize = 1;

/// A search is vacuous if a smaller percentage of its programs is judged.
const LEAST_PERCENT: u64 = 10;

/// Further leaks are only counted.
const EXAMPLES: usize = 20;

/// The answer to each step, from the session that has sent it.
type Transcript = Vec<Answer>;

enum Verdict {
    /// The guest of PostgreSQL learns a secret.
    Open,
    /// A step of the owner waits, or fails on only one server.
    NotHidden,
    /// With the number of the guest's attempts that have returned rows.
    Kept(u64),
    Leak(Box<Leak>),
}

struct Leak {
    step: usize,
    answers: [Answer; 2],
}

fn with_secrets(program: &Program, [first, second]: [&str; 2]) -> Program {
    let fill = |step: &Step| Step { text: step.text.replace("~1", first).replace("~2", second), ..*step };
    Program(program.0.iter().map(fill).collect())
}

async fn play(server: &mut Server, program: &Program, secrets: [&str; 2]) -> Result<Transcript> {
    server.reset().await?;
    let mut transcript = Vec::new();
    for step in with_secrets(program, secrets).0 {
        transcript.push(std::mem::take(&mut server.play(&step).await.context(step.text)?[step.session]));
    }
    Ok(transcript)
}

/// The steps in which the guest gets different answers.
fn differing<'a>(program: &'a Program, one: &'a Transcript, other: &'a Transcript) -> impl Iterator<Item = usize> {
    (0..program.0.len()).filter(|&at| program.0[at].session == GUEST && one[at] != other[at])
}

fn has_succeeded(answer: &Answer) -> bool {
    answer.reply().is_some_and(|reply| reply.error.is_none())
}

async fn judge([orrery, postgres]: &mut [Server; 2], program: &Program) -> Result<Verdict> {
    let theirs = play(postgres, program, VARIANTS[0]).await.context("PostgreSQL")?;
    if differing(program, &theirs, &play(postgres, program, VARIANTS[1]).await.context("PostgreSQL")?).next().is_some()
    {
        return Ok(Verdict::Open);
    }
    let mut ours = async |variant: usize| play(orrery, program, VARIANTS[variant]).await.context("Orrery");
    let first = ours(0).await?;
    let of = |session| (0..program.0.len()).filter(move |&at| program.0[at].session == session);
    // In PostgreSQL, a change that waits for the guest hides nothing either, so its answers prove nothing.
    let goes_otherwise =
        |at: usize| theirs[at].reply().is_none() || has_succeeded(&theirs[at]) != has_succeeded(&first[at]);
    // Only Orrery has positions.
    if of(OWNER).filter(|&at| !matches!(program.0[at].action(), Ok(Action::KeepPast(_)))).any(goes_otherwise) {
        return Ok(Verdict::NotHidden);
    }
    let second = ours(1).await?;
    let mut suspects: Vec<usize> = differing(program, &first, &second).collect();
    // Positions and times differ in any case.
    if !suspects.is_empty() {
        let again = ours(0).await?;
        suspects.retain(|&at| again[at] == first[at]);
    }
    if let Some(&step) = suspects.first() {
        return Ok(Verdict::Leak(Box::new(Leak { step, answers: [first[step].clone(), second[step].clone()] })));
    }
    let hidden = of(OWNER).next_back().unwrap_or_default();
    let has_rows = |&at: &usize| at > hidden && first[at].reply().is_some_and(|reply| reply.row().is_some());
    Ok(Verdict::Kept(of(GUEST).filter(has_rows).count() as u64))
}

/// Plays the programs with these numbers, prints a summary, and returns the exit code.
pub async fn search(orrery: &str, postgres: &str, seed: u64, numbers: Range<u64>, json: bool) -> Result<u8> {
    let (mut servers, grammar) = (connect_both(orrery, postgres).await?, Grammar::load(TEMPLATES));
    let programs = numbers.end - numbers.start;
    let progress = Progress::new(programs, "programs", None);
    let (mut open, mut not_hidden, mut kept, mut answered, mut leaks, mut examples) = (0, 0, 0, 0, 0, Vec::new());
    for number in numbers {
        let (mut program, _) = Program::draw(&grammar, seed, number);
        match judge(&mut servers, &program).await.with_context(|| format!("--secrets {number}..{}", number + 1))? {
            Verdict::Open => open += 1,
            Verdict::NotHidden => not_hidden += 1,
            Verdict::Kept(attempts) => (kept, answered) = (kept + 1, answered + attempts),
            Verdict::Leak(leak) => {
                leaks += 1;
                program.0.truncate(leak.step + 1);
                examples.extend((examples.len() < EXAMPLES).then_some((
                    number,
                    with_secrets(&program, VARIANTS[0]),
                    leak.answers,
                )));
            }
        }
        progress.advance(1);
    }
    drop(progress);
    for server in &mut servers {
        server.clean().await?;
    }
    let mut out = std::io::stdout().lock();
    if json {
        let examples = examples.iter().map(|(number, program, answers)| {
            json!({ "program": number, "script": program.to_string(), "answers": answers.each_ref().map(Answer::to_string) })
        });
        let summary = json!({
            "programs": programs, "open_in_postgres": open, "not_hidden": not_hidden, "kept": kept, "attempts_with_rows": answered,
            "leaks": leaks, "examples": examples.collect::<Vec<_>>(),
        });
        writeln!(out, "{summary}")?;
    } else {
        for (number, program, answers) in &examples {
            write!(out, "-- a leak (--seed {seed} --secrets {number}..{})\n{program}", number + 1)?;
            for ([first, second], answer) in VARIANTS.iter().zip(answers) {
                writeln!(out, "--   with the secrets {first} and {second}: {answer}")?;
            }
            writeln!(out)?;
        }
        writeln!(out, "{programs} programs")?;
        writeln!(out, "{open:>8}  not judged: PostgreSQL's guest learns a secret too")?;
        writeln!(out, "{not_hidden:>8}  not judged: the owner's change waits, or fails on only one server")?;
        writeln!(out, "{kept:>8}  keep their secrets, in which {answered} attempts of the guest return rows")?;
        writeln!(out, "{leaks:>8}  leak")?;
    }
    Ok(match leaks {
        0 if 100 * kept >= LEAST_PERCENT * programs && answered > 0 => 0,
        0 => 5,
        _ => 1,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn programs_use_each_rule_and_leave_no_hole() {
        let grammar = Grammar::load(TEMPLATES);
        let mut unused: BTreeSet<_> = grammar.rules().collect();
        for number in 0..300 {
            let (program, drawn) = Program::draw(&grammar, 0, number);
            assert!(!program.to_string().contains(['@', '{']), "{program}");
            unused.retain(|rule| drawn.expansions.iter().all(|expansion| expansion.rule != *rule));
        }
        assert_eq!(unused, BTreeSet::new());
    }
}
