//! Takes the processor from a thread between two of its calls, to show races like that of `counter = counter + 1`.
//!
//! Without performance counters, only single steps reach the same instruction in each run, and a step costs as much as a call.
//! So the tracer follows a thread only for a short way after some of its calls. It stops the thread before a drawn access to
//! memory that other threads may share, and holds it there while they run.

use std::time::Duration;

use iced_x86::{Instruction, Mnemonic, OpKind, Register};
use sim_hardware::draw::{Dice, below};

use super::host::up_to;
use super::stepping::{Stepper, enters_kernel};
use super::{Result, Topic, Tracer};
use crate::error::Context;
use crate::kernel::{Registers, Status, Tracee};

const MOST_STEPS: u32 = 200;
const MOST_ACCESSES: u64 = 16;
const LONGEST_HOLD: Duration = Duration::from_millis(2);

/// After so many turns of a thread, half of its calls are followed. The share keeps falling, so a long run pays little.
const EARLY_TURNS: u64 = 4;

/// Memory so near to the stack pointer is taken for local variables.
const FRAME_SIZE: u64 = 4096;

#[derive(Clone, Copy)]
pub struct Preemption {
    /// How many accesses the thread makes first.
    accesses: u64,
    hold: Duration,
}

/// Whether a seed preempts threads. One in four does.
pub fn is_drawn(seed: u64) -> bool {
    below(&mut Dice::of([seed, Topic::Preemption as u64, 0, 0]), 4) == 0
}

fn may_access_shared_memory(instruction: &Instruction, registers: &Registers) -> bool {
    let is_private = match instruction.memory_base() {
        Register::RSP => true,
        Register::RBP => registers.rbp.abs_diff(registers.rsp) < FRAME_SIZE,
        _ => instruction.segment_prefix() == Register::FS,
    };
    let has_address = instruction.op_kinds().any(|kind| kind == OpKind::Memory);
    has_address && !is_private && !matches!(instruction.mnemonic(), Mnemonic::Lea | Mnemonic::Nop)
}

/// The flags would tell the program that it is followed, and the processor decides how many steps a repetition takes.
fn can_be_followed(instruction: &Instruction) -> bool {
    let sees_flags = matches!(instruction.mnemonic(), Mnemonic::Pushf | Mnemonic::Pushfq);
    !(sees_flags || instruction.is_string_instruction() || enters_kernel(instruction))
}

impl Tracer {
    /// For a thread whose call has ended.
    pub(super) fn draw_preemption(&self, tracee: Tracee) -> Option<Preemption> {
        if !self.preempts {
            return None;
        }
        let thread = &self.threads[&tracee];
        let mut dice = self.dice(Topic::Preemption, tracee);
        let is_followed = below(&mut dice, EARLY_TURNS + thread.turns) < EARLY_TURNS
            && self.threads.values().filter(|other| other.process == thread.process).count() > 1;
        is_followed
            .then(|| Preemption { accesses: below(&mut dice, MOST_ACCESSES), hold: up_to(LONGEST_HOLD, &mut dice) })
    }

    /// Returns `None` if the thread is held or parked, and otherwise its next stop.
    pub(super) fn run_to_preemption(&mut self, tracee: Tracee, preemption: Preemption) -> Result<Option<Status>> {
        let stepper = Stepper::new(tracee, self.watchdog)?;
        let mut accesses = 0;
        for _ in 0..MOST_STEPS {
            let (registers, instruction) = stepper.position()?;
            if !can_be_followed(&instruction) {
                break;
            }
            accesses += u64::from(may_access_shared_memory(&instruction, &registers));
            if accesses > preemption.accesses && self.schedule.spend(preemption.hold) {
                self.film.add(self.time, format_args!("thread {} is preempted", tracee.0));
                self.thread(tracee).held_until = Some(self.time + preemption.hold);
                return Ok(None);
            }
            if let Some(status) = stepper.step()? {
                return Ok(Some(status));
            }
        }
        drop(stepper);
        tracee.resume(0).doing("resume a thread")?;
        self.await_stop(tracee)
    }
}
