//! Binds a function in FROM that gets its columns from the query, as in `jsonb_to_recordset(lines) AS line (item text, count int)`.
//!
//! Each column becomes a field of the same call. That call returns rows, so it runs once for all columns.

use std::sync::Arc;

use super::call::built_in;
use super::expression::Scoped;
use super::routine::{columns_in_from, field};
use super::{Output, Result, Typed};
use crate::algebra::Expr;
use crate::error::{Error, SqlState};
use crate::functions::Function;
use crate::functions::routine::Called;
use crate::names::is_system;
use crate::schema::{Column, Modifiers, Shape, Type};
use crate::syntax::ast;
use crate::types::{DataType, Element, Value};

/// For `json_to_record` and its relatives: the type of the argument, and the function that makes the rows.
pub(super) fn from_json(call: &ast::Call) -> Option<(DataType, &'static str)> {
    match call.name.as_str() {
        _ if call.schema.as_deref().is_some_and(|schema| !is_system(schema)) => None,
        "json_to_record" => Some((DataType::Json, "json record")),
        "json_to_recordset" => Some((DataType::Json, "json records")),
        "jsonb_to_record" => Some((DataType::Jsonb, "json record")),
        "jsonb_to_recordset" => Some((DataType::Jsonb, "json records")),
        _ => None,
    }
}

pub(super) fn lacks_columns(call: &ast::Call) -> Error {
    let error = Error::new(SqlState::SYNTAX_ERROR, format!("{} needs a list of columns with their types", call.name));
    error.with_hint(format!("write FROM {}(...) AS r (name text, ...)", call.name))
}

impl Scoped<'_, '_> {
    /// The columns of a call that has `defined_columns`.
    #[inline(never)]
    pub(super) fn defined_columns(&self, call: &ast::Call) -> Result<Vec<(Output, Expr)>> {
        let mut columns: Vec<Column> = Vec::new();
        for (name, datatype) in &call.defined_columns {
            if columns.iter().any(|earlier| earlier.name == *name) {
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, format!("column {name:?} is defined twice")).into());
            }
            columns.push(Column { name: name.clone(), ..self.binder.column_of(datatype)? });
        }
        match from_json(call) {
            Some((datatype, function)) => self.columns_of_json(call, datatype, function, columns),
            None => self.columns_of_routine(call, &columns),
        }
    }

    fn columns_of_routine(&self, call: &ast::Call, columns: &[Column]) -> Result<Vec<(Output, Expr)>> {
        match self.call(call)?.expr {
            Expr::Call(Function::Routine(called), args) if matches!(called.returns, Some(Type::Record(_))) => {
                let shape = Shape::new(columns.iter().map(|column| (&*column.name, column.into())));
                let called = Called { returns: Some(Type::Row(shape)), ..Called::clone(&called) };
                let columns =
                    columns_in_from(&Expr::Call(Function::Routine(Arc::new(called)), args), &self.binder.budget)?;
                Ok(columns.expect("a row has columns"))
            }
            _ => {
                let message =
                    format!("{} does not return the type record, so its columns have types already", call.name);
                Err(Error::new(SqlState::SYNTAX_ERROR, message).with_hint("list only their names").into())
            }
        }
    }

    fn columns_of_json(
        &self,
        call: &ast::Call,
        datatype: DataType,
        function: &str,
        columns: Vec<Column>,
    ) -> Result<Vec<(Output, Expr)>> {
        let wrong = || Error::new(SqlState::UNDEFINED_FUNCTION, format!("{} takes one {datatype}", call.name));
        let [written] = &call.args[..] else { return Err(wrong().into()) };
        let json = Some(self.bind(written)?).filter(|json| json.argument().is_none_or(|given| given == datatype));
        let json = json.ok_or_else(wrong)?.cast(datatype)?.cast(DataType::Json)?;
        let keys = Value::Array(columns.iter().map(|column| column.name.as_str().into()).collect());
        let rows = built_in(function, [json, Typed::new(Expr::Constant(keys), Some(DataType::Array(Element::Text)))])?;
        let convert = |(position, column): (usize, Column)| {
            self.binder.budget.grow(1)?;
            let (name, datatype, modifiers) =
                (column.name.clone(), Some(column.datatype), Modifiers::of_column(&column));
            let member = before_conversion(field(rows.expr.clone(), position, Some(DataType::Json))?, &column)?;
            let value = self.binder.convert(&ast::Expr::Literal(Value::Null), member, &column)?;
            Ok((Output { name, datatype, adapts: false, modifiers }, value.expr))
        };
        columns.into_iter().enumerate().map(convert).collect()
    }
}

/// A member of a JSON object, in the form from which a CAST makes the value of a column.
fn before_conversion(member: Typed, column: &Column) -> Result<Typed> {
    let is_json = matches!(column.datatype.element(), DataType::Json | DataType::Jsonb);
    let value = if column.datatype.is_array() {
        built_in("json texts", [member, Typed::constant(is_json.into())])?
    } else if is_json {
        member
    } else {
        built_in("json text", [member])?
    };
    match column.length_limit() {
        Some(length) => built_in("within length", [value, Typed::constant(length.cast_signed().into())]),
        None => Ok(value),
    }
}
