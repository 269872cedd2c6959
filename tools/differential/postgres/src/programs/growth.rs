//! Judges costs: the work of a statement may not grow much faster with its size than in PostgreSQL.
//!
//! A [sized program](SizedProgram) is played at the sizes 200, 2,000 and 20,000, for as long as that is quick. Its answers are compared
//! at each size, so a limit that no [rule](super::rules) names is a mismatch. Work is the CPU time of the server's processes, the least of
//! three rounds. Only its growth is compared, so a slower machine or build changes little. A step that looks bad at the last two sizes
//! is played again at three times the last size, and counts only if it grows too fast there too.

use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result};
use commands::Progress;
use nix::time::clock_getcpuclockid;
use nix::unistd::Pid;
use serde_json::json;
use sql_programs::grammar::Grammar;
use sql_programs::{Answer, Program, SIZED_TEMPLATES, SizedProgram};

use super::pair::{End, Mismatch, Pair, Run};

const SIZES: [u32; 3] = [200, 2_000, 20_000];
const ROUNDS: usize = 3;

/// A program gets a larger size only if one round and its setup have taken less on each server.
const QUICK: Duration = Duration::from_millis(150);

/// Less time than this says more about the machine than about the statement.
const NOISE: Duration = Duration::from_micros(100);

const LONGEST_REST_MS: u32 = 500;

/// By how much the growth must exceed PostgreSQL's, for ten times the size and then for three times. Quadratic work in place of linear
/// work gives 10 and 3.
const EXCESS: [f64; 2] = [3.0, 1.8];

/// Work that grows faster is harmless while it stays below this multiple of PostgreSQL's.
const HARMLESS: f64 = 3.0;

/// The CPU time of Orrery and of PostgreSQL.
type Work = [Duration; 2];

struct Measured {
    size: u32,
    /// Of each step of the work that both servers have answered alike.
    steps: Vec<Work>,
    is_quick: bool,
}

enum Finding {
    Mismatch(Box<Mismatch>),
    Growth([(u32, Work); 3]),
}

struct Judge {
    pair: Pair,
    orrery: Pid,
    tolerated: BTreeMap<&'static str, u64>,
    /// The steps whose growth was compared.
    compared: u64,
}

fn cpu_time(process: Pid) -> Result<Duration> {
    let time = clock_getcpuclockid(process).and_then(nix::time::ClockId::now);
    Ok(time
        .with_context(|| {
            format!("cannot read the CPU time of process {process}: both servers must run on this machine")
        })?
        .into())
}

/// How many times as fast Orrery's work has grown as PostgreSQL's.
fn excess(small: Work, large: Work) -> f64 {
    let growth = |side: usize| large[side].max(NOISE).div_duration_f64(small[side].max(NOISE));
    growth(0) / growth(1).max(1.0)
}

fn is_suspect(small: Work, large: Work) -> bool {
    excess(small, large) > EXCESS[0] && large[0] > large[1]
}

fn is_confirmed(large: Work, largest: Work) -> bool {
    let is_harmful = largest[0] > largest[1].max(NOISE).mul_f64(HARMLESS);
    // A fixed cost can make linear work seem to grow less.
    let is_linear = largest[1] > large[1].max(NOISE).mul_f64(1.3);
    let linear = [largest[0], largest[1].max(if is_linear { 3 * large[1] } else { Duration::ZERO })];
    is_harmful && excess(large, linear) > EXCESS[1]
}

/// The one tolerated growth, which `docs/database/limits.md` names: these statements look for dependent objects in the whole catalog.
fn reads_whole_catalog(statement: &str) -> bool {
    ["DROP FUNCTION", "DROP SEQUENCE", "DROP DOMAIN", "DROP ROLE", "DISCARD TEMP"]
        .iter()
        .any(|words| statement.starts_with(words))
}

impl Judge {
    fn clocks(&self) -> Result<Work> {
        let backends = self.pair.backends().map(|pid| cpu_time(Pid::from_raw(pid.parse()?)));
        Ok([cpu_time(self.orrery)?, backends.sum::<Result<_>>()?])
    }

