//! The functions of the running program, from its symbol table.
//!
//! `nm` reads and demangles the table. It comes with the linker, so a machine that builds the program has it.

use std::process::Command;
use std::sync::LazyLock;

use engine_base::probe::Probe;

pub(super) struct Symbol {
    /// In the memory of this process.
    pub address: usize,
    pub file_address: usize,
    pub bytes: usize,
    pub is_code: bool,
    /// See [`function_of`]. Empty if the compiler has merged several functions with equal code.
    pub path: String,
}

/// In order of address. Empty without `nm`, or if the program is stripped.
pub(super) static SYMBOLS: LazyLock<Vec<Symbol>> = LazyLock::new(|| read().unwrap_or_default());

/// The code of these traits is mostly derived, or only describes a failure that has already happened.
const BOILERPLATE: [&str; 7] =
    ["core::fmt::", "core::clone::", "core::cmp::", "core::default::", "core::convert::", "core::error::", "serde"];

/// The path of the program that runs, also if a build has replaced its file.
pub(super) fn program() -> String {
    format!("/proc/{}/exe", std::process::id())
}

fn read() -> Option<Vec<Symbol>> {
    let options = ["--defined-only", "--demangle", "--print-size", "--numeric-sort"];
    let output = Command::new("nm").args(options).arg(program()).output().ok()?;
    let mut symbols: Vec<Symbol> = String::from_utf8_lossy(&output.stdout).lines().filter_map(parse).collect();
    // The program is loaded at a random address, which one known symbol reveals.
    let known = symbols.iter().find(|symbol| !symbol.is_code && symbol.path == concat!(module_path!(), "::SYMBOLS"))?;
    let offset = (&raw const SYMBOLS).addr().checked_sub(known.address)?;
    for symbol in &mut symbols {
        symbol.address += offset;
    }
    symbols.dedup_by(|next, kept| {
        if next.address == kept.address && next.path != kept.path {
            kept.path.clear();
        }
        next.address == kept.address
    });
    Some(symbols)
}

fn parse(line: &str) -> Option<Symbol> {
    let mut fields = line.splitn(4, ' ');
    let address = usize::from_str_radix(fields.next()?, 16).ok()?;
    let bytes = usize::from_str_radix(fields.next()?, 16).ok()?;
    let is_code = matches!(fields.next()?, "t" | "T");
    Some(Symbol { address, file_address: address, bytes, is_code, path: function_of(fields.next()?) })
}

pub(super) fn containing(address: usize) -> Option<&'static Symbol> {
    let before = &SYMBOLS[..SYMBOLS.partition_point(|symbol| symbol.address <= address)];
    before.last().filter(|symbol| address < symbol.address + symbol.bytes)
}

/// A probe is a static within its function, so its symbol names the function even if that is inlined.
pub(super) fn function_around(probe: &Probe) -> Option<&'static str> {
    containing(std::ptr::from_ref(probe).addr())?.path.strip_suffix("::PROBE")
}

/// The path of a demangled name, without traits, type arguments and closures. Empty for boilerplate.
pub(super) fn function_of(name: &str) -> String {
    let mut traits = name.split(" as ").skip(1).chain(name.split("<impl ").skip(1));
    if traits.any(|rest| BOILERPLATE.iter().any(|prefix| rest.starts_with(prefix))) {
        return String::new();
    }
    // A method of a trait begins like `<Type<T> as Trait>::`. The type is kept, and the space opens what is left out.
    let (mut depth, mut path) = (0_usize, String::new());
    for character in name.trim_start_matches('<').replace("->", "").chars() {
        match character {
            '<' | '{' => depth += 1,
            ' ' if depth == 0 => depth = 1,
            '>' | '}' => depth = depth.saturating_sub(1),
            '.' if depth == 0 => break,
            _ if depth == 0 => path.push(character),
            _ => {}
        }
    }
    path.split("::").filter(|part| !matches!(*part, "" | "_")).collect::<Vec<_>>().join("::")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_reduced_to_their_functions() {
        for (name, function) in [
            ("db::log::Log<D>::append::{{closure}}", "db::log::Log::append"),
            ("db::vote::<impl db::Raft<D>>::step.llvm.7", "db::vote::step"),
            ("<db::Tree<D> as db::Storage<K>>::get", "db::Tree::get"),
            ("<db::Tree<fn() -> u8>>::get::<u8>::{closure#0}", "db::Tree::get"),
            ("<db::Error as core::fmt::Display>::fmt", ""),
        ] {
            assert_eq!(function_of(name), function);
        }
    }
}
