//! Backups beside the other clients and the faults.
//!
//! A backup is one more snapshot in the history. So it must have whole transactions, and all that were acknowledged when it began.

use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::Failure;
use crate::mixed::lists::{Path, Read, Table};
use crate::mixed::session::Session;
use crate::mixed::work::Choices;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// Reads both tables of a restored backup, on this path.
    Restore(Path),
}

impl Ingredient for Action {
    type Generator = ();

    const WEIGHT: usize = 1;

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        Self::Restore(Read::draw(choices).path)
    }

    fn audit() -> Vec<Self> {
        vec![Self::Restore(Path::Key)]
    }

    fn place(&self) -> Place {
        Place::Outside
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let Self::Restore(path) = *self;
        if !session.mix.database.has_room_for_backup() {
            return Ok(());
        }
        let view = session.view();
        let client = session.mix.database.connect_to_backup().await?;
        let mut restored = Session::new(session.mix, session.number, Some(client));
        for table in Table::ALL {
            let lists = Read { rows: table.whole(), path, is_prepared: false }.fetch(&mut restored, "").await;
            if let Err(failure @ Failure::Error { .. }) = &lists {
                return Err(session.violation("unreadable", &format!("a restored node answers {failure}")));
            }
            session.saw(&view, &lists?, false)?;
        }
        Ok(())
    }
}
