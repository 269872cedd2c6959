//! Keeps the conditions of policies valid while the objects change that they name.
//!
//! A condition is stored as text, and a change of a table could break it or, worse, give it another meaning. In
//! `EXISTS (SELECT FROM members WHERE member = owner)`, a new column `members.owner` would take the place of the row's own
//! `owner`. So a schema change binds the conditions before and after, and compares the columns that they read.

use super::drop::dependent;
use super::sequence::mentions;
use super::{Change, Result};
use crate::algebra::Expr;
use crate::catalog::{Object, put_table};
use crate::error::{Error, Failure, SqlState};
use crate::names::{QualifiedName, quote};
use crate::schema::{Policy, Table};
use crate::syntax::ast::Alteration;
use crate::syntax::edition::unmarked;
use crate::syntax::{Lexer, Token};

/// The most places of one name in a condition that a new name follows. Each combination of them may be tried.
const MAX_PLACES: usize = 10;

/// A condition of a policy, as it was before a change.
pub(super) struct Condition {
    table: QualifiedName,
    policy: String,
    /// Its position in [`Policy::conditions`].
    nth: usize,
    /// How many columns the table had. A whole row also has later ones.
    width: usize,
    references: Vec<Reference>,
}

/// A column that a condition reads.
#[derive(Clone, Copy, PartialEq)]
struct Reference {
    /// How many subqueries are around it.
    depth: usize,
    /// How many of them lie between it and its row. It belongs to the policy's table if these are all.
    level: usize,
    column: usize,
}

impl Condition {
    /// Whether each name still belongs to the same query, and those of the table to the same column. Within a subquery, new
    /// columns shift the positions.
    fn is_like(&self, now: &[Reference]) -> bool {
        let outline = |references: &[Reference]| -> Vec<_> {
            let kept = references.iter().filter_map(|&Reference { depth, level, column }| {
                if level == depth {
                    (column < self.width).then_some((depth, level, Some(column)))
                } else {
                    (level > 0).then_some((depth, level, None))
                }
            });
            kept.collect()
        };
        outline(&self.references) == outline(now)
    }

    fn text<'t>(&self, table: &'t mut Table) -> Option<&'t mut String> {
        let policy = table.policies_mut().iter_mut().find(|policy| policy.name == self.policy)?;
        policy.conditions_mut().nth(self.nth)
    }

    fn depends_on(&self, to: &str) -> Error {
        dependent(format!("policy {:?} of table {:?} depends on {to}", self.policy, self.table))
    }
}

/// Whether a text has a word where it could be a column without its table.
fn stands_alone(word: &str, text: &str) -> bool {
    let tokens: Vec<Token<'_>> = Lexer::new(text).collect();
    let is_any = |at: Option<usize>, words: &[&str]| {
        at.and_then(|at| tokens.get(at)).is_some_and(|own| words.contains(&own.text))
    };
    (0..tokens.len()).any(|at| {
        tokens[at].name().as_deref() == Some(word)
            && !is_any(at.checked_sub(1), &[".", "::", "AS", "FROM", "JOIN"])
            && !is_any(Some(at + 1), &[".", "("])
    })
}

/// A text with a new name for a column or a table; `None` if it cannot follow.
///
/// The same word may also name other things, as in `tenant IN (SELECT tenant FROM members)`. So this tries the places of
/// the word in all combinations, until the text reads exactly the same columns as before.
pub(super) fn respelled(
    text: &str,
    from: &str,
    to: &str,
    is_same: &dyn Fn(&str) -> Result<bool>,
) -> Result<Option<String>> {
    let is_it = |token: &Token<'_>| token.name().as_deref() == Some(from);
    let places: Vec<Token<'_>> = Lexer::new(text).filter(is_it).take(MAX_PLACES).collect();
    for chosen in 0..1_u32 << places.len() {
        let mut new = text.to_string();
        for (_, place) in places.iter().enumerate().rev().filter(|(nth, _)| chosen >> nth & 1 == 1) {
            new.replace_range(place.offset..place.end(), &quote::name(to));
        }
        if is_same(&new)? {
            return Ok(Some(new));
        }
    }
    Ok(None)
}

