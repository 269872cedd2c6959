//! Finds the instructions of an ELF file that depend on the machine.
//!
//! Their bytes also occur within other instructions, and in tables between functions, where a patch would break the program. So
//! each candidate is confirmed by decoding from the start of its function, which the unwind table `.eh_frame` tells. Go and some
//! assembly have no such table. There, a candidate must be one of a long row of sensible instructions: a decoder that begins
//! anywhere in code soon falls into step with it, and one that reads data soon meets nonsense.

use std::fs::File;
use std::ops::Range;

use elf::abi::{EM_X86_64, PF_X, PT_LOAD, SHF_EXECINSTR};
use elf::endian::LittleEndian;
use elf::{ElfStream, ParseError};
use gimli::{BaseAddresses, CieOrFde, EhFrame, UnwindSection};
use iced_x86::{Code, Decoder, DecoderOptions, Instruction, Mnemonic, Register};
use serde::{Deserialize, Serialize};

use super::model::STATE_COMPONENTS;
use super::trap::{ESCAPE, INVALID, REPEAT, Trap};

/// Outside of known functions, so many bytes on each side of a candidate are decoded, and so many instructions make a long row.
const SURROUNDINGS: u64 = 512;
const LONG_ROW: usize = 80;

/// A change of one byte of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Patch {
    pub offset: u64,
    pub old: u8,
    pub new: u8,
}

type Elf<'a> = ElfStream<LittleEndian, &'a File>;

/// A file in another format gets no patches.
pub fn scan(file: &File) -> Result<Vec<Patch>, ParseError> {
    let Some(mut elf) = Elf::open_stream(file).ok().filter(|elf| elf.ehdr.e_machine == EM_X86_64) else {
        return Ok(Vec::new());
    };
    let functions = functions(&mut elf)?;
    let mut patches = Vec::new();
    for section in elf.section_headers().clone() {
        if section.sh_flags & u64::from(SHF_EXECINSTR) != 0 {
            let (bytes, _) = elf.section_data(&section)?;
            patches.extend(Text { bytes, address: section.sh_addr, offset: section.sh_offset }.patches(&functions));
        }
    }
    // Segments are the second choice, because they may hold the constants too.
    if elf.section_headers().is_empty() {
        for segment in elf.segments().clone() {
            if segment.p_type == PT_LOAD && segment.p_flags & PF_X != 0 {
                let bytes = elf.segment_data(&segment)?;
                patches.extend(Text { bytes, address: segment.p_vaddr, offset: segment.p_offset }.patches(&[]));
            }
        }
    }
    Ok(patches)
}

/// The addresses of the functions in the unwind table, in their order.
fn functions(elf: &mut Elf<'_>) -> Result<Vec<Range<u64>>, ParseError> {
    let Some(section) = elf.section_header_by_name(".eh_frame")?.copied() else { return Ok(Vec::new()) };
    let table = EhFrame::new(elf.section_data(&section)?.0, gimli::LittleEndian);
    let bases = BaseAddresses::default().set_eh_frame(section.sh_addr);
    let (mut entries, mut functions) = (table.entries(&bases), Vec::new());
    while let Ok(Some(entry)) = entries.next() {
        if let CieOrFde::Fde(entry) = entry
            && let Ok(function) = entry.parse(UnwindSection::cie_from_offset)
        {
            functions.push(function.initial_address()..function.end_address());
        }
    }
    functions.sort_by_key(|function| function.start);
    Ok(functions)
}

/// An executable part of a file.
struct Text<'a> {
    bytes: &'a [u8],
    address: u64,
    offset: u64,
}

