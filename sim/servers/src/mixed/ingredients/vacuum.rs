//! VACUUM, CHECKPOINT and ANALYZE. They must change no result, also of a transaction that is open meanwhile.

use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::Failure;
use crate::mixed::lists::{Read, Table};
use crate::mixed::session::Session;
use crate::mixed::work::Choices;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Vacuum,
    VacuumFull,
    Checkpoint,
    Analyze(Table),
    /// Reads, lets another session collect all garbage, and reads again.
    Outlast(Read),
}

impl Ingredient for Action {
    type Generator = ();

    const WEIGHT: usize = 2;

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        match choices.below(8) {
            0 => Self::Vacuum,
            1..4 => Self::VacuumFull,
            4 => Self::Checkpoint,
            5 => Self::Analyze(choices.choose(&Table::ALL)),
            _ => Self::Outlast(Read::draw(choices)),
        }
    }

    fn place(&self) -> Place {
        match self {
            Self::Vacuum | Self::VacuumFull => Place::Outside,
            Self::Checkpoint | Self::Analyze(_) => Place::Anywhere,
            Self::Outlast(_) => Place::Inside,
        }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let sql = match *self {
            Self::Vacuum => "VACUUM",
            Self::VacuumFull => "VACUUM FULL",
            Self::Checkpoint => "CHECKPOINT",
            Self::Analyze(table) => &format!("ANALYZE {}", table.name()),
            Self::Outlast(read) => {
                read.perform(session).await?;
                let mut other = Session::new(session.mix, 0, None);
                other.connect().await?;
                other.query("VACUUM FULL").await?;
                return read.perform(session).await;
            }
        };
        session.query(sql).await.map(drop)
    }
}
