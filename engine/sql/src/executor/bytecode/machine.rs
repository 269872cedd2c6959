//! The stack machine that runs a program on a batch.

use std::ops::Range;

use super::compile::{Instruction, Program, Test};
use super::pattern::Pattern;
use super::vector::{Source, Truth, Vector};
use super::{kernels, operations};
use crate::algebra::{Binary, Expr, Is, Unary};
use crate::error::{Error, Failure, SqlState};
use crate::executor::evaluate::{Env, Tuple, is};
use crate::executor::like::like_values;
use crate::executor::lists::{List, ValueSet};
use crate::executor::row::BATCH_TEXTS;
use crate::functions::operators::{binary, comparison, is_comparison, unary};
use crate::types::Value;

type Result<T> = std::result::Result<T, Failure>;

struct Machine<'r, 'e> {
    source: &'r dyn Source,
    env: Env<'e>,
    /// The positions of the rows for which instructions run.
    selection: Vec<u32>,
    stack: Vec<Vector<'r>>,
    branches: Vec<Branch>,
}

/// A branch that has not been merged yet.
struct Branch {
    /// The selection before it, and which of those rows have taken it.
    selection: Vec<u32>,
    taken: Vec<bool>,
}

pub(super) fn evaluate<'r>(
    program: &Program<'_>,
    source: &'r dyn Source,
    rows: Range<usize>,
    env: Env<'_>,
) -> Result<Vector<'r>> {
    Ok(Machine::run(program, source, rows, env)?.pop())
}

pub(super) fn select(program: &Program<'_>, source: &dyn Source, env: Env<'_>) -> Result<Vec<u32>> {
    Ok(Machine::run(program, source, 0..source.len(), env)?.selection)
}

impl<'r, 'e> Machine<'r, 'e> {
    fn run(program: &Program<'_>, source: &'r dyn Source, rows: Range<usize>, env: Env<'e>) -> Result<Self> {
        env.ctx.touch(rows.len() * program.instructions.len())?;
        let selection = (rows.start as u32..rows.end as u32).collect();
        let mut machine = Self { source, env, selection, stack: Vec::new(), branches: Vec::new() };
        program.instructions.iter().try_for_each(|instruction| machine.execute(instruction))?;
        assert!(machine.branches.is_empty() && machine.stack.len() <= 1, "a program leaves only its result");
        Ok(machine)
    }

    fn rows(&self) -> usize {
        self.selection.len()
    }

