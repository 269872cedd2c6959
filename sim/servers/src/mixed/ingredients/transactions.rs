//! Reads, appends and savepoints. They are in each mix, and the history judges them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::lists::{COLUMNS, Read, Table, Write};
use crate::mixed::session::Session;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Mix, Request, versions};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Read(Read),
    Write(Write),
    /// Asks for a list only if it has grown. An empty answer has read a range without rows, so the next append is a phantom.
    ReadIfLonger {
        list: u8,
    },
    /// Keeps the transaction open, so that faults and other clients meet it.
    Wait {
        ms: u16,
    },
    Savepoint,
    Release,
    RollBackTo,
}

impl Ingredient for Action {
    type Generator = ();

    fn setup(mix: &Mix<'_>) -> Vec<String> {
        vec![Table::Lists.setup(mix), Table::Moving.setup(mix), versions::SETUP.into()]
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        match choices.below(20) {
            0..6 => Self::Read(Read::draw(choices)),
            6..8 => Self::ReadIfLonger { list: choices.below(60) },
            8 => Self::Wait { ms: choices.choose(&[20, 50, 100, 300, 1_500]) },
            _ => Self::Write(Write::draw(choices)),
        }
    }

    fn audit() -> Vec<Self> {
        let write = Self::Write(Write::plain(Table::Lists.row(0)));
        [write].into_iter().chain(Table::ALL.map(|table| Self::Read(Read::by_key(table.whole())))).collect()
    }

    fn place(&self) -> Place {
        match self {
            Self::Read(_) | Self::Write(_) => Place::Anywhere,
            _ => Place::Inside,
        }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        match *self {
            Self::Read(read) => read.perform(session).await,
            Self::Write(write) => write.perform(session).await.map(drop),
            Self::ReadIfLonger { list } => read_if_longer(session, list).await,
            Self::Wait { ms } => {
                session.mix.database.sleep(Duration::from_millis(ms.into())).await;
                Ok(())
            }
            Self::Savepoint => session.set_savepoint().await,
            // Shrinking may have removed the savepoint.
            Self::Release | Self::RollBackTo if session.savepoints() == 0 => Ok(()),
            Self::Release => session.release_savepoint().await,
            Self::RollBackTo => session.roll_back_to_savepoint().await,
        }
    }
}

async fn read_if_longer(session: &mut Session<'_, '_>, list: u8) -> Result<(), Failure> {
    let rows = Table::Moving.row(list);
    let k = *rows.ks(session.mix).end();
    let key = rows.table.key(k);
    let view = session.view();
    if view.has_written(key) {
        return Read::by_key(rows).perform(session).await;
    }
    let known = session.mix.history.borrow().known_before(view.snapshot, key);
    // An equality would take the unique index, and so read the old row.
    let sql = format!("SELECT {COLUMNS} FROM moving WHERE k IN ({k}, -1) AND n > {}", known.len());
    let result = session.send(Request::Query(&sql)).await?;
    let lists =
        if result.rows.is_empty() { vec![(key, known)] } else { rows.table.parse_all(session, &result, k..=k)? };
    session.saw(&view, &lists, false)
}
