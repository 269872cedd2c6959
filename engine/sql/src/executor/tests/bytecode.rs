//! Random expressions give the same as bytecode and in the interpreter, over batches and over stored rows.

use std::cell::Cell;
use std::sync::Arc;

use engine_base::mix::splitmix64;

use super::scans::table;
use super::{Dice, column, compare};
use crate::algebra::{Binary, Expr, Is, Scan, Unary};
use crate::executor::bytecode::{Compiled, StoredRows};
use crate::executor::evaluate::{Env, Tuple};
use crate::executor::{Batch, Context};
use crate::functions::Function;
use crate::schema::row;
use crate::types::{DataType, Date, Numeric, Value};

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Integer,
    Decimal,
    Float,
    Date,
    Text,
}

/// Values of one kind. Only wild ones are extreme or have mixed scales, which sends whole vectors past the kernels.
#[derive(Clone, Copy)]
struct Domain {
    kind: Kind,
    is_wild: bool,
    has_nulls: bool,
}

impl Domain {
    fn value(self, dice: &mut Dice<'_>, scale: usize) -> Value {
        if self.has_nulls && dice.below(6) == 0 {
            return Value::Null;
        }
        let is_wild = self.is_wild && dice.below(8) == 0;
        let extreme = [i64::MAX, i64::MIN][dice.below(2)] >> [0, 1, 2, 31, 32, 47, 48][dice.below(7)];
        let n = if is_wild { extreme } else { dice.below(9) as i64 - 2 };
        match self.kind {
            Kind::Integer => n.into(),
            Kind::Decimal => Numeric::new(n.into(), (scale + usize::from(is_wild && dice.below(8) == 0)) as u16).into(),
            Kind::Float if is_wild => Value::float([f64::NAN, f64::INFINITY, f64::MIN][dice.below(3)]),
            Kind::Float => (n as f64 / 2.0).into(),
            Kind::Date => Date(n as i32).into(),
            Kind::Text => ["", "a", "ab", "aba", "ba", "äb%", &"ab".repeat(150)][dice.below(7)].into(),
        }
    }

    fn constant(self, dice: &mut Dice<'_>) -> Expr {
        let scale = dice.below(3);
        Expr::Constant(self.value(dice, scale))
    }

    fn expr(self, dice: &mut Dice<'_>, depth: usize) -> Expr {
        use Binary::{Add, Concat, Divide, Multiply, Remainder, Subtract};
        let inner = |dice: &mut Dice<'_>| self.expr(dice, depth - 1);
        match (dice.below(if depth == 0 { 3 } else { 10 }), self.kind) {
            (0, _) => self.constant(dice),
            (1 | 2, _) | (6.., Kind::Date) => column(dice.below(3)),
            (3, _) => Expr::Call(Function::Coalesce, vec![inner(dice), inner(dice), inner(dice)]),
            (4 | 5, _) => {
                let operand = dice.flip().then(|| Box::new(inner(dice)));
                let when =
                    |dice: &mut Dice<'_>| if operand.is_some() { inner(dice) } else { self.condition(dice, depth - 1) };
                let branches = (0..=dice.below(2)).map(|_| (when(dice), inner(dice))).collect();
                Expr::Case { operand, branches, otherwise: dice.flip().then(|| Box::new(inner(dice))) }
            }
            (_, Kind::Text) => compare(Concat, inner(dice), inner(dice)),
            (6, Kind::Integer) => {
                Expr::Cast(Box::new(inner(dice)), [DataType::Int2, DataType::Int4, DataType::Float][dice.below(3)])
            }
            (6, _) => Expr::Unary(Unary::Minus, Box::new(inner(dice))),
            _ => {
                compare([Add, Subtract, Multiply, Multiply, Divide, Remainder][dice.below(6)], inner(dice), inner(dice))
            }
        }
    }

