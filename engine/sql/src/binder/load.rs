//! Binds COPY FROM PARAMETERS. Unlike an INSERT with many VALUES, it has the same small plan for any number of rows.

use super::typed::{Typed, assign};
use super::{Binder, Result, Target};
use crate::algebra::Expr;
use crate::error::{Error, SqlState};
use crate::schema::Privilege;
use crate::syntax::ast;
use crate::types::{DataType, Value};

/// The first parameter is the line number of the first row, for errors. The values of the rows follow, one row after the
/// other. A row without columns is one NULL.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    pub target: Target,
    /// The positions of the columns that each row has values for.
    pub columns: Vec<usize>,
    /// For each column of the table, its value from the given row, or its default.
    pub exprs: Vec<Expr>,
}

impl Load {
    /// How many parameters each row takes.
    pub fn width(&self) -> usize {
        self.columns.len().max(1)
    }
}

impl Binder<'_> {
    pub fn load(&self, table: &ast::Name, names: &[String]) -> Result<Load> {
        let table = self.table(table, [(Privilege::Insert, true)])?;
        if self.guard(&table)?.is_some() {
            return Err(Error::unsupported("COPY FROM with row-level security").with_hint("use INSERT").into());
        }
        let is_generated = |position: usize| table.extras.generated.contains_key(&position);
        let mut columns = Vec::new();
        for name in names {
            let position = table.column_position(name)?;
            if columns.contains(&position) {
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, format!("column {name:?} is named twice")).into());
            }
            if is_generated(position) {
                let error = Error::new(SqlState::INVALID_COLUMN_REFERENCE, format!("column {name:?} is generated"));
                return Err(error.with_hint("leave it out").into());
            }
            columns.push(position);
        }
        if names.is_empty() {
            columns.extend((0..table.columns.len()).filter(|&at| !table.columns[at].dropped && !is_generated(at)));
        }
        let mut exprs = Vec::with_capacity(table.columns.len());
        for position in 0..table.columns.len() {
            let Some(index) = columns.iter().position(|&given| given == position) else {
                exprs.push(self.default_of(&table, position)?);
                continue;
            };
            let mut types = self.params().iter().skip(1 + index).step_by(columns.len()).flatten().copied();
            let datatype = types.next();
            if types.any(|other| Some(other) != datatype) {
                let message = format!("the values for column {:?} have different types", table.columns[position].name);
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).into());
            }
            let value = Typed { adapts: datatype == Some(DataType::Text), ..Typed::new(Expr::Column(index), datatype) };
            exprs.push(assign(value, &table, position)?);
        }
        let left_out =
            (0..exprs.len()).filter(|&at| exprs[at] == Expr::Constant(Value::Null) && !columns.contains(&at));
        Ok(Load { target: Target { left_out: left_out.collect(), ..self.written(table)? }, columns, exprs })
    }
}