impl Text<'_> {
    fn patches(&self, functions: &[Range<u64>]) -> Vec<Patch> {
        let (mut rest, mut patches) = (self.bytes, Vec::new());
        let Some(end) = self.address.checked_add(rest.len() as u64) else { return patches };
        while let [_, next @ ..] = rest {
            if let [REPEAT, 0x90, ..]
            | [ESCAPE, 0xa2, ..]
            | [ESCAPE, 0x01, 0xd0, ..]
            | [ESCAPE, 0xc7, 0xf0..=0xff, ..]
            | [ESCAPE, 0xae, 0x20..0x30 | 0x60..0x70 | 0xa0..0xb0, ..] = rest
            {
                let candidate = end - rest.len() as u64;
                patches.extend(self.patch(candidate, &self.code_up_to(candidate, functions).unwrap_or_default()));
            }
            rest = next;
        }
        patches
    }

    fn slice(&self, addresses: Range<u64>) -> &[u8] {
        let position = |address: u64| (address.saturating_sub(self.address) as usize).min(self.bytes.len());
        &self.bytes[position(addresses.start)..position(addresses.end)]
    }

    fn decode(&self, addresses: Range<u64>) -> impl Iterator<Item = Instruction> {
        let start = addresses.start.max(self.address);
        Decoder::with_ip(64, self.slice(addresses), start, DecoderOptions::NONE).into_iter()
    }

    /// A row of instructions whose last one contains the candidate. `None` if that is no part of code.
    fn code_up_to(&self, candidate: u64, functions: &[Range<u64>]) -> Option<Vec<Instruction>> {
        let is_needed = |instruction: &Instruction| instruction.ip() <= candidate;
        let (before, after) = functions.split_at(functions.partition_point(|function| function.start <= candidate));
        let mut gap = candidate.saturating_sub(SURROUNDINGS)..candidate.saturating_add(SURROUNDINGS);
        match before.last() {
            Some(function) if function.contains(&candidate) => {
                let code: Vec<_> = self.decode(function.clone()).take_while(is_needed).collect();
                // Otherwise there is a table within the function.
                if !code.iter().any(Instruction::is_invalid) {
                    return Some(code);
                }
            }
            Some(function) => gap.start = gap.start.max(function.end),
            None => {}
        }
        gap.end = after.first().map_or(gap.end, |function| gap.end.min(function.start));
        let all: Vec<_> = self.decode(gap).collect();
        let is_nonsense = |instruction: &Instruction| {
            instruction.is_invalid()
                || instruction.is_privileged()
                || self.slice(instruction.ip()..instruction.next_ip()) == [0, 0]
        };
        let has_candidate = |instruction: &Instruction| (instruction.ip()..instruction.next_ip()).contains(&candidate);
        let row = all.split(is_nonsense).find(|row| row.iter().any(has_candidate))?;
        (row.len() >= LONG_ROW.min(all.len())).then(|| row.iter().copied().take_while(is_needed).collect())
    }

    fn patch(&self, candidate: u64, code: &[Instruction]) -> Vec<Patch> {
        let change = |address: u64, new| {
            let position = address - self.address;
            Patch { offset: self.offset + position, old: self.bytes[position as usize], new }
        };
        match code {
            [.., last] if Trap::decode(self.slice(last.ip()..last.next_ip())).is_some() => {
                vec![change(candidate, INVALID)]
            }
            [before @ .., last] if let Some(load) = load_of_components(before, last) => {
                let components = (load.immediate32() & STATE_COMPONENTS).to_le_bytes();
                (load.next_ip() - 4..).zip(components).map(|(address, byte)| change(address, byte)).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// If `last` saves or restores the state of the processor, finds the `mov eax, constant` that chooses the components.
///
/// glibc asks for all that it knows, and relies on `cpuid` for their size. A machine with AMX would write beyond that.
fn load_of_components<'a>(before: &'a [Instruction], last: &Instruction) -> Option<&'a Instruction> {
    if !matches!(last.mnemonic(), Mnemonic::Xsave | Mnemonic::Xsave64 | Mnemonic::Xrstor | Mnemonic::Xrstor64) {
        return None;
    }
    let is_plain = |instruction: &&Instruction| matches!(instruction.mnemonic(), Mnemonic::Mov | Mnemonic::Xor);
    let load = before.iter().rev().take_while(is_plain).find(|instruction| {
        [instruction.op0_register(), instruction.op1_register()].map(Register::full_register).contains(&Register::RAX)
    })?;
    (load.code() == Code::Mov_r32_imm32).then_some(load)
}

#[cfg(test)]
mod tests {
    use sim_hardware::draw::{Dice, Draw as _};

    use super::*;

    fn patched(bytes: &[u8], functions: &[Range<u64>]) -> Vec<u8> {
        let mut copy = bytes.to_vec();
        for patch in (Text { bytes, address: 0, offset: 0 }).patches(functions) {
            copy[patch.offset as usize] = patch.new;
        }
        copy
    }

    #[test]
    fn only_whole_instructions_become_traps() {
        // mov eax, 0x90f3a20f; cpuid; ret
        let code = [0xb8, 0x0f, 0xa2, 0xf3, 0x90, 0x0f, 0xa2, 0xc3];
        for function in [Some(0..8), None] {
            assert_eq!(patched(&code, function.as_slice()), [0xb8, 0x0f, 0xa2, 0xf3, 0x90, INVALID, 0xa2, 0xc3]);
        }
    }

    #[test]
    fn xsave_gets_only_the_fixed_components() {
        // mov eax, 0x600ee; xor edx, edx; xsave [rdi]
        let code = [0xb8, 0xee, 0, 6, 0, 0x31, 0xd2, 0x0f, 0xae, 0x27];
        assert_eq!(patched(&code, Some(0..10).as_slice()), [0xb8, 6, 0, 0, 0, 0x31, 0xd2, 0x0f, 0xae, 0x27]);
    }

    #[test]
    fn a_table_between_functions_stays_as_it_is() {
        let mut dice = Dice::of([0; 4]);
        let mut table: Vec<u8> = (0..50_000).map(|_| dice.draw() as u8).collect();
        for part in table.chunks_mut(500) {
            part[..2].copy_from_slice(&[ESCAPE, 0xa2]);
        }
        assert_eq!(patched(&table, &[]), table);
    }
}
