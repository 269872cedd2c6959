//! Finds the source lines of machine code, if the program has line tables. Only these know the functions that were inlined.

use std::collections::BTreeMap;
use std::fmt;
use std::process::Command;

use super::symbols;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct SourceLine {
    /// Without its module.
    pub function: String,
    pub file: String,
    line: u32,
}

impl fmt::Display for SourceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` in {} reaches line {}", self.function, self.file, self.line)
    }
}

/// The lines of those addresses that `addr2line` knows.
pub(super) fn lines_of(addresses: &[usize]) -> BTreeMap<usize, SourceLine> {
    let in_file = |&address: &usize| {
        let offset = symbols::containing(address).map_or(0, |symbol| symbol.file_address + (address - symbol.address));
        format!("{offset:x}")
    };
    if addresses.is_empty() {
        return BTreeMap::new();
    }
    let options = ["--addresses", "--functions", "--inlines", "--demangle", "--exe", &symbols::program()];
    // In its first answer, GNU addr2line gives the innermost inlined function the name of the outermost one.
    let twice = addresses.iter().flat_map(|address| [address, address]);
    let output = Command::new("addr2line").args(options).args(twice.map(in_file)).output();
    let text = output.ok().and_then(|output| String::from_utf8(output.stdout).ok()).unwrap_or_default();
    let answers = addresses.iter().zip(text.split("\n0x").skip(1).step_by(2));
    answers.filter_map(|(&address, answer)| Some((address, innermost(answer)?))).collect()
}

/// An answer has the address, and then two lines for each function that is inlined there. Closures and libraries are passed over.
fn innermost(answer: &str) -> Option<SourceLine> {
    let workspace = env!("CARGO_MANIFEST_DIR").trim_end_matches("sim/core");
    let lines: Vec<&str> = answer.lines().skip(1).collect();
    lines.chunks_exact(2).find_map(|frame| {
        let function = symbols::function_of(frame[0]).rsplit("::").next()?.to_owned();
        let (file, line) = frame[1].rsplit_once(':')?;
        let line = line.split(' ').next()?.parse().ok().filter(|line| *line > 0)?;
        let is_library =
            ["/rustc/", "/rustlib/", "/rust/deps/", "/registry/src/"].iter().any(|part| file.contains(part));
        let file = file.strip_prefix(workspace).unwrap_or(file).into();
        (!is_library && !function.is_empty()).then_some(SourceLine { function, file, line })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_function_under_test_is_named() {
        let answer =
            "0x1f\npush<u8>\n/rustc/59/vec.rs:9\nappend<D>\nsrc/log.rs:7 (discriminator 2)\ndb::step\nsrc/lib.rs:3";
        assert_eq!(
            innermost(answer),
            Some(SourceLine { function: "append".into(), file: "src/log.rs".into(), line: 7 })
        );
        assert_eq!(innermost("0x1f\ndb::step\n??:?"), None);
    }
}
