//! Plays a program on both servers, up to the first difference that ends it.

use anyhow::{Context, Result};

use super::case::Case;
use super::host::{Server, connect_both};
use super::rules::{self, Rule, Then};
use sql_programs::{Answer, Answers, Error, Kind, Program, Reply, SESSIONS, Step, differences};

pub struct Pair {
    orrery: Server,
    postgres: Server,
}

/// A step, with the answers of Orrery and of PostgreSQL.
pub struct Played {
    pub step: Step,
    pub sides: [Answers; 2],
}

impl Played {
    /// Both answers of each session that had a statement.
    pub fn answers(&self) -> impl Iterator<Item = (usize, [&Answer; 2])> {
        let all = (0..SESSIONS).map(|session| (session, self.sides.each_ref().map(|answers| &answers[session])));
        all.filter(|(_, answers)| *answers != [&Answer::Idle; 2])
    }
}

#[derive(Clone)]
pub struct Mismatch {
    pub kind: Kind,
    pub session: usize,
    /// Of Orrery and of PostgreSQL.
    pub answers: [Answer; 2],
    /// See [`Case::lock`].
    pub lock: String,
}

impl Mismatch {
    /// The kind, and the wording of the errors and the lock without their names and numbers. Mismatches with one symptom often have one cause.
    pub fn symptom(&self) -> (Kind, Vec<String>) {
        let errors = self.answers.iter().filter_map(|answer| answer.reply()?.error.as_ref());
        let wording =
            |message: &str| message.split('"').step_by(2).flat_map(str::chars).filter(|c| c.is_alphabetic()).collect();
        let is_about_errors = matches!(self.kind, Kind::Errors(_));
        let messages = errors.filter(|_| is_about_errors).map(|error| &error.message);
        (self.kind.clone(), messages.chain([&self.lock]).map(|message| wording(message)).collect())
    }
}

pub enum End {
    Complete,
    /// After the last of [`Run::rules`], the servers may have different states.
    Tolerated,
    Mismatch(Box<Mismatch>),
}

pub struct Run {
    pub steps: Vec<Played>,
    /// The rule of each difference that was tolerated.
    pub rules: Vec<&'static Rule>,
    pub end: End,
}

async fn both<T>(
    orrery: impl Future<Output = Result<T, Error>>,
    postgres: impl Future<Output = Result<T, Error>>,
) -> Result<[T; 2]> {
    let (orrery, postgres) = tokio::join!(orrery, postgres);
    Ok([orrery.context("Orrery")?, postgres.context("PostgreSQL")?])
}

impl Pair {
    pub async fn connect(orrery: &str, postgres: &str) -> Result<Self> {
        connect_both(orrery, postgres).await.map(|[orrery, postgres]| Self { orrery, postgres })
    }

    pub async fn clean(&mut self) -> Result<()> {
        both(self.orrery.clean(), self.postgres.clean()).await.map(drop)
    }

    /// The processes of PostgreSQL's sessions.
    pub fn backends(&self) -> impl Iterator<Item = &str> {
        (0..SESSIONS).map(|session| self.postgres.pid(session))
    }

    pub async fn play(&mut self, program: &Program) -> Result<Run> {
        let mut run = self.begin().await?;
        for step in &program.0 {
            self.go_on(&mut run, step).await?;
        }
        Ok(run)
    }

    pub async fn begin(&mut self) -> Result<Run> {
        both(self.orrery.reset(), self.postgres.reset()).await?;
        Ok(Run { steps: Vec::new(), rules: Vec::new(), end: End::Complete })
    }

    /// Plays a step, unless the run has ended. Returns whether the run still goes on.
    pub async fn go_on(&mut self, run: &mut Run, step: &Step) -> Result<bool> {
        if matches!(run.end, End::Complete) {
            let sides = both(self.orrery.play(step), self.postgres.play(step)).await.context(step.text.clone())?;
            run.steps.push(Played { step: step.clone(), sides });
            run.end = self.judge_last(&run.steps, &mut run.rules).await?;
        }
        Ok(matches!(run.end, End::Complete))
    }

    /// A difference of one session can cause those of the others. So a rule that ends the program also covers them.
    async fn judge_last(&mut self, steps: &[Played], tolerated: &mut Vec<&'static Rule>) -> Result<End> {
        let (played, mut end) = (steps.last().expect("a step was played"), End::Complete);
        let leftovers_differ = self.leftovers_differ(played).await?;
        for (session, answers) in played.answers() {
            let of_leftovers = leftovers_differ.then_some(Kind::Leftovers);
            for kind in differences(answers).into_iter().chain(of_leftovers) {
                let lock = if kind == Kind::NeedlessWait { self.awaited_lock(session).await? } else { String::new() };
                let rule = match rules::find(&Case { steps, session, kind: &kind, answers, lock: &lock }) {
                    Some(Rule { then: Then::MustNotCommit, .. }) if self.commits(session, answers).await? => None,
                    rule => rule,
                };
                tolerated.extend(rule);
                match rule {
                    Some(Rule { then: Then::GoesOn, .. }) => {}
                    Some(_) if matches!(&end, End::Mismatch(earlier) if earlier.session == session) => {}
                    Some(_) => return Ok(End::Tolerated),
                    None if matches!(end, End::Complete) => {
                        end = End::Mismatch(Box::new(Mismatch {
                            kind,
                            session,
                            answers: answers.map(Answer::clone),
                            lock,
                        }));
                    }
                    None => {}
                }
            }
        }
        Ok(end)
    }

    /// Lets Orrery try to commit the transaction of a session, if these answers show that it has written. Says whether it could.
    async fn commits(&mut self, session: usize, [ours, theirs]: [&Answer; 2]) -> Result<bool> {
        let writes = |reply: &Reply| {
            let is_tag =
                |line: &&String| ["INSERT", "UPDATE", "DELETE", "MERGE"].iter().any(|tag| line.starts_with(tag));
            reply.results.iter().filter(is_tag).any(|tag| !tag.ends_with(" 0"))
        };
        if ours.code().is_some() || !ours.reply().is_some_and(writes) && theirs.code() != Some("40001") {
            return Ok(false);
        }
        let answers = self.orrery.play(&Step { session, text: "COMMIT".to_owned() }).await?;
        Ok(answers[session].code() != Some("40001"))
    }

    /// No rollback undoes a sequence or an advisory lock of a session, so a statement that has failed or waited can leave a difference that shows only much later.
    async fn leftovers_differ(&mut self, played: &Played) -> Result<bool> {
        let is_plain = |(session, [_, answer]): (usize, [&Answer; 2])| {
            session == played.step.session
                && answer.reply().is_some_and(|reply| reply.error.is_none() && reply.notices.is_empty())
        };
        if played.answers().all(is_plain) {
            return Ok(false);
        }
        let leftovers = both(self.orrery.leftovers(), self.postgres.leftovers()).await?;
        Ok(matches!(leftovers, [Some(ours), Some(theirs)] if ours != theirs))
    }

    async fn awaited_lock(&mut self, session: usize) -> Result<String> {
        let sql = format!("SELECT mode, target FROM pg_locks WHERE NOT granted AND pid = {}", self.orrery.pid(session));
        Ok(self.orrery.observe(&sql).await?)
    }
}
