//! Changes an array variable in place: `a[i] := x`, `a := a || x`, `a := x || a`, and the functions behind `||`.
//!
//! A plain assignment copies and converts the whole array, so a loop of them would take quadratic time. Here only the new
//! elements are converted. A field of a row takes the plain way, and so does a domain, whose checks need the whole array.

use super::Result;
use super::frame::Frame;
use crate::error::Error;
use crate::functions::check_length;
use crate::functions::routine::Place;
use crate::plan::End;
use crate::schema::Type;
use crate::syntax::ast::program::{Sql, Target};
use crate::types::{DataType, Value};

/// The most NULLs that an assignment adds to an array.
const MAX_GAP: usize = 1 << 16;

impl Frame<'_> {
    pub fn assign_expression(&mut self, target: &Target, sql: &Sql) -> Result<()> {
        let planned = self.planned(sql)?;
        if let Some((array, end, new)) = planned.as_ref().and_then(|planned| planned.addition.as_ref())
            && *array == self.place(target)?
            && self.changes_in_place(*array)
        {
            let new = self.run_plan(new)?.only_value(sql)?;
            let old = &self.variables[array.slot].value;
            check_length(old.heap_size() + new.heap_size())?;
            let (length, added) = (old.parts().len(), new.parts().len());
            self.set_elements(*array, length, new)?;
            if let (End::Front, Value::Array(array)) = (end, &mut self.variables[array.slot].value) {
                array.rotate_right(added);
            }
            return Ok(());
        }
        let value = planned.map(|planned| self.run_plan(&planned)).transpose()?.unwrap_or_default().only_value(sql)?;
        self.assign(target, value)
    }

    pub fn assign_element(&mut self, target: &Target, subscript: &Sql, sql: &Sql) -> Result<()> {
        let (subscript, value, place) = (self.value(subscript)?, self.value(sql)?, self.place(target)?);
        if !self.variables.datatype(place).datatype().is_some_and(DataType::is_array) {
            return Err(Error::unsupported("an assignment to an element of anything but an array").into());
        }
        let length = self.variables.value(place).parts().len();
        // Arrays begin at 1, but in PostgreSQL the first assignment chooses the lower bound.
        let most = if length == 0 { 1 } else { length + MAX_GAP };
        let position = match self.convert(subscript, &DataType::Int4.into())? {
            Value::Integer(position @ 1..) if position as usize <= most => position as usize - 1,
            other => return Err(Error::unsupported(format!("an assignment to element {other} of this array")).into()),
        };
        if self.changes_in_place(place) {
            return self.set_elements(place, position, Value::Array([value].into()));
        }
        let mut array = if let Value::Array(array) = self.variables.value(place) { array } else { [].into() };
        array.set(position, value);
        self.assign(target, Value::Array(array))
    }

    fn changes_in_place(&self, place: Place) -> bool {
        let variable = &self.variables[place.slot];
        let is_checked_by_element = match &variable.datatype {
            Type::Plain(datatype) => datatype.is_some(),
            Type::Limited(column) => column.details.domain.is_none(),
            Type::Row(_) | Type::Record(_) => false,
        };
        is_checked_by_element && matches!(variable.value, Value::Array(_))
    }

    /// Puts the elements of `new` into a variable, from a position on. An error leaves the variable as it was.
    fn set_elements(&mut self, place: Place, first: usize, new: Value) -> Result<()> {
        let new = self.convert(new, self.variables.datatype(place))?;
        self.check_parts(first + new.parts().len())?;
        let variable = &mut self.variables[place.slot];
        variable.check_assignment(&new)?;
        let Value::Array(array) = &mut variable.value else { unreachable!("only an array changes in place") };
        self.held.expect_bytes(first.saturating_sub(array.len()) * size_of::<Value>());
        (first..).zip(new.parts()).for_each(|(position, element)| array.set(position, element.clone()));
        Ok(())
    }
}
