//! Guesses from the texts of a session which of them will commit a write, so that its connection can be cut there.
//!
//! A cut must be chosen before the server has seen the text. No verdict rests on this guess: see [`commits`](super::commits).

use engine::sql::{self, Category, Kind, Statement};

/// The present transaction of a session.
#[derive(Default)]
pub struct Forecast {
    is_explicit: bool,
    has_written: bool,
}

impl Forecast {
    /// Returns whether the text commits a write.
    pub fn follow(&mut self, text: &str) -> bool {
        let mut commits = false;
        for statement in sql::client::statements(text) {
            let Ok(statement) = sql::parse(statement) else {
                // Only the server knows what a statement like EXECUTE does. COMMIT AND CHAIN begins the next transaction at once.
                let is_commit = ["COMMIT", "END"].iter().any(|word| sql::client::begins_with(statement, word));
                commits |= std::mem::replace(&mut self.has_written, !is_commit) && is_commit;
                continue;
            };
            match statement.kind() {
                Kind::Begin { .. } => self.is_explicit = true,
                Kind::Commit => commits |= std::mem::take(self).has_written,
                Kind::Rollback => *self = Self::default(),
                _ => self.has_written |= may_write(&statement),
            }
        }
        if !self.is_explicit {
            commits |= std::mem::take(self).has_written;
        }
        commits
    }
}

fn may_write(statement: &Statement) -> bool {
    // A query that only takes locks is not read-only either, but that does not depend on its functions.
    let calls_routine = !statement.is_read_only() && statement.is_read_only_with(|_| true);
    calls_routine || matches!(statement.category(), Category::Write | Category::Definition)
}
