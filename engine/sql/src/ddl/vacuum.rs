//! VACUUM and CHECKPOINT. All tables share one store and one watermark, so the host does the work for all of them at once.
//!
//! The statement checks its names and its user, and stops with [`VACUUM_FIRST`](crate::SqlState::VACUUM_FIRST). When it runs again, only the
//! ANALYZE of a VACUUM is left.

use super::{Change, Result};
use crate::catalog::Object;
use crate::error::notice::Severity;
use crate::settings::Variables;
use crate::syntax::ast::Name;

impl Change<'_> {
    pub(super) fn checkpoint(&self) -> Result<()> {
        self.session().require_superuser("CHECKPOINT")?;
        match self.environment.variables.and_then(Variables::inputs).filter(|inputs| inputs.can_checkpoint) {
            Some(inputs) => inputs.checkpoint()?,
            None => self.notice("CHECKPOINT has no effect here, because this host has no files".into()),
        }
        Ok(())
    }

    /// The named tables, or without names all. As in PostgreSQL, those of other owners are skipped with a warning.
    pub(super) fn own_tables(&self, names: &[Name], statement: &str) -> Result<Vec<Name>> {
        let mut objects = Vec::new();
        if names.is_empty() {
            objects = self.catalog().objects(self.catalog().to_show())?;
            objects.retain(|(_, object)| matches!(object, Object::Table(_)));
        }
        for name in names {
            let full = self.session().resolve(name)?;
            let Some(object) = self.object(&full)? else {
                return Err(self.catalog().undefined_table(name, &[])?.into());
            };
            objects.push((full, object));
        }
        let (user, mut own) = (self.session().user()?, Vec::new());
        for (name, object) in objects {
            let reason = match object {
                Object::Table(table) if self.session().owns(&user, table.id)? => {
                    own.push(Name::of(&name));
                    continue;
                }
                Object::Table(_) => "only its owner or a superuser can maintain it",
                _ => "it is no table",
            };
            self.environment.variables().tell(Severity::Warning, format!("{statement} skips {name:?}: {reason}"));
        }
        Ok(own)
    }

    pub(super) fn vacuum(&mut self, names: &[Name], is_full: bool, analyzes: bool, is_in_routine: bool) -> Result<()> {
        let tables = if names.is_empty() && !analyzes { Vec::new() } else { self.own_tables(names, "VACUUM")? };
        if tables.is_empty() && !names.is_empty() {
            return Ok(());
        }
        let Some(inputs) = self.environment.variables.and_then(Variables::inputs).filter(|inputs| inputs.can_vacuum)
        else {
            self.notice("VACUUM removes nothing here, because this host collects garbage by itself".into());
            return if analyzes { self.analyze(&tables) } else { Ok(()) };
        };
        // PostgreSQL fails here. Released versions have accepted it, and to remove nothing changes no result.
        if is_in_routine || inputs.is_in_transaction() {
            let text = "VACUUM removes nothing inside a transaction or a routine: send it as a query of its own";
            self.environment.variables().tell(Severity::Warning, text.into());
            return if analyzes { self.analyze(&tables) } else { Ok(()) };
        }
        let gives_up_history = is_full && self.session().is_superuser()?;
        inputs.vacuum(gives_up_history)?;
        if is_full && !gives_up_history {
            let text =
                "only a superuser can give up the history and shrink the files, so this was a VACUUM without FULL";
            self.environment.variables().tell(Severity::Warning, text.into());
        } else if is_full && !names.is_empty() {
            self.notice("VACUUM FULL applies to all tables, because they share their history and their files".into());
        }
        if analyzes { self.analyze(&tables) } else { Ok(()) }
    }
}
