//! Today's rights for a statement that reads an older catalog.
//!
//! That happens with AS OF SYSTEM TIME, and in a transaction that keeps its snapshot while others change the schema. Such a statement
//! takes roles, owners, grants and policies from the present. But today's grant was given for today's definition:
//!
//! ```sql
//! CREATE VIEW directory AS SELECT name, salary FROM staff;             -- position 5
//! CREATE OR REPLACE VIEW directory AS SELECT name, NULL FROM staff;
//! GRANT SELECT ON directory TO guest;                                  -- must not open the salaries at position 5
//! ```
//!
//! So a definition that has changed is refused. In the past there is a second danger: a view or a SECURITY DEFINER routine *lends* the
//! rights of its owner, and may decide whom to admit by the rows of a table, which are old too.
//!
//! | the statement uses | in the past, fails with `0A000` | at a kept snapshot, fails with `40001` |
//! | --- | --- | --- |
//! | a view or routine that was replaced since | unless the user owns it | always |
//! | a table that has lost a column since | unless the user owns it | always |
//! | a view or SECURITY DEFINER routine whose table or column was renamed since | unless the user owns the table | the same |
//! | a SECURITY DEFINER routine, or a materialized view | unless the user owns it | |
//! | a view that lends rights | unless it judges each row by itself, in a table that still has its names | |
//! | a system table | if an object of another owner in it has changed since | |
//!
//! None of this binds a superuser.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::{Catalog, Object, Result, Role, Seen, View, object_key};
use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::schema::sequence::Sequence;
use crate::schema::{Privilege, Routine, Table};
use crate::settings::Variables;
use crate::settings::inputs::Inputs;
use engine_mvcc::space::OBJECT;
use engine_mvcc::{Isolation, Present, Read, Transaction};
use engine_storage::KeyRange;
use engine_storage::encoding::keycode;

/// Why a statement reads an older catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Age {
    /// AS OF SYSTEM TIME.
    Past,
    /// Its transaction has one snapshot, and the schema has changed since.
    KeptSnapshot,
}

impl Age {
    /// The error for what cannot be used, such as `view "v"`. `reason` follows "because".
    pub fn refusal(self, what: &str, reason: &str) -> Failure {
        match self {
            Self::Past => {
                let message = format!("AS OF is not supported for {what}, because {reason}");
                Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .with_hint("read the present, or let the owner or a superuser read the past")
            }
            Self::KeptSnapshot => {
                let message = format!("{what} cannot be used at the snapshot of this transaction, because {reason}");
                Error::new(SqlState::SERIALIZATION_FAILURE, message).with_hint("begin again")
            }
        }
        .into()
    }
}

/// The latest state, if a statement of this session may read an older catalog than that.
fn present<'t>(txn: &'t dyn Transaction, variables: Option<&Variables>) -> Option<(&'t dyn Present, Age)> {
    if let Some(present) = txn.present() {
        return Some((present, Age::Past));
    }
    // A statement that is a transaction of its own has a new snapshot.
    let variables = variables.filter(|variables| variables.lookup().has_role())?;
    variables.inputs().filter(|inputs| inputs.is_in_transaction())?;
    Some((txn.newer_schema()?, Age::KeptSnapshot))
}

fn only(key: &[u8]) -> KeyRange {
    (Bound::Included(key.to_vec()), Bound::Included(key.to_vec()))
}

/// Whether a plan that is valid for the transaction's own catalog is also what today's rights allow.
pub(crate) fn holds_today(seen: &Seen, txn: &dyn Transaction, variables: Option<&Variables>) -> Result<bool> {
    match present(txn, variables) {
        None => Ok(true),
        // The plan may have been made for the present, where views and routines lend more.
        Some((_, Age::Past)) => Ok(!super::has_privileges(seen)),
        Some((present, Age::KeptSnapshot)) => {
            for (key, _) in seen.iter().filter(|(key, _)| super::privileges::decides_rights(key)) {
                if !present.changes(&only(key))?.is_empty() {
                    return Ok(false);
                }
            }
            Ok(true)
        }
    }
}

