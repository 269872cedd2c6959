//! Counts the variables and the results of a call in the memory of the host.
//!
//! To measure all variables at each assignment would be slow beside a large array. So a frame only adds up what it converts, and
//! measures again when that is a quarter of what it has reserved.

use std::cell::Cell;

use super::Result;
use super::frame::Frame;
use crate::memory::Reservation;
use crate::types::Value;

/// Fewer new bytes are not worth a measurement.
const LEAST_GROWTH: usize = 64 << 10;

pub(super) struct Held {
    reservation: Reservation,
    /// The bytes of the values that were converted since the last measurement.
    converted: Cell<usize>,
}

impl Held {
    pub fn new(reservation: Reservation) -> Self {
        Self { reservation, converted: Cell::new(0) }
    }

    /// A value is on its way into a variable or a result.
    pub fn expect(&self, value: &Value) {
        self.expect_bytes(size_of::<Value>() + value.heap_size());
    }

    pub fn expect_bytes(&self, bytes: usize) {
        self.converted.update(|converted| converted + bytes);
    }
}

impl Frame<'_> {
    /// Fails if the host has no memory for what the call holds.
    #[inline]
    pub fn count_memory(&mut self) -> Result<()> {
        let Held { reservation, converted } = &mut self.held;
        if converted.get() >= LEAST_GROWTH.max(reservation.bytes() / 4) {
            let of_variables: usize = self.variables.iter().map(|variable| variable.value.heap_size()).sum();
            reservation.resize(of_variables + self.size)?;
            converted.set(0);
        }
        Ok(())
    }
}