    /// The clock of a process stands still while it runs, and a server can go on working after its answer.
    async fn clocks_at_rest(&self) -> Result<Work> {
        let mut last = self.clocks()?;
        for _ in 0..LONGEST_REST_MS {
            tokio::time::sleep(Duration::from_millis(1)).await;
            let before = std::mem::replace(&mut last, self.clocks()?);
            if last[0] < before[0] + NOISE {
                break;
            }
        }
        Ok(last)
    }

    /// Plays until a difference ends the run.
    async fn time(&mut self, run: &mut Run, program: &Program) -> Result<Vec<Work>> {
        let mut works = Vec::new();
        for step in &program.0 {
            let before = self.clocks()?;
            if !self.pair.go_on(run, step).await? {
                break;
            }
            let after = self.clocks_at_rest().await?;
            works.push([0, 1].map(|side| after[side].saturating_sub(before[side])));
            // To undo work belongs to that work. PostgreSQL leaves it to a later VACUUM.
            if let [.., undone, rollback] = &mut works[..]
                && step.text.starts_with("ROLLBACK")
            {
                *undone = [0, 1].map(|side| undone[side] + std::mem::take(&mut rollback[side]));
            }
        }
        Ok(works)
    }

    async fn measure(&mut self, program: &SizedProgram, size: u32) -> Result<(Measured, Run)> {
        let mut run = self.pair.begin().await?;
        let setup = self.time(&mut run, &program.setup(size)).await?;
        let mut steps = self.time(&mut run, &program.work(size)).await?;
        let total = |side: usize| setup.iter().chain(&steps).map(|work| work[side]).sum::<Duration>();
        let is_quick = total(0).max(total(1)) < QUICK;
        // A long step is far above the noise.
        let rounds = if steps.iter().flatten().all(|time| *time < QUICK) { ROUNDS } else { 1 };
        for _ in 1..rounds {
            for (least, work) in steps.iter_mut().zip(self.time(&mut run, &program.work(size)).await?) {
                *least = [0, 1].map(|side| least[side].min(work[side]));
            }
        }
        for rule in &run.rules {
            *self.tolerated.entry(rule.name).or_default() += 1;
        }
        Ok((Measured { size, steps, is_quick }, run))
    }

    /// Returns the first finding, with the program up to its step.
    async fn judge(&mut self, program: &SizedProgram) -> Result<Option<(Program, Finding)>> {
        let mut series: Vec<Measured> = Vec::new();
        let mut suspects = Vec::new();
        let mut next = Some(SIZES[0]);
        while let Some(size) = next {
            let (measured, run) = self.measure(program, size).await.with_context(|| format!("at the size {size}"))?;
            if let End::Mismatch(mismatch) = run.end {
                if mismatch.answers[1] == Answer::Endless {
                    *self.tolerated.entry("too-large-for-postgres").or_default() += 1;
                    return Ok(None);
                }
                let played = Program(run.steps.into_iter().map(|played| played.step).collect());
                return Ok(Some((played, Finding::Mismatch(mismatch))));
            }
            series.push(measured);
            next = match &series[..] {
                [.., small, large, largest] if !suspects.is_empty() => {
                    suspects
                        .retain(|&at| largest.steps.get(at).is_some_and(|work| is_confirmed(large.steps[at], *work)));
                    return Ok(suspects.first().map(|&at: &usize| {
                        let Program(mut steps) = program.setup(size);
                        steps.extend(program.work(size).0.into_iter().take(at + 1));
                        (Program(steps), Finding::Growth([small, large, largest].map(|it| (it.size, it.steps[at]))))
                    }));
                }
                [.., small, large] => {
                    let pairs = small.steps.iter().zip(&large.steps).enumerate();
                    self.compared += pairs.len() as u64;
                    suspects =
                        pairs.filter(|(_, (small, large))| is_suspect(**small, **large)).map(|(at, _)| at).collect();
                    let work = program.work(size).0;
                    let excused = suspects.extract_if(.., |at| reads_whole_catalog(&work[*at].text)).count();
                    *self.tolerated.entry("whole-catalog").or_default() += excused as u64;
                    let larger = SIZES.get(series.len()).filter(|_| large.is_quick).copied();
                    if suspects.is_empty() { larger } else { Some(3 * size) }
                }
                _ => Some(SIZES[1]),
            };
        }
        Ok(None)
    }
}

