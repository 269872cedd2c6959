//! Reads with AS OF SYSTEM TIME.
//!
//! At the position of a commit, each node must return what that commit has written, and one position earlier what it has replaced.
//! If these versions were collected, the node must say so.

use std::cell::RefCell;

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};

use super::{Ingredient, Kind, Place};
use crate::mixed::Failure;
use crate::mixed::history::List;
use crate::mixed::lists::{Path, Read, Rows, Write};
use crate::mixed::session::Session;
use crate::mixed::work::Choices;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// Remembers the position of this write.
    Write(Write),
    /// `age` counts back through the remembered commits.
    Read { age: u8, path: Path, is_before: bool },
}

pub type Commits = RefCell<Vec<Commit>>;

#[derive(Clone)]
pub struct Commit {
    position: u64,
    rows: Rows,
    lists: Vec<(u64, List)>,
}

impl Ingredient for Action {
    type Generator = ();

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        if choices.percent(35) {
            return Self::Write(Write::draw(choices));
        }
        Self::Read { age: choices.below(6), path: Read::draw(choices).path, is_before: choices.percent(50) }
    }

    fn audit() -> Vec<Self> {
        (0..2).map(|age| Self::Read { age, path: Path::Key, is_before: true }).collect()
    }

    fn place(&self) -> Place {
        Place::Outside
    }

    fn errors(&self) -> &'static [SqlState] {
        if matches!(self, Self::Read { .. }) { &[SqlState::SNAPSHOT_TOO_OLD] } else { &[] }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let commits = &session.mix.ingredients.past;
        match *self {
            Self::Write(write) => {
                let lists = write.perform(session).await?;
                let found = session.query("SELECT orrery_last_commit()").await?.concat();
                let position =
                    found.parse().map_err(|_| session.violation("position", &format!("a commit has {found:?}")))?;
                commits.borrow_mut().push(Commit { position, rows: write.rows, lists });
                Ok(())
            }
            Self::Read { age, path, is_before } => {
                let Some(mut commit) = commits.borrow().iter().rev().cycle().nth(age.into()).cloned() else {
                    return Ok(());
                };
                if is_before {
                    commit.position -= 1;
                    commit.lists.iter_mut().for_each(|(_, list)| _ = list.pop());
                }
                compare(session, commit, path).await
            }
        }
    }
}

async fn compare(session: &mut Session<'_, '_>, commit: Commit, path: Path) -> Result<(), Failure> {
    let Commit { position, rows, lists } = commit;
    let found = match session.query(&format!("BEGIN READ ONLY AS OF SYSTEM TIME {position}")).await {
        Ok(_) => Read { rows, path, is_prepared: true }.fetch(session, "").await,
        Err(failure) => Err(failure),
    };
    session.insist("ROLLBACK").await?;
    match found {
        Ok(found) => {
            session.require(found == lists, "changed", || format!("position {position} has {found:?}, not {lists:?}"))
        }
        Err(failure) if failure.state() == Some(SqlState::SNAPSHOT_TOO_OLD) => {
            let may_be_collected = session.mix.work.has(Kind::Vacuum) || !session.mix.database.keeps_history();
            session.require(may_be_collected, "collected", || {
                format!("position {position} is within the retention, and gone")
            })
        }
        Err(failure) => Err(failure),
    }
}
