//! Creates and changes sequences, also those of SERIAL and identity columns.

use super::{Change, Result};
use crate::catalog::referrers::drawn_sequence;
use crate::catalog::{Caller, Object, put, put_table};
use crate::error::{Error, SqlState};
use crate::names::{QualifiedName, quote};
use crate::schema::sequence::{Sequence, Steps};
use crate::schema::{Column, Identity, Table};
use crate::syntax::ast::{self, SequenceOption};
use crate::types::DataType;

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).into())
}

/// The default that takes the values of a sequence.
fn next_value(name: &QualifiedName) -> String {
    format!("nextval({}::regclass)", quote::text(&name.to_short_sql()))
}

/// Whether a text may name an object. It saves parsing the others.
pub(super) fn mentions(text: &str, QualifiedName { name, .. }: &QualifiedName) -> bool {
    name.contains(['"', '\'']) || text.to_lowercase().contains(&name.to_lowercase())
}

/// Whether the default of a column is the next value of a sequence.
pub(super) fn draws_from(column: &Column, sequence: &QualifiedName) -> bool {
    column.default.as_deref().is_some_and(|text| mentions(text, sequence))
        && drawn_sequence(column).is_some_and(|drawn| drawn == *sequence)
}

pub(super) fn identity_column(table: &Table, name: &str) -> Result<usize> {
    let position = table.column_position(name)?;
    let error =
        || Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("column {name:?} is not an identity column"));
    Ok(table.columns[position].details.identity.map(|_| position).ok_or_else(error)?)
}

/// The least and the greatest value of a sequence without MINVALUE and MAXVALUE.
fn usual_limits(sequence: &Sequence) -> Result<(i64, i64)> {
    let most = match sequence.datatype {
        DataType::Int2 => i16::MAX.into(),
        DataType::Int4 => i32::MAX.into(),
        DataType::Integer => i64::MAX,
        other => return invalid(format!("a sequence needs an integer type, not {other}")),
    };
    Ok(if sequence.steps.increment > 0 { (1, most) } else { (!most, -1) })
}

