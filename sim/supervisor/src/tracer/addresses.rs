//! Chooses the addresses of new mappings.
//!
//! The kernel's own choice depends on the size of its vDSO, and on whether it and the file system align large mappings for huge
//! pages. Allocators make further calls to align their memory, so that would change the run. The tracer's choice is only a hint:
//! if the place is taken, or the range is used up, the kernel still finds one.

use std::ops::Range;

use nix::libc;

use super::Call;

/// Below the kernel's own choices, and within what sanitizers expect.
const RANGE: Range<u64> = 0x7e80_0000_0000..0x7f80_0000_0000;
const PAGE: u64 = 4096;
const HUGE_PAGE: u64 = 2 << 20;

/// The lowest address that a process has got so far.
#[derive(Clone, Copy)]
pub struct Addresses(u64);

impl Default for Addresses {
    fn default() -> Self {
        Self(RANGE.end)
    }
}

impl Addresses {
    /// For `mmap`.
    pub fn choose(&mut self, call: &mut Call) {
        let [wish, len, ..] = call.args;
        let has_wish = wish != 0 || call.int(3) & (libc::MAP_FIXED | libc::MAP_FIXED_NOREPLACE | libc::MAP_32BIT) != 0;
        // A kernel that would align the mapping takes the hint only if a further huge page is free.
        let (gap, alignment) = if len > HUGE_PAGE - PAGE { (HUGE_PAGE, HUGE_PAGE) } else { (0, PAGE) };
        let address = (self.0 - gap).saturating_sub(len) / alignment * alignment;
        if !has_wish && RANGE.contains(&address) {
            self.0 = address;
            call.args[0] = address;
        }
    }
}
