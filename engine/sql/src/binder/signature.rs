//! Resolves the types of a routine's parameters, results and variables.

use std::sync::Arc;

use super::{Binder, MAX_VIEWS, Result};
use crate::catalog::Object;
use crate::error::{Error, SqlState, fail};
use crate::functions::routine::Called;
use crate::names::QualifiedName;
use crate::schema::{Declared, Routine, Shape, Type};
use crate::syntax::ast::{BaseType, Name, RoutineType, TypeName};
use crate::syntax::edition::Edition;
use crate::types::{DataType, Dialect, Element};

impl Binder<'_> {
    /// The type in a signature. As in PostgreSQL, it has no length and no digits.
    pub fn declared(&self, datatype: &RoutineType) -> Result<Declared> {
        if let Some(special) = self.special_type(datatype)? {
            return Ok(special);
        }
        Ok(match &self.variable_type(datatype)? {
            Type::Limited(column) if let Some(domain) = column.details.domain_name() => Declared::Domain(domain),
            other => Declared::Plain(match other.datatype() {
                Some(DataType::Char(_) | DataType::Padded) => DataType::Char(0),
                Some(DataType::Array(Element::Padded)) => DataType::Array(Element::Char(0)),
                other => other.unwrap_or(DataType::Text),
            }),
        })
    }

    /// The types that no column can have.
    fn special_type(&self, datatype: &RoutineType) -> Result<Option<Declared>> {
        let RoutineType::Named(TypeName { base: BaseType::Named(name), is_array: false, .. }) = datatype else {
            return Ok(None);
        };
        Ok(Some(match &*name.name {
            "void" => Declared::Void,
            "trigger" => Declared::Trigger,
            "record" => Declared::Plain(DataType::Record),
            "anyelement" | "anynonarray" | "anycompatible" => Declared::AnyElement,
            "anyarray" | "anycompatiblearray" => Declared::AnyArray,
            _ if self.catalog.relation(name)?.is_some() => Declared::Row(self.catalog.resolve(name)?),
            _ => return Ok(None),
        }))
    }

    pub fn variable_type(&self, datatype: &RoutineType) -> Result<Type> {
        match (self.special_type(datatype)?, datatype) {
            (Some(special), _) => self.actual(&special, None),
            (_, RoutineType::Named(name)) => Ok((&self.column_of(name)?).into()),
            (_, RoutineType::Of(None, name)) => fail(SqlState::SYNTAX_ERROR, format!("there is no variable {name:?}")),
            (_, RoutineType::Of(Some(table), column)) => {
                let shape = self.shape_of(&self.catalog.resolve(table)?)?;
                Ok(shape.types[shape.position(column)?].clone())
            }
        }
    }

    /// `element` is the type that `anyelement` stands for.
    pub(super) fn actual(&self, declared: &Declared, element: Option<DataType>) -> Result<Type> {
        let element = element.unwrap_or(DataType::Text);
        Ok(match declared {
            Declared::Plain(datatype) => (*datatype).into(),
            Declared::Domain(name) => {
                let name = TypeName { base: BaseType::Named(Name::of(name)), ..DataType::Text.into() };
                (&self.catalog.in_stored(|| self.column_of(&name))?).into()
            }
            Declared::Row(name) => Type::Row(self.shape_of(name)?),
            Declared::Void => DataType::Text.into(),
            Declared::Trigger => Type::Record(None),
            Declared::AnyElement => element.into(),
            Declared::AnyArray => element.array().ok_or_else(|| Error::unsupported("an array of arrays"))?.into(),
        })
    }

    /// Like [`Binder::actual`]. A CHAR in a signature has no length, so its values keep their own padding.
    pub(super) fn actual_in(&self, routine: &Routine, declared: &Declared, element: Option<DataType>) -> Result<Type> {
        let is_strict = routine.dialect == Dialect::Postgres && Edition::of(&routine.body) == Edition::Second;
        if is_strict && *declared == Declared::Plain(DataType::Char(0)) {
            return Ok(DataType::Padded.into());
        }
        self.actual(declared, element)
    }

    fn shape_of(&self, relation: &QualifiedName) -> Result<Arc<Shape>> {
        match self.catalog.object(relation)? {
            Some(Object::Table(table)) => Ok(Shape::of_table(&table)),
            Some(Object::View(view)) => {
                let types = self.in_definition(|| self.view(&view))?.columns.into_iter();
                let types =
                    types.map(|of| if of.datatype.is_some() { (&of.stored()).into() } else { Type::Plain(None) });
                Ok(Shape::new(view.columns.into_iter().zip(types)))
            }
            _ => fail(SqlState::UNDEFINED_TABLE, format!("there is no table {relation:?}")),
        }
    }

    /// Binds a view or a default that a signature refers to. It may refer to the routine again.
    pub(super) fn in_definition<T>(&self, bind: impl FnOnce() -> Result<T>) -> Result<T> {
        if self.views.get() == MAX_VIEWS {
            let message =
                format!("views, policies and defaults of parameters are nested more than {MAX_VIEWS} levels deep");
            return fail(SqlState::STATEMENT_TOO_COMPLEX, message);
        }
        self.views.update(|views| views + 1);
        let bound = self.deeper(bind);
        self.views.update(|views| views - 1);
        bound
    }

    pub fn called(&self, name: &QualifiedName, routine: Routine, element: Option<DataType>) -> Result<Called> {
        self.catalog.check_old_routine(name, &routine)?;
        let types = routine.parameters.iter().map(|parameter| self.actual_in(&routine, &parameter.datatype, element));
        let types = types.collect::<Result<Vec<_>>>()?;
        let outputs = routine.parameters.iter().zip(&types).filter(|(parameter, _)| parameter.mode.is_output());
        let outputs = Shape::new(outputs.zip(1..).map(|((output, datatype), number)| {
            (if output.name.is_empty() { format!("column{number}") } else { output.name.clone() }, datatype.clone())
        }));
        let returns = match (&routine.returns, outputs.types.len()) {
            (None | Some(Declared::Void), 0) => None,
            (None, _) | (_, 2..) => Some(Type::Row(outputs)),
            (Some(declared), _) => Some(self.actual_in(&routine, declared, element)?),
        };
        self.uses.routines.borrow_mut().push(routine.id);
        let (name, gives_rows) = (name.name.as_str().into(), routine.returns_set);
        let properties = routine.attributes.is_security_definer.then(|| self.catalog.properties(routine.id));
        Ok(Called {
            name,
            definer: properties.transpose()?.map(|properties| properties.owner),
            routine: Arc::new(routine),
            types,
            returns,
            gives_rows,
            conforming: Vec::new(),
            interpreter: self.functions.new_interpreter(),
        })
    }
}
