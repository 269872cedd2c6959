//! Gives each process the [fixed processor](crate::processor): sets the traps in its code, and does their work.

use std::ops::Range;
use std::path::Path;

use nix::libc;
use sim_hardware::draw::{Dice, Draw as _};

use super::call::LONG_MODE;
use super::mappings::mappings;
use super::{Call, Result, Step, Topic, Tracer, unsupported};
use crate::error::Context;
use crate::kernel::{Registers, Tracee, general_register};
use crate::processor::trap::Trap;
use crate::processor::{cache, model};

const CARRY_FLAG: u64 = 1;
const ARITHMETIC_FLAGS: u64 = 0x8d5;

/// For a private mapping of a file, which begins at `offset` in that file.
fn set_traps(tracee: Tracee, file: &Path, addresses: &Range<u64>, offset: u64) -> Result<()> {
    for patch in cache::patches(file)? {
        let address = patch.offset.checked_sub(offset).map(|position| addresses.start + position);
        if let Some(address) = address.filter(|address| addresses.contains(address)) {
            tracee.replace_code(address, patch.old, patch.new).doing("set a trap in the code of a program")?;
        }
    }
    Ok(())
}

/// For what the kernel has given to a new program: its own code, that of its loader, and the auxiliary vector.
pub fn fix_processor(tracee: Tracee) -> Result<()> {
    if tracee.registers().doing("look at a new program")?.cs != LONG_MODE {
        return unsupported("programs for 32 bits");
    }
    let program = std::fs::read_link(tracee.proc("exe")).doing("look at a new program")?;
    for mapping in mappings(tracee)?.iter().filter(|mapping| mapping.rights.contains('x') && mapping.inode != 0) {
        // The program itself may have no name any more.
        let file = if mapping.name == program { tracee.proc("exe") } else { tracee.reach("cwd", &mapping.name) };
        set_traps(tracee, &file, &mapping.addresses, mapping.offset)?;
    }
    Ok(fix_auxiliary_vector(tracee).doing("describe the processor to a new program")?)
}

/// The stack begins with the number of arguments, and two lists that end with zero. The vector follows.
fn fix_auxiliary_vector(tracee: Tracee) -> nix::Result<()> {
    let stack = tracee.registers()?.rsp;
    let [arguments] = tracee.read_words(stack)?;
    let mut address = stack + 8 * (arguments + 2);
    while tracee.read_words(address)? != [0] {
        address += 8;
    }
    address += 8;
    while let [key @ (1..)] = tracee.read_words(address)? {
        if let Some(value) = model::auxiliary_value(key) {
            tracee.write_words(address + 8, [value])?;
        }
        address += 16;
    }
    Ok(())
}

impl Call {
    /// For `mmap`.
    pub(super) fn maps_private_code(&self) -> bool {
        self.int(2) & libc::PROT_EXEC != 0 && self.int(3) & libc::MAP_SHARED == 0
    }
}

impl Tracer {
    pub(super) fn map_code(&mut self, call: &mut Call) -> Result<Step> {
        if call.int(3) & libc::MAP_ANONYMOUS != 0 {
            return self.map_generated_code(call).map(Step::Answer);
        }
        let result = call.run()?;
        if let Ok(start) = u64::try_from(result) {
            let file = call.tracee.proc(format_args!("fd/{}", call.int(4)));
            set_traps(call.tracee, &file, &(start..start + call.args[1]), call.args[5])?;
        }
        Ok(Step::Answer(result))
    }

    /// Does the work of the instruction before which a thread stands. Returns false if that is not one of ours.
    pub(super) fn imitate_instruction(&mut self, tracee: Tracee) -> Result<bool> {
        let mut registers = tracee.registers().doing("read the registers of a thread")?;
        let Some((trap, len)) = Trap::decode(&tracee.read_code(registers.rip)) else { return Ok(false) };
        match trap {
            Trap::Cpuid => {
                let [rax, rbx, rcx, rdx] = model::cpuid(registers.rax as u32, registers.rcx as u32).map(u64::from);
                registers = Registers { rbx, rax, rcx, rdx, ..registers };
            }
            Trap::Xgetbv => (registers.rax, registers.rdx) = (model::STATE_COMPONENTS.into(), 0),
            Trap::Rdpid { register } => *general_register(&mut registers, register) = 0,
            Trap::Random { register, bits } => {
                let register = general_register(&mut registers, register);
                // Only a result of 16 bits keeps the rest of its register.
                let kept = if bits == 16 { *register & !0xffff } else { 0 };
                *register = kept | (self.hardware_random(tracee) >> (64 - bits));
                registers.eflags = (registers.eflags & !ARITHMETIC_FLAGS) | CARRY_FLAG;
            }
            Trap::Pause => self.note_pause(tracee, registers.rip)?,
        }
        registers.rip += len as u64;
        tracee.set_registers(&registers).doing("set the registers of a thread")?;
        Ok(true)
    }

    fn hardware_random(&mut self, tracee: Tracee) -> u64 {
        let seed = self.seed;
        let thread = self.thread(tracee);
        thread.hardware_draws += 1;
        Dice::of([seed, Topic::HardwareRandom as u64, thread.key, thread.hardware_draws]).draw()
    }
}
