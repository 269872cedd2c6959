//! The names and signatures of aggregates. The executor implements them.

use crate::error::{Error, SqlState};
use crate::types::DataType;

/// An aggregate in a plan. All but `CountRows` ignore rows in which the first argument is NULL. Without any rows,
/// counts and `Total` are 0, and all others are NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregateFunction {
    /// `COUNT(*)`
    CountRows,
    /// `COUNT(x)`
    Count,
    /// SUM, of numbers or intervals; the result has the same type.
    Sum,
    /// TOTAL, from SQLite: SUM as a float, and 0 without any rows.
    Total,
    /// AVG, always a float.
    Avg,
    Min,
    Max,
    /// `BOOL_AND`, `EVERY`
    And,
    /// `BOOL_OR`
    Or,
    /// `STRING_AGG`, `GROUP_CONCAT`. The second argument separates the texts; by default it is a comma.
    Concat,
    /// `VAR_SAMP`, `VARIANCE`
    Variance,
    /// `VAR_POP`
    VariancePopulation,
    /// `STDDEV_SAMP`, `STDDEV`
    Deviation,
    /// `STDDEV_POP`
    DeviationPopulation,
    /// The array of all values. The binder builds further aggregates on it.
    Collect,
    /// An aggregate of floats that fails if it overflows.
    Checked(Statistic),
}

/// What [`AggregateFunction::Checked`] computes. Each means what the aggregate of its name does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statistic {
    Sum,
    /// SUM with the 32 bits of REAL.
    RealSum,
    Avg,
    Variance,
    VariancePopulation,
    Deviation,
    DeviationPopulation,
}

/// The aggregates that have a checked twin, by the type of their argument.
const CHECKED: [(AggregateFunction, DataType, Statistic); 7] = [
    (AggregateFunction::Sum, DataType::Float, Statistic::Sum),
    (AggregateFunction::Sum, DataType::Real, Statistic::RealSum),
    (AggregateFunction::Avg, DataType::Float, Statistic::Avg),
    (AggregateFunction::Variance, DataType::Float, Statistic::Variance),
    (AggregateFunction::VariancePopulation, DataType::Float, Statistic::VariancePopulation),
    (AggregateFunction::Deviation, DataType::Float, Statistic::Deviation),
    (AggregateFunction::DeviationPopulation, DataType::Float, Statistic::DeviationPopulation),
];

impl AggregateFunction {
    /// Its twin with the errors of PostgreSQL for arguments of these types, or else itself.
    pub(crate) fn checked(self, arguments: &[DataType]) -> Self {
        let twin = CHECKED.iter().find(|(function, of, _)| *function == self && arguments == [*of]);
        twin.map_or(self, |(.., statistic)| Self::Checked(*statistic))
    }

    pub(crate) fn name(self) -> &'static str {
        let named = match self {
            Self::CountRows => Self::Count,
            Self::Checked(own) => CHECKED.iter().find(|(.., other)| *other == own).expect("each has a twin").0,
            other => other,
        };
        NAMES.iter().find(|(_, function)| *function == named).expect("each has a name").0
    }
}

/// The signature that a call resolved to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AggregateResolved {
    pub function: AggregateFunction,
    /// The types to which the arguments must be cast.
    pub arguments: Vec<DataType>,
    /// The type of the result, which may be NULL.
    pub result: DataType,
}

/// The aggregates by name.
const NAMES: [(&str, AggregateFunction); 18] = [
    ("count", AggregateFunction::Count),
    ("sum", AggregateFunction::Sum),
    ("total", AggregateFunction::Total),
    ("avg", AggregateFunction::Avg),
    ("min", AggregateFunction::Min),
    ("max", AggregateFunction::Max),
    ("bool_and", AggregateFunction::And),
    ("every", AggregateFunction::And),
    ("bool_or", AggregateFunction::Or),
    ("string_agg", AggregateFunction::Concat),
    ("group_concat", AggregateFunction::Concat),
    ("array_agg", AggregateFunction::Collect),
    ("var_samp", AggregateFunction::Variance),
    ("variance", AggregateFunction::Variance),
    ("var_pop", AggregateFunction::VariancePopulation),
    ("stddev", AggregateFunction::Deviation),
    ("stddev_samp", AggregateFunction::Deviation),
    ("stddev_pop", AggregateFunction::DeviationPopulation),
];

