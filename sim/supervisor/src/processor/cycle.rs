//! Tells a loop that waits from one that computes, by the inputs of its instructions.
//!
//! If each instruction of a lap reads what it read in the lap before, it also writes the same, and so the loop goes on until
//! something else changes its memory. It then makes no difference how many laps it has run.
//!
//! Many such loops count their laps. So a value is no input of an instruction that only copies it or adds a constant. It becomes
//! one as soon as anything else reads it, or reads the flags of that addition. `while (!done) laps++;` waits, and
//! `while (laps < limit) laps++;` computes.

use std::collections::BTreeSet;

use iced_x86::{Instruction, InstructionInfoFactory, Mnemonic, OpAccess, OpKind, Register};
use nix::sys::ptrace::{self, regset};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::kernel::{Registers, Tracee, general_register};

/// So many equal laps make a cycle.
const LAPS: usize = 3;

/// The address and the length of an operand in memory.
pub type Place = (u64, usize);

/// One execution of an instruction. Values are hashes.
struct Execution {
    address: u64,
    inputs: u64,
    is_atomic: bool,
    reads: Vec<(Place, u64)>,
}

impl Execution {
    fn key(&self) -> (u64, u64) {
        (self.address, self.inputs)
    }
}

pub struct Cycle {
    /// The numbers of further instructions after which the thread may be parked, at least one. Neither these points of the loop
    /// nor their order depend on where the path began.
    ///
    /// A loop that takes a lock in each lap holds none before one of its atomic instructions. So those are the points, if it has any.
    pub rests: Vec<usize>,
    /// A path of so many instructions is enough to find this cycle.
    pub shortest_path: usize,
    /// What the loop reads, without its counters.
    pub places: BTreeSet<Place>,
}

/// The instructions that a thread has run in a row.
pub struct Path {
    executions: Vec<Execution>,
    /// For each flag, the values from which it was computed.
    flags: [u64; 16],
    factory: InstructionInfoFactory,
}

fn mix(hash: u64, value: u64) -> u64 {
    xxh3_64_with_seed(&value.to_le_bytes(), hash)
}

fn is_read(access: OpAccess) -> bool {
    matches!(access, OpAccess::Read | OpAccess::CondRead | OpAccess::ReadWrite | OpAccess::ReadCondWrite)
}

fn only_copies_or_counts(instruction: &Instruction) -> bool {
    match instruction.mnemonic() {
        Mnemonic::Mov | Mnemonic::Lea | Mnemonic::Inc | Mnemonic::Dec => true,
        Mnemonic::Add | Mnemonic::Sub => !matches!(instruction.op1_kind(), OpKind::Register | OpKind::Memory),
        _ => false,
    }
}

/// The whole of a general register, the base of a segment, or a hash of a register of SSE. `None` for all others.
fn value(tracee: Tracee, mut registers: Registers, register: Register) -> Option<u64> {
    match register {
        Register::FS => Some(registers.fs_base),
        Register::GS => Some(registers.gs_base),
        _ if register.is_segment_register() => Some(0),
        _ if register.is_gpr() => Some(*general_register(&mut registers, register.full_register().number())),
        _ if register.is_xmm() => {
            let all = ptrace::getregset::<regset::NT_PRFPREG>(tracee.0).ok()?.xmm_space;
            Some(all.chunks(4).nth(register.number())?.iter().fold(0, |hash, part| mix(hash, (*part).into())))
        }
        _ => None,
    }
}

impl Path {
    pub fn new() -> Self {
        Self { executions: Vec::new(), flags: [0; 16], factory: InstructionInfoFactory::new() }
    }

    /// Notes the instruction before which a thread stands. `None` if its inputs are not known.
    pub fn add(&mut self, tracee: Tracee, registers: &Registers, instruction: &Instruction) -> Option<()> {
        let info = self.factory.info(instruction);
        let (mut addresses, mut values, mut reads) = (0, 0, Vec::new());
        for used in info.used_registers().iter().filter(|used| is_read(used.access())) {
            values = mix(values, value(tracee, *registers, used.register())?);
        }
        for used in info.used_memory() {
            let address = used.virtual_address(0, |register, _, _| value(tracee, *registers, register))?;
            addresses = mix(addresses, address);
            if is_read(used.access()) {
                // The operand of a repeated instruction has no size, but each step reads one element.
                let len = used.memory_size().size().max(instruction.memory_size().size());
                let contents = xxh3_64(&tracee.read(address, len).ok()?);
                values = mix(values, contents);
                reads.push(((address, len), contents));
            }
        }
        let mut inputs = if only_copies_or_counts(instruction) { addresses } else { mix(addresses, values) };
        let (read, modified) = (instruction.rflags_read(), instruction.rflags_modified());
        for (bit, source) in self.flags.iter_mut().enumerate() {
            if read & (1 << bit) != 0 {
                inputs = mix(inputs, *source);
            }
            if modified & (1 << bit) != 0 {
                *source = values;
            }
        }
        let is_atomic =
            instruction.has_lock_prefix() || (instruction.mnemonic() == Mnemonic::Xchg && !reads.is_empty());
        self.executions.push(Execution { address: registers.rip, inputs, is_atomic, reads });
        Some(())
    }

    /// `None` unless the path consists of equal laps.
    pub fn cycle(&self) -> Option<Cycle> {
        // The first lap may have read flags from before the path.
        let longest = self.executions.len() / (LAPS + 1);
        let path = &self.executions[longest..];
        let pairs = |period: usize| path.iter().zip(&path[period..]);
        let period =
            (1..=longest).find(|period| pairs(*period).all(|(earlier, later)| earlier.key() == later.key()))?;
        let last_laps = &path[path.len() - 2 * period..];
        let lap = |start: usize| last_laps[start..start + period].iter().map(Execution::key);
        let start = (0..period).min_by(|left, right| lap(*left).cmp(lap(*right)))?;
        let atomics = (start..start + period).filter(|position| last_laps[*position].is_atomic);
        let mut rests: Vec<_> = atomics.map(|position| position % period).collect();
        if rests.is_empty() {
            rests.push(start);
        }
        let (mut places, mut counters) = (BTreeSet::new(), BTreeSet::new());
        for (earlier, later) in pairs(period).flat_map(|(earlier, later)| earlier.reads.iter().zip(&later.reads)) {
            let set = if earlier == later { &mut places } else { &mut counters };
            set.insert(earlier.0);
        }
        Some(Cycle { rests, shortest_path: (LAPS + 1) * period, places: &places - &counters })
    }
}
