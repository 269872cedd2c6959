//! The SQL types in which a dialogue keeps its numbers.
//!
//! The model knows only integers. A *domain* maps them to the values of another type, in the same order: 3 can be `0.75`, or
//! the text `k500003`. So joins, indexes, sorts and groups work on that type, and still have the model's result.

use super::tree::Expression;
use crate::dialogues::rows::Value;
use crate::scene::Scene;

pub const INT4: (&str, u32) = ("int", 23);
const INT8: (&str, u32) = ("bigint", 20);
const NUMERIC: (&str, u32) = ("numeric", 1700);
const FLOAT: (&str, u32) = ("float8", 701);

/// In its templates, `@` is the operand.
pub struct Domain {
    /// The names and OIDs of the types of columns and parameters. The first one can hold the values of all.
    pub types: &'static [(&'static str, u32)],
    pub text: fn(i64) -> String,
    /// Ways to make a constant of such a text. All give equal values.
    literals: &'static [&'static str],
    /// Ways to make a constant halfway between such a text and the next one.
    pub halves: &'static [&'static str],
    /// From an integer, and back.
    pub encode: &'static str,
    pub decode: &'static str,
    /// Whether the sum of two values stands for the sum of their integers.
    pub is_linear: bool,
}

const INTEGERS: Domain = Domain {
    types: &[INT8, INT4, INT4],
    text: |number| number.to_string(),
    literals: &["@"],
    halves: &["(@ + 0.5)", "(@ + 0.5)::float8"],
    encode: "@",
    decode: "@",
    is_linear: true,
};

const TEXTS: Domain = Domain {
    types: &[("text", 25)],
    // Without their last zeros, some texts are prefixes of others.
    text: |number| format!("k{}", 500_000 + number).trim_end_matches('0').to_owned(),
    literals: &["'@'::text"],
    halves: &[],
    encode: "rtrim('k' || (500000 + @)::text, '0')",
    decode: "(rpad(substr(@, 2), 6, '0')::int - 500000)",
    is_linear: false,
};

static OTHERS: [Domain; 9] = [
    // Dates, which comparisons widen to timestamps.
    Domain {
        types: &[("timestamp", 1114), ("date", 1082), ("date", 1082)],
        text: date,
        literals: &["date '@'", "timestamp '@'"],
        halves: &["timestamp '@ 12:00'"],
        encode: "(date '2000-01-01' + (@)::int)",
        decode: "((@)::date - date '2000-01-01')",
        is_linear: false,
    },
    // Equal numbers in different types and scales.
    Domain { types: &[NUMERIC, INT4, INT8, FLOAT], literals: &["@", "@", "@.0"], decode: "(@)::int", ..INTEGERS },
    Domain {
        types: &[NUMERIC, ("numeric(12, 2)", NUMERIC.1)],
        text: |number| format!("{:?}", number as f64 / 4.0),
        literals: &["@", "@0"],
        halves: &[],
        encode: "(@ * 0.25)",
        decode: "(@ * 4)::int",
        is_linear: true,
    },
    // Both zeros.
    Domain {
        types: &[FLOAT, FLOAT, ("real", 700)],
        text: |number| (number as f64 / 4.0).to_string(),
        literals: &["'@'::float8", "(-(0 - '@'::float8))"],
        halves: &[],
        encode: "((@)::float8 / 4)",
        decode: "(@ * 4)::int",
        is_linear: true,
    },
    // Too far apart for an array or a set of bits.
    Domain {
        types: &[INT8],
        text: |number| (number * 10_000_000_000_037).to_string(),
        literals: &["(@)::bigint"],
        halves: &[],
        encode: "(@ * 10000000000037)",
        decode: "(@ / 10000000000037)",
        is_linear: true,
    },
    // Around 2^62, where a float cannot tell neighbours apart.
    Domain {
        types: &[INT8],
        text: |number| (number + 4_611_686_018_427_387_900).to_string(),
        literals: &["@"],
        halves: &[],
        encode: "(@ + 4611686018427387900)",
        decode: "(@ - 4611686018427387900)",
        is_linear: false,
    },
    TEXTS,
    // Too long to be kept inline, or to be sorted by a prefix.
    Domain {
        text: |number| format!("a long and common beginning é{}", 500_000 + number),
        encode: "('a long and common beginning é' || (500000 + @)::text)",
        decode: "(right(@, 6)::int - 500000)",
        ..TEXTS
    },
    Domain {
        types: &[("timestamp", 1114)],
        text: |number| {
            let seconds = 3600 + number;
            format!("2000-01-01 {:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
        },
        literals: &["timestamp '@'"],
        halves: &[],
        encode: "(timestamp '2000-01-01 01:00' + @ * interval '1 second')",
        decode: "(extract(epoch FROM @)::int - 946688400)",
        is_linear: false,
    },
];

/// The day so many days after the first of 2000. It must be in the years from 1999 to 2099.
fn date(number: i64) -> String {
    let mut days = number + 365;
    for year in 1999..2100 {
        let february = 28 + i64::from(year % 4 == 0);
        for (month, length) in (1..).zip([31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]) {
            if days < length {
                return format!("{year}-{month:02}-{:02}", days + 1);
            }
            days -= length;
        }
    }
    unreachable!("constants are small")
}

impl Domain {
    /// Most shortcuts of the executor are for integers.
    pub fn draw(scene: &mut Scene) -> &'static Self {
        OTHERS.get(scene.below(2 * OTHERS.len())).unwrap_or(&INTEGERS)
    }

    pub fn widest(&self) -> &'static str {
        self.types[0].0
    }

    pub fn literal(&self, scene: &mut Scene, value: Value) -> String {
        match value {
            Some(number) => scene.choose(self.literals).replace('@', &(self.text)(number)),
            None => format!("NULL::{}", self.widest()),
        }
    }

    pub fn encoded(&self, integer: &Expression) -> Expression {
        integer.within(self.encode)
    }

    pub fn decoded(&self, value: &Expression) -> Expression {
        value.within(self.decode)
    }
}