impl Finding {
    fn lines(&self) -> Vec<String> {
        match self {
            Self::Mismatch(mismatch) => {
                let [orrery, postgres] =
                    mismatch.answers.each_ref().map(|answer| format!("{:.400}", answer.to_string()));
                vec![mismatch.kind.to_string(), format!("Orrery:     {orrery}"), format!("PostgreSQL: {postgres}")]
            }
            Self::Growth(series) => {
                let line = |(size, [orrery, postgres]): &(u32, Work)| {
                    format!("at the size {size}: Orrery {orrery:.1?}, PostgreSQL {postgres:.1?}")
                };
                ["the work grows too fast".to_owned()].into_iter().chain(series.iter().map(line)).collect()
            }
        }
    }
}

/// Plays the programs with these numbers, prints a summary, and returns the exit code.
pub async fn search(pair: Pair, orrery: Pid, seed: u64, numbers: Range<u64>, json: bool) -> Result<u8> {
    let (grammar, programs) = (Grammar::load(SIZED_TEMPLATES), numbers.end - numbers.start);
    let mut judge = Judge { pair, orrery, tolerated: BTreeMap::new(), compared: 0 };
    let progress = Progress::new(programs, "programs", None);
    let mut findings = Vec::new();
    let play_all = async {
        for number in numbers {
            let (program, _) = SizedProgram::draw(&grammar, "sized", seed, number);
            let found = judge.judge(&program).await.with_context(|| format!("--sizes {number}..{}", number + 1))?;
            findings.extend(found.map(|(program, finding)| (number, program, finding.lines())));
            progress.advance(1);
        }
        judge.pair.clean().await
    };
    // The findings so far matter even if a server has crashed.
    let ended = play_all.await;
    drop(progress);
    let (mut out, Judge { compared, tolerated, .. }) = (std::io::stdout().lock(), judge);
    if json {
        let examples = findings.iter().map(
            |(number, program, lines)| json!({ "program": number, "script": program.to_string(), "finding": lines }),
        );
        let findings: Vec<_> = examples.collect();
        writeln!(
            out,
            "{}",
            json!({ "programs": programs, "compared": compared, "tolerated": tolerated, "findings": findings })
        )?;
    } else {
        for (number, program, lines) in &findings {
            writeln!(
                out,
                "-- --seed {seed} --sizes {number}..{}\n{program}--   {}\n",
                number + 1,
                lines.join("\n--   ")
            )?;
        }
        writeln!(
            out,
            "{programs} programs, in which the growth of a step was compared {compared} times\ntolerated differences:"
        )?;
        for (rule, count) in tolerated {
            writeln!(out, "{count:>8}  {rule}")?;
        }
        writeln!(out, "{} findings", findings.len())?;
    }
    ended?;
    Ok(match findings.len() {
        0 if compared > 0 => 0,
        0 => 5,
        _ => 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether work with these milliseconds on both servers, at the sizes 1, 10 and 30, is a finding.
    fn is_found(orrery: fn(u64) -> u64, postgres: fn(u64) -> u64) -> bool {
        let [small, large, largest] = [1, 10, 30].map(|size| [orrery(size), postgres(size)].map(Duration::from_millis));
        is_suspect(small, large) && is_confirmed(large, largest)
    }

    #[test]
    fn a_higher_order_is_found_and_a_factor_is_not() {
        assert!(is_found(|n| n * n, |n| n));
        assert!(is_found(|n| n, |_| 1));
        assert!(!is_found(|n| 50 * n, |n| n));
        assert!(!is_found(|n| 50 * n, |n| 20 + n));
        assert!(!is_found(|n| n * n, |n| n * n / 2 + 1));
    }
}
