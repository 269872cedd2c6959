//! Evaluates expressions: the operators, functions and random distributions of pgbench.
//!
//! Floats are computed by `libm`, so they are the same on every machine. An error is a sentence for the user.

use std::cmp::Ordering;

use sim_hardware::draw::{Dice, Draw as _};

use super::expression::Expression;
use super::value::{Value, Variables};

/// The value of `:default_seed` and `:random_seed`. The random values come from the scenario instead.
pub(crate) const DEFAULT_SEED: i64 = 5_432;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    Or,
    And,
    Not,
    Is,
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
    BitOr,
    BitXor,
    BitAnd,
    BitNot,
    ShiftLeft,
    ShiftRight,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Negate,
    Abs,
    /// Returns its argument.
    Debug,
    Double,
    Int,
    Exp,
    Ln,
    Sqrt,
    Pi,
    Power,
    Greatest,
    Least,
    Fnv1a,
    Murmur2,
    Permute,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Distribution {
    Uniform,
    Exponential,
    Gaussian,
    Zipfian,
}

impl Expression {
    /// `randoms` has a number for each random function of the script. If that lies within the function's bounds, it is the
    /// result. Otherwise it is the seed of the result, and is replaced by it.
    pub(crate) fn evaluate(&self, variables: &Variables, randoms: &mut [i64]) -> Result<Value, String> {
        let mut all = |arguments: &[Self]| -> Result<Vec<Value>, String> {
            arguments.iter().map(|argument| argument.evaluate(variables, randoms)).collect()
        };
        match self {
            Self::Constant(value) => Ok(value.clone()),
            Self::Variable(name, _) => {
                variables.get(name).map(Value::typed).ok_or_else(|| format!("the variable :{name} is not set"))
            }
            // The right side is evaluated only if it is needed.
            Self::Call(function @ (Function::And | Function::Or), sides) => {
                let decides = *function == Function::Or;
                for side in sides {
                    match side.evaluate(variables, randoms)? {
                        Value::Null => return Ok(Value::Null),
                        value if value.is_true()? == decides => return Ok(Value::Bool(decides)),
                        _ => {}
                    }
                }
                Ok(Value::Bool(!decides))
            }
            Self::Call(function, arguments) => function.apply(&all(arguments)?),
            Self::Random(distribution, number, arguments) => {
                randoms[*number] = distribution.sample(&all(arguments)?, randoms[*number])?;
                Ok(Value::Int(randoms[*number]))
            }
            Self::Case(branches, otherwise) => {
                for (condition, result) in branches {
                    if condition.evaluate(variables, randoms)?.is_true()? {
                        return result.evaluate(variables, randoms);
                    }
                }
                otherwise.evaluate(variables, randoms)
            }
        }
    }
}

impl Function {
    /// The names, with the fewest and the most arguments.
    pub(super) const NAMED: [(&str, usize, usize, Self); 17] = [
        ("abs", 1, 1, Self::Abs),
        ("debug", 1, 1, Self::Debug),
        ("double", 1, 1, Self::Double),
        ("exp", 1, 1, Self::Exp),
        ("greatest", 1, usize::MAX, Self::Greatest),
        ("hash", 1, 2, Self::Murmur2),
        ("hash_fnv1a", 1, 2, Self::Fnv1a),
        ("hash_murmur2", 1, 2, Self::Murmur2),
        ("int", 1, 1, Self::Int),
        ("least", 1, usize::MAX, Self::Least),
        ("ln", 1, 1, Self::Ln),
        ("mod", 2, 2, Self::Modulo),
        ("permute", 2, 3, Self::Permute),
        ("pi", 0, 0, Self::Pi),
        ("pow", 2, 2, Self::Power),
        ("power", 2, 2, Self::Power),
        ("sqrt", 1, 1, Self::Sqrt),
    ];