    fn condition(self, dice: &mut Dice<'_>, depth: usize) -> Expr {
        use Binary::{And, Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual, Or, Same};
        let operand = |dice: &mut Dice<'_>| Box::new(self.expr(dice, depth.saturating_sub(1)));
        let (expr, negated) = (operand(dice), dice.flip());
        match dice.below(if depth == 0 { 6 } else { 9 }) {
            0 => Expr::Is { expr, what: [Is::Null, Is::Nan][dice.below(2)], negated },
            1 => Expr::In { expr, list: (0..dice.below(4)).map(|_| self.constant(dice)).collect(), negated },
            2 => Expr::Between { expr, low: operand(dice), high: Box::new(column(0)), negated },
            3 if self.kind == Kind::Text => {
                let pattern = ["%", "a%", "%a", "a%a", "%b%a%", "%ab%ba%", "_b%", "%\\%", "A%", "ab"][dice.below(10)];
                let pattern = Box::new(Expr::Constant(pattern.into()));
                Expr::Like { expr, pattern, escape: Some('\\'), insensitive: dice.below(4) == 0, negated }
            }
            6 => Expr::Unary(Unary::Not, Box::new(self.condition(dice, depth - 1))),
            7 | 8 => {
                compare([And, Or][dice.below(2)], self.condition(dice, depth - 1), self.condition(dice, depth - 1))
            }
            _ => {
                let op = [Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual, Same][dice.below(7)];
                Expr::Binary(op, expr, operand(dice))
            }
        }
    }
}

/// A program gives up exactly if the interpreter fails for some row. So it hides no error, and evaluates no branch in vain.
#[test]
fn bytecode_agrees_with_the_interpreter() {
    let (scan, failures) = (Scan::all(Arc::new(table(false)), "t".into()), Cell::new(0));
    for seed in 0..effort::scaled(100_000u64) {
        let bytes: Vec<u8> = (0..200).flat_map(|n| splitmix64(seed << 8 | n).to_le_bytes()).collect();
        let dice = &mut Dice::new(&bytes);
        let kind = [Kind::Integer, Kind::Decimal, Kind::Float, Kind::Date, Kind::Text][dice.below(5)];
        let domain = Domain { kind, is_wild: dice.flip(), has_nulls: dice.flip() };
        let (value, condition) = (domain.expr(dice, 2), domain.condition(dice, 2));
        let (mut batch, mut stored) = (Batch::new(3), StoredRows::new(&scan));
        // Few different rows, so that some vectors have a single extreme value, or no zero.
        let rows: Vec<_> = (0..=dice.below(9)).map(|_| [0, 2, 2].map(|scale| domain.value(dice, scale))).collect();
        for row in rows.iter().cycle().take(37) {
            batch.push(row);
            stored.push(&row::encode(row));
        }
        let ctx = Context::without_data(&[]);
        let env = Env::new(&ctx, None);
        for expr in [&value, &condition] {
            let expected: Option<Vec<_>> = batch.iter().map(|row| env.evaluate(expr, Tuple::of(row)).ok()).collect();
            let vector = Compiled::NotYet.evaluate(expr, &batch, env).unwrap();
            assert_eq!(vector.map(|vector| vector.into_values(batch.len()).unwrap()), expected, "{expr:?} on {rows:?}");
            failures.update(|count| count + usize::from(expected.is_none()));
        }
        let holds: Option<Vec<_>> = batch.iter().map(|row| env.holds(Some(&condition), Tuple::of(row)).ok()).collect();
        let expected = holds.map(|holds| (0..37).filter(|&position| holds[position as usize]).collect());
        let selected = Compiled::NotYet.select(&condition, &stored, env).unwrap();
        assert_eq!(selected.is_final.then_some(selected.positions), expected, "{condition:?} on {rows:?}");
    }
    assert!(failures.get() > 0, "no expression has failed");
}

#[test]
fn rows_go_on_sharing_a_long_text() {
    let (long, mut batch) = (Value::from("x".repeat(10_000)), Batch::new(1));
    (0..40).for_each(|_| batch.push(std::slice::from_ref(&long)));
    let (ctx, expr) = (Context::without_data(&[]), column(0));
    let vector = Compiled::NotYet.evaluate(&expr, &batch, Env::new(&ctx, None)).unwrap().unwrap();
    let values = vector.into_values(40).unwrap();
    assert!(matches!((&values[39], &long), (Value::Text(copy), Value::Text(text)) if copy.as_ptr() == text.as_ptr()));
}
