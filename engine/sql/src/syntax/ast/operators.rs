//! The operators of expressions and queries. Plans use them too.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unary {
    Plus,
    Minus,
    Not,
    /// Postfix `!`.
    Factorial,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binary {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    /// `^`
    Power,
    /// `||`
    Concat,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    /// `IS NOT DISTINCT FROM`: like `=`, but NULL equals NULL and the result is never NULL.
    Same,
    /// `IS DISTINCT FROM`: the negation of `Same`.
    NotSame,
    And,
    Or,
    /// This and the following ones take floats, and fail where the operator without `Checked` overflows, underflows or is undefined.
    CheckedAdd,
    CheckedSubtract,
    CheckedMultiply,
    CheckedDivide,
    CheckedRemainder,
    CheckedPower,
}

impl Binary {
    /// The twin of an arithmetic operator that has PostgreSQL's errors for floats.
    pub(crate) fn checked(self) -> Self {
        match self {
            Self::Add => Self::CheckedAdd,
            Self::Subtract => Self::CheckedSubtract,
            Self::Multiply => Self::CheckedMultiply,
            Self::Divide => Self::CheckedDivide,
            Self::Remainder => Self::CheckedRemainder,
            Self::Power => Self::CheckedPower,
            op => op,
        }
    }

    /// Reverses [`Binary::checked`].
    #[inline]
    pub(crate) fn unchecked(self) -> Self {
        match self {
            Self::CheckedAdd => Self::Add,
            Self::CheckedSubtract => Self::Subtract,
            Self::CheckedMultiply => Self::Multiply,
            Self::CheckedDivide => Self::Divide,
            Self::CheckedRemainder => Self::Remainder,
            Self::CheckedPower => Self::Power,
            op => op,
        }
    }

    #[inline]
    pub(crate) fn is_checked(self) -> bool {
        self.unchecked() != self
    }

    /// The operator of the same comparison with its operands swapped: `a < b` is `b > a`.
    pub(crate) fn mirrored(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
            op => op,
        }
    }

    /// The operator as SQL writes it.
    pub(crate) fn symbol(self) -> &'static str {
        match self {
            Self::Add | Self::CheckedAdd => "+",
            Self::Subtract | Self::CheckedSubtract => "-",
            Self::Multiply | Self::CheckedMultiply => "*",
            Self::Divide | Self::CheckedDivide => "/",
            Self::Remainder | Self::CheckedRemainder => "%",
            Self::Power | Self::CheckedPower => "^",
            Self::Concat => "||",
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Same => "IS NOT DISTINCT FROM",
            Self::NotSame => "IS DISTINCT FROM",
            Self::And => "AND",
            Self::Or => "OR",
        }
    }
}

/// The right side of an `IS` test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Is {
    Null,
    True,
    False,
    /// Like `Null`, but for a condition.
    Unknown,
    /// For a number. The only test that gives NULL for NULL.
    Nan,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantifier {
    /// True for at least one row.
    Any,
    /// True for every row, so also for none.
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// Pairs for which the condition is true. The next three kinds give these too.
    Inner,
    /// Also left rows without a partner, with NULLs on the right.
    Left,
    /// Also right rows without a partner, with NULLs on the left.
    Right,
    /// Also rows of either side without a partner.
    Full,
    /// Left rows with a partner, each once. The right columns are dropped.
    Semi,
    /// Left rows without a partner. The right columns are dropped.
    Anti,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOperator {
    Union,
    Intersect,
    Except,
}

/// What a query does about a row that another transaction has locked. Of several clauses, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    Block,
    /// SKIP LOCKED.
    Skip,
    /// NOWAIT.
    Fail,
}
