//! Evaluates [special forms](Form). The context holds the variables of the innermost body.

use super::evaluate::{Env, Tuple};
use super::hash::is_of_values;
use crate::algebra::Expr;
use crate::error::{Error, Failure, SqlState};
use crate::functions::Form;
use crate::types::Value;

impl Env<'_> {
    #[inline(never)]
    pub(super) fn form(self, form: Form, args: &[Expr], row: Tuple<'_>) -> Result<Value, Failure> {
        match (form, args) {
            (Form::Let, [values @ .., body]) => self.body(body, self.row(values, row)?, row),
            (Form::Any, [value, array, body]) => {
                self.any(&*self.value(value, row)?, &*self.value(array, row)?, body, row)
            }
            (Form::Variable, [Expr::Constant(Value::Integer(number))])
                if let Some(value) = self.ctx.bindings.borrow().get(*number as usize) =>
            {
                Ok(value.clone())
            }
            (Form::Tagged | Form::Shared, [value, _]) => self.evaluate(value, row),
            (Form::Attempt, [condition]) => match self.ahead(|| self.evaluate(condition, row)) {
                Err(failure) if is_of_values(&failure) => Ok(true.into()),
                result => result,
            },
            _ => Err(Error::new(SqlState::INTERNAL_ERROR, format!("{form:?} does not take {args:?} here")).into()),
        }
    }

    fn body(self, body: &Expr, variables: Vec<Value>, row: Tuple<'_>) -> Result<Value, Failure> {
        let outer = self.ctx.bindings.replace(variables);
        let result = self.evaluate(body, row);
        self.ctx.bindings.replace(outer);
        result
    }

    fn any(self, value: &Value, array: &Value, body: &Expr, row: Tuple<'_>) -> Result<Value, Failure> {
        let mut result = if *array == Value::Null { Value::Null } else { false.into() };
        for element in array.parts() {
            self.ctx.step(1)?;
            match self.body(body, vec![value.clone(), element.clone()], row)? {
                Value::Boolean(true) => return Ok(true.into()),
                Value::Null => result = Value::Null,
                _ => {}
            }
        }
        Ok(result)
    }
}
