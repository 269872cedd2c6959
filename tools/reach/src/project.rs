//! The checkout that is measured, and the programs that are started in it.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use serde::Deserialize;

pub struct Project {
    pub root: PathBuf,
    /// All builds and profiles are in here, apart from those of other commands.
    pub work: PathBuf,
    pub profile: String,
}

/// A program that cargo has built.
pub struct Program {
    pub name: String,
    pub path: PathBuf,
}

impl Project {
    pub fn new(profile: String) -> Self {
        let root =
            Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in a workspace").to_owned();
        Self { work: root.join("target/reach"), root, profile }
    }

    /// Starts a command line like `cargo build`, for the source in the directory `source`.
    pub fn cargo(&self, source: &Path, subcommand: &str) -> Command {
        let mut cargo = Command::new("cargo");
        cargo.current_dir(source).args([subcommand, "--locked", "--target-dir"]).arg(self.work.join("build"));
        cargo
    }

    /// The text of a file, by its path from the root.
    pub fn source(&self, file: &Path) -> anyhow::Result<String> {
        Ok(String::from_utf8(commands::files::read(&self.root.join(file))?)?)
    }
}

/// Runs a command of cargo that compiles, and returns the programs that it has made or found up to date.
pub fn build(cargo: &mut Command) -> anyhow::Result<Vec<Program>> {
    #[derive(Deserialize)]
    struct Message {
        target: Option<Target>,
        executable: Option<PathBuf>,
    }
    #[derive(Deserialize)]
    struct Target {
        name: String,
    }
    let mut programs = Vec::new();
    for line in output(cargo.arg("--message-format=json-render-diagnostics"))?.lines() {
        if let Message { target: Some(Target { name }), executable: Some(path) } = serde_json::from_str(line)? {
            programs.push(Program { name, path });
        }
    }
    Ok(programs)
}

pub fn find<'a>(programs: &'a [Program], name: &str) -> anyhow::Result<&'a Path> {
    let program = programs.iter().find(|program| program.name == name);
    Ok(&program.with_context(|| format!("cargo has built no program {name}"))?.path)
}

/// Runs a command that must succeed, and returns its standard output. The user sees its progress and its errors.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().display().to_string();
    let output = command.stderr(Stdio::inherit()).output().with_context(|| format!("cannot start {name}"))?;
    ensure!(output.status.success(), "{name} has failed ({})", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
