//! Turns an expression into the instructions of a stack machine: the operands first, and then their operation.

use super::pattern::Pattern;
use crate::algebra::{Binary, Expr, Is, Unary};
use crate::executor::screen::conjuncts;
use crate::functions::Function;
use crate::types::{DataType, SmolStr, Value};

/// A longer program is not made. CASE with an operand repeats that for each branch, so nested ones grow exponentially.
const MAX_INSTRUCTIONS: usize = 1024;

const NULL: &Expr = &Expr::Constant(Value::Null);

pub(crate) struct Program<'a> {
    pub(super) instructions: Vec<Instruction<'a>>,
    /// Whether it has all conditions of its filter.
    pub(super) is_whole: bool,
}

/// An operation takes its operands from the stack, and pushes its result.
pub(super) enum Instruction<'a> {
    /// Pushes a column. Of a JSONB object, only `member` is needed.
    Load {
        column: usize,
        member: Option<&'a SmolStr>,
    },
    /// Pushes an expression that has the same value for all rows.
    Scalar(&'a Expr),
    Unary(Unary),
    Binary(Binary),
    Is(Is),
    /// The items are scalars.
    In(&'a [Expr]),
    /// `= ANY` of an array that is a scalar.
    Any(&'a Function, &'a Expr),
    Between,
    Like {
        escape: Option<char>,
        insensitive: bool,
    },
    /// LIKE with a simple pattern that is known in advance.
    Match(Pattern<'a>),
    Cast(DataType),
    Call(&'a Function, usize),
    /// Selects the rows for which the top of the stack passes a test, until the matching `Merge`.
    Branch(Test),
    /// Selects the other rows of the branch.
    Else,
    /// Ends a branch, and combines its result with the vector below.
    Merge(Test),
    /// Drops the rows for which the top of the stack is not true.
    Keep,
}

/// Which rows take a branch.
#[derive(Clone, Copy)]
pub(super) enum Test {
    /// For the right side of AND.
    NotFalse,
    /// For the right side of OR.
    NotTrue,
    /// For THEN. This test removes the condition from the stack, and `Else` follows.
    True,
    /// For the next argument of COALESCE.
    Null,
}

/// Whether the expression gives the same however often, and on whichever thread, it is evaluated.
pub(in crate::executor) fn is_pure(expr: &Expr) -> bool {
    let mut is_pure = true;
    expr.walk(0, &mut |_, part| {
        is_pure &= match part {
            _ if part.is_attempt() => true,
            Expr::Call(function @ (Function::Scalar(_) | Function::Coalesce), _) => {
                !function.has_effects() && function.form().is_none()
            }
            Expr::Call(..) | Expr::Subquery(_) => false,
            _ => true,
        };
    });
    is_pure
}

/// The column and the key of `column -> 'key'` and `column ->> 'key'`.
pub(in crate::executor) fn member_of_column(expr: &Expr) -> Option<(usize, &SmolStr)> {
    let Expr::Call(function, args) = expr else { return None };
    let [Expr::Column(column), Expr::Constant(Value::Text(key))] = &args[..] else { return None };
    function.takes_member().then_some((*column, key))
}

fn is_scalar(expr: &Expr) -> bool {
    let mut is_scalar = true;
    expr.for_each_column(&mut |_| is_scalar = false);
    is_scalar
}

impl<'a> Program<'a> {
    /// A program that leaves the value of the expression on the stack.
    pub fn of_value(expr: &'a Expr) -> Option<Self> {
        let mut program = Self { instructions: Vec::new(), is_whole: true };
        (is_pure(expr) && program.add(expr).is_some()).then_some(program)
    }

    /// Like [`Program::of_value`], for `CASE WHEN filter THEN expr END`.
    pub fn of_filtered(expr: &'a Expr, filter: Option<&'a Expr>) -> Option<Self> {
        let value = Self::of_value(expr)?;
        let Some(filter) = filter else { return Some(value) };
        let mut program = Self::of_value(filter)?;
        program.instructions.push(Instruction::Branch(Test::True));
        program.instructions.extend(value.instructions);
        program.instructions.extend([Instruction::Else, Instruction::Scalar(NULL), Instruction::Merge(Test::True)]);
        Some(program)
    }

    /// A program that selects rows by the conditions of a filter, up to the first that cannot be compiled.
    pub fn of_filter(filter: &'a Expr) -> Option<Self> {
        // The first condition of a row could read what the last condition of the row before has set.
        if filter.has_effects() {
            return None;
        }
        let mut conditions = Vec::new();
        conjuncts(filter, &mut conditions);
        let programs: Vec<Self> = conditions.iter().map_while(|condition| Self::of_value(condition)).collect();
        let is_whole = programs.len() == conditions.len();
        let kept = |program: Self| program.instructions.into_iter().chain([Instruction::Keep]);
        (!programs.is_empty()).then(|| Self { instructions: programs.into_iter().flat_map(kept).collect(), is_whole })
    }

    fn push(&mut self, instruction: Instruction<'a>) -> Option<()> {
        self.instructions.push(instruction);
        (self.instructions.len() <= MAX_INSTRUCTIONS).then_some(())
    }

    fn apply(&mut self, operands: &[&'a Expr], instruction: Instruction<'a>) -> Option<()> {
        operands.iter().try_for_each(|operand| self.add(operand))?;
        self.push(instruction)
    }

    fn branch(&mut self, test: Test, expr: &'a Expr) -> Option<()> {
        self.push(Instruction::Branch(test))?;
        self.apply(&[expr], Instruction::Merge(test))
    }

    fn add(&mut self, expr: &'a Expr) -> Option<()> {
        if is_scalar(expr) {
            return self.push(Instruction::Scalar(expr));
        }
        match expr {
            // If the condition fails, the program gives up.
            _ if expr.is_attempt() => self.add(expr.without_attempt()),
            Expr::Column(column) => self.push(Instruction::Load { column: *column, member: None }),
            Expr::Unary(op, operand) => self.apply(&[operand], Instruction::Unary(*op)),
            Expr::Binary(Binary::And, a, b) => self.add(a).and_then(|()| self.branch(Test::NotFalse, b)),
            Expr::Binary(Binary::Or, a, b) => self.add(a).and_then(|()| self.branch(Test::NotTrue, b)),
            Expr::Binary(op, a, b) => self.apply(&[a, b], Instruction::Binary(*op)),
            Expr::Is { expr, what, .. } => self.apply(&[expr], Instruction::Is(*what)),
            Expr::In { expr, list, .. } if list.iter().all(is_scalar) => self.apply(&[expr], Instruction::In(list)),
            Expr::Between { expr, low, high, .. } => self.apply(&[expr, low, high], Instruction::Between),
            &Expr::Like { ref expr, ref pattern, escape, insensitive, .. } => match Pattern::of(pattern, escape) {
                Some(pattern) if !insensitive => self.apply(&[expr], Instruction::Match(pattern)),
                _ => self.apply(&[expr, pattern], Instruction::Like { escape, insensitive }),
            },
            Expr::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref())
            }
            Expr::Cast(operand, to) => self.apply(&[operand], Instruction::Cast(*to)),
            Expr::Call(Function::Coalesce, args) => {
                self.add(args.first()?)?;
                args[1..].iter().try_for_each(|arg| self.branch(Test::Null, arg))
            }
            Expr::Call(function, args) if let Some((column, key)) = member_of_column(expr) => {
                self.push(Instruction::Load { column, member: Some(key) })?;
                self.apply(&[&args[1]], Instruction::Call(function, 2))
            }
            Expr::Call(function, _)
                if let Some((value, array)) = expr.as_membership()
                    && is_scalar(array) =>
            {
                self.apply(&[value], Instruction::Any(function, array))
            }
            Expr::Call(function, args) => {
                self.apply(&args.iter().collect::<Vec<_>>(), Instruction::Call(function, args.len()))
            }
            Expr::In { .. } | Expr::Subquery(_) => None,
            Expr::Constant(_) | Expr::Parameter(_) | Expr::Outer { .. } => unreachable!("these are scalars"),
        }?;
        match expr {
            Expr::Is { negated: true, .. }
            | Expr::In { negated: true, .. }
            | Expr::Between { negated: true, .. }
            | Expr::Like { negated: true, .. } => self.push(Instruction::Unary(Unary::Not)),
            _ => Some(()),
        }
    }

    /// Each WHEN stands in the ELSE of the one before.
    fn case(
        &mut self,
        operand: Option<&'a Expr>,
        branches: &'a [(Expr, Expr)],
        otherwise: Option<&'a Expr>,
    ) -> Option<()> {
        for (condition, result) in branches {
            match operand {
                Some(operand) => self.apply(&[operand, condition], Instruction::Binary(Binary::Equal))?,
                None => self.add(condition)?,
            }
            self.push(Instruction::Branch(Test::True))?;
            self.apply(&[result], Instruction::Else)?;
        }
        self.add(otherwise.unwrap_or(NULL))?;
        branches.iter().try_for_each(|_| self.push(Instruction::Merge(Test::True)))
    }

    /// The instructions as EXPLAIN shows them. `show` gives the text of an expression.
    pub fn listing(&self, show: &dyn Fn(&Expr) -> String) -> Vec<String> {
        let line = |instruction: &Instruction<'_>| match instruction {
            Instruction::Load { column, member: None } => format!("load {}", show(&Expr::Column(*column))),
            Instruction::Load { column, member: Some(key) } => {
                format!("load {key:?} of {}", show(&Expr::Column(*column)))
            }
            Instruction::Scalar(expr) => format!("scalar {}", show(expr)),
            Instruction::Unary(op) => format!("{op:?}").to_lowercase(),
            Instruction::Binary(op) => op.symbol().into(),
            Instruction::Is(what) => format!("is {what:?}").to_lowercase(),
            Instruction::In(list) => format!("in ({})", list.iter().map(show).collect::<Vec<_>>().join(", ")),
            Instruction::Any(_, array) => format!("in any of {}", show(array)),
            Instruction::Between => "between".into(),
            Instruction::Like { insensitive, .. } => if *insensitive { "ilike" } else { "like" }.into(),
            Instruction::Match(pattern) => format!("match {}", show(&Expr::Constant(pattern.text.into()))),
            Instruction::Cast(to) => format!("cast to {to}"),
            Instruction::Call(function, count) => format!("call {}/{count}", function.name()),
            Instruction::Branch(Test::NotFalse) => "branch if not false".into(),
            Instruction::Branch(Test::NotTrue) => "branch if not true".into(),
            Instruction::Branch(Test::True) => "branch if true".into(),
            Instruction::Branch(Test::Null) => "branch if null".into(),
            Instruction::Else => "else".into(),
            Instruction::Merge(_) => "merge".into(),
            Instruction::Keep => "keep".into(),
        };
        self.instructions.iter().map(line).chain((!self.is_whole).then(|| "interpret the rest".into())).collect()
    }
}
