//! Converts values for the variables and results of a routine. Types without a cast between them convert through text.

use std::sync::Arc;

use super::Result;
use super::frame::{Frame, Outcome};
use crate::error::{Error, SqlState, fail};
use crate::executor;
use crate::functions::routine::Place;
use crate::schema::{Column, Modifiers, Row, Shape, Type};
use crate::syntax::ast::program::Target;
use crate::types::{DataType, Value};

/// The maximum nesting of rows and arrays in a value. A loop could otherwise build one that overflows the stack.
const MAX_NESTING: usize = 16;

impl Frame<'_> {
    pub fn convert(&self, value: Value, to: &Type) -> Result<Value> {
        check_size(&value, 0, &mut (self.memory() / size_of::<Value>()))?;
        self.held.expect(&value);
        match (to, &value) {
            (Type::Limited(column), _) => self.limit(self.convert(value, &column.datatype.into())?, column),
            (Type::Plain(None), _) | (_, Value::Null) | (Type::Record(_), Value::Record(_)) => Ok(value),
            (Type::Plain(Some(to)), _) if value.datatype().is_some_and(|from| from.casts_to(*to)) => {
                value.cast_for(*to, self.caller())
            }
            (Type::Plain(Some(to)), _) => value.cast_for(DataType::Text, self.caller())?.cast_for(*to, self.caller()),
            (Type::Row(shape), Value::Record(record)) => {
                // A row of the same type keeps its NULLs, which an outer join or a new variable may have given it.
                if record.names.as_ref() != Some(&shape.names) {
                    let fields =
                        shape.types.iter().zip(&record.values).filter(|(_, value)| matches!(value, Value::Null));
                    fields.into_iter().try_for_each(|(to, _)| self.convert(Value::Null, to).map(drop))?;
                }
                self.convert_row(record.values.clone(), shape)
            }
            _ => fail(SqlState::DATATYPE_MISMATCH, format!("a row is expected, but the value is {value}")),
        }
    }

    /// Fails for an array with too many elements.
    pub fn check_parts(&self, count: usize) -> Result<()> {
        if count > self.memory() / size_of::<Value>() { too_large() } else { Ok(()) }
    }

    fn memory(&self) -> usize {
        self.environment().options.settings.memory
    }

    /// Like [`Frame::convert`], but NULL passes any domain. A row variable begins with NULLs, and an outer join gives some.
    pub fn convert_unless_null(&self, value: Value, to: &Type) -> Result<Value> {
        if matches!(value, Value::Null) { Ok(value) } else { self.convert(value, to) }
    }

    /// Checks the NULLs of a query's row against the domains that it goes to, except where the query has these domains itself.
    fn check_nulls(&self, row: &[Value], from: &Shape, to: &[Type]) -> Result<()> {
        for ((value, from), to) in row.iter().zip(&from.types).zip(to) {
            if matches!(value, Value::Null) && Modifiers::of_type(from) != Modifiers::of_type(to) {
                self.convert(Value::Null, to)?;
            }
        }
        Ok(())
    }

    /// Missing fields become NULL, and further ones are dropped.
    fn convert_row(&self, mut row: Row, shape: &Shape) -> Result<Value> {
        row.resize(shape.types.len(), Value::Null);
        Ok(shape.record(
            row.into_iter()
                .zip(&shape.types)
                .map(|(value, to)| self.convert_unless_null(value, to))
                .collect::<Result<_>>()?,
        ))
    }

    fn limit(&self, mut value: Value, column: &Column) -> Result<Value> {
        if let Some(most) = column.max_length
            && !value.fit_length(most)
        {
            return fail(SqlState::STRING_TOO_LONG, format!("the value is too long for type VARCHAR({most})"));
        }
        let value = if let Some(digits) = column.details.digits { value.fit(digits)? } else { value };
        if column.details.domain.is_some() {
            let context = self.environment().context(&*self.txn, &[]);
            for check in self.bind(|binder| binder.domain_checks(column))? {
                if executor::truth(&check.condition, std::slice::from_ref(&value), &context)? == Some(false) {
                    return Err(check.rule.violation().into());
                }
            }
        }
        Ok(value)
    }

    pub fn place(&self, Target { qualifier, name }: &Target) -> Result<Place> {
        self.variables.must_find(qualifier.as_deref(), name)
    }

    pub fn assign(&mut self, target: &Target, value: Value) -> Result<()> {
        let place = self.place(target)?;
        let value = self.convert(value, self.variables.datatype(place))?;
        self.store(place, value)
    }

    /// Assigns a value that is converted already.
    fn store(&mut self, place: Place, mut value: Value) -> Result<()> {
        let is_untyped = matches!(self.variables.datatype(place), Type::Plain(None) | Type::Record(_));
        let variable = &mut self.variables[place.slot];
        if let (Some(field), Some(shape)) = (place.field, variable.datatype.shape()) {
            let mut fields = variable.value.parts().to_vec();
            fields.resize(shape.types.len(), Value::Null);
            fields[field] = value;
            value = shape.record(fields);
        }
        variable.check_assignment(&value)?;
        variable.value = value;
        if is_untyped {
            variable.reshape();
        }
        Ok(())
    }

    pub fn assign_each(&mut self, targets: &[Target], row: Row) -> Result<()> {
        let mut values = row.into_iter();
        targets.iter().try_for_each(|target| self.assign(target, values.next().into()))
    }

    /// Assigns a row of a query to a row variable, or to a list of others.
    pub fn assign_row(&mut self, targets: &[Target], shape: &Arc<Shape>, row: Option<Row>) -> Result<()> {
        let is_found = row.is_some();
        let (place, row) = (self.place(&targets[0])?, row.unwrap_or_else(|| Value::nulls(shape.types.len()).collect()));
        if targets.len() > 1
            || place.field.is_some()
            || self.variables.datatype(place).datatype() != Some(DataType::Record)
        {
            let mut values = row.into_iter();
            return targets.iter().enumerate().try_for_each(|(at, target)| {
                let (place, value) = (self.place(target)?, Value::from(values.next()));
                let to = self.variables.datatype(place);
                let conforms =
                    shape.types.get(at).is_some_and(|from| Modifiers::of_type(from) == Modifiers::of_type(to));
                let value =
                    if is_found && conforms { self.convert_unless_null(value, to) } else { self.convert(value, to) }?;
                self.store(place, value)
            });
        }
        if let (Type::Row(to), true) = (self.variables.datatype(place), is_found) {
            self.check_nulls(&row, shape, &to.types)?;
        }
        let to = self.variables.datatype(place);
        let value = self.convert(as_row_of(to, shape, row), to)?;
        let variable = &mut self.variables[place.slot];
        variable.check_assignment(&value)?;
        variable.value = value;
        if let Type::Record(own) = &mut variable.datatype {
            *own = Some(Arc::clone(shape));
        }
        Ok(())
    }

    /// Whether RETURN must have a value.
    pub fn needs_value(&self) -> bool {
        self.returns.is_some() && !self.returns_set && self.outputs.is_empty()
    }

    /// Adds a result.
    pub fn give(&mut self, value: Value) -> Result<()> {
        if let (Some(to), Value::Null) = (self.returns, &value) {
            self.convert(Value::Null, to)?;
        }
        self.add_result(value)
    }

    /// Like [`Frame::give`], but NULL passes any domain.
    fn add_result(&mut self, value: Value) -> Result<()> {
        let Some(to) = self.returns else { return Ok(()) };
        if let (Type::Row(shape), Value::Record(record)) = (to, &value)
            && shape.types.len() != record.values.len()
        {
            return wrong_width(record.values.len(), shape.types.len());
        }
        // NULL is not converted, but takes memory too.
        self.held.expect(&Value::Null);
        let value = self.convert_unless_null(value, to)?;
        self.size += size_of::<Value>() + value.heap_size();
        if self.returns_set && self.size > self.memory() {
            let error = Error::new(SqlState::OUT_OF_MEMORY, "the rows of a function need too much memory");
            return Err(error.with_hint("raise work_mem, or return fewer rows").into());
        }
        self.results.push(value);
        self.count_memory()
    }

    /// Adds the values of the OUT parameters as a result.
    pub fn give_outputs(&mut self) -> Result<()> {
        let mut values: Row = self.outputs.iter().map(|&slot| self.variables[slot].value.clone()).collect();
        match (values.len(), self.returns) {
            // The result of a procedure is a row even with one output.
            (1, Some(to))
                if to.shape().is_none_or(|shape| shape.types != [self.variables[self.outputs[0]].datatype.clone()]) =>
            {
                self.add_result(values.remove(0))
            }
            (1.., Some(Type::Row(shape))) => self.give(shape.record(values)),
            _ => fail(SqlState::SYNTAX_ERROR, "RETURN NEXT needs a value"),
        }
    }

    pub fn give_rows(&mut self, outcome: Outcome) -> Result<()> {
        let (shape, rows) = outcome.into_rows()?;
        if let Some(to) = self.returns {
            let to = to.shape().map_or(std::slice::from_ref(to), |to| &to.types);
            // A single row value stands for all fields.
            if !matches!(shape.types[..], [Type::Record(_)]) {
                rows.iter().try_for_each(|row| self.check_nulls(row, &shape, to))?;
            }
        }
        let is_row = self.returns.and_then(Type::datatype) == Some(DataType::Record);
        match shape.types[..] {
            [Type::Record(_)] => {}
            _ if let Some(to) = self.returns.filter(|_| is_row) => {
                return rows.into_iter().try_for_each(|row| self.give(as_row_of(to, &shape, row)));
            }
            [ref from]
                if let Some(DataType::Char(length)) = from.datatype()
                    && self.returns == Some(&DataType::Padded.into()) =>
            {
                let padded = |value: Value| value.with_spaces(length as usize, DataType::Padded);
                return rows.into_iter().flatten().try_for_each(|value| self.add_result(padded(value)));
            }
            [_] => {}
            _ => return wrong_width(shape.types.len(), 1),
        }
        rows.into_iter().flatten().try_for_each(|value| self.add_result(value))
    }
}

/// The row of a query, whose NULLs [`Frame::check_nulls`] has seen. With the names of its target, they are not checked again.
fn as_row_of(to: &Type, own: &Shape, row: Row) -> Value {
    if let Type::Row(to) = to { to.record(row) } else { own.record(row) }
}

fn wrong_width(given: usize, wanted: usize) -> Result<()> {
    fail(SqlState::DATATYPE_MISMATCH, format!("the result has {given} columns, but the function returns {wanted}"))
}

fn too_large() -> Result<()> {
    let message = format!("a value exceeds work_mem, or nests more than {MAX_NESTING} rows and arrays");
    fail(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
}

/// `left` is how many parts the value may have.
fn check_size(value: &Value, depth: usize, left: &mut usize) -> Result<()> {
    if depth > MAX_NESTING || value.parts().len() > *left {
        return too_large();
    }
    *left -= value.parts().len();
    value.parts().iter().try_for_each(|part| check_size(part, depth + 1, left))
}
