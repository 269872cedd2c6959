//! LLVM's tools, which turn counters into lines. They must be as new as the LLVM inside the compiler.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};

use crate::project::{Program, output};

pub struct Llvm {
    /// The folder of the tools. It is empty if they are on the `PATH`.
    folder: PathBuf,
}

impl Llvm {
    /// Looks for tools of the compiler's version: those of rustup, and then those on the `PATH`.
    pub fn find() -> anyhow::Result<Self> {
        let rustc = |arguments: &[&str]| output(Command::new("rustc").args(arguments));
        let needed = major_version(&rustc(&["-vV"])?).context("`rustc -vV` names no version of LLVM")?;
        let of_rustup = Path::new(rustc(&["--print", "target-libdir"])?.trim()).with_file_name("bin");
        for folder in [of_rustup, PathBuf::new()] {
            let version = output(Command::new(folder.join("llvm-cov")).arg("--version"));
            if version.is_ok_and(|text| major_version(&text) == Some(needed)) {
                return Ok(Self { folder });
            }
        }
        bail!(
            "llvm-cov {needed} is missing. Run `rustup component add llvm-tools`, or put conda-forge's \
             `llvm-tools={needed}` on the PATH."
        )
    }

    /// Adds up the counters of all programs in a folder, and returns the file with the sums.
    pub fn merge(&self, counters: &Path) -> anyhow::Result<PathBuf> {
        let profile = counters.with_extension("profdata");
        let mut merge = Command::new(self.folder.join("llvm-profdata"));
        output(merge.args(["merge", "-sparse", "-o"]).arg(&profile).args(commands::files::list(counters)?))?;
        Ok(profile)
    }

    /// The counts of all lines of the programs, in the format of lcov.
    pub fn lcov(&self, profile: &Path, programs: &[Program]) -> anyhow::Result<String> {
        let mut export = Command::new(self.folder.join("llvm-cov"));
        export.args(["export", "-format=lcov", "-skip-functions", "-instr-profile"]).arg(profile);
        for program in programs {
            export.arg("-object").arg(&program.path);
        }
        output(&mut export)
    }
}

/// Finds the 22 in `LLVM version: 22.1.2`, with or without the colon.
fn major_version(text: &str) -> Option<u32> {
    let (_, version) = text.split_once("LLVM version")?;
    version.trim_start_matches([':', ' ']).split('.').next()?.parse().ok()
}