    fn apply(self, values: &[Value]) -> Result<Value, String> {
        if self != Self::Is && values.contains(&Value::Null) {
            return Ok(Value::Null);
        }
        let (int, double) = (|at: usize| values[at].int(), |at: usize| values[at].double());
        let seed = |at: usize| values.get(at).map_or(Ok(DEFAULT_SEED), Value::int).map(i64::cast_unsigned);
        let is_float = values.iter().any(|value| matches!(value, Value::Double(_)));
        let checked = |result: Option<i64>| result.map(Value::Int).ok_or_else(|| "an integer overflows".to_owned());
        let order =
            |wanted: fn(Ordering) -> bool| Ok(Value::Bool(compare(&values[0], &values[1])?.is_some_and(wanted)));
        match self {
            Self::And | Self::Or => unreachable!("they are evaluated lazily"),
            Self::Not => Ok(Value::Bool(!values[0].is_true()?)),
            Self::Is => Ok(Value::Bool(values[0] == values[1])),
            Self::Equal => order(Ordering::is_eq),
            Self::NotEqual => order(Ordering::is_ne),
            Self::Less => order(Ordering::is_lt),
            Self::AtMost => order(Ordering::is_le),
            Self::Greater => order(Ordering::is_gt),
            Self::AtLeast => order(Ordering::is_ge),
            Self::BitOr => Ok(Value::Int(int(0)? | int(1)?)),
            Self::BitXor => Ok(Value::Int(int(0)? ^ int(1)?)),
            Self::BitAnd => Ok(Value::Int(int(0)? & int(1)?)),
            Self::BitNot => Ok(Value::Int(!int(0)?)),
            Self::ShiftLeft => Ok(Value::Int(int(0)?.wrapping_shl(int(1)? as u32))),
            Self::ShiftRight => Ok(Value::Int(int(0)?.wrapping_shr(int(1)? as u32))),
            Self::Add if is_float => Ok(Value::Double(double(0)? + double(1)?)),
            Self::Subtract if is_float => Ok(Value::Double(double(0)? - double(1)?)),
            Self::Multiply if is_float => Ok(Value::Double(double(0)? * double(1)?)),
            Self::Divide if is_float => Ok(Value::Double(double(0)? / double(1)?)),
            Self::Negate if is_float => Ok(Value::Double(-double(0)?)),
            Self::Abs if is_float => Ok(Value::Double(double(0)?.abs())),
            Self::Divide | Self::Modulo if int(1)? == 0 => Err("division by zero".to_owned()),
            Self::Add => checked(int(0)?.checked_add(int(1)?)),
            Self::Subtract => checked(int(0)?.checked_sub(int(1)?)),
            Self::Multiply => checked(int(0)?.checked_mul(int(1)?)),
            Self::Divide => checked(int(0)?.checked_div(int(1)?)),
            Self::Modulo => Ok(Value::Int(int(0)?.wrapping_rem(int(1)?))),
            Self::Negate => checked(int(0)?.checked_neg()),
            Self::Abs => checked(int(0)?.checked_abs()),
            Self::Debug => Ok(values[0].clone()),
            Self::Double => double(0).map(Value::Double),
            Self::Int => int(0).map(Value::Int),
            Self::Exp => Ok(Value::Double(libm::exp(double(0)?))),
            Self::Ln => Ok(Value::Double(libm::log(double(0)?))),
            Self::Sqrt => Ok(Value::Double(libm::sqrt(double(0)?))),
            Self::Pi => Ok(Value::Double(std::f64::consts::PI)),
            Self::Power => Ok(Value::Double(libm::pow(double(0)?, double(1)?))),
            Self::Greatest | Self::Least => {
                let better = if self == Self::Greatest { Ordering::Greater } else { Ordering::Less };
                let mut best = &values[0];
                for value in values {
                    best = if compare(value, best)? == Some(better) { value } else { best };
                }
                if is_float { best.double().map(Value::Double) } else { best.int().map(Value::Int) }
            }
            Self::Fnv1a => Ok(Value::Int(fnv1a(int(0)?, seed(1)?))),
            Self::Murmur2 => Ok(Value::Int(murmur2(int(0)?, seed(1)?))),
            Self::Permute => permute(int(0)?, int(1)?, seed(2)?).map(Value::Int),
        }
    }
}

