//! Special forms: calls that decide when their arguments are evaluated. SQL cannot name them.

use super::{Argument, Code, Function, Output, Scalar};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// `let(value, …, body)` evaluates each value once, and then the body, in which they are variables.
    Let,
    /// `any(value, array, body)` tells whether the body holds for an element. Its variables are the value and that element.
    Any,
    /// `variable(n)` is a variable of the innermost body, counted from 0.
    Variable,
    /// `tagged(value, n)` is the value. The number keeps it from being merged with an equal expression.
    Tagged,
    /// `shared(value, n)` is the value. The binder computes it below an aggregate or a window, once for all its copies.
    Shared,
    /// `attempt(condition)` is the condition, or TRUE if that fails for its values. Only the optimizer makes it.
    Attempt,
}

const fn scalar(name: &'static str, form: Form) -> Scalar {
    Scalar::of(name, &[], Some(Argument::Any), Output::First, Code::Form(form)).with_nulls().total()
}

static LET: Scalar = scalar("let", Form::Let);
static ANY: Scalar = scalar("any", Form::Any);
static VARIABLE: Scalar = scalar("variable", Form::Variable);
static TAGGED: Scalar = scalar("tagged", Form::Tagged);
static SHARED: Scalar = scalar("shared", Form::Shared);
static ATTEMPT: Scalar = scalar("attempt", Form::Attempt);

impl Form {
    pub fn function(self) -> Function {
        Function::Scalar(match self {
            Self::Let => &LET,
            Self::Any => &ANY,
            Self::Variable => &VARIABLE,
            Self::Tagged => &TAGGED,
            Self::Shared => &SHARED,
            Self::Attempt => &ATTEMPT,
        })
    }
}

impl Function {
    #[inline]
    pub(crate) fn form(&self) -> Option<Form> {
        if let Self::Scalar(Scalar { code: Code::Form(form), .. }) = self { Some(*form) } else { None }
    }
}