impl Change<'_> {
    /// `None` if the text cannot be bound. `instead` takes the place of a stored table.
    fn references(&self, table: &Table, text: &str, instead: Option<&Table>) -> Result<Option<Vec<Reference>>> {
        let catalog = self.catalog();
        if let Some(instead) = instead {
            catalog.pretend(instead.clone());
        }
        let table = instead.filter(|instead| instead.id == table.id).unwrap_or(table);
        let condition = match self.binder(&catalog).policy(table, text) {
            Err(Failure::Sql(error)) if !error.is_interruption() => return Ok(None),
            other => other?,
        };
        let mut references = Vec::new();
        condition.walk(0, &mut |depth, expr| match *expr {
            Expr::Column(column) => references.push(Reference { depth, level: 0, column }),
            Expr::Outer { level, column } => references.push(Reference { depth, level, column }),
            _ => {}
        });
        Ok(Some(references))
    }

    /// The valid conditions of these tables that may depend on a table or a view.
    pub(super) fn conditions_on(&self, name: &QualifiedName, tables: &[Table]) -> Result<Vec<Condition>> {
        let mut all = Vec::new();
        for table in tables {
            let own = table.qualified_name();
            for policy in table.policies() {
                for (nth, text) in policy.conditions().enumerate() {
                    if (own == *name || mentions(text, name))
                        && let Some(references) = self.references(table, text, None)?
                    {
                        let (policy, width) = (policy.name.clone(), table.columns.len());
                        all.push(Condition { table: own.clone(), policy, nth, width, references });
                    }
                }
            }
        }
        Ok(all)
    }

    /// The table of a condition with its present text, unless its policy has been dropped.
    fn stored(&self, condition: &Condition) -> Result<Option<(Table, String)>> {
        let Some(Object::Table(mut table)) = self.object(&condition.table)? else { return Ok(None) };
        Ok(condition.text(&mut table).cloned().map(|text| (table, text)))
    }

    /// Fails if a change has broken a condition or changed its meaning. `cascades` drops the policy instead.
    pub(super) fn keep_conditions(&mut self, before: &[Condition], cascades: bool) -> Result<()> {
        for condition in before {
            let Some((mut table, text)) = self.stored(condition)? else { continue };
            if self.references(&table, &text, None)?.is_some_and(|now| condition.is_like(&now)) {
                continue;
            }
            if !cascades {
                let hint = "change the policy first; a new column cannot hide one that is written as table.column";
                return Err(condition.depends_on("a column that would go or be hidden").with_hint(hint).into());
            }
            table.policies_mut().retain(|policy| policy.name != condition.policy);
            put_table(self.txn, table)?;
        }
        Ok(())
    }

    /// Fails if a new column would take the place of a word that means something only while no column has its name: the whole row,
    /// or a function such as `user`. Views and bodies need no such check, because they do not see new columns.
    pub(super) fn check_word_is_free(&self, table: &Table, word: &str) -> Result<()> {
        if word != table.bare_name() && !matches!(word, "user" | "current_role" | "current_schema") {
            return Ok(());
        }
        let mut texts: Vec<String> = table.clone().expressions_mut().map(|text| text.clone()).collect();
        for condition in self.conditions_on(&table.qualified_name(), &self.catalog().with_policies()?)? {
            texts.extend(self.stored(&condition)?.map(|(_, text)| text));
        }
        let Some(text) = texts.iter().find(|text| stands_alone(word, text)) else { return Ok(()) };
        let message = format!("the new column {word:?} would take over that word in {}", unmarked(text));
        Err(dependent(message).with_hint("write table.* or current_user there, or choose another name").into())
    }

    /// As in PostgreSQL, a column keeps its type while a policy reads it. `table` is as it was before the operations.
    pub(super) fn check_new_types(&self, before: &[Condition], table: &Table, operations: &[Alteration]) -> Result<()> {
        for operation in operations {
            let Alteration::SetType { column, .. } = operation else { continue };
            let Ok(position) = table.column_position(column) else { continue };
            for condition in before {
                let Some((own, text)) = self.stored(condition)? else { continue };
                let mut without = table.clone();
                super::alter::retire(&mut without, position);
                if !self.references(&own, &text, Some(&without))?.is_some_and(|now| condition.is_like(&now)) {
                    let error = condition.depends_on(&format!("the type of column {column:?}"));
                    let error = Error { state: SqlState::FEATURE_NOT_SUPPORTED, ..error };
                    return Err(error.with_hint("drop the policy first").into());
                }
            }
        }
        Ok(())
    }

    /// Lets the conditions follow a column or a table that has its new name already.
    pub(super) fn follow_name(&mut self, before: &[Condition], from: &str, to: &str) -> Result<()> {
        for condition in before {
            let Some((mut table, text)) = self.stored(condition)? else { continue };
            let is_same =
                |new: &str| Ok(self.references(&table, new, None)?.is_some_and(|now| now == condition.references));
            let new = respelled(&text, from, to, &is_same)?.ok_or_else(|| {
                condition.depends_on(&format!("the name {from:?}")).with_hint("drop the policy first")
            })?;
            if new != text {
                *condition.text(&mut table).expect("the text is from this table") = new;
                put_table(self.txn, table)?;
            }
        }
        Ok(())
    }

    /// The conditions of a table that is about to get another name.
    pub(super) fn conditions_to_move(&self, table: &Table, to: &QualifiedName) -> Result<Vec<Condition>> {
        let conditions = self.conditions_on(&table.qualified_name(), std::slice::from_ref(table))?;
        Ok(conditions.into_iter().map(|condition| Condition { table: to.clone(), ..condition }).collect())
    }

    /// Drops the policies of these tables that read a table or a view; without `cascade`, fails if there are any.
    pub(super) fn drop_policies_on(&mut self, name: &QualifiedName, tables: &[Table], cascade: bool) -> Result<()> {
        for condition in self.conditions_on(name, tables)? {
            let Some((mut table, text)) = self.stored(&condition)? else { continue };
            let catalog = self.catalog();
            self.binder(&catalog).policy(&table, &text)?;
            if !catalog.shapes().iter().any(|(read, _)| read == name) {
                continue;
            }
            if !cascade {
                return Err(condition.depends_on(&format!("{name:?}")).into());
            }
            table.policies_mut().retain(|policy| policy.name != condition.policy);
            put_table(self.txn, table)?;
        }
        Ok(())
    }

    /// Fails if a policy names a type or a sequence that is gone. `cascades` drops it instead.
    pub(super) fn release_policies(&mut self, table: &mut Table, gone: &QualifiedName, cascades: bool) -> Result<()> {
        for policy in table.policies().to_vec() {
            if !self.needs(table, &policy, gone)? {
                continue;
            }
            if !cascades {
                let (policy, table) = (&policy.name, table.qualified_name());
                return Err(dependent(format!("policy {policy:?} of table {table:?} depends on {gone:?}")).into());
            }
            table.policies_mut().retain(|other| other.name != policy.name);
            put_table(self.txn, table.clone())?;
        }
        Ok(())
    }

    fn needs(&self, table: &Table, policy: &Policy, gone: &QualifiedName) -> Result<bool> {
        for text in policy.conditions().filter(|text| mentions(text, gone)) {
            if self.references(table, text, None)?.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
