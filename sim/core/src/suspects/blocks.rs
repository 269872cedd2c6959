//! Divides functions into basic blocks: sequences of instructions that run as a whole, such as one arm of an `if`.
//!
//! `objdump` decodes the instructions. It is too slow for the whole program, so it gets a file with only the wanted
//! functions. A block begins at the target of a jump, and after a jump or a return.
//!
//! A block that uses a static or a thread-local variable is left out, and so is the next one, which acts on its value. Such code is
//! mostly instrumentation: probes, knobs, logging, and the switch of a planted bug, which must not give that bug away.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::Command;

use rustix::fs::{MemfdFlags, memfd_create};

use super::{can_be_tested, symbols};

/// The machine code of a function.
pub(super) struct Code {
    pub address: usize,
    pub bytes: Vec<u8>,
}

/// An offset in the file, and a text like `jne 0x1f`.
type Instruction<'a> = (usize, &'a str);

/// For each function, the addresses of its blocks after the first one. There are none without `objdump`.
pub(super) fn of(functions: &[Code]) -> Vec<Vec<usize>> {
    let listing = disassemble(functions).unwrap_or_default();
    let instructions: Vec<Instruction<'_>> = listing.lines().filter_map(parse).collect();
    let index_of = |offset: usize| instructions.partition_point(|instruction| instruction.0 < offset);
    let (mut blocks, mut start) = (Vec::new(), 0);
    for Code { address, bytes } in functions {
        let own = &instructions[index_of(start)..index_of(start + bytes.len())];
        let in_memory = |offset: usize| offset.wrapping_sub(start).wrapping_add(*address);
        let is_static = |offset| {
            symbols::containing(in_memory(offset)).is_some_and(|symbol| !symbol.is_code && can_be_tested(&symbol.path))
        };
        // A breakpoint within an instruction would change its meaning.
        let is_decoded =
            own.first().is_some_and(|first| first.0 == start) && !own.iter().any(|(_, text)| text.contains("(bad)"));
        let offsets = if is_decoded { block_offsets(own, &is_static) } else { Vec::new() };
        blocks.push(offsets.into_iter().map(in_memory).collect());
        start += bytes.len();
    }
    blocks
}

fn disassemble(functions: &[Code]) -> Option<String> {
    let memory = memfd_create("code", MemfdFlags::CLOEXEC).ok()?;
    #[expect(clippy::disallowed_types, reason = "outside of any universe")]
    let mut file = std::fs::File::from(memory);
    functions.iter().try_for_each(|code| file.write_all(&code.bytes)).ok()?;
    let options = ["--disassemble-all", "--target=binary", "--architecture=i386:x86-64", "--no-show-raw-insn"];
    let output = Command::new("objdump").args(options).arg("/dev/stdin").stdin(file).output().ok()?;
    String::from_utf8(output.stdout).ok()
}

fn parse(line: &str) -> Option<Instruction<'_>> {
    let (offset, text) = line.split_once('\t')?;
    Some((usize::from_str_radix(offset.trim_start().strip_suffix(':')?, 16).ok()?, text))
}

/// The target of a jump, or the offset of an operand, which `objdump` adds as a comment.
fn target(text: &str) -> Option<usize> {
    usize::from_str_radix(text.rsplit(' ').next()?.strip_prefix("0x")?, 16).ok()
}

fn block_offsets(function: &[Instruction<'_>], is_static: &dyn Fn(usize) -> bool) -> Vec<usize> {
    let jumps = function.iter().filter(|(_, text)| text.starts_with('j'));
    let targets: BTreeSet<usize> = jumps.filter_map(|(_, text)| target(text)).collect();
    let ends_block = |text: &str| ["j", "ret", "ud2"].iter().any(|name| text.starts_with(name));
    let uses_global = |text: &str| text.contains("%fs:") || target(text).is_some_and(is_static);
    let blocks: Vec<(usize, bool)> = function
        .chunk_by(|(_, text), (next, _)| !ends_block(text) && !targets.contains(next))
        .map(|block| (block[0].0, block.iter().any(|(_, text)| uses_global(text))))
        .collect();
    blocks.windows(2).filter(|pair| pair.iter().all(|(_, has_global)| !has_global)).map(|pair| pair[1].0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_begin_at_jumps_and_those_of_a_switch_or_a_probe_are_left_out() {
        let function = [
            "je 0x7",
            "cmpb $0x0,0x97(%rip) # 0x99",
            "je 0x7",
            "incq %fs:(%rax)",
            "jo 0x8",
            "ret",
            "inc %rax",
            "ret",
            "ud2",
        ];
        let function: Vec<Instruction<'_>> = function.into_iter().enumerate().collect();
        assert_eq!(block_offsets(&function, &|offset| offset == 0x99), [6, 7, 8]);
        assert_eq!(block_offsets(&function, &|_| false), [1, 6, 7, 8]);
    }
}
