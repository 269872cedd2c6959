//! What a conversation tells its [`Watch`]. Without a monitor, all of it does nothing.

use std::sync::Arc;

use engine::sql::SqlState;

use super::{Asked, Watch};
use crate::command::Command;
use crate::conversation::Conversation;
use crate::cursor::Cursor;
use crate::failure::Failure;
use crate::message::Status;
use crate::report::Report;

impl Conversation<'_> {
    pub fn watch(&mut self, tell: impl FnOnce(&mut Watch, Status)) {
        let status = self.session.status();
        if let Some(watch) = &mut self.session.watch {
            tell(watch, status);
        }
    }

    /// A command is about to run. Fails if the observer objects.
    pub fn watch_begin(&mut self, text: impl FnOnce() -> Arc<str>, command: &Command) -> Result<(), Failure> {
        let status = self.session.status();
        let Some(watch) = self.session.watch.as_mut().filter(|_| !matches!(command, Command::Empty)) else {
            return Ok(());
        };
        let prepared = match command {
            Command::Execute(call) => self.statements.get(&call.name).map(|prepared| &prepared.command),
            Command::Cursor(Cursor::Fetch(fetch)) => {
                self.portals.get(&fetch.name).and_then(|portal| portal.unstarted())
            }
            _ => None,
        };
        let statement = Asked {
            text: text(),
            category: Some(prepared.unwrap_or(command).category()),
            prepared: if let Some(Command::Statement(run)) = prepared { Some(Arc::clone(&run.sql)) } else { None },
        };
        Ok(watch.begin(statement, command.query_id(), status)?)
    }

    /// A command has succeeded. The protocol puts its number of rows at the end of its tag.
    pub fn watch_complete(&mut self, tag: &str) {
        self.watch(|watch, _| watch.end(tag.rsplit_once(' ').and_then(|(_, rows)| rows.parse().ok()).unwrap_or(0)));
    }

    /// The conversation is over. Returns its result, with the reason if another session has ended it.
    pub fn watch_close(&mut self, mut result: Result<(), Failure>) -> Result<(), Failure> {
        if self.session.canceller.is_terminated() {
            // Drivers know these words.
            let message = "terminating connection due to administrator command";
            result = Err(Failure::End(Report::error(SqlState::ADMIN_SHUTDOWN, message)));
        }
        if let Err(Failure::End(report) | Failure::Report(report)) = &result {
            self.watch(|watch, _| watch.fail(report));
        }
        result
    }
}
