//! Expressions with the values 0 to 10. They cast each column to an integer, and so survive a change of its type.

use std::fmt::{self, Display};

use super::model::{Model, Row};
use super::object::{Id, Kind};

/// Most values are below this, so that they often meet.
pub const VALUES: usize = 7;

#[derive(Clone, PartialEq)]
pub enum Expression {
    Constant(usize),
    /// A constant that the engine must compute for each row.
    Volatile(usize),
    RowNumber,
    Column(Id),
    /// The value in a check of this domain.
    Value(Id),
    HasLabel {
        column: Id,
        label: Id,
    },
    Call(Id, Box<Self>),
    Half(Box<Self>),
    NullIf(Box<Self>, usize),
    Coalesce(Box<Self>, usize),
    Sum(Box<[Self; 2]>),
}

/// Holds if the expression differs from the number.
#[derive(Clone, PartialEq)]
pub struct Condition(pub Expression, pub usize);

impl Expression {
    pub fn evaluate(&self, model: &Model, row: &Row) -> Option<usize> {
        let of = |operand: &Self| operand.evaluate(model, row);
        match self {
            Self::Constant(number) | Self::Volatile(number) => Some(*number),
            Self::RowNumber => Some(row.number % VALUES),
            Self::Column(id) | Self::Value(id) => row.get(*id),
            Self::HasLabel { column, label } => Some((model[*label].kind == Kind::Label(row.get(*column)?)).into()),
            Self::Call(function, operand) => {
                let Kind::Function { divisor } = model[*function].kind else { unreachable!("a call names a function") };
                Some((of(operand)? + 1) % divisor)
            }
            Self::Half(operand) => Some(of(operand)? / 2),
            Self::NullIf(operand, number) => of(operand).filter(|value| value != number),
            Self::Coalesce(operand, number) => of(operand).or(Some(*number)),
            Self::Sum(operands) => Some((of(&operands[0])? + of(&operands[1])?) % 11),
        }
    }

    pub fn column(&self) -> Option<Id> {
        if let Self::Column(id) = self { Some(*id) } else { None }
    }

    /// As the key of an index, where a column keeps its type.
    pub fn as_key(&self) -> String {
        self.column().map_or_else(|| format!("({self})"), |column| column.to_string())
    }
}

impl Condition {
    pub fn evaluate(&self, model: &Model, row: &Row) -> Option<bool> {
        Some(self.0.evaluate(model, row)? != self.1)
    }
}

impl Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Constant(number) => write!(f, "{number}"),
            Self::Volatile(number) => write!(f, "({number} + (0 * random())::int)"),
            Self::RowNumber => write!(f, "(k % {VALUES})"),
            Self::Column(id) => write!(f, "{id}::int"),
            Self::Value(_) => write!(f, "value"),
            Self::HasLabel { column, label } => write!(f, "({column} = {label})::int"),
            Self::Call(function, operand) => write!(f, "{function}({operand})"),
            Self::Half(operand) => write!(f, "({operand} / 2)"),
            Self::NullIf(operand, number) => write!(f, "nullif({operand}, {number})"),
            Self::Coalesce(operand, number) => write!(f, "coalesce({operand}, {number})"),
            Self::Sum(operands) => write!(f, "(({} + {}) % 11)", operands[0], operands[1]),
        }
    }
}

impl Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} <> {}", self.0, self.1)
    }
}
