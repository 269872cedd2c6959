//! Runs one statement on a copy of the database, and collects all errors that it can have.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::database::{Database, Row, Table};
use super::expression::Scope;
use super::statement::{Command, Event, Expr, Input, Name, Privilege, Rule, Timing, Write};
use super::value::Value;
use super::{Answer, Judged, Refusal, Stop, require};

/// The answer of a statement, and the database after it.
type Success = (Answer, Database);

pub(super) struct Run {
    pub database: Database,
    /// With one of these, the statement must fail.
    pub certain: BTreeSet<Refusal>,
    /// With these, it may fail.
    pub possible: BTreeSet<Refusal>,
    /// Whether UPDATE visits the rows backwards.
    pub is_reversed: bool,
}

impl Command {
    /// Whether a row's new values depend on which rows were written before it.
    pub(super) fn depends_on_order(&self) -> bool {
        matches!(self, Self::Write { write: Write::Update { set, .. }, .. } if is_volatile(set))
    }
}

pub(super) fn is_volatile(set: &[(Name, Input)]) -> bool {
    set.iter().any(|(_, input)| matches!(input, Input::Above(_)))
}

impl Run {
    pub fn new(database: Database, is_reversed: bool) -> Self {
        Self { database, certain: BTreeSet::new(), possible: BTreeSet::new(), is_reversed }
    }

    /// Returns the success, if the statement can succeed, and its errors. `None` if it is undefined.
    pub fn finish(mut self, command: &Command) -> Option<(Option<Success>, BTreeSet<Refusal>)> {
        let answer = match self.check_privileges(command).and_then(|()| self.execute(command)) {
            Ok(answer) => Some(answer).filter(|_| self.certain.is_empty()),
            Err(Stop::Undefined) => return None,
            Err(Stop::Refused(refusal)) => {
                self.certain.insert(refusal);
                None
            }
        };
        Some((answer.map(|answer| (answer, self.database)), &self.certain | &self.possible))
    }

    pub fn refuse_if(&mut self, is_refused: bool, refusal: Refusal) {
        self.certain.extend(is_refused.then_some(refusal));
    }

    /// Ends the statement if it must fail. What would come later cannot cause its error.
    pub fn stop_if_refused(&self) -> Judged<()> {
        self.certain.first().map_or(Ok(()), |refusal| Err(Stop::Refused(*refusal)))
    }

    fn execute(&mut self, command: &Command) -> Judged<Answer> {
        let database = &mut self.database;
        match command {
            Command::Select { table, filter } => {
                let table = database.table(*table)?;
                let rows = database.select(&table, filter.as_ref())?;
                return Ok(Answer::new(0, database.output(&table.names(), &rows)));
            }
            Command::CountDistinct { table, column } => {
                let table = database.table(*table)?;
                table.column(*column).map_err(|_| Stop::Refused(Refusal::UndefinedColumn))?;
                let keys: BTreeSet<_> = table.rows.values().filter_map(|row| row.get(*column).key()).collect();
                return Ok(Answer::new(0, vec![vec![Some(keys.len().to_string())]]));
            }
            Command::SelectView(name) => {
                let stored = database.views.get(name).ok_or(Stop::Refused(Refusal::UndefinedTable))?;
                let rows = if stored.view.is_materialized {
                    stored.rows.clone().ok_or(Stop::Refused(Refusal::NotPopulated))?
                } else {
                    database.select(&database.tables[&stored.view.table], stored.view.filter.as_ref())?
                };
                return Ok(Answer::new(0, database.output(&stored.view.columns, &rows)));
            }
            Command::TakeLog => {
                let rows = database.logged();
                database.log = Arc::default();
                return Ok(Answer::new(rows.len() as u64, rows));
            }
            Command::Write { table, write, returning } => return self.write(*table, write, *returning),
            Command::SetZone(zone) => database.local.zone = *zone,
            Command::SetGuest(is_guest) => database.local.is_guest = *is_guest,
            Command::SetConstraints { name, defers } => self.set_constraints(*name, *defers)?,
            _ => {
                require(!database.local.has_deferred_checks)?;
                self.define(command)?;
            }
        }
        Ok(Answer::default())
    }

