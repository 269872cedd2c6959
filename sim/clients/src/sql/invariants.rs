//! Queries the invariants on each state of the server that the [watcher](super::watcher) can catch.

use std::collections::BTreeMap;

use scenarios::file::{Application, Objection, Rule, real};
use scenarios::{Client as _, Failure, Rows};
use sim_core::account::Account;

use super::commits::{Commits, Ended};
use super::complete;
use super::plain::Plain;
use crate::history::{Look, Ruling};

pub(super) struct Invariants<'a> {
    pub client: Plain<'a>,
    rules: Vec<Rule<'a>>,
    commits: Commits,
    /// Whether the server lacks PostgreSQL's functions that tell its commits. Then the tags of the answers are all that is known.
    is_blind: bool,
    /// By the position of a rule: the last state on which it has held.
    checked: BTreeMap<usize, u64>,
}

impl<'a> Invariants<'a> {
    pub fn new(application: &'a Application, client: Plain<'a>) -> Self {
        let rules = real::watched(application).collect();
        Self { client, rules, commits: Commits::default(), is_blind: false, checked: BTreeMap::new() }
    }

    /// Looks at the server after an answer. Returns what it has seen, and the first invariant that is broken.
    pub fn look(&mut self, ended: Ended) -> (Look, Option<Objection>) {
        let before = self.commits.count;
        let mut look = Look::default();
        // After a write, the queries of the invariants bring the count along.
        let is_new = ended == Ended::Written && !self.rules.is_empty();
        if self.is_blind {
            self.commits.count += u64::from(ended == Ended::Written);
        } else if !is_new {
            self.count_commits();
        }
        let mut objection = None;
        for position in 0..self.rules.len() {
            if is_new || self.is_blind || self.checked.get(&position) != Some(&self.commits.count) {
                objection = objection.or_else(|| self.evaluate(position, &mut look).err());
            }
        }
        if is_new && !self.is_blind && look.held.is_empty() {
            self.count_commits();
        }
        look.commits = self.commits.count;
        look.has_written = ended == Ended::Written || ended == Ended::Committed && look.commits > before;
        (look, objection)
    }

    fn ask(&mut self, sql: &str) -> Result<Vec<Rows>, Failure> {
        let answer = complete(async {
            self.client.open_session().await;
            self.client.send(sql).await.result
        });
        answer.unwrap_or_else(|| Err(Failure::Unknown { reason: "the server cannot be reached".to_owned() }))
    }

    /// If the server does not answer now, a later look counts these commits.
    fn count_commits(&mut self) {
        match self.ask(&self.commits.query()) {
            Ok(results) => results.iter().for_each(|result| self.commits.take(result)),
            Err(failure) if real::is_temporary(&failure) => {}
            Err(_) => {
                self.is_blind = true;
                Ruling::Blind.print();
            }
        }
    }

    /// The query stands between two snapshots. If they are equal, it has seen the state that the count names.
    fn evaluate(&mut self, position: usize, look: &mut Look) -> Result<(), Objection> {
        let (query, name) = (real::query_of(&self.rules[position]), self.rules[position].item().name);
        let sql =
            if self.is_blind { query } else { format!("{}; {query}\n; {}", Commits::SNAPSHOT, self.commits.query()) };
        let (result, is_exact) = match self.ask(&sql) {
            Ok(results) => match &results[..] {
                [before, .., rows, after] if !self.is_blind => {
                    self.commits.take(after);
                    (Ok(rows.clone()), self.commits.is_unchanged_since(before))
                }
                _ => (Ok(results.last().cloned().unwrap_or_default()), true),
            },
            Err(ref failure @ Failure::Failed(ref error)) if !real::is_temporary(failure) => (Err(error.clone()), true),
            Err(failure) => {
                look.missed.push((name, failure.to_string()));
                return Ok(());
            }
        };
        // The judge makes the account from all looks.
        self.rules[position].judge(&result, Some(self.client.now()), &mut Account::default())?;
        if is_exact {
            self.checked.insert(position, self.commits.count);
            look.held.push((name, self.commits.count));
        }
        Ok(())
    }
}
