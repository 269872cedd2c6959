//! The frame of each row in the partition of a window.

use std::cmp::Ordering;
use std::ops::Range;

use super::evaluate::{Env, Tuple};
use super::partition::{Partition, Place};
use crate::algebra::Expr;
use crate::error::{Error, Failure, SqlState};
use crate::functions::window::{Edge, Exclude, Operands, Unit, Window};
use crate::types::{Interval, Value};

type Result<T> = std::result::Result<T, Failure>;

/// A partition, with what its expressions need.
#[derive(Clone, Copy)]
pub(super) struct Rows<'p> {
    pub partition: &'p Partition,
    pub env: Env<'p>,
}

impl Rows<'_> {
    pub fn value(self, expr: &Expr, row: usize) -> Result<Value> {
        if let Expr::Constant(value) = expr {
            return Ok(value.clone());
        }
        let page = self.partition.page_of(row)?;
        self.env.evaluate(expr, Tuple::of(page.rows.row(row - page.range().start)))
    }
}

/// Finds the frames of one call.
pub(super) struct Frames<'a> {
    pub window: &'a Window,
    pub operands: Operands<'a, Expr>,
    /// The result of the last search for each edge.
    found: [usize; 2],
}

impl<'a> Frames<'a> {
    pub fn new(window: &'a Window, operands: Operands<'a, Expr>) -> Self {
        Self { window, operands, found: [0; 2] }
    }

    /// The frame of a row. It has several parts only with EXCLUDE.
    pub fn of(&mut self, rows: Rows<'_>, place: Place) -> Result<[Range<usize>; 3]> {
        let start = self.edge(rows, place, 0)?;
        let end = self.edge(rows, place, 1)?.max(start);
        let (own, peers) = (place.row..place.row + 1, place.peers[0]..place.peers[1]);
        let (gap, kept) = match self.window.frame.exclude {
            Exclude::Nothing => return Ok([start..end, 0..0, 0..0]),
            Exclude::Row => (own, 0..0),
            Exclude::Group => (peers, 0..0),
            Exclude::Ties => (peers, own),
        };
        Ok([0..gap.start, kept, gap.end..usize::MAX]
            .map(|part| part.start.clamp(start, end)..part.end.clamp(start, end)))
    }

    /// The first row of the frame for `side` 0, and the first row behind it for `side` 1.
    fn edge(&mut self, rows: Rows<'_>, place: Place, side: usize) -> Result<usize> {
        let (unit, edge) = (self.window.frame.unit, self.window.frame.edges[side]);
        let distance = match edge {
            Edge::First => return Ok(0),
            Edge::Last => return Ok(rows.partition.len()),
            Edge::Current => 0,
            Edge::Preceding | Edge::Following => {
                match check_offset(&rows.value(self.operands.offsets[side], place.row)?)? {
                    Value::Integer(n) if unit != Unit::Range => {
                        *n as isize * if edge == Edge::Preceding { -1 } else { 1 }
                    }
                    _ => return self.search(rows, place, side),
                }
            }
        };
        match unit {
            Unit::Rows => Ok((place.row + side).saturating_add_signed(distance).min(rows.partition.len())),
            Unit::Range | Unit::Groups if distance == 0 => Ok(place.peers[side]),
            Unit::Range | Unit::Groups => rows.partition.start((place.group + side).saturating_add_signed(distance)),
        }
    }

    /// Like [`Frames::edge`], for RANGE with an offset. The search gallops from the edge of the row before, because bisecting
    /// would read pages all over a file.
    fn search(&mut self, rows: Rows<'_>, place: Place, side: usize) -> Result<usize> {
        let bound = rows.value(self.operands.bounds[side], place.row)?;
        if matches!(bound, Value::Null) {
            return Ok(place.peers[side]);
        }
        let (descending, nulls_first) = self.window.order[0];
        let (mut low, mut high) = (0, rows.partition.len());
        let (mut guess, mut step) = (if place.row == 0 { 0 } else { self.found[side].min(high - 1) }, 1);
        while low < high {
            let middle = if (low..high).contains(&guess) { guess } else { low.midpoint(high) };
            let is_before = match rows.value(self.operands.key, middle)?.compare(&bound) {
                None => nulls_first,
                Some(Ordering::Equal) => side == 1,
                Some(order) => order.is_lt() != descending,
            };
            (low, high, guess) =
                if is_before { (middle + 1, high, middle + step) } else { (low, middle, middle.saturating_sub(step)) };
            step = (2 * step).min(rows.partition.len());
        }
        self.found[side] = low;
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
