//! Literals in stored texts whose meaning could change: a time depends on the time zone, an interval on its style, and a label on its enum.

use super::{Change, Result};
use crate::catalog::{Caller, Object, put};
use crate::error::{Error, Failure};
use crate::names::quote;
use crate::schema::{Column, Declared, Policy, Routine, Table};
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

    fn respell_defaults(&self, routine: &mut Routine, edit: Edit<'_>) -> Result<()> {
        for parameter in &mut routine.parameters {
            let Some(text) = &mut parameter.default else { continue };
            // A literal without a cast has the type of its parameter, as if that were a column.
            let mut table = Table::new("", routine.dialect);
            match &parameter.datatype {
                Declared::Plain(datatype) => table.columns.push(Column::new("", *datatype)),
                Declared::Domain(name) if let Some(Object::Domain(domain)) = self.object(name)? => table = domain,
                _ => {}
            }
            self.respell(text, Text::Expression(&table), (!table.columns.is_empty()).then_some(0), edit)?;
        }
        Ok(())
    }

    /// Changes the literals of all stored texts.
    pub(super) fn respell_all(&mut self, edit: Edit<'_>) -> Result<()> {
        let objects = self.catalog().objects(Read::Schema)?;
        let mut changed = Vec::new();
        for (name, old) in objects {
            let mut new = old.clone();
            match (&mut new, &old) {
                (Object::View(view), _) => self.respell(&mut view.query, Text::Query(&view.shapes), None, edit)?,
                (Object::Table(table) | Object::Domain(table), Object::Table(old) | Object::Domain(old)) => {
                    table
                        .expressions_mut()
                        .try_for_each(|text| self.respell(text, Text::Expression(old), None, edit))?;
                    for text in table.policies_mut().iter_mut().flat_map(Policy::conditions_mut) {
                        self.respell(text, Text::Expression(old), None, edit)?;
                    }
                    for (at, column) in table.columns.iter_mut().enumerate() {
                        column
                            .default
                            .iter_mut()
                            .try_for_each(|text| self.respell(text, Text::Expression(old), Some(at), edit))?;
                    }
                    if let Some(view) = &mut table.extras.view {
                        let shapes = view.relations();
                        self.respell(&mut view.query, Text::Query(&shapes), None, edit)?;
                    }
                }
                (Object::Routines(all), _) => {
                    all.iter_mut().try_for_each(|routine| self.respell_defaults(routine, edit))?;
                }
                _ => {}
            }
            changed.extend((new != old).then_some((name, new)));
        }
        changed.into_iter().try_for_each(|(name, object)| put(self.txn, &name, object))
    }
}