/// Unlike pgbench, this also compares two texts or two truth values, which an assertion may want.
fn compare(left: &Value, right: &Value) -> Result<Option<Ordering>, String> {
    Ok(match (left, right) {
        (Value::Int(left), Value::Int(right)) => Some(left.cmp(right)),
        (Value::Text(left), Value::Text(right)) => Some(left.cmp(right)),
        (Value::Bool(left), Value::Bool(right)) => Some(left.cmp(right)),
        _ => left.double()?.partial_cmp(&right.double()?),
    })
}

fn fnv1a(value: i64, seed: u64) -> i64 {
    let add = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    value.to_le_bytes().into_iter().fold(0xcbf2_9ce4_8422_2325 ^ seed, add).cast_signed()
}

/// Appleby's `MurmurHash64A` of eight bytes.
fn murmur2(value: i64, seed: u64) -> i64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    let fold = |bits: u64| bits ^ (bits >> 47);
    let block = fold(value.cast_unsigned().wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
    let hash = (seed ^ FACTOR.wrapping_mul(8) ^ block).wrapping_mul(FACTOR);
    fold(fold(hash).wrapping_mul(FACTOR)).cast_signed()
}

/// A permutation of the numbers below `size`. It permutes all numbers of as many bits, and repeats that until the result is
/// below `size` (Black and Rogaway, "Ciphers with Arbitrary Finite Domains", 2002).
fn permute(value: i64, size: i64, seed: u64) -> Result<i64, String> {
    if size <= 0 {
        return Err("the size of a permutation must be above 0".to_owned());
    }
    let bits = (size.cast_unsigned()).next_power_of_two().ilog2();
    let (mask, mut value) = ((1 << bits) - 1, value.rem_euclid(size).cast_unsigned());
    loop {
        let mut keys = Dice::of([seed, 0, 0, 0]);
        for _ in 0..3 {
            value = value.wrapping_mul(keys.draw() | 1).wrapping_add(keys.draw()) & mask;
            value ^= value >> (bits / 2 + 1);
        }
        if value < size.cast_unsigned() {
            return Ok(value.cast_signed());
        }
    }
}

impl Distribution {
    /// The names, with the numbers of arguments.
    pub(super) const ALL: [(&str, usize, Self); 4] = [
        ("random", 2, Self::Uniform),
        ("random_exponential", 3, Self::Exponential),
        ("random_gaussian", 3, Self::Gaussian),
        ("random_zipfian", 3, Self::Zipfian),
    ];

    fn sample(self, arguments: &[Value], drawn: i64) -> Result<i64, String> {
        let (low, high) = (arguments[0].int()?, arguments[1].int()?);
        if low > high {
            return Err(format!("there is no random number from {low} to {high}"));
        }
        let parameter = arguments.get(2).map_or(Ok(0.0), Value::double)?;
        let allowed = match self {
            Self::Uniform => 0.0..=0.0,
            Self::Exponential => 1e-9..=f64::MAX,
            Self::Gaussian => 2.0..=f64::MAX,
            Self::Zipfian => 1.001..=1_000.0,
        };
        if !allowed.contains(&parameter) {
            return Err(format!("this distribution does not take the parameter {parameter}"));
        }
        if (low..=high).contains(&drawn) {
            return Ok(drawn);
        }
        let (count, mut dice) = (u128::from(high.abs_diff(low)) + 1, Dice::of([drawn.cast_unsigned(), 0, 0, 0]));
        let offset = match self {
            Self::Uniform => (u128::from(dice.draw()) * count) >> 64,
            Self::Exponential => {
                let cut = libm::exp(-parameter);
                (-libm::log(cut + (1.0 - cut) * fraction(&mut dice)) / parameter * count as f64) as u128
            }
            Self::Gaussian => ((normal(&mut dice, parameter) / parameter).midpoint(1.0) * count as f64) as u128,
            Self::Zipfian => zipf(&mut dice, count as f64, parameter) as u128 - 1,
        };
        Ok(low.wrapping_add_unsigned(offset.min(count - 1) as u64))
    }
}

