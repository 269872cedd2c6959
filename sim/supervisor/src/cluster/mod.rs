//! Plays a cluster of unmodified servers under the faults of an explicit [`Plan`].
//!
//! [`prepare`] runs the setups of the nodes once. Each [`play`] begins with the disks that they have left:
//!
//! ```text
//! nodes start | all ready | first client | clients and faults | healing | all ready, clients done | final client
//! <------------ start_limit ------------> <---- duration ----> <---------------- recovery_limit ---------------->
//! ```
//!
//! | module | what it does |
//! |---|---|
//! | `plan`, `validate`, `outcome` | what a run gets and gives |
//! | `hosts` | the tracer with a host for each address, and the commands that run on them |
//! | `setup`, `kept_setups` | fill the disks, and keep them for later processes |
//! | `phases` | leads a run through the phases above |
//! | `services` | starts, probes and restarts the servers, and runs the actions |
//! | `faults` | begins and ends the faults |
//! | `blows` | kills, restarts and pauses clients |
//! | `aim`, `observer` | let faults wait for a cue, and find the leader |
//! | `maintenance` | runs routine commands beside the clients |

mod aim;
mod blows;
mod faults;
mod hosts;
mod kept_setups;
mod maintenance;
mod observer;
mod outcome;
mod phases;
mod plan;
mod services;
mod setup;
mod validate;

pub use self::aim::{Aim, Cue, Target};
pub use self::kept_setups::prepare_once;
pub use self::maintenance::Maintenance;
pub use self::outcome::{Destroyed, Ending, Event, EventKind, Outcome};
pub use self::phases::play;
pub use self::plan::{
    Action, Blow, Branch, Client, CommandLine, DiskFailure, Fault, FaultKind, Lifetime, Node, Plan, Readiness,
};
pub use self::setup::{Prepared, prepare};
pub use crate::assertions::{Assertions, Broken};
pub use crate::recording::{Names, ZeroTails};
pub use crate::refusal::Refusals;
pub use crate::run::{Counts, DiskCall, Exit, Line, Printed};
pub use crate::tracer::{OutsideFile, Storage};
