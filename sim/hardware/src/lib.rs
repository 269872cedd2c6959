//! The simulated hardware: disks, a network and clocks that fail, and the random choices that decide when.
//!
//! None of these modules knows about universes or databases, and none needs a compiler flag. Callers pass in the time.
//! Code runs on a simulated disk through the trait [`engine_base::disk::Disk`].

pub mod clock;
pub mod disk;
pub mod draw;
pub mod faults;
#[doc(hidden)]
pub mod heap;
pub mod network;
pub mod spelling;
pub mod streams;
