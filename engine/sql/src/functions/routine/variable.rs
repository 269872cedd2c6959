//! The variables of a running routine.
//!
//! The variables form a stack. A statement always sees the same ones at the same places, so its plan can refer to them by
//! place. Only the fields of a `record` change while the routine runs.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use super::Result;
use crate::error::{SqlState, fail};
use crate::schema::{Row, Shape, Type};
use crate::syntax::ast::program::Precedence;
use crate::types::{SmolStr, Value};

pub(crate) struct Variable {
    pub name: SmolStr,
    /// That of its block, or the name of the routine.
    pub label: Option<SmolStr>,
    pub datatype: Type,
    pub value: Value,
    pub alias_of: Option<usize>,
    pub is_constant: bool,
    pub is_not_null: bool,
}

impl Variable {
    pub fn new(name: &str, datatype: Type, value: Value) -> Self {
        Self { name: name.into(), label: None, datatype, value, alias_of: None, is_constant: false, is_not_null: false }
    }

    pub fn check_assignment(&self, value: &Value) -> Result<()> {
        if self.is_constant {
            fail(SqlState::ERROR_IN_ASSIGNMENT, format!("{:?} is CONSTANT", self.name))
        } else if self.is_not_null && matches!(value, Value::Null) {
            fail(SqlState::NULL_NOT_ALLOWED, format!("the variable {:?} cannot be NULL", self.name))
        } else {
            Ok(())
        }
    }

    /// Lets a `record` take on the fields of its value.
    pub fn reshape(&mut self) {
        if let (Type::Record(shape), Value::Record(record)) = (&mut self.datatype, &self.value) {
            *shape = Some(Shape::of_record(record));
        }
    }
}

/// A variable, or one of its fields.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Place {
    pub slot: usize,
    pub field: Option<usize>,
}

/// All that the statements of a routine can name besides the schema.
#[derive(Default)]
pub(crate) struct Stack {
    all: Vec<Variable>,
    /// How many variables at the bottom are `$1`, `$2` and so on.
    pub numbered: usize,
    pub precedence: Precedence,
    pub tables: Vec<TransitionTable>,
}

/// The old or new rows of the statement that has fired a trigger.
#[derive(Clone)]
pub(crate) struct TransitionTable {
    pub name: String,
    pub shape: Arc<Shape>,
    pub rows: Arc<Vec<Row>>,
}

impl Deref for Stack {
    type Target = [Variable];

    fn deref(&self) -> &[Variable] {
        &self.all
    }
}

impl DerefMut for Stack {
    fn deref_mut(&mut self) -> &mut [Variable] {
        &mut self.all
    }
}

impl Stack {
    pub fn of_parameters(parameters: impl IntoIterator<Item = Variable>) -> Self {
        let mut all: Vec<Variable> = parameters.into_iter().collect();
        all.iter_mut().for_each(Variable::reshape);
        Self { numbered: all.len(), all, ..Self::default() }
    }

    pub fn push(&mut self, mut variable: Variable) {
        variable.reshape();
        self.all.push(variable);
    }

    pub fn truncate(&mut self, count: usize) {
        self.all.truncate(count);
    }

    pub fn slot(&self, label: Option<&str>, name: &str) -> Option<usize> {
        if let Some(Ok(number)) = name.strip_prefix('$').map(str::parse::<usize>) {
            return number.checked_sub(1).filter(|&slot| slot < self.numbered);
        }
        let slot =
            self.iter().rposition(|own| own.name == name && (label.is_none() || own.label.as_deref() == label))?;
        Some(self[slot].alias_of.unwrap_or(slot))
    }

    /// Finds `variable`, `label.variable`, `variable.field` or `variable.*`.
    pub fn find(&self, qualifier: Option<&str>, name: &str) -> Result<Option<Place>> {
        if let Some(slot) = self.slot(qualifier, name) {
            return Ok(Some(Place { slot, field: None }));
        }
        let Some(slot) = qualifier.and_then(|row| self.slot(None, row)) else { return Ok(None) };
        let field = match &self[slot].datatype {
            Type::Plain(_) | Type::Limited(_) => return Ok(None),
            _ if name == "*" => None,
            Type::Row(shape) | Type::Record(Some(shape)) => Some(shape.position(name)?),
            Type::Record(None) => {
                let message = format!("the record {:?} has no value yet", self[slot].name);
                return fail(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
            }
        };
        Ok(Some(Place { slot, field }))
    }

    pub fn must_find(&self, qualifier: Option<&str>, name: &str) -> Result<Place> {
        let missing = || fail(SqlState::SYNTAX_ERROR, format!("there is no variable {:?}", qualifier.unwrap_or(name)));
        self.find(qualifier, name)?.map_or_else(missing, Ok)
    }

    pub fn datatype(&self, Place { slot, field }: Place) -> &Type {
        let whole = &self[slot].datatype;
        whole.shape().zip(field).map_or(whole, |(shape, field)| &shape.types[field])
    }

    pub fn value(&self, Place { slot, field }: Place) -> Value {
        let whole = &self[slot].value;
        field.map_or(Some(whole), |field| whole.parts().get(field)).cloned().into()
    }
}
