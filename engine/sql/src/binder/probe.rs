//! Binds the calls by which the system tables ask whether an operation belongs to an extension: see [`PROBE`](crate::system::PROBE).

use super::expression::Scoped;
use super::{Result, Typed};
use crate::algebra::{Binary, Expr};
use crate::error::Failure;
use crate::syntax::ast;
use crate::system::Probed;
use crate::types::{DataType, Value};

impl Scoped<'_, '_> {
    /// Returns an expression with the type of the operation; `None` if the arguments are not those of a probe.
    #[inline(never)]
    pub(super) fn probe(&self, args: &[ast::Expr]) -> Result<Option<Typed>> {
        let [ast::Expr::Literal(Value::Integer(number)), ast::Expr::Literal(Value::Integer(kind)), left, right] = args
        else {
            return Ok(None);
        };
        let Some(&probed) = Probed::ALL.get(*kind as usize) else { return Ok(None) };
        let note = |datatype: Option<DataType>| {
            let of_extension = datatype.filter(|of| matches!(of, DataType::CiText | DataType::Ltree));
            self.binder.uses.probed.borrow_mut().extend(of_extension.map(|of| (*number as usize, of)));
        };
        match probed {
            Probed::Argument => return self.bind(left).inspect(|typed| note(typed.argument())).map(Some),
            Probed::Match => note(self.bind(left)?.argument()),
            Probed::Concat => {
                let typed = self.binder.binary(Binary::Concat, self.bind(left)?, self.bind(right)?)?;
                note(typed.datatype.filter(|of| *of == DataType::Ltree));
                return Ok(Some(typed));
            }
            Probed::Comparison | Probed::Elements => {
                let mut types = self.types_of_operand(left)?;
                let is_row = types.len() > 1;
                let others = self.types_of_operand(right)?.into_iter();
                types.extend(others.map(|of| if probed == Probed::Elements { of.element() } else { of }));
                // Beside a text, a `citext` is compared as a text.
                if is_row || !types.iter().any(|of| matches!(of, DataType::Text | DataType::Char(_))) {
                    types.into_iter().map(Some).for_each(note);
                }
            }
        }
        Ok(Some(Typed::boolean(Expr::Constant(Value::Null))))
    }

    /// The types of an operand or of its fields, without those of literals. A subquery with several columns is no expression, and has none.
    fn types_of_operand(&self, operand: &ast::Expr) -> Result<Vec<DataType>> {
        let bound = match self.constructor(operand) {
            Some(fields) => self.bind_all(&fields),
            None => self.bind(operand).map(|typed| vec![typed]),
        };
        match bound {
            Err(Failure::Sql(error)) if !error.is_interruption() => Ok(Vec::new()),
            other => Ok(other?.iter().filter_map(Typed::argument).collect()),
        }
    }
}
