//! Literals in stored texts whose meaning could change: a time depends on the time zone, an interval on its style, and a label on its enum.

use super::texts::Bodies;
use super::{Change, Result};
use crate::catalog::{Caller, put};
use crate::error::{Error, Failure};
use crate::names::quote;
use crate::system::Text;
use crate::types::{DataType, Value};
use engine_mvcc::Read;

/// Changes the value of a literal, and says whether to write it again.
type Edit<'e> = &'e dyn Fn(&mut Value, DataType) -> bool;

impl Change<'_> {
    /// Gives the times in a new text their offsets and its intervals their signs, and checks its labels. `column` is the one of a default.
    pub(super) fn freeze(&self, text: &mut String, kind: Text<'_>, column: Option<usize>) -> Result<()> {
        self.respell(text, kind, column, &|_, of| !matches!(of.element(), DataType::Enum(_)))
    }

    fn respell(&self, text: &mut String, kind: Text<'_>, column: Option<usize>, edit: Edit<'_>) -> Result<()> {
        if !text.contains('\'') {
            return Ok(());
        }
        // The caller reports an error in the text, with its place in the statement.
        let Some(literals) = self.literals(text, kind, column)? else { return Ok(()) };
        // Old dumps write the present as `'now'::text::timestamptz`.
        let depends = |(literal, of): &&(Value, DataType)| {
            matches!(of.element(), DataType::TimestampTz | DataType::Interval | DataType::Enum(_))
                && (*of != DataType::Interval || literal.clone().cast_for(*of, Caller::PLANNER).is_err())
                && !(of.has_zone() && *literal == "now".into())
        };
        for (literal, of) in literals.iter().filter(depends) {
            let mut value = literal.clone().cast_for(*of, Caller::new(&*self.txn, self.environment.variables))?;
            if !edit(&mut value, *of) {
                continue;
            }
            let [old, new] = [literal, &value].map(|value| quote::text(&value.to_string()));
            if old == new || !text.contains(&old) {
                continue;
            }
            let ambiguous = || {
                Error::unsupported(format!("a change of {old} in {text}, where it has several types,"))
                    .with_hint("spell each use differently")
            };
            // A query also has the literals of the views that it reads. Only those are still there after the change.
            let changed = text.replace(&old, &new);
            let mut uses: Vec<_> = literals.iter().filter(|(other, _)| other == literal).collect();
            for remaining in self.literals(&changed, kind, column)?.ok_or_else(ambiguous)? {
                if let Some(at) = uses.iter().position(|other| **other == remaining) {
                    uses.swap_remove(at);
                }
            }
            if uses.iter().all(|(_, other)| other != of) {
                continue;
            }
            if uses.iter().any(|(_, other)| other != of) || text.matches(&old).count() > uses.len() {
                return Err(ambiguous().into());
            }
            *text = changed;
        }
        Ok(())
    }

    /// The literals of a text with their types, or `None` if the text does not bind.
    fn literals(&self, text: &str, kind: Text<'_>, column: Option<usize>) -> Result<Option<Vec<(Value, DataType)>>> {
        match self.binder(&self.catalog()).literals(text, kind, column) {
            Err(Failure::Sql(error)) if !error.is_interruption() => Ok(None),
            other => other.map(Some),
        }
    }

    /// Changes the literals of all stored texts.
    pub(super) fn respell_all(&mut self, edit: Edit<'_>) -> Result<()> {
        let objects = self.catalog().objects(Read::Schema)?;
        let mut changed = Vec::new();
        for (name, old) in objects {
            let mut new = old.clone();
            self.for_each_text(&name, &mut new, Bodies::Bound, &mut |text, site| {
                self.respell(text, site.kind, site.column, edit)
            })?;
            changed.extend((new != old).then_some((name, new)));
        }
        changed.into_iter().try_for_each(|(name, object)| put(self.txn, &name, object))
    }
}
