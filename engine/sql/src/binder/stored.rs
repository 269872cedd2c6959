//! Changes the names of objects in the SQL texts that the catalog stores.
//!
//! Binding a text tells where it names which object. A new text gets the schemas of its names that way, so that it does not
//! depend on the search path. A stored text follows a renamed object.

use std::collections::BTreeMap;

use super::additions::Spelling;
use super::{Binder, Choices, Context, Locals, Query, Result, Scope, Typed};
use crate::algebra::Expr;
use crate::catalog::Mention;
use crate::error::{Error, Failure};
use crate::functions::routine::{Stack, Variable};
use crate::names::{QualifiedName, quote};
use crate::schema::{Binding, Routine};
use crate::syntax::edition::Edition;
use crate::syntax::{ast, parse_expression, parse_in_routine, parse_query};
use crate::system::Text;
use crate::types::{DataType, Value};

/// What binding tells of a stored text. With an error, it has only what came before that.
pub(crate) struct Examined {
    /// In their order in the text.
    pub mentions: Vec<Mention>,
    pub choices: Choices,
    /// The plan of a query or a body; `None` for an expression.
    pub bound: std::result::Result<Option<Query>, Error>,
    /// The columns that NATURAL joins compare.
    pub natural: Vec<String>,
}

/// The new name of an object; `None` if it keeps its name.
pub(crate) type Rename<'r> = &'r dyn Fn(&QualifiedName) -> Option<QualifiedName>;

impl Binder<'_> {
    pub(super) fn stored_expression(&self, scope: &Scope, text: &str) -> Result<Typed> {
        self.as_stored(|| self.scoped(scope, Context::default(), "").bind(&parse_expression(text)?))
    }

    pub(super) fn stored_query(&self, text: &str, shapes: &[(QualifiedName, usize)]) -> Result<Query> {
        self.as_stored(|| self.bind_query(&parse_query(text)?, Context { shapes: Some(shapes), ..Context::default() }))
    }

    /// Binds the body of a routine. Also returns where it has the name of the routine before a parameter.
    pub(super) fn stored_body(
        &self,
        text: &str,
        name: &QualifiedName,
        routine: &Routine,
    ) -> Result<(Query, Vec<Spelling>)> {
        let ast::Node::Query(query) = parse_in_routine(text, Edition::of(text))?.node else {
            return Err(Error::unsupported("a write in RETURN").into());
        };
        let inputs = routine.parameters.iter().filter(|parameter| parameter.mode.is_input()).map(|parameter| {
            let variable =
                Variable::new(&parameter.name, self.actual_in(routine, &parameter.datatype, None)?, Value::Null);
            Ok(Variable { label: Some(name.name.as_str().into()), ..variable })
        });
        let variables = Stack::of_parameters(inputs.collect::<Result<Vec<_>>>()?);
        let locals = Locals::new(&variables, &Binding::AtCall);
        // `self` outlives the variables, so it cannot refer to them.
        let new = Binder::new(self.catalog, self.functions, &[]).with_dialect(self.dialect.get());
        let inner =
            Binder { depth: self.depth.clone(), listing: self.listing.clone(), ..new }.with_locals(Some(&locals));
        inner.edition.set(Edition::of(text));
        let bound = inner.bind_query(&query, Context { shapes: Some(routine.binding.objects()), ..Context::default() });
        self.uses.routines.borrow_mut().extend(inner.uses.routines.take());
        self.uses.spellings.borrow_mut().extend(inner.uses.spellings.take());
        self.uses.choices.borrow_mut().extend(inner.uses.choices.take());
        self.uses.probed.borrow_mut().extend(inner.uses.probed.take());
        self.uses.natural.borrow_mut().extend(inner.uses.natural.take());
        Ok((bound?, locals.labelled.take()))
    }

    /// Notes what a text names while `bind` binds it.
    pub(super) fn noting(&self, text: &str, bind: impl FnOnce() -> Result<Option<Query>>) -> Result<Examined> {
        self.catalog.mentions.replace(Some(Vec::new()));
        let bound = self.mention_references(text).and_then(|()| bind());
        let (mut mentions, choices) = (self.catalog.mentions.take().unwrap_or_default(), self.uses.choices.take());
        let bound = match bound {
            Err(Failure::Sql(error)) if !error.is_interruption() => Err(error),
            other => Ok(other?),
        };
        // An object of that name was looked at, but the built-in one was taken.
        let is_built_in = |position| choices.get(&position).is_some_and(|choice| choice.routine.is_none());
        mentions.retain(|mention| mention.is_string || !is_built_in(mention.position));
        mentions.sort_by_key(|mention| mention.position);
        mentions.dedup_by_key(|mention| (mention.position, mention.is_string));
        Ok(Examined { mentions, choices, bound, natural: self.uses.natural.take() })
    }

    pub fn examine(&self, text: &str, kind: Text<'_>) -> Result<Examined> {
        self.examine_for(text, kind, &|_| None)
    }

    fn examine_for(&self, text: &str, kind: Text<'_>, rename: Rename<'_>) -> Result<Examined> {
        self.noting(text, || match kind {
            Text::Expression(table) => {
                let mut scope = Scope::of_table(table, table.bare_name());
                // The text may be the condition of a trigger.
                scope.append(super::trigger::old_and_new(table), table.columns.len());
                self.stored_expression(&scope, text).map(|_| None)
            }
            Text::Query(shapes) => self.stored_query(text, shapes).map(Some),
            Text::Body(name, routine) => {
                let (query, labelled) = self.stored_body(text, name, routine)?;
                if rename(name).is_some_and(|new| new.name != name.name) {
                    self.uses.spellings.borrow_mut().extend(labelled);
                }
                Ok(Some(query))
            }
        })
    }

    /// Writes the names that `rename` returns in place of the old ones. A text with an error is only changed up to that.
    pub fn rename_in(&self, text: &str, kind: Text<'_>, rename: Rename<'_>) -> Result<String> {
        let Examined { mentions, .. } = self.examine_for(text, kind, rename)?;
        let mut edits = BTreeMap::new();
        for Spelling { position, written } in self.uses.spellings.take() {
            edits.insert((position, false), written);
        }
        for mention in mentions {
            if let Some(new) = rename(&mention.name)
                && self.catalog.object(&mention.name)?.is_some()
            {
                edits.insert((mention.position, mention.is_string), renamed(&mention, &new));
            }
        }
        let mut text = text.to_string();
        // From the end, so that the earlier positions stay valid.
        for ((position, is_string), written) in edits.into_iter().rev() {
            replace(&mut text, position, is_string, &written);
        }
        Ok(text)
    }
}

