//! Bytecode for the condition of a join, which tests one pair of rows after the other.
//!
//! With each pair, the join offers the pairs that it will test next. The program decides as many of these as were tested in a
//! row before, up to a batch. So a semijoin, which skips the remaining partners of a row after the first match, has at most
//! twice as many pairs tested as it needs.

use std::collections::VecDeque;

use super::vector::{Source, Vector};
use super::{Compiled, Selected};
use crate::algebra::Expr;
use crate::error::Failure;
use crate::executor::batch::WANTED;
use crate::executor::checks::check_compiled_condition;
use crate::executor::evaluate::{Env, Tuple};
use crate::types::SmolStr;

pub(in crate::executor) struct Predicate<'a> {
    /// No condition is true.
    condition: Option<&'a Expr>,
    compiled: Compiled<'a>,
    /// Whether it holds for each of the next pairs. `None` leaves a pair to the interpreter.
    verdicts: VecDeque<Option<bool>>,
    /// How many pairs were tested since the last skip.
    streak: usize,
}

impl<'a> Predicate<'a> {
    pub fn new(condition: Option<&'a Expr>) -> Self {
        Self { condition, compiled: Compiled::NotYet, verdicts: VecDeque::new(), streak: 0 }
    }

    /// For a condition that the caller tests with other outer rows each time.
    pub fn interpreted(condition: Option<&'a Expr>) -> Self {
        Self { compiled: Compiled::Interpreted, ..Self::new(condition) }
    }

    pub fn is_absent(&self) -> bool {
        self.condition.is_none()
    }

    /// The next calls must be for the pairs of `following`, in their order, until these end or [`Predicate::skip`] is called.
    #[inline]
    pub fn holds<'r, I: Iterator<Item = Tuple<'r>>>(
        &mut self,
        pair: Tuple<'r>,
        following: impl FnOnce() -> I,
        env: Env<'_>,
    ) -> Result<bool, Failure> {
        let Some(condition) = self.condition else { return Ok(true) };
        self.streak += 1;
        if self.verdicts.is_empty()
            && !matches!(self.compiled, Compiled::Interpreted)
            && self.streak >= env.ctx.compiles_from()
        {
            let most = self.streak.min(WANTED.get());
            let mut pairs = Vec::with_capacity(most);
            pairs.push(pair);
            pairs.extend(following().take(most - 1));
            self.decide(condition, &Pairs(pairs), env)?;
        }
        if engine_base::check::is_on()
            && let Some(&Some(passes)) = self.verdicts.front()
        {
            check_compiled_condition(condition, pair, passes, env);
        }
        self.verdicts.pop_front().flatten().map_or_else(|| env.holds(Some(condition), pair), Ok)
    }

    /// The next pair is not the one that was announced.
    pub fn skip(&mut self) {
        self.verdicts.clear();
        self.streak = 0;
    }

    fn decide(&mut self, condition: &'a Expr, pairs: &Pairs<'_>, env: Env<'_>) -> Result<(), Failure> {
        if pairs.len() < env.ctx.compiles_from() {
            // The next pairs may be as few, so it takes another streak until they are collected.
            self.streak = 0;
            return Ok(());
        }
        let Selected { positions, is_final } = self.compiled.select(condition, pairs, env)?;
        self.verdicts.resize(pairs.len(), Some(false));
        for position in positions {
            self.verdicts[position as usize] = is_final.then_some(true);
        }
        Ok(())
    }
}

struct Pairs<'r>(Vec<Tuple<'r>>);

impl Source for Pairs<'_> {
    fn len(&self) -> usize {
        self.0.len()
    }

    fn load(&self, column: usize, _: Option<&SmolStr>, selection: &[u32]) -> Result<Vector<'_>, Failure> {
        Ok(Vector::of_borrowed(selection.iter().map(|&position| self.0[position as usize].get(column))))
    }
}
