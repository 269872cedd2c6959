//! The last steps of aggregates that the executor does not know.
//!
//! The binder lets the executor count, sum or collect the values of a group, and applies one of these functions to the result.
//! So they work with DISTINCT, FILTER and OVER without further code. Collected values must fit into memory.

use std::cmp::Ordering;

use super::{Scalar, check_length, functions, scalar};
use crate::error::{Error, SqlState};
use crate::types::{Numeric, Value};

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "in order"(rows: Any, order: Any) -> First = sorted(rows.parts(), order.parts());
    "string_agg final"(rows: Any) -> Text = concat(rows.parts())?;
    "mode final"(values: Array) -> Common =
        values.chunk_by(|a, b| a.sort_order(b).is_eq()).rev().max_by_key(|run| run.len()).map(|run| run[0].clone());
    "percentile_disc final"(values: Array, fraction: Any) -> Common = percentile(values, fraction, false)?;
    "percentile_cont final"(values: Array, fraction: Any) -> Common = percentile(values, fraction, true)?;
    "rank final"(rows: Any, order: Any, row: Any, name: Text) -> Float, with_nulls =
        rank(rows.parts(), order.parts(), row, name);
    "bits final"(values: Array, name: Text) -> Common = bits(values, name);
    "regression final"(pairs: Any, name: Text) -> Float = regression(pairs.parts(), name);
    "variance final"(count: Integer, sum: Numeric, squares: Numeric, name: Text) -> Numeric =
        Numeric::variance(count, sum, squares, !name.ends_with("pop"), name.starts_with("stddev"))?;
};