    fn set_constraints(&mut self, name: Option<Name>, defers: bool) -> Judged<()> {
        let database = &mut self.database;
        if let Some(name) = name {
            let rule = &database.constraint(name).ok_or(Stop::Undefined)?.rule;
            require(!matches!(rule, Rule::Index(index) if !index.is_constraint()))?;
            if rule.timing() == Timing::NotDeferrable {
                return if defers { Err(Stop::Refused(Refusal::WrongObject)) } else { Ok(()) };
            }
        } else {
            database.local.defers.clear();
            database.local.has_deferred_checks &= defers;
        }
        database.local.defers.insert(name, defers);
        self.check_due()
    }

    /// Checks all unique indexes and foreign keys that are not deferred.
    pub fn check_due(&mut self) -> Judged<()> {
        self.certain.extend(self.database.violations(|constraint| !self.database.is_deferred(constraint))?);
        Ok(())
    }

    /// The guest reads and writes with the privileges that it was granted, and owns nothing.
    fn check_privileges(&mut self, command: &Command) -> Judged<()> {
        if !self.database.local.is_guest {
            return Ok(());
        }
        let (table, needed) = match command {
            Command::SetGuest(_) | Command::SetZone(_) | Command::TakeLog => return Ok(()),
            Command::Select { table, .. } | Command::CountDistinct { table, .. } => (table, &[Privilege::Select][..]),
            Command::Write { table, write, .. } => match write {
                Write::Insert { conflict: Some(conflict), .. } if !conflict.set.is_empty() => {
                    (table, &[Privilege::Insert, Privilege::Update][..])
                }
                Write::Insert { .. } => (table, &[Privilege::Insert][..]),
                Write::Update { source: None, .. } => (table, &[Privilege::Update][..]),
                Write::Delete { source: None, .. } => (table, &[Privilege::Delete][..]),
                _ => return Err(Stop::Undefined),
            },
            Command::DropTable { table, .. } | Command::Truncate { table, .. } => {
                return self.database.table(*table).and(Err(Stop::Refused(Refusal::NoPrivilege)));
            }
            _ => return Err(Stop::Undefined),
        };
        let granted = &self.database.table(*table)?.granted;
        let is_permitted = needed.iter().all(|privilege| granted.contains(privilege));
        // Whether a write also needs SELECT depends on what it reads.
        require(!is_permitted || granted.contains(&Privilege::Select))?;
        self.refuse_if(!is_permitted, Refusal::NoPrivilege);
        Ok(())
    }

    pub fn truncate(&mut self, name: Name, cascade: bool) -> Judged<()> {
        self.database.table(name)?;
        let (mut names, mut next) = (vec![name], 0);
        while let Some(&parent) = names.get(next) {
            next += 1;
            for (child, _) in self.database.references_to(parent) {
                if !names.contains(&child) {
                    names.push(child);
                }
            }
        }
        if names.len() > 1 && !cascade {
            return Err(Stop::Refused(Refusal::Unsupported));
        }
        for name in names {
            let table = self.database.table(name)?;
            self.database.table_mut(name).rows.clear();
            for is_before in [true, false] {
                self.fire_for_statement(&table, is_before, Event::Truncate, &[], 0);
            }
        }
        Ok(())
    }
}

impl Database {
    pub(super) fn select(&self, table: &Table, filter: Option<&Expr>) -> Judged<Vec<Row>> {
        self.check_condition(filter, Scope::of(&table.columns))?;
        let mut rows = Vec::new();
        for row in table.rows.values() {
            if self.holds(filter, row, row)? {
                rows.push(row.clone());
            }
        }
        Ok(rows)
    }

    /// The errors of a value in a domain.
    pub(super) fn domain_errors(&self, domain: Option<Name>, value: &Value) -> Judged<Vec<Refusal>> {
        let Some(domain) = domain.map(|name| &self.domains[&name]) else { return Ok(Vec::new()) };
        let mut errors = Vec::from_iter((domain.not_null && *value == Value::Null).then_some(Refusal::NotNull));
        if let Some(check) = &domain.check {
            let row = Row { values: [(0, value.clone())].into(), ..Row::default() };
            errors.extend((self.evaluate(check, &row, &row)? == Value::Bool(false)).then_some(Refusal::Check));
        }
        Ok(errors)
    }
}
