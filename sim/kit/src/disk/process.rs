//! One start of the code under test, as the simulator sees it.
//!
//! When the power fails within a call, a real process ends on the spot. Here the call goes on with a dead disk. So
//! [`Process::call`] discards whatever comes of such a call, be it an answer, an error or a panic.

use std::cell::Cell;
use std::rc::Rc;

use sim_core::hardware::disk::SimDisk;
use sim_core::isolation;

#[derive(Clone)]
pub(crate) struct Process {
    pub(super) disk: SimDisk,
    /// How many more syncs succeed. `None` if no power loss waits for a sync.
    syncs_left: Rc<Cell<Option<u8>>>,
}

/// Why a call has ended its process.
pub(crate) enum Death {
    /// A power loss or a kill came first.
    Crash,
    Error(String),
    Panic(String),
}

impl Process {
    pub fn new(disk: SimDisk) -> Self {
        Self { disk, syncs_left: Rc::default() }
    }

    /// Lets this many syncs succeed, and takes the power away just before the next one, when most is at stake.
    pub fn cut_power_after(&self, syncs: u8) {
        self.syncs_left.set(Some(syncs));
    }

    pub fn call_off_power_cut(&self) {
        self.syncs_left.set(None);
    }

    pub(super) fn before_sync(&self) {
        match self.syncs_left.take() {
            Some(0) => self.disk.power_loss(),
            left => self.syncs_left.set(left.map(|syncs| syncs - 1)),
        }
    }

    pub fn is_alive(&self) -> bool {
        self.disk.is_running()
    }

    /// Runs code under test.
    pub fn call<T>(&self, code: impl FnOnce() -> crate::Result<T>) -> Result<T, Death> {
        let result = isolation::catch(code);
        if !self.is_alive() {
            return Err(Death::Crash);
        }
        result.map_err(Death::Panic)?.map_err(|error| Death::Error(error.to_string()))
    }

    /// Drops the state of the code under test. The error is the message of a panic in a process that was alive.
    pub fn shut_down<T>(&self, state: T) -> Result<(), String> {
        let result = isolation::catch(|| drop(state));
        if self.is_alive() { result } else { Ok(()) }
    }
}