/// Above 0, and at most 1.
fn fraction(dice: &mut Dice) -> f64 {
    ((dice.draw() >> 11) + 1) as f64 / (1_u64 << 53) as f64
}

/// A normal deviate within `limit` standard deviations (Box and Muller, 1958).
fn normal(dice: &mut Dice, limit: f64) -> f64 {
    loop {
        let radius = libm::sqrt(-2.0 * libm::log(fraction(dice)));
        let deviate = radius * libm::sin(std::f64::consts::TAU * fraction(dice));
        if deviate.abs() < limit {
            return deviate;
        }
    }
}

/// A rank from 1 to `count`, by rejection (Devroye, "Non-Uniform Random Variate Generation", 1986, section X.6).
fn zipf(dice: &mut Dice, count: f64, exponent: f64) -> f64 {
    let b = libm::pow(2.0, exponent - 1.0);
    loop {
        let rank = libm::floor(libm::pow(fraction(dice), -1.0 / (exponent - 1.0)));
        let t = libm::pow(1.0 + 1.0 / rank, exponent - 1.0);
        if rank <= count && fraction(dice) * rank * (t - 1.0) / (b - 1.0) <= t / b {
            return rank;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::expression::parse;
    use super::*;

    fn value(text: &str, drawn: i64) -> Result<Value, String> {
        let variables = [("n".to_owned(), Value::Text("7".into()))].into();
        parse(text, 0, &mut 0).unwrap().evaluate(&variables, &mut [drawn])
    }

    /// The results are those of pgbench 15.
    #[test]
    fn expressions_have_the_values_of_pgbench() {
        for (text, wanted) in [
            ("1 + 2 * -3", "-5"),
            ("7 / 2 + 7 % 4", "6"),
            ("7.0 / 2", "3.5"),
            ("1 << 2 + 1 | 1", "9"),
            ("~1 # 3", "-3"),
            ("NOT :n = 7 OR :n > 6 AND TRUE", "true"),
            ("1 = 1 OR 1 / 0 = 1", "true"),
            ("NULL + 1 IS NULL", "true"),
            (":n ISNULL", "false"),
            ("CASE WHEN :n < 0 THEN 1 WHEN :n THEN 2 END", "2"),
            ("greatest(1, 2.5, 2) + least(3, :n)", "5.5"),
            ("int(2.6) + abs(-2) + mod(54, 32)", "27"),
            ("pow(2, 10) + sqrt(1e2)", "1034"),
            ("hash(10, 5432)", "-5817877081768721676"),
            ("hash_fnv1a(10, 5432)", "-7793829335365542153"),
        ] {
            assert_eq!(value(text, 0).unwrap().to_string(), wanted, "{text}");
        }
        for text in ["1 / 0", "9223372036854775807 + 1", "random(2, 1)", ":other", "random_zipfian(1, 9, 1)"] {
            assert!(value(text, 0).is_err(), "{text}");
        }
    }

    #[test]
    fn distributions_have_their_shapes() {
        let counts = |text: &str| {
            let mut counts = [0; 5];
            (100..5_100).for_each(|drawn| counts[value(text, drawn).unwrap().int().unwrap() as usize - 1] += 1);
            counts
        };
        assert!(counts("random(1, 5)").iter().all(|count| (900..1_100).contains(count)));
        assert!(counts("random_exponential(1, 5, 3)").is_sorted_by(|a, b| *a > b * 3 / 2));
        let [first, second, ..] = counts("random_zipfian(1, 5, 2)");
        assert!((350..450).contains(&(100 * first / second)), "{first}, {second}");
        let [first, _, middle, _, last] = counts("random_gaussian(1, 5, 2.5)");
        assert!(middle > 4 * first && middle > 4 * last && first > 0);
        assert_eq!(value("random(1, 5)", 4), Ok(Value::Int(4)));
    }

    #[test]
    fn a_permutation_has_each_number_once() {
        for size in [1, 2, 3, 64, 100] {
            let all: BTreeSet<i64> = (0..size).map(|value| permute(value, size, 7).unwrap()).collect();
            assert_eq!(all, (0..size).collect());
        }
    }
}