impl Change<'_> {
    pub(super) fn create_sequence(
        &mut self,
        name: &ast::Name,
        owner: Option<(u32, usize)>,
        options: &[SequenceOption],
    ) -> Result<()> {
        self.must_be_new(name)?;
        let (id, steps) = (self.new_id()?, Steps { increment: 1, min: 1, max: i64::MAX, cycles: false });
        // As in PostgreSQL, it belongs to the owner of its table, whoever has added the column.
        if let Some((table, _)) = owner {
            let role = self.catalog().properties(table)?.owner;
            self.change_properties(id, |properties| properties.owner = role)?;
        }
        let sequence = Sequence {
            id,
            name: name.resolved(),
            instance: 0,
            first: 1,
            start: 1,
            datatype: DataType::Integer,
            steps,
            cache: 1,
            owner,
        };
        self.alter_sequence(sequence, true, options)
    }

    pub(super) fn alter_sequence(
        &mut self,
        mut sequence: Sequence,
        is_new: bool,
        options: &[SequenceOption],
    ) -> Result<()> {
        let (old, limits) = (sequence.steps, usual_limits(&sequence)?);
        // A limit of the type follows the type, but not the direction.
        let keeps_type = !is_new && !options.iter().any(|option| matches!(option, SequenceOption::Type(_)));
        let (mut min, mut max) = (
            Some(old.min).filter(|min| keeps_type || !is_new && (*min != limits.0 || *min == 1)),
            Some(old.max).filter(|max| keeps_type || *max != limits.1),
        );
        let (mut start, mut restart) = ((!is_new).then_some(sequence.start), is_new.then_some(None));
        for option in options {
            match option {
                SequenceOption::Name(_) => {}
                SequenceOption::Type(datatype) => sequence.datatype = *datatype,
                SequenceOption::Increment(0) => return invalid("INCREMENT must not be 0"),
                SequenceOption::Increment(n) => sequence.steps.increment = *n,
                SequenceOption::Min(n) => min = *n,
                SequenceOption::Max(n) => max = *n,
                SequenceOption::Start(n) => start = Some(*n),
                SequenceOption::Restart(n) => restart = Some(*n),
                SequenceOption::Cache(..=0) => return invalid("CACHE must be at least 1"),
                SequenceOption::Cache(n) => sequence.cache = *n,
                SequenceOption::Cycle(cycles) => sequence.steps.cycles = *cycles,
                SequenceOption::Owner(None) => sequence.owner = None,
                SequenceOption::Owner(Some((table, name))) => {
                    let table = self.table(table)?;
                    sequence.owner = Some((table.id, table.column_position(name)?));
                    put_table(self.txn, table)?;
                }
            }
        }
        let limits = usual_limits(&sequence)?;
        let (min, max) = (min.unwrap_or(limits.0), max.unwrap_or(limits.1));
        if min >= max || !sequence.datatype.has_integer(min) || !sequence.datatype.has_integer(max) {
            return invalid(format!("a sequence of type {} cannot go from {min} to {max}", sequence.datatype));
        }
        sequence.steps = Steps { min, max, ..sequence.steps };
        sequence.start = start.unwrap_or(sequence.steps.ends().0);
        if let Some(outside) = restart.flatten().into_iter().chain([sequence.start]).find(|n| !(min..=max).contains(n))
        {
            return invalid(format!("a sequence from {min} to {max} cannot start at {outside}"));
        }
        if let Some(first) = restart {
            sequence.first = first.unwrap_or(sequence.start);
            sequence.instance = Caller::new(&*self.txn, self.environment.variables).inputs()?.random() as u64;
        }
        put(self.txn, &sequence.name.clone(), Object::Sequence(sequence))
    }

    /// Makes a column SERIAL, or an identity column.
    pub(super) fn add_sequence(
        &mut self,
        table: &mut Table,
        position: usize,
        identity: Option<Identity>,
        options: &[SequenceOption],
    ) -> Result<()> {
        let given = options
            .iter()
            .find_map(|option| if let SequenceOption::Name(name) = option { Some(name.clone()) } else { None });
        let name = given.map_or_else(|| self.free_name(table, &[position], "seq"), Ok)?;
        let name = table.name_of_part(&name);
        let column = &mut table.columns[position];
        if column.default.replace(next_value(&name)).is_some() {
            return Err(
                Error::new(SqlState::SYNTAX_ERROR, format!("column {:?} has a default already", column.name)).into()
            );
        }
        (column.nullable, column.details.identity) = (false, identity);
        let options = [&[SequenceOption::Type(column.datatype)], options].concat();
        self.create_sequence(&ast::Name::of(&name), Some((table.id, position)), &options)
    }

    /// Changes the sequences of a table, or of one of its columns.
    pub(super) fn alter_owned(
        &mut self,
        table: &Table,
        column: Option<usize>,
        options: &[SequenceOption],
    ) -> Result<()> {
        let owned = self.catalog().owned(table, column)?;
        owned.into_iter().try_for_each(|sequence| self.alter_sequence(sequence, false, options))
    }

    /// Drops the sequences of a column, from which other columns of its table may draw too. The caller stores the table.
    pub(super) fn drop_sequences_of(&mut self, table: &mut Table, position: usize, cascade: bool) -> Result<()> {
        for Sequence { name, .. } in self.catalog().owned(table, Some(position))? {
            for (at, column) in table.columns.iter_mut().enumerate().filter(|(_, column)| draws_from(column, &name)) {
                if !cascade && at != position {
                    let message = format!("column {:?} uses the sequence {name:?}", column.name);
                    return Err(super::drop::dependent(message).into());
                }
                column.default = None;
            }
        }
        self.drop_owned(table, Some(position), cascade)
    }

    pub(super) fn drop_owned(&mut self, table: &Table, column: Option<usize>, cascade: bool) -> Result<()> {
        let owned = self.catalog().owned(table, column)?;
        for sequence in owned {
            self.drop_routines_using(&sequence.name, cascade)?;
            for user in
                self.users(&Object::Sequence(sequence.clone()))?.iter().filter(|user| **user != table.qualified_name())
            {
                if !cascade {
                    return Err(super::drop::dependent(format!(
                        "table {user:?} uses the sequence {:?}",
                        sequence.name
                    ))
                    .into());
                }
                let mut user = self.table_named(user)?;
                user.columns
                    .iter_mut()
                    .filter(|column| draws_from(column, &sequence.name))
                    .for_each(|column| column.default = None);
                put_table(self.txn, user)?;
            }
            self.erase(&sequence.name)?;
        }
        Ok(())
    }
}
