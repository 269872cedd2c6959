//! Lets PostgreSQL judge the [programs](sql_programs) of one to three sessions.
//!
//! Both servers get each step in turn. The first step that they answer differently ends the program. Either one of the [`rules`] explains
//! the difference, or it is a mismatch. [Some mismatches](triage) are [shrunk](shrink) to scripts. [`secrets`] and [`growth`]
//! play other programs with the same means.

mod case;
pub mod growth;
mod host;
mod pair;
mod rules;
pub mod secrets;
mod shrink;
mod summary;
mod triage;

use std::io::Write;
use std::ops::Range;
use std::path::Path;

use anyhow::{Context, Result};
use commands::Progress;

use pair::End;
pub use pair::Pair;
use sql_programs::grammar::Grammar;
use sql_programs::{Program, TEMPLATES, letter};
use summary::Summary;
use triage::Finding;

/// Plays the programs with these numbers, prints a summary, and returns the exit code.
pub async fn search(orrery: &str, postgres: &str, seed: u64, numbers: Range<u64>, json: bool) -> Result<u8> {
    let (mut pair, grammar) = (Pair::connect(orrery, postgres).await?, Grammar::load(TEMPLATES));
    let mut summary = Summary::new(&grammar, seed);
    let progress = Progress::new(numbers.end - numbers.start, "programs", None);
    let play_all = async {
        for number in numbers {
            let (program, drawn) = Program::draw(&grammar, seed, number);
            let run = pair.play(&program).await.with_context(|| format!("--programs {number}..{}", number + 1))?;
            summary.count(number, &run, &drawn.expansions);
            while let Some(mut finding) = summary.take_next_example() {
                // A server may not survive the shrinking.
                let shrunk = shrink(&mut pair, &mut finding, &grammar, seed).await;
                summary.keep(finding);
                shrunk?;
            }
            progress.advance(1);
        }
        pair.clean().await
    };
    // The mismatches so far matter even if a server has crashed.
    let ended = play_all.await;
    drop(progress);
    writeln!(std::io::stdout(), "{}", if json { summary.json().to_string() } else { summary.to_string() })?;
    ended.map(|()| summary.exit_code())
}

async fn shrink(pair: &mut Pair, finding: &mut Finding, grammar: &Grammar, seed: u64) -> Result<()> {
    let Finding { number, program, mismatch } = finding.clone();
    let (_, drawn) = Program::draw(grammar, seed, number);
    let shrunk = shrink::shrink(pair, program, mismatch, &drawn.expansions).await;
    (finding.program, finding.mismatch) =
        shrunk.with_context(|| format!("shrinking --programs {number}..{}", number + 1))?;
    Ok(())
}

/// Plays one script, prints the answers, and returns the exit code.
pub async fn play_script(orrery: &str, postgres: &str, path: &Path) -> Result<u8> {
    let program = Program::parse(&commands::files::read_text(path)?).with_context(|| path.display().to_string())?;
    let mut pair = Pair::connect(orrery, postgres).await?;
    let run = pair.play(&program).await?;
    pair.clean().await?;
    let mut out = std::io::stdout().lock();
    for played in &run.steps {
        writeln!(out, "{}: {}", letter(played.step.session), played.step.text)?;
        for (session, [orrery, postgres]) in played.answers() {
            if orrery == postgres {
                writeln!(out, "    {}: {orrery}", letter(session))?;
            } else {
                writeln!(out, "    {0}, Orrery:     {orrery}\n    {0}, PostgreSQL: {postgres}", letter(session))?;
            }
        }
    }
    for rule in &run.rules {
        writeln!(out, "tolerated by the rule {}: {}", rule.name, rule.reason)?;
    }
    match &run.end {
        End::Mismatch(mismatch) => writeln!(out, "mismatch: {}", mismatch.kind)?,
        End::Tolerated => writeln!(out, "{} of {} steps were played", run.steps.len(), program.0.len())?,
        End::Complete => writeln!(out, "no mismatch")?,
    }
    Ok(u8::from(matches!(run.end, End::Mismatch(_))))
}