impl Catalog<'_> {
    /// `None` if the statement reads the present catalog.
    pub fn age(&self) -> Option<Age> {
        present(self.txn, self.variables).map(|(_, age)| age)
    }

    /// Whether something that was read differs from the transaction's own catalog. A plan is then valid only once.
    pub fn has_mixed_times(&self) -> bool {
        self.has_mixed_times.get()
    }

    /// The keys in a range that others have changed since the snapshot, with their values of today.
    fn changes(&self, range: &KeyRange) -> Result<BTreeMap<Vec<u8>, Option<Vec<u8>>>> {
        let Some((present, age)) = present(self.txn, self.variables) else { return Ok(BTreeMap::new()) };
        let mut changes = BTreeMap::new();
        for (key, [then, now]) in present.changes(range)? {
            // Its commit would fail anyway.
            if self.txn.get(&key, Read::Data)? != then {
                return Err(age.refusal("the catalog", "another transaction has changed what this one has changed"));
            }
            self.has_mixed_times.set(true);
            changes.insert(key, now);
        }
        Ok(changes)
    }

    /// The value of a key in the present, with the transaction's own writes.
    pub(super) fn value_today(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let own = self.txn.get(key, Read::Schema)?;
        Ok(if self.age().is_none() { own } else { self.changes(&only(key))?.remove(key).unwrap_or(own) })
    }

    /// Like [`Catalog::value_today`], for all keys with a first byte.
    pub(super) fn pairs_today(&self, first: u8) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        let range = keycode::prefix_range(&[first]);
        let mut pairs =
            self.txn.scan(range.clone(), Read::Data)?.collect::<std::result::Result<BTreeMap<_, _>, _>>()?;
        for (key, now) in self.changes(&range)? {
            match now {
                Some(value) => pairs.insert(key, value),
                None => pairs.remove(&key),
            };
        }
        Ok(pairs)
    }

    fn object_today(&self, name: &QualifiedName) -> Result<Option<Object>> {
        self.value_today(&object_key(&name.encode()))?.as_deref().map(Object::decode).transpose()
    }

    /// The first object of today that fits, whatever its name is.
    pub(super) fn find_today<T>(&self, find: impl Fn(Object) -> Option<T>) -> Result<Option<T>> {
        for bytes in self.pairs_today(OBJECT)?.values() {
            if let Some(found) = find(Object::decode(bytes)?) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Today's definition of a table; `None` if it has been dropped.
    pub(super) fn table_today(&self, table: &Table) -> Result<Option<Table>> {
        let same = |object| match object {
            Object::Table(found) if found.id == table.id => Some(found),
            _ => None,
        };
        // Most tables still have their name.
        match self.object_today(&table.qualified_name())?.and_then(same) {
            Some(found) => Ok(Some(found)),
            None => self.find_today(same),
        }
    }

    /// A sequence as `nextval` must use it. Its values are outside of snapshots, so an old definition would step wrongly, or go on
    /// with the numbers from before a RESTART.
    pub(super) fn sequence_today(&self, sequence: Sequence) -> Result<Sequence> {
        let keeps_snapshot = self.txn.modes().0 != Isolation::ReadCommitted
            && self.variables.and_then(Variables::inputs).is_some_and(Inputs::is_in_transaction)
            && self.txn.present().is_none();
        let Some(present) = keeps_snapshot.then(|| self.txn.newer_schema()).flatten() else { return Ok(sequence) };
        let key = object_key(&sequence.name.encode());
        let Some((_, [then, now])) = present.changes(&only(&key))?.into_iter().next() else { return Ok(sequence) };
        match now.as_deref().map(Object::decode).transpose()? {
            Some(Object::Sequence(today)) if today.id == sequence.id && self.txn.get(&key, Read::Data)? == then => {
                Ok(today)
            }
            // It has been dropped, or this transaction has changed it too. The commit of any write then fails.
            _ => Ok(sequence),
        }
    }

    /// The user who gets the result, if the rules of this module bind that user.
    fn bound_user(&self) -> Result<Option<(Role, Age)>> {
        let Some(age) = self.age() else { return Ok(None) };
        Ok(Some((self.invoker()?, age)).filter(|(user, _)| !user.has("superuser")))
    }

    /// Like [`Catalog::bound_user`], for the old definition of an object.
    fn stranger_to(&self, id: u32) -> Result<Option<Age>> {
        let Some((user, age)) = self.bound_user()? else { return Ok(None) };
        Ok((age == Age::KeptSnapshot || !self.owns(&user, id)?).then_some(age))
    }

    pub fn check_old_table(&self, table: &Table) -> Result<()> {
        let Some((user, age)) = self.bound_user()? else { return Ok(()) };
        let name = table.qualified_name();
        let refusal = |reason: &str| Err(age.refusal(&format!("table {name:?}"), reason));
        let Some(today) = self.table_today(table)? else { return refusal("it has been dropped since") };
        let schema = today.schema_name();
        if schema != name.schema && self.view.get().is_none() {
            let id = self.object_today(&QualifiedName::of_schema(schema))?.as_ref().and_then(Object::id);
            self.require(Privilege::Usage, id.unwrap_or(0), schema)?;
        }
        let is_stranger = self.stranger_to(table.id)?.is_some();
        if is_stranger && age == Age::Past && table.extras.view.is_some() {
            return refusal("it is a materialized view, whose old rows can come from other definitions");
        }
        let mut has_its_names = today.name == table.name;
        for (at, then) in table.columns.iter().enumerate().filter(|(_, column)| !column.dropped) {
            match today.columns.get(at).filter(|now| !now.dropped) {
                Some(now) => has_its_names &= now.name == then.name,
                None if is_stranger => return refusal("one of its columns has been dropped since"),
                None => {}
            }
        }
        if age == Age::Past && self.view.get().is_some() && self.row_security_for(&user, table)?.is_some() {
            self.is_lent.set(true);
        }
        // Today's text of the view or routine could be the old one, and mean other data.
        let is_in_definer = self.variables.is_some_and(|variables| variables.lookup().definer.is_some());
        if !has_its_names && (self.view.get().is_some() || is_in_definer) && !self.owns(&user, table.id)? {
            return refusal("code of its owner reads it, and it or one of its columns has been renamed since");
        }
        Ok(())
    }

    pub fn check_old_routine(&self, name: &QualifiedName, routine: &Routine) -> Result<()> {
        let Some(age) = self.stranger_to(routine.id)? else { return Ok(()) };
        let refusal = |reason| Err(age.refusal(&format!("routine {:?}", name.name), reason));
        if !matches!(self.object_today(name)?, Some(Object::Routines(all)) if all.contains(routine)) {
            return refusal("it has been changed since");
        }
        if age == Age::Past && routine.attributes.is_security_definer {
            return refusal("it is SECURITY DEFINER, and could admit users by old rows");
        }
        Ok(())
    }

    /// Runs `bind` for the query of a view. `judges_rows_alone` tells of its result whether no row decides about another one.
    pub fn in_old_view<T>(
        &self,
        view: &View,
        bind: impl FnOnce() -> Result<T>,
        judges_rows_alone: impl FnOnce(&T) -> bool,
    ) -> Result<T> {
        let Some(age) = self.age() else { return bind() };
        let refusal = |reason| Err(age.refusal(&format!("view {:?}", view.name), reason));
        let is_stranger = self.stranger_to(view.id)?.is_some();
        if is_stranger && self.object_today(&view.name)?.as_ref().and_then(View::of).as_ref() != Some(view) {
            return refusal("it has been changed since");
        }
        let outer = self.is_lent.replace(false);
        let bound = bind();
        let is_lent = self.is_lent.replace(outer);
        let bound = bound?;
        if is_stranger && is_lent && !judges_rows_alone(&bound) {
            return refusal("it combines rows that the user may not read, and could admit users by old rows");
        }
        Ok(bound)
    }

    /// Notes that a view of the past has passed a check with the rights of its owner. `passes` repeats it for another user.
    pub(super) fn note_lending(&self, passes: impl FnOnce(&Role) -> Result<bool>) -> Result<()> {
        if self.view.get().is_some()
            && let Some((user, Age::Past)) = self.bound_user()?
            && !passes(&user)?
        {
            self.is_lent.set(true);
        }
        Ok(())
    }

    /// For an object that a system table of the past would show. Its old text or comment may have what its owner has removed since.
    pub fn check_old_listed(&self, name: &QualifiedName, object: &Object) -> Result<()> {
        if self.age() != Some(Age::Past) || self.bound_user()?.is_none() {
            return Ok(());
        }
        let ids = match object {
            Object::Routines(all) => all.iter().map(|routine| routine.id).collect(),
            other => Vec::from_iter(other.id()),
        };
        let is_same = self.object_today(name)?.as_ref() == Some(object);
        for id in ids {
            let comments = self.stored_properties(id, Read::Data)?.unwrap_or_default().comments;
            if (!is_same || comments != self.properties(id)?.comments) && self.stranger_to(id)?.is_some() {
                let reason = format!("the {} {name:?} has been changed since", object.kind());
                return Err(Age::Past.refusal("the system tables", &reason));
            }
        }
        Ok(())
    }
}
