//! The one processor that all runs see, whatever the machine has.
//!
//! Libraries choose their code and the sizes of their buffers by `cpuid`, and take random numbers from `rdrand`. Linux can trap
//! the first only on some machines, and the second on none. So the supervisor finds these instructions in each file of code,
//! makes them invalid in the process's private copy, and does their work when they fault.
//!
//! | module | what it does |
//! |---|---|
//! | `model` | what the processor says about itself, and what the machine needs for that |
//! | `trap` | the imitated instructions, and their invalid forms |
//! | `scan` | finds them in a file |
//! | `cache` | keeps the result of each scan for later runs |
//! | `cycle` | tells a loop that waits from one that computes |

pub mod cache;
pub mod cycle;
pub mod model;
pub mod scan;
pub mod trap;
