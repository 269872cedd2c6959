//! Hash tables for long lists: `a IN (1, 2, …)` and `a = ANY ($1)`.
//!
//! A list that has the same values throughout a statement is hashed when it is tested for the second time. So the check of a single
//! row pays nothing for a table that it could not use again.

use std::cmp::Ordering;
use std::rc::Rc;

use super::bytecode::is_pure;
use super::evaluate::{Env, Tuple};
use super::hash::{Key, is_of_values};
use super::key_table::KeyTable;
use crate::algebra::Expr;
use crate::error::Failure;
use crate::types::{DataType, Value, Volatility};

knob! {
    /// Shorter lists are compared item by item.
    LONG = "list.hashed_from", 12, at least 1
}

/// Where the values of a list come from.
#[derive(Clone, Copy)]
pub(super) enum List<'e> {
    Items(&'e [Expr]),
    Array(&'e Expr),
}

/// What a statement knows of a list.
#[derive(Clone)]
pub(super) enum ListState {
    TestedOnce,
    Unhashed,
    Hashed(Rc<ValueSet>),
}

/// Values of one type.
pub(super) struct ValueSet {
    datatype: DataType,
    values: KeyTable,
    has_null: bool,
}

impl Env<'_> {
    /// `None` if the caller has to go through the list.
    #[inline]
    pub(super) fn hashed(self, list: List<'_>) -> Result<Option<Rc<ValueSet>>, Failure> {
        match list {
            List::Items(items) if items.len() < LONG.get() => Ok(None),
            List::Items(items) => self.cached(list, items.as_ptr().addr()),
            List::Array(array) => self.cached(list, std::ptr::from_ref(array).addr()),
        }
    }

    #[inline(never)]
    fn cached(self, list: List<'_>, address: usize) -> Result<Option<Rc<ValueSet>>, Failure> {
        let known = self.ctx.lists.borrow().get(&address).cloned();
        let (state, set) = match known {
            Some(ListState::Hashed(set)) => return Ok(Some(set)),
            Some(ListState::Unhashed) => return Ok(None),
            Some(ListState::TestedOnce) => match self.hash(list)?.map(Rc::new) {
                Some(set) => (ListState::Hashed(Rc::clone(&set)), Some(set)),
                None => (ListState::Unhashed, None),
            },
            None => (if self.ctx.plain.is_some() { ListState::Unhashed } else { ListState::TestedOnce }, None),
        };
        self.ctx.lists.borrow_mut().insert(address, state);
        Ok(set)
    }

    fn hash(self, list: List<'_>) -> Result<Option<ValueSet>, Failure> {
        let exprs = match list {
            List::Items(items) => items,
            List::Array(array) => std::slice::from_ref(array),
        };
        if !exprs.iter().all(is_constant) {
            return Ok(None);
        }
        let values = match self.row(exprs, Tuple::of(&[])) {
            // An earlier item may match, so only the plain search knows whether this is an error.
            Err(failure) if is_of_values(&failure) => return Ok(None),
            values => values?,
        };
        let values = if let List::Array(_) = list { values[0].parts() } else { &values };
        self.ctx.operate(values.len())?;
        let size = values.iter().map(|value| KeyTable::size_of(key(value))).sum();
        Ok(ValueSet::of(values).filter(|_| self.ctx.take_shared(size, false)))
    }
}

/// Whether an expression has one value throughout a statement. A stable function need not: `set_config` can change its result.
fn is_constant(expr: &Expr) -> bool {
    let mut is_constant = is_pure(expr);
    expr.walk(0, &mut |_, part| {
        is_constant &= match part {
            Expr::Call(function, _) => function.volatility() == Volatility::Immutable,
            _ => !matches!(part, Expr::Column(_) | Expr::Outer { .. }),
        };
    });
    is_constant
}

fn key(value: &Value) -> Key<'_> {
    Key { values: std::slice::from_ref(value), columns: &[0] }
}

impl ValueSet {
    /// `None` for a short list, for mixed types, and for rows and arrays, whose comparison can be unknown.
    fn of(list: &[Value]) -> Option<Self> {
        let datatype = list.iter().find_map(Value::datatype)?;
        if list.len() < LONG.get() || datatype.is_array() || datatype == DataType::Record {
            return None;
        }
        let mut set = Self { datatype, values: KeyTable::new(1), has_null: false };
        for value in list {
            match value.datatype() {
                None => set.has_null = true,
                Some(own) if own != datatype => return None,
                Some(_) if set.has(value) => {}
                Some(_) => _ = set.values.insert(key(value).image(), key(value)),
            }
        }
        probe!("a list was hashed");
        Some(set)
    }

    fn has(&self, value: &Value) -> bool {
        self.values.find(key(value).image(), key(value)).is_some()
    }

    /// IN: unknown if only a NULL, on either side, prevents a match.
    pub fn contains(&self, value: &Value) -> Option<bool> {
        let is_found = if value.datatype()? == self.datatype {
            self.has(value)
        } else {
            (0..self.values.len()).any(|number| value.compare(&self.values.key(number)[0]).is_some_and(Ordering::is_eq))
        };
        (is_found || !self.has_null).then_some(is_found)
    }
}