    fn pop(&mut self) -> Vector<'r> {
        self.stack.pop().expect("the operands come before their operation")
    }

    fn pop_truths(&mut self) -> Result<Vec<Truth>> {
        self.pop().into_truths(self.rows())
    }

    fn execute(&mut self, instruction: &Instruction<'_>) -> Result<()> {
        let ctx = self.env.ctx;
        let result = match *instruction {
            Instruction::Load { column, member } => self.source.load(column, member, &self.selection)?,
            Instruction::Scalar(expr) => self.scalar(expr)?,
            Instruction::Unary(Unary::Not) => Vector::Truths(
                self.pop_truths()?.iter().map(|truth| truth.known().map(|holds| !holds).into()).collect(),
            ),
            Instruction::Unary(op) => self.each_row(1, |args| Ok(unary(op, args[0])?))?,
            Instruction::Binary(op) => self.binary(op)?,
            Instruction::Is(Is::Null) => {
                Vector::Truths(self.pop().nulls(self.rows()).into_iter().map(Truth::from).collect())
            }
            Instruction::Is(what) => self.each_row(1, |args| Ok(is(what, args[0]).into()))?,
            Instruction::In(list) if let Some(set) = self.env.hashed(List::Items(list))? => self.is_in_set(&set)?,
            Instruction::Any(_, array) if let Some(set) = self.env.hashed(List::Array(array))? => {
                self.is_in_set(&set)?
            }
            Instruction::Any(function, array) => {
                self.stack.push(self.scalar(array)?);
                return self.execute(&Instruction::Call(function, 2));
            }
            Instruction::In(list) => {
                ctx.touch(self.rows() * list.len())?;
                self.is_in(list)?
            }
            Instruction::Between => {
                let (high, low, value) = (self.pop(), self.pop(), self.pop());
                let above = self.compare(Binary::GreaterOrEqual, &value, &low)?;
                let below = self.compare(Binary::LessOrEqual, &value, &high)?;
                Vector::Truths(above.into_iter().zip(below).map(|(above, below)| above.min(below)).collect())
            }
            Instruction::Like { escape, insensitive } => {
                self.each_row(2, |args| Ok(like_values(ctx, args[0], args[1], escape, insensitive)?.into()))?
            }
            Instruction::Match(ref pattern) => self.matches(pattern)?,
            Instruction::Cast(to) => {
                if self.stack.last_mut().and_then(|vector| operations::cast(vector, to)).is_some() {
                    return Ok(());
                }
                self.each_row(1, |args| {
                    ctx.touch(args[0].shallow_size())?;
                    args[0].clone().cast_for(to, ctx.caller())
                })?
            }
            Instruction::Call(function, count) => {
                let caller = ctx.caller();
                self.each_row(count, |args| ctx.metered(args, || function.call_for(caller, args)))?
            }
            Instruction::Branch(test) => return self.branch(test),
            Instruction::Else => {
                let Branch { selection, taken } = self.branches.last().expect("ELSE belongs to a branch");
                self.selection = kernels::select(selection, taken.iter().map(|taken| !taken));
                return Ok(());
            }
            Instruction::Merge(test) => self.merge(test)?,
            Instruction::Keep => {
                let truths = self.pop_truths()?;
                self.selection = kernels::select(&self.selection, truths.iter().map(|truth| *truth == Truth::True));
                return Ok(());
            }
        };
        self.stack.push(result);
        Ok(())
    }

    fn scalar(&self, expr: &Expr) -> Result<Vector<'r>> {
        // It could fail in a branch that no row takes.
        Ok(Vector::Scalar(if self.rows() == 0 { Value::Null } else { self.env.evaluate(expr, Tuple::of(&[]))? }))
    }

    /// Takes so many operands, and calls a function for each row.
    fn each_row(&mut self, count: usize, mut call: impl FnMut(&[&Value]) -> Result<Value>) -> Result<Vector<'r>> {
        let rows = self.rows();
        let operands = self.stack.split_off(self.stack.len() - count);
        let operands = operands.into_iter().map(|operand| operand.into_plain(rows)).collect::<Result<Vec<_>>>()?;
        let most_texts = BATCH_TEXTS.get();
        let (mut args, mut results, mut bytes) = (vec![&Value::Null; count], Vec::with_capacity(rows), 0);
        for position in 0..rows {
            args.iter_mut().zip(&operands).for_each(|(arg, operand)| *arg = operand.plain_value(position));
            bytes += results.push_mut(call(&args)?).heap_size();
            if bytes > most_texts {
                // The interpreter needs only one of them at a time.
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the values are too long for a vector").into());
            }
        }
        Ok(Vector::of_values(results))
    }

    fn binary(&mut self, op: Binary) -> Result<Vector<'r>> {
        let (b, a, ctx) = (self.pop(), self.pop(), self.env.ctx);
        if is_comparison(op) {
            return self.compare(op, &a, &b).map(Vector::Truths);
        }
        if let Some(words) = operations::calculate(op, &a, &b, self.rows()) {
            return Ok(Vector::Words(words));
        }
        self.stack.extend([a, b]);
        self.each_row(2, |args| {
            if op == Binary::Concat {
                ctx.touch(args[0].shallow_size() + args[1].shallow_size())?;
            }
            Ok(binary(op, args[0], args[1])?)
        })
    }

    fn compare(&self, op: Binary, a: &Vector<'_>, b: &Vector<'_>) -> Result<Vec<Truth>> {
        let rows = self.rows();
        if let Some(truths) = operations::compare(op, a, b, rows) {
            return Ok(truths);
        }
        let (a, b) = (a.to_plain(rows)?, b.to_plain(rows)?);
        Ok((0..rows).map(|position| comparison(op, a.plain_value(position), b.plain_value(position)).into()).collect())
    }

    fn is_in(&mut self, list: &[Expr]) -> Result<Vector<'r>> {
        let (value, mut found) = (self.pop(), vec![Truth::False; self.rows()]);
        let value = value.lent();
        for item in list {
            let equal = self.compare(Binary::Equal, &value, &self.scalar(item)?)?;
            found.iter_mut().zip(equal).for_each(|(found, equal)| *found = equal.max(*found));
        }
        Ok(Vector::Truths(found))
    }

    fn is_in_set(&mut self, set: &ValueSet) -> Result<Vector<'r>> {
        let rows = self.rows();
        let values = self.pop().into_plain(rows)?;
        Ok(Vector::Truths((0..rows).map(|position| set.contains(values.plain_value(position)).into()).collect()))
    }

    fn matches(&mut self, pattern: &Pattern<'_>) -> Result<Vector<'r>> {
        let operand = self.pop();
        let ctx = self.env.ctx;
        if let Vector::Texts(texts) = &*operand.lent() {
            ctx.touch(texts.iter().flatten().map(|text| text.len()).sum())?;
            return Ok(Vector::Truths(operations::test_texts(texts, |text| pattern.matches(text))));
        }
        self.stack.extend([operand, Vector::Scalar(pattern.text.into())]);
        self.each_row(2, |args| Ok(like_values(ctx, args[0], args[1], None, false)?.into()))
    }

    fn branch(&mut self, test: Test) -> Result<()> {
        let taken: Vec<bool> = match test {
            Test::Null => self.stack.last().expect("a branch has an operand").nulls(self.rows()),
            Test::True => self.pop_truths()?.iter().map(|truth| *truth == Truth::True).collect(),
            Test::NotFalse | Test::NotTrue => {
                let (truths, decided) = (self.pop_truths()?, Truth::from(matches!(test, Test::NotTrue)));
                let taken = truths.iter().map(|truth| *truth != decided).collect();
                self.stack.push(Vector::Truths(truths));
                taken
            }
        };
        let inner = kernels::select(&self.selection, taken.iter().copied());
        self.branches.push(Branch { selection: std::mem::replace(&mut self.selection, inner), taken });
        Ok(())
    }

    fn merge(&mut self, test: Test) -> Result<Vector<'r>> {
        let Branch { selection, taken } = self.branches.pop().expect("a merge ends a branch");
        let (second, first, inner_rows, rows) = (self.pop(), self.pop(), self.rows(), selection.len());
        self.selection = selection;
        if inner_rows == 0 {
            return Ok(first);
        }
        let places = kernels::select(&(0..rows as u32).collect::<Vec<_>>(), taken.iter().copied());
        let places = places.into_iter().map(|place| place as usize);
        Ok(match test {
            Test::NotFalse | Test::NotTrue => {
                let mut truths = first.into_truths(rows)?;
                for (place, right) in places.zip(second.into_truths(inner_rows)?) {
                    let left = truths[place];
                    truths[place] = if matches!(test, Test::NotFalse) { left.min(right) } else { left.max(right) };
                }
                Vector::Truths(truths)
            }
            Test::Null => {
                let mut values = first.into_values(rows)?;
                places.zip(second.into_values(inner_rows)?).for_each(|(place, value)| values[place] = value);
                Vector::of_values(values)
            }
            Test::True => {
                let mut values: Vec<Value> = Value::nulls(rows).collect();
                for (results, side) in [(first, true), (second, false)] {
                    let of_side = values.iter_mut().zip(&taken).filter(|(_, taken)| **taken == side);
                    results.write_to(of_side.map(|(value, _)| value))?;
                }
                Vector::of_values(values)
            }
        })
    }
}
