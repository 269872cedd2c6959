//! Faults that wait for a later operation of one kind, such as the third sync from now.
//!
//! A rate spends most of its faults on the most frequent operations. But what a crash leaves changes at syncs and renames,
//! which are rare. An aimed fault also happens while the rates are turned off, and is not listed among the [`Decision`]s.

use super::SimDisk;
use super::decisions::{Decision, Kind};
use super::state::State;
use engine_base::disk::ErrorKind;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AimedFault {
    pub effect: Effect,
    pub kind: Kind,
    /// How many operations of this kind pass first.
    pub after: u16,
}

/// What happens to an operation. One that cannot have the effect goes on normally.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Effect {
    Kill,
    PowerLoss,
    /// EIO. A failed change of names has changed nothing, and counts as a failed write.
    Error,
    /// Like an error, and a sync also drops its pages.
    DroppedPages,
    /// Like dropped pages, but a write, a file's sync or a rename reports a full disk, as with copy-on-write.
    NoSpace,
    RottenRead,
    MisdirectedRead,
}

impl Effect {
    fn is_error(self) -> bool {
        matches!(self, Self::Error | Self::DroppedPages | Self::NoSpace)
    }

    pub(super) fn forces(self, decision: Decision) -> bool {
        match decision {
            Decision::ReadFailed(_) | Decision::WriteFailed(_) | Decision::SyncFailed(_) => self.is_error(),
            Decision::PagesDropped(_) => matches!(self, Self::DroppedPages | Self::NoSpace),
            Decision::ReadRotted(_) => self == Self::RottenRead,
            Decision::ReadMisdirected(_) => self == Self::MisdirectedRead,
            Decision::Stalled(..) | Decision::CrashedInFlight(_) => false,
        }
    }
}

impl fmt::Display for AimedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = match self.effect {
            Effect::Kill => "a kill",
            Effect::PowerLoss => "a power loss",
            Effect::Error => "an error",
            Effect::DroppedPages => "an error that drops pages",
            Effect::NoSpace => "a lack of space",
            Effect::RottenRead => "a flipped bit",
            Effect::MisdirectedRead => "a wrong offset",
        };
        let kind = match self.kind {
            Kind::Look => "lookup",
            Kind::Read => "read",
            Kind::Write => "write",
            Kind::Name => "use of a name",
            Kind::Sync => "sync",
        };
        write!(f, "{effect} waits for {kind} number {}", u32::from(self.after) + 1)
    }
}

impl SimDisk {
    /// Sets a fault for the present process, in place of one that still waits.
    pub fn aim(&self, fault: AimedFault) {
        self.state.borrow_mut().aimed = Some(fault);
    }
}

impl State {
    /// Lets the aimed fault hit the operation that has just begun, if it is due.
    #[inline]
    pub(super) fn begin_effect(&mut self, kind: Kind) -> Result<(), ErrorKind> {
        let Some(aimed) = self.aimed.as_mut().filter(|aimed| aimed.kind == kind) else { return Ok(()) };
        if aimed.after > 0 {
            aimed.after -= 1;
            return Ok(());
        }
        self.effect = self.aimed.take().map(|aimed| aimed.effect);
        match self.effect {
            Some(Effect::PowerLoss) => self.crash_mid_step().map(drop),
            Some(Effect::Kill) => {
                self.counters.process_crashes += 1;
                self.stop();
                Err(ErrorKind::PowerLoss)
            }
            Some(effect) if effect.is_error() && kind == Kind::Name => {
                self.counters.eio_writes += 1;
                Err(ErrorKind::Io)
            }
            _ => Ok(()),
        }
    }

    /// Returns the result that the process sees.
    pub(super) fn end_effect<T>(&mut self, operation: &str, result: Result<T, ErrorKind>) -> Result<T, ErrorKind> {
        if self.effect.take() == Some(Effect::NoSpace) && matches!(operation, "write" | "sync" | "rename") {
            self.counters.no_space += 1;
            return Err(ErrorKind::NoSpace);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::DiskOptions;
    use crate::streams::stream;
    use engine_base::disk::{Disk as _, File as _};

    #[test]
    fn an_aimed_fault_hits_one_operation_of_its_kind() {
        let disk = SimDisk::new(DiskOptions::default(), stream(1, "disk", 0));
        let file = disk.open("file").unwrap();
        disk.aim(AimedFault { effect: Effect::NoSpace, kind: Kind::Sync, after: 1 });
        disk.unseen(|| file.sync()).unwrap();
        let append = |offset| file.write_at(b"x", offset).and_then(|()| file.sync()).map_err(|error| error.kind);
        assert_eq!([0, 1, 2].map(append), [Ok(()), Err(ErrorKind::NoSpace), Ok(())]);
    }
}
