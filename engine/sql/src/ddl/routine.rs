//! Creates, alters and drops functions and procedures.
//!
//! Calls are not stored. DROP binds the texts of the schema to find those that call the routine. As in PostgreSQL, a
//! routine depends on what its body names only if that is a [`RETURN expression`](super::bodies).

use super::drop::dependent;
use super::sequence::mentions;
use super::{Change, Result};
use crate::catalog::{Object, Properties, Referent, View, put, remove};
use crate::error::{Error, SqlState, fail};
use crate::executor::output::Output;
use crate::names::QualifiedName;
use crate::schema::{Attributes, Binding, Declared, Language, Parameter, ParameterMode, Policy, Routine, Table};
use crate::syntax::ast::{Attribute, CreateRoutine, ObjectKind, RoutineAction, RoutineChange, Setting, Subject};
use crate::syntax::parse_expression;
use crate::system::Text;
use crate::types::{DataType, Dialect, Value, Volatility};
use engine_mvcc::Read;

/// As in PostgreSQL.
const MAX_ARGUMENTS: usize = 100;
const MAX_PARAMETERS: usize = 1600;

/// Tells whether a stored text uses an object that is about to go.
type Uses<'u, C> = &'u dyn Fn(&C, &str, Text<'_>, Dialect) -> Result<bool>;

impl Change<'_> {
    pub(super) fn change_routine(
        &mut self,
        &RoutineChange { verb, noun, is_optional, ref what }: &RoutineChange,
    ) -> Result<Output> {
        match what {
            RoutineAction::Create(create) => self.create_routine(create, noun == "PROCEDURE", is_optional)?,
            RoutineAction::Alter(subject, attributes) => {
                let (name, mut routine) = self.own_routine(subject, noun)?;
                routine.attributes = self.attributes(routine.attributes, attributes)?;
                self.put_routine(&name, routine.id, Some(routine))?;
            }
            RoutineAction::Drop { routines, cascade } => {
                let mut found = Vec::new();
                for subject in routines {
                    match self.own_routine(subject, noun) {
                        Err(error)
                            if is_optional
                                && (error.is(SqlState::UNDEFINED_FUNCTION) || error.is(SqlState::UNDEFINED_OBJECT)) =>
                        {
                            self.skip_missing(noun, &subject.name.name);
                        }
                        other => found.push(other?),
                    }
                }
                let going: Vec<u32> = found.iter().map(|(_, routine)| routine.id).collect();
                found.iter().try_for_each(|(name, routine)| self.drop_routine(name, routine, *cascade, &going))?;
            }
            RoutineAction::CreateTrigger { table, trigger, function, columns } => {
                self.create_trigger(table, trigger.clone(), function, columns, is_optional)?;
            }
            RoutineAction::RenameTrigger { table, from, to } => self.rename_trigger(table, from, to)?,
            RoutineAction::DropTrigger { table, name } => self.drop_trigger(table, name, is_optional)?,
        }
        Ok(Output::Define { tag: format!("{verb} {noun}") })
    }

    pub(super) fn overloads(&self, name: &QualifiedName) -> Result<Vec<Routine>> {
        self.bind(|binder| binder.routines(name))
    }

    pub(super) fn overload_with_id(&self, name: &QualifiedName, id: u32) -> Result<Option<Routine>> {
        Ok(self.overloads(name)?.into_iter().find(|routine| routine.id == id))
    }

    /// The overload that a statement names.
    pub(super) fn overload(&self, name: &QualifiedName, subject: &Subject) -> Result<Routine> {
        let mut all = self.overloads(name)?;
        if let Some(types) = &subject.arguments {
            let types = types.iter().map(|of| self.bind(|binder| binder.declared(of))).collect::<Result<Vec<_>>>()?;
            all.retain(|routine| routine.signature().eq(&types));
        }
        if all.len() > 1 {
            let error = Error::new(SqlState::AMBIGUOUS_FUNCTION, format!("several routines are called {name:?}"));
            return Err(error.with_hint("add the types of the arguments").into());
        }
        all.pop()
            .map_or_else(|| fail(SqlState::UNDEFINED_FUNCTION, format!("there is no such routine {:?}", name.name)), Ok)
    }

    fn own_routine(&self, subject: &Subject, noun: &str) -> Result<(QualifiedName, Routine)> {
        let name = self.full_name(ObjectKind::Routine, &subject.name)?;
        let routine = self.overload(&name, subject)?;
        if noun == if routine.returns.is_some() { "PROCEDURE" } else { "FUNCTION" } {
            return fail(SqlState::WRONG_OBJECT_TYPE, format!("{name:?} is not a {}", noun.to_lowercase()));
        }
        self.session().require_owner(routine.id, &name).map(|()| (name, routine))
    }

    /// The overloads of a name after one is added, replaced or removed.
    fn overloads_with(&self, name: &QualifiedName, id: u32, routine: Option<Routine>) -> Result<Vec<Routine>> {
        let mut all: Vec<_> = self.overloads(name)?.into_iter().filter(|other| other.id != id).chain(routine).collect();
        all.sort_by_key(|routine| routine.id);
        Ok(all)
    }

    /// Replaces an overload by one that fits the same calls, or removes it.
    pub(super) fn put_routine(&mut self, name: &QualifiedName, id: u32, routine: Option<Routine>) -> Result<()> {
        let all = self.overloads_with(name, id, routine)?;
        if all.is_empty() { remove(self.txn, name) } else { put(self.txn, name, Object::Routines(all)) }
    }

    /// Adds or replaces an overload, which must not take over the calls in stored texts.
    fn add_routine(&mut self, name: &QualifiedName, routine: &Routine) -> Result<()> {
        let fits_same_calls =
            self.overload_with_id(name, routine.id)?.is_some_and(|old| old.parameters == routine.parameters);
        let all = self.overloads_with(name, routine.id, Some(routine.clone()))?;
        if fits_same_calls || all.len() == 1 && !self.has_built_in_namesake(name) {
            return put(self.txn, name, Object::Routines(all));
        }
        self.put_namesake(name, Object::Routines(all), Some(Object::Routines(vec![routine.clone()])))
    }

    fn create_routine(&mut self, create: &CreateRoutine, is_procedure: bool, replaces: bool) -> Result<()> {
        let name = QualifiedName::of_routine(&self.session().place(&create.name)?.schema, &create.name.name);
        let mut routine = self.definition(create, is_procedure)?;
        let overloads = self.overloads(&name)?;
        let old = overloads.iter().find(|old| old.signature().eq(routine.signature()));
        routine.id = match old {
            None => self.new_id()?,
            Some(old) if replaces => {
                self.session().require_owner(old.id, &name)?;
                check_replacement(old, &routine)?;
                old.id
            }
            Some(_) => {
                return fail(
                    SqlState::DUPLICATE_FUNCTION,
                    format!("{name:?} already exists with these argument types"),
                );
            }
        };
        if create.is_return {
            routine = match self.bind_body(&name, routine.clone()) {
                // Unlike in PostgreSQL, it can call itself from the start.
                Err(failure) if failure.is(SqlState::UNDEFINED_FUNCTION) => {
                    self.add_routine(&name, &routine)?;
                    self.bind_body(&name, routine)?
                }
                bound => bound?,
            };
        }
        if let Some(old) =
            old.filter(|old| old.attributes.volatility == Volatility::Immutable && old.body != routine.body)
        {
            self.warn_of_outdated_indexes(old)?;
        }
        // It is stored before its body is checked, because that may call it.
        self.add_routine(&name, &routine)?;
        let routine = self.overload_with_id(&name, routine.id)?.expect("it was just stored");
        self.bind(|binder| binder.check_defaults(&routine))?;
        let checks = Value::from(self.environment.variables().text("check_function_bodies"));
        if checks.cast(DataType::Boolean) == Ok(false.into()) && !create.is_return {
            return Ok(());
        }
        self.bind(|binder| binder.called(&name, routine, None))?.check(self.txn, self.environment)
    }

    fn definition(&self, create: &CreateRoutine, is_procedure: bool) -> Result<Routine> {
        let (dialect, mut parameters) = (self.environment.dialect(), Vec::new());
        let declared = |datatype| self.new_declared(datatype);
        let qualify = |text: String| self.qualify(&Table::new("", dialect), &(parse_expression(&text)?, text));
        for Parameter { name, mode, datatype, default } in &create.parameters {
            let default = default.clone().map(qualify).transpose()?.map(|(_, text)| text);
            parameters.push(Parameter { name: name.clone(), mode: *mode, datatype: declared(datatype)?, default });
        }
        let outputs = parameters.iter().filter(|own| own.mode.is_output()).map(|own| own.datatype.clone());
        let returns = match (
            create.returns.as_ref().map(declared).transpose()?,
            outputs.reduce(|_, _| Declared::Plain(DataType::Record)),
        ) {
            (None, _) if is_procedure && !create.returns_set => None,
            _ if is_procedure => return invalid("a procedure cannot have RETURNS"),
            (None, None) => return invalid("a function needs RETURNS or OUT parameters"),
            (Some(given), Some(implied)) if given != implied => {
                return invalid("RETURNS contradicts the OUT parameters");
            }
            (given, implied) => given.or(implied),
        };
        let CreateRoutine { returns_set, language, .. } = *create;
        let (body, attributes) = (create.body.clone(), self.attributes(Attributes::default(), &create.attributes)?);
        let binding = Binding::AtCall;
        let routine = Routine { id: 0, parameters, returns, returns_set, language, body, dialect, attributes, binding };
        check_parameters(&routine).map(|()| routine)
    }

    fn attributes(&self, mut attributes: Attributes, changes: &[Attribute]) -> Result<Attributes> {
        for change in changes {
            match change {
                Attribute::Volatility(volatility) => attributes.volatility = *volatility,
                Attribute::Strict(is) => attributes.is_strict = *is,
                Attribute::SecurityDefiner(is) => attributes.is_security_definer = *is,
                Attribute::Set(setting @ Setting { name, value, .. }) => {
                    self.environment.variables().to_mut().set(setting)?;
                    attributes.settings.retain(|(old, _)| name.as_ref().is_some_and(|name| name != old));
                    attributes.settings.extend(name.clone().zip(value.clone()));
                }
                Attribute::Advice => {}
            }
        }
        Ok(attributes)
    }

    /// Drops all overloads, with all that depends on them.
    pub(super) fn drop_overloads(&mut self, name: &QualifiedName) -> Result<()> {
        self.overloads(name)?.iter().try_for_each(|routine| self.drop_routine(name, routine, true, &[]))
    }

    /// Drops the routines that have an object as a type, or name it in RETURN; without `cascade`, fails if there are any.
    pub(super) fn drop_routines_using(&mut self, object: &QualifiedName, cascade: bool) -> Result<()> {
        let mut referrers = self.catalog().referrers(&Referent::Name(object.clone()), Read::Schema)?;
        let mut enumeration = None;
        if let Some(Object::Enum(id)) = self.object(object)? {
            referrers.extend(self.catalog().referrers(&Referent::Id(id), Read::Schema)?);
            enumeration = Some(DataType::Enum(id));
        }
        let is_it = |declared: &mut Declared| match declared {
            Declared::Plain(datatype) => Some(datatype.element()) == enumeration,
            other => other.name_mut().is_some_and(|name| name == object),
        };
        for (name, found) in referrers {
            let Object::Routines(mut all) = found else { continue };
            all.retain_mut(|routine| routine.binding.names(object) || routine.types_mut().any(is_it));
            if !cascade && !all.is_empty() {
                return Err(dependent(format!("the routine {name:?} depends on {object:?}")).into());
            }
            all.iter().try_for_each(|routine| self.drop_routine(&name, routine, true, &[]))?;
        }
        Ok(())
    }

    /// Drops a routine, unless it has gone with another object. The routines in `going` are dropped anyway, so they may call it.
    pub(super) fn drop_routine(
        &mut self,
        name: &QualifiedName,
        routine: &Routine,
        cascade: bool,
        going: &[u32],
    ) -> Result<()> {
        let is_in_use =
            |user: &QualifiedName| Err(dependent(format!("{user:?} depends on the routine {name:?}")).into());
        let going = [going, &[routine.id]].concat();
        let objects = self.catalog().objects(Read::Schema)?;
        for (user, overloads) in objects.into_iter().filter(|(user, _)| user.is_routine()) {
            for id in
                self.callers_among(&user, overloads, name, routine.id)?.into_iter().filter(|id| !going.contains(id))
            {
                if !cascade {
                    return is_in_use(&user);
                }
                if let Some(caller) = self.overload_with_id(&user, id)? {
                    self.drop_routine(&user, &caller, true, &going)?;
                }
            }
        }
        if self.overload_with_id(name, routine.id)?.is_none() {
            return Ok(());
        }
        let calls = |change: &Self, text: &str, kind: Text<'_>, dialect| change.calls(text, kind, dialect, routine);
        let fired = (routine.returns == Some(Declared::Trigger)).then_some(name);
        let views = self.release_all(&calls, fired, cascade, &is_in_use)?;
        self.erase_routine(name, routine.id)?;
        views.iter().try_for_each(|view| if cascade { self.drop_with_dependents(view) } else { is_in_use(view) })
    }

    /// Removes an overload that nothing uses.
    pub(super) fn erase_routine(&mut self, name: &QualifiedName, id: u32) -> Result<()> {
        self.change_properties(id, |properties| *properties = Properties::default())?;
        self.put_routine(name, id, None)
    }

    /// Drops what draws from a sequence within an expression or a query; without `cascade`, fails if there is any.
    pub(super) fn release_sequence(&mut self, sequence: &QualifiedName, cascade: bool) -> Result<()> {
        let is_in_use = |user: &QualifiedName| Err(dependent(format!("{user:?} depends on {sequence:?}")).into());
        let names = |change: &Self, text: &str, kind: Text<'_>, dialect| {
            let examine = || change.binder(&change.catalog()).with_dialect(dialect).examine(text, kind);
            Ok(mentions(text, sequence) && examine()?.mentions.iter().any(|mention| mention.name == *sequence))
        };
        let views = self.release_all(&names, None, cascade, &is_in_use)?;
        views.iter().try_for_each(|view| if cascade { self.drop_with_dependents(view) } else { is_in_use(view) })
    }

    /// Removes the parts of tables and domains that use an object, and the triggers that fire it. Returns the views that use it.
    fn release_all(
        &mut self,
        uses: Uses<'_, Self>,
        fired: Option<&QualifiedName>,
        cascade: bool,
        is_in_use: &dyn Fn(&QualifiedName) -> Result<()>,
    ) -> Result<Vec<QualifiedName>> {
        let mut views = Vec::new();
        for (user, object) in self.catalog().objects(Read::Schema)? {
            if let Some(view) = View::of(&object)
                && uses(self, &view.query, Text::Query(&view.shapes), view.dialect)?
            {
                views.push(view.name);
            } else if let Some(mut object) = self.object(&user)?
                && let Object::Table(table) | Object::Domain(table) = &mut object
                && self.release(table, uses, fired)?
            {
                if !cascade {
                    is_in_use(&user)?;
                }
                let before = self.meanings(&user)?;
                put(self.txn, &user, object)?;
                self.keep_meanings(&user, &before, true)?;
            }
        }
        Ok(views)
    }

    pub(super) fn calls(&self, text: &str, kind: Text<'_>, dialect: Dialect, routine: &Routine) -> Result<bool> {
        let catalog = self.catalog();
        let binder = self.binder(&catalog).with_dialect(dialect);
        binder.examine(text, kind)?;
        Ok(binder.uses.routines.take().contains(&routine.id))
    }

    /// Removes the parts of a table that use an object. Returns whether there are any.
    fn release(&mut self, table: &mut Table, uses: Uses<'_, Self>, fired: Option<&QualifiedName>) -> Result<bool> {
        let (old, mut callers) = (table.clone(), Vec::new());
        let others = old.columns.iter().flat_map(|own| &own.default);
        let others = others.chain(old.policies().iter().flat_map(Policy::conditions));
        for text in table.expressions_mut().map(|text| &*text).chain(others) {
            callers.extend(uses(self, text, Text::Expression(&old), old.dialect)?.then(|| text.clone()));
        }
        let calls = |text: &String| callers.contains(text);
        table.extras.triggers.retain(|own| !(fired == Some(&own.function_name()) || own.condition.iter().any(calls)));
        table.checks.retain(|check| !calls(&check.condition));
        table.policies_mut().retain(|policy| !policy.conditions().any(calls));
        for (at, column) in old.columns.iter().enumerate() {
            table.columns[at].default.take_if(|text| calls(text));
            if !column.dropped && table.extras.generated.get(&at).is_some_and(calls) {
                self.drop_column(table, &column.name, true)?;
            }
        }
        let index = |Table { indexes, extras, .. }: &Table| {
            let built = indexes
                .iter()
                .map(|own| own.columns.iter().filter_map(|by| extras.generated.get(&by.column)).any(calls));
            built
                .chain(extras.unbuilt.iter().map(|own| own.keys.iter().chain(&own.condition).any(calls)))
                .position(|is| is)
        };
        while let Some(position) = index(table) {
            self.remove_index(table, position)?;
        }
        table.extras.options =
            table.extras.options.clone().into_iter().filter(|(name, _)| table.has_part(name)).collect();
        Ok(!callers.is_empty() || table.extras.triggers != old.extras.triggers)
    }
}

