//! The rows of one partition of a window, and the frame of each row.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use super::batch::Batch;
use super::boundaries::Boundaries;
use super::evaluate::{Env, Tuple};
use crate::algebra::Expr;
use crate::error::{Error, Failure, SqlState};
use crate::functions::window::{Edge, Exclude, Operands, Unit, Window};
use crate::types::{Interval, Value};

type Result<T> = std::result::Result<T, Failure>;

pub(super) struct Partition<'p> {
    pub rows: &'p Batch,
    pub env: Env<'p>,
    /// Where each group of peers begins, and then the number of rows.
    starts: Vec<usize>,
}

/// A row of a partition.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub row: usize,
    /// The number of its group of peers.
    pub group: usize,
}

impl<'p> Partition<'p> {
    pub fn new(rows: &'p Batch, peers: &mut Boundaries<'_>, env: Env<'p>) -> Result<Self> {
        let mut starts = vec![0];
        for row in 0..rows.len() {
            if peers.key_changes(rows, row, env)? && row > 0 {
                starts.push(row);
            }
        }
        starts.push(rows.len());
        Ok(Self { rows, env, starts })
    }

    pub fn places(&self) -> impl Iterator<Item = Place> {
        (0..self.starts.len() - 1).flat_map(|group| self.peers(group).map(move |row| Place { row, group }))
    }

    pub fn peers(&self, group: usize) -> Range<usize> {
        self.starts[group]..self.starts[group + 1]
    }

    pub fn value(&self, expr: &'p Expr, row: usize) -> Result<Cow<'p, Value>> {
        self.env.value(expr, Tuple::of(self.rows.row(row)))
    }

    /// The frame of a row. It has several parts only with EXCLUDE.
    pub fn frame(&self, window: &Window, operands: &Operands<'p, Expr>, place: Place) -> Result<[Range<usize>; 3]> {
        let start = self.edge(window, operands, place, 0)?;
        let end = self.edge(window, operands, place, 1)?.max(start);
        let (own, peers) = (place.row..place.row + 1, self.peers(place.group));
        let (gap, kept) = match window.frame.exclude {
            Exclude::Nothing => return Ok([start..end, 0..0, 0..0]),
            Exclude::Row => (own, 0..0),
            Exclude::Group => (peers, 0..0),
            Exclude::Ties => (peers, own),
        };
        Ok([0..gap.start, kept, gap.end..usize::MAX]
            .map(|part| part.start.clamp(start, end)..part.end.clamp(start, end)))
    }

    /// The first row of the frame for `side` 0, and the first row behind it for `side` 1.
    fn edge(&self, window: &Window, operands: &Operands<'p, Expr>, place: Place, side: usize) -> Result<usize> {
        let (unit, edge) = (window.frame.unit, window.frame.edges[side]);
        let distance = match edge {
            Edge::First => return Ok(0),
            Edge::Last => return Ok(self.rows.len()),
            Edge::Current => 0,
            Edge::Preceding | Edge::Following => {
                match check_offset(&*self.value(operands.offsets[side], place.row)?)? {
                    Value::Integer(n) if unit != Unit::Range => {
                        *n as isize * if edge == Edge::Preceding { -1 } else { 1 }
                    }
                    _ => return self.search(window, operands, place, side),
                }
            }
        };
        Ok(match unit {
            Unit::Rows => (place.row + side).saturating_add_signed(distance).min(self.rows.len()),
            Unit::Range | Unit::Groups => {
                self.starts[(place.group + side).saturating_add_signed(distance).min(self.starts.len() - 1)]
            }
        })
    }

    /// Like [`Partition::edge`], for RANGE with an offset.
    fn search(&self, window: &Window, operands: &Operands<'p, Expr>, place: Place, side: usize) -> Result<usize> {
        let bound = self.value(operands.bounds[side], place.row)?;
        if matches!(*bound, Value::Null) {
            return Ok(self.starts[place.group + side]);
        }
        let (descending, nulls_first) = window.order[0];
        let (mut low, mut high) = (0, self.rows.len());
        while low < high {
            let middle = low.midpoint(high);
            let is_before = match self.value(operands.key, middle)?.compare(&bound) {
                None => nulls_first,
                Some(Ordering::Equal) => side == 1,
                Some(order) => order.is_lt() != descending,
            };
            (low, high) = if is_before { (middle + 1, high) } else { (low, middle) };
        }
        Ok(low)
    }
}

fn check_offset(offset: &Value) -> Result<&Value> {
    let is_valid = match offset {
        Value::Integer(n) => *n >= 0,
        Value::Float(x) => *x >= 0.0,
        Value::Numeric(x) => !x.is_nan() && *x >= 0.into(),
        Value::Interval(interval) => *interval >= Interval::default(),
        _ => false,
    };
    if !is_valid {
        let state =
            if matches!(offset, Value::Null) { SqlState::NULL_NOT_ALLOWED } else { SqlState::INVALID_FRAME_OFFSET };
        return Err(Error::new(state, format!("the offset of a frame must be at least 0, but is {offset}")).into());
    }
    Ok(offset)
}
