//! Makes a program with a mismatch smaller, while it has a mismatch with the same symptom.
//!
//! It removes steps, gives the steps of one session to another, and replaces what a rule has drawn by the rule's simplest template.

use anyhow::Result;

use super::pair::{End, Mismatch, Pair};
use sql_programs::grammar::Expansion;
use sql_programs::{Kind, Program, SESSIONS};

struct Shrinker<'a> {
    pair: &'a mut Pair,
    program: Program,
    mismatch: Mismatch,
}

pub async fn shrink(
    pair: &mut Pair,
    program: Program,
    mismatch: Mismatch,
    drawn: &[Expansion],
) -> Result<(Program, Mismatch)> {
    // Each attempt would wait for as long as the first run did.
    if mismatch.kind == Kind::Endless {
        return Ok((program, mismatch));
    }
    let mut shrinker = Shrinker { pair, program, mismatch };
    loop {
        let before = shrinker.program.clone();
        shrinker.remove_steps().await?;
        shrinker.merge_sessions().await?;
        shrinker.simplify(drawn).await?;
        if shrinker.program == before {
            return Ok((shrinker.program, shrinker.mismatch));
        }
    }
}

impl Shrinker<'_> {
    /// Keeps the changed program if it still has the mismatch, and says so.
    async fn attempt(&mut self, change: impl FnOnce(&mut Program)) -> Result<bool> {
        let mut candidate = self.program.clone();
        change(&mut candidate);
        if candidate == self.program {
            return Ok(false);
        }
        let run = self.pair.play(&candidate).await?;
        let End::Mismatch(mismatch) = run.end else { return Ok(false) };
        if mismatch.symptom() != self.mismatch.symptom() {
            return Ok(false);
        }
        candidate.0.truncate(run.steps.len());
        (self.program, self.mismatch) = (candidate, *mismatch);
        Ok(true)
    }

    /// From the end, because later steps need earlier ones.
    async fn remove_steps(&mut self) -> Result<()> {
        for size in [8, 3, 1] {
            let mut end = self.program.0.len() - 1;
            while end >= size {
                self.attempt(|program| drop(program.0.drain(end - size..end))).await?;
                end = (end - size).min(self.program.0.len() - 1);
            }
        }
        Ok(())
    }

    async fn merge_sessions(&mut self) -> Result<()> {
        for (from, to) in (1..SESSIONS).flat_map(|from| (0..from).map(move |to| (from, to))) {
            self.attempt(|program| {
                program.0.iter_mut().filter(|step| step.session == from).for_each(|step| step.session = to);
            })
            .await?;
        }
        Ok(())
    }

    /// The outer expansions come first. Numbers stay, because their text occurs in too many places.
    async fn simplify(&mut self, drawn: &[Expansion]) -> Result<()> {
        for Expansion { sql, simplest, .. } in drawn.iter().rev() {
            let Some(simplest) = simplest.as_ref().filter(|simplest| simplest.len() < sql.len()) else { continue };
            for at in (0..self.program.0.len()).rev() {
                self.attempt(|program| {
                    if let Some(step) = program.0.get_mut(at) {
                        step.text = step.text.replacen(sql, simplest, 1);
                    }
                })
                .await?;
            }
        }
        Ok(())
    }
}