fn invalid<T>(message: &str) -> Result<T> {
    fail(SqlState::INVALID_FUNCTION_DEFINITION, message)
}

fn check_parameters(routine: &Routine) -> Result<()> {
    let (all, arguments) = (&routine.parameters, routine.arguments().collect::<Vec<_>>());
    let clash = |a: &Parameter, b: &Parameter| {
        let are_alike = a.mode.is_input() && b.mode.is_input() || a.mode.is_output() && b.mode.is_output();
        !a.name.is_empty() && a.name == b.name && (are_alike || routine.language == Language::PlPgSql)
    };
    let is_array = |of: &Declared| matches!(of, Declared::AnyArray | Declared::Plain(DataType::Array(_)));
    let is_misplaced = |(after, own): (usize, &&Parameter)| {
        own.mode == ParameterMode::Variadic && (after > 0 || !is_array(&own.datatype))
    };
    if arguments.len() > MAX_ARGUMENTS || all.len() > MAX_PARAMETERS {
        invalid(&format!("a routine has at most {MAX_ARGUMENTS} arguments and {MAX_PARAMETERS} parameters"))
    } else if (0..all.len()).any(|at| all[..at].iter().any(|other| clash(other, &all[at]))) {
        invalid("two parameters have the same name")
    } else if !arguments.is_sorted_by_key(|own| own.default.is_some()) {
        invalid("only the last parameters can have defaults")
    } else if arguments.iter().rev().enumerate().any(is_misplaced) {
        invalid("VARIADIC must be an array, and the last input")
    } else if routine.returns == Some(Declared::Trigger)
        && (!all.is_empty() || routine.returns_set || routine.language == Language::Sql)
    {
        invalid("a trigger function must be in PL/pgSQL, and cannot have parameters or return a set")
    } else {
        Ok(())
    }
}

/// Each call of the old definition must fit the new one.
fn check_replacement(old: &Routine, new: &Routine) -> Result<()> {
    let outputs =
        |routine: &Routine| routine.outputs().map(|own| (own.name.clone(), own.datatype.clone())).collect::<Vec<_>>();
    let stays = |(old, new): (&Parameter, &Parameter)| {
        (old.name.is_empty() || old.name == new.name) && (old.default.is_none() || new.default.is_some())
    };
    if (&old.returns, old.returns_set, outputs(old)) == (&new.returns, new.returns_set, outputs(new))
        && old.arguments().zip(new.arguments()).all(stays)
    {
        return Ok(());
    }
    let message = "OR REPLACE cannot change the result or the names of parameters, or remove defaults";
    Err(Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message).with_hint("drop the routine first").into())
}