/// Whether an aggregate has the name, which must be in lower case.
pub fn is_aggregate(name: &str) -> bool {
    NAMES.iter().any(|(known, _)| *known == name)
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    NAMES.iter().map(|(name, _)| *name)
}

/// Resolves a call. The name is in lower case, and `COUNT(*)` has no arguments. A type is `None` for a NULL, or for a
/// text literal, which fits any type.
pub fn aggregate(name: &str, types: &[Option<DataType>]) -> Result<AggregateResolved, Error> {
    use AggregateFunction::{And, Avg, Concat, Count, CountRows, Max, Min, Or, Sum, Total};
    use DataType::{Boolean, Float, Int2, Int4, Integer, Interval, Numeric, Real, Text};
    let function = NAMES.iter().find(|(known, _)| *known == name).map(|(_, function)| *function);
    let resolved = match (function, types) {
        (Some(Count), []) => Some((CountRows, vec![], Integer)),
        (Some(Count), [any]) => Some((Count, vec![any.unwrap_or(Text)], Integer)),
        (Some(Sum), [None | Some(Int2 | Int4 | Integer)]) => Some((Sum, vec![Integer], Integer)),
        (Some(Sum), [Some(own @ (Float | Real | Numeric | Interval))]) => Some((Sum, vec![*own], *own)),
        (Some(function @ (Total | Avg)), [Some(Int2 | Int4 | Real | Numeric)]) => Some((function, vec![Float], Float)),
        (Some(AggregateFunction::Collect), _) => None,
        (Some(function @ (Total | Avg)), [number @ (None | Some(Integer | Float))]) => {
            Some((function, vec![number.unwrap_or(Integer)], Float))
        }
        (Some(Min | Max), [Some(DataType::Json)]) => None,
        (Some(function @ (Min | Max)), [any]) => Some((function, vec![any.unwrap_or(Text)], any.unwrap_or(Text))),
        (Some(function @ (And | Or)), [None | Some(Boolean)]) => Some((function, vec![Boolean], Boolean)),
        (Some(Concat), [_]) => Some((Concat, vec![Text], Text)),
        (Some(Concat), [_, None | Some(Text)]) => Some((Concat, vec![Text, Text], Text)),
        (Some(Count | Sum | Total | Avg | Min | Max | And | Or | Concat | CountRows) | None, _) => None,
        // The remaining ones are variances and deviations.
        (Some(statistic), [None | Some(Integer | Float | Real)]) => Some((statistic, vec![Float], Float)),
        (Some(_), _) => None,
    };
    let resolved = resolved.map(|(function, arguments, result)| AggregateResolved { function, arguments, result });
    resolved.ok_or_else(|| {
        let given = types.iter().map(|datatype| datatype.map_or_else(|| "NULL".to_string(), |given| given.to_string()));
        let given = given.collect::<Vec<_>>().join(", ");
        Error::new(SqlState::UNDEFINED_FUNCTION, format!("there is no aggregate {name}({given})"))
    })
}

/// Statistics over pairs of values.
pub(crate) const OF_PAIRS: [&str; 12] = [
    "corr",
    "covar_pop",
    "covar_samp",
    "regr_avgx",
    "regr_avgy",
    "regr_count",
    "regr_intercept",
    "regr_r2",
    "regr_slope",
    "regr_sxx",
    "regr_sxy",
    "regr_syy",
];

/// The other aggregates that the binder composes.
const OTHERS: [&str; 10] = [
    "bit_and",
    "bit_or",
    "bit_xor",
    "json_agg",
    "json_object_agg",
    "jsonb_agg",
    "jsonb_object_agg",
    "mode",
    "percentile_cont",
    "percentile_disc",
];

/// Like [`is_aggregate`], and also for the aggregates that the binder composes of those that the executor knows.
pub(crate) fn is_any_aggregate(name: &str) -> bool {
    is_aggregate(name) || OF_PAIRS.contains(&name) || OTHERS.contains(&name)
}