/// Compares rows by their first fields. `order` has two booleans for each: whether it descends, and whether NULLs come first.
fn compare(a: &Value, b: &Value, order: &[Value]) -> Ordering {
    let mut orders =
        a.parts().iter().zip(b.parts()).zip(order.as_chunks().0).map(|((a, b), [descends, nulls_first])| {
            let (order, is_reversed) = match a.compare(b) {
                Some(order) => (order, descends),
                None => (matches!(a, Value::Null).cmp(&matches!(b, Value::Null)), nulls_first),
            };
            if matches!(is_reversed, Value::Boolean(true)) { order.reverse() } else { order }
        });
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// Sorts rows, and returns the last field of each. A float stands for itself.
fn sorted(rows: &[Value], order: &[Value]) -> Vec<Value> {
    let descends = matches!(order.first(), Some(Value::Boolean(true)));
    let as_float =
        |value: &Value| if let Value::Float(x) = value { Some(if x.is_nan() { x.abs() } else { *x }) } else { None };
    if let Some(mut floats) = rows.iter().map(as_float).collect::<Option<Vec<_>>>() {
        floats.sort_unstable_by(f64::total_cmp);
        if descends {
            floats.reverse();
        }
        return floats.into_iter().map(Value::float).collect();
    }
    // With its first key beside it, a row is visited only for a tie. Each visit is a miss of the processor's cache.
    let mut rows: Vec<(Value, &Value)> = rows.iter().map(|row| (row.parts().first().cloned().into(), row)).collect();
    rows.sort_by(|(a, row), (b, other)| match a.compare(b).filter(|_| !order.is_empty()) {
        Some(first) if first.is_ne() || order.len() == 2 => {
            if descends {
                first.reverse()
            } else {
                first
            }
        }
        _ => compare(row, other, order),
    });
    rows.into_iter().filter_map(|(_, row)| row.parts().last().cloned()).collect()
}

/// Joins rows of a text and the separator before it.
fn concat(rows: &[Value]) -> Result<Option<String>, Error> {
    let mut all: Option<String> = None;
    for row in rows {
        let [Value::Text(text), separator @ ..] = row.parts() else { continue };
        match (&mut all, separator) {
            (Some(all), []) => all.push(','),
            (Some(all), [Value::Text(separator)]) => all.push_str(separator),
            _ => {}
        }
        let all = all.get_or_insert_default();
        all.push_str(text);
        check_length(all.len())?;
    }
    Ok(all)
}

fn percentile(sorted: &[Value], fraction: &Value, is_continuous: bool) -> Result<Value, Error> {
    let fraction = match fraction {
        _ if sorted.is_empty() => return Ok(Value::Null),
        Value::Null => return Ok(Value::Null),
        Value::Array(all) => {
            return all
                .iter()
                .map(|one| percentile(sorted, one, is_continuous))
                .collect::<Result<_, _>>()
                .map(Value::Array);
        }
        Value::Float(x) if (0.0..=1.0).contains(x) => *x,
        other => {
            return Err(Error::new(
                SqlState::NUMERIC_OUT_OF_RANGE,
                format!("the percentile {other} is not between 0 and 1"),
            ));
        }
    };
    if !is_continuous {
        return Ok(sorted[((fraction * sorted.len() as f64).ceil() as usize).saturating_sub(1)].clone());
    }
    let place = fraction * (sorted.len() - 1) as f64;
    let apply = |op, a: &Value, b: &Value| scalar(op, &[a.datatype(), b.datatype()])?.function.call(&[a, b]);
    match (&sorted[place as usize], &sorted[place.ceil() as usize], place.fract()) {
        (low, _, 0.0) => Ok(low.clone()),
        (Value::Float(low), Value::Float(high), share) => Ok(Value::float(low + (high - low) * share)),
        (low, high, share) => apply("+", low, &apply("*", &apply("-", high, low)?, &share.into())?),
    }
}

/// The rank that one more row would have.
fn rank(rows: &[Value], order: &[Value], row: &Value, name: &str) -> f64 {
    let mut before: Vec<&Value> = rows.iter().filter(|other| compare(other, row, order).is_lt()).collect();
    match name {
        "percent_rank" => before.len() as f64 / rows.len().max(1) as f64,
        "cume_dist" => {
            (rows.iter().filter(|other| compare(other, row, order).is_le()).count() + 1) as f64
                / (rows.len() + 1) as f64
        }
        "dense_rank" => {
            before.sort_by(|a, b| compare(a, b, order));
            (before.chunk_by(|a, b| compare(a, b, order).is_eq()).count() + 1) as f64
        }
        _ => (before.len() + 1) as f64,
    }
}

fn bits(values: &[Value], name: &str) -> Option<i64> {
    let numbers = values.iter().filter_map(|value| if let Value::Integer(n) = value { Some(*n) } else { None });
    numbers.reduce(|a, b| match name {
        "bit_and" => a & b,
        "bit_or" => a | b,
        _ => a ^ b,
    })
}

/// Like [`regression`], but fails if a sum of finite numbers overflows.
pub(super) fn checked_regression(pairs: &[Value], name: &str) -> Result<Option<f64>, Error> {
    if pairs.iter().flat_map(Value::parts).all(|value| !matches!(value, Value::Float(x) if !x.is_finite())) {
        for sum in ["regr_avgx", "regr_avgy", "regr_sxx", "regr_syy", "regr_sxy"] {
            let is_finite = regression(pairs, sum).is_none_or(f64::is_finite);
            super::checked::in_range(if is_finite { 1.0 } else { f64::INFINITY }, true, false)?;
        }
    }
    Ok(regression(pairs, name))
}

/// A figure of the linear regression over pairs of y and x, with the updates of Youngs and Cramer (1971).
fn regression(pairs: &[Value], name: &str) -> Option<f64> {
    let [mut n, mut sum_x, mut sum_y, mut xx, mut yy, mut xy] = [0.0_f64; 6];
    for pair in pairs {
        let [Value::Float(y), Value::Float(x)] = pair.parts() else { continue };
        (n, sum_x, sum_y) = (n + 1.0, sum_x + x, sum_y + y);
        if n > 1.0 {
            let (dx, dy, weight) = (x * n - sum_x, y * n - sum_y, 1.0 / (n * (n - 1.0)));
            (xx, yy, xy) = (xx + dx * dx * weight, yy + dy * dy * weight, xy + dx * dy * weight);
        }
    }
    let (above, below) = match name {
        "corr" => (xy, (xx * yy).sqrt()),
        "covar_pop" => (xy, n),
        "covar_samp" => (xy, n - 1.0),
        "regr_avgx" => (sum_x, n),
        "regr_avgy" => (sum_y, n),
        "regr_sxx" => (xx, 1.0),
        "regr_syy" => (yy, 1.0),
        "regr_sxy" => (xy, 1.0),
        "regr_slope" => (xy, xx),
        "regr_intercept" if xx != 0.0 => (sum_y - sum_x * xy / xx, n),
        "regr_r2" if yy == 0.0 => (xx, xx),
        "regr_r2" => (xy * xy, xx * yy),
        _ => return None,
    };
    (n > 0.0 && below != 0.0).then(|| above / below)
}