impl Binder<'_> {
    /// The text literals of a text, each with the type that a session casts it to. An expression is assigned to `column`.
    pub fn literals(&self, text: &str, kind: Text<'_>, column: Option<usize>) -> Result<Vec<(Value, DataType)>> {
        let (mut all, mut cast) = (Vec::new(), None);
        let mut visit = |_, expr: &Expr| match expr {
            Expr::Cast(operand, to) if matches!(**operand, Expr::Constant(Value::Text(_))) => cast = Some(*to),
            Expr::Constant(literal @ Value::Text(_)) => {
                all.push((literal.clone(), cast.take().unwrap_or(DataType::Text)));
            }
            _ => {}
        };
        match kind {
            Text::Expression(table) => {
                let mut scope = Scope::of_table(table, table.bare_name());
                scope.append(super::trigger::old_and_new(table), table.columns.len());
                let typed = self.stored_expression(&scope, text)?;
                match column {
                    Some(column) => super::typed::assign(typed, table, column)?,
                    None => typed.expr,
                }
                .walk(0, &mut visit);
            }
            Text::Query(shapes) => self.stored_query(text, shapes)?.node.walk(0, &mut visit),
            Text::Body(name, routine) => self.stored_body(text, name, routine)?.0.node.walk(0, &mut visit),
        }
        Ok(all)
    }
}

/// What a text has in place of a mention, if the object has a new name.
fn renamed(mention: &Mention, new: &QualifiedName) -> String {
    let (old, written) = (&mention.name.name, new.to_sql());
    if mention.is_string {
        quote::text(&written)
    } else if mention.is_alias && *old != new.name {
        format!("{written} AS {}", quote::name(old))
    } else {
        written
    }
}

/// Replaces the name at a position, or the next string.
fn replace(text: &mut String, (line, column): (u64, u64), is_string: bool, written: &str) {
    let mut start: usize = text.split_inclusive('\n').take(line as usize - 1).map(str::len).sum();
    start += text[start..].chars().take(column as usize - 1).map(char::len_utf8).sum::<usize>();
    if is_string {
        start += text[start..].find('\'').unwrap_or(0);
    }
    let mark = if is_string { '\'' } else { '"' };
    let mut is_quoted = false;
    let length = text[start..].find(|c: char| {
        is_quoted ^= c == mark;
        !is_quoted && c != mark && c.is_ascii() && !c.is_ascii_alphanumeric() && !"_$.".contains(c)
    });
    text.replace_range(start..length.map_or(text.len(), |length| start + length), written);
}
