//! Refuses to build without `--cfg madsim`, and records the source revision for verdicts and traces.
//!
//! The revision is the commit that was checked out when the simulator's source was compiled, such as `4a0f594`. If the
//! source differed from that commit, it is `4a0f594-dirty`. A later commit that changes no source file leaves both
//! statements true, so it causes no rebuild. `touch sim/build.rs` records the revision anew.

use std::path::Path;
use std::process::Command;

/// What the simulator is compiled from, as path specifications of git.
const SOURCE: [&str; 14] = [
    ".",
    "../checkers",
    "../cli/commands",
    "../engine",
    "../scenarios",
    "../server",
    "../Cargo.lock",
    "../Cargo.toml",
    ":(top,exclude)*.md",
    ":(top,exclude)*/benches/*",
    ":(top,exclude)*/examples/*",
    ":(top,exclude)*/tests.rs",
    ":(top,exclude)*/tests/*",
    ":(top,exclude)*/testscripts/*",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_MADSIM").is_none() {
        println!(
            "cargo::error=set RUSTFLAGS=\"--cfg madsim\", or add that flag to your RUSTFLAGS: the simulator needs it"
        );
    }
    println!("cargo::rustc-env=ORRERY_REVISION={}", revision().as_deref().unwrap_or("unknown"));
}

/// Returns the revision, and has cargo ask again when the source changes. `None` if no repository tracks the source.
fn revision() -> Option<String> {
    let files = git(&["ls-files"], &SOURCE).filter(|files| !files.is_empty())?;
    // Cargo takes a missing file for one that changes all the time.
    for file in files.lines().filter(|file| Path::new(file).exists()) {
        println!("cargo::rerun-if-changed={file}");
    }
    let commit = git(&["rev-parse", "--short=7", "HEAD"], &[])?;
    let changes = git(&["status", "--porcelain", "--untracked-files=no"], &SOURCE)?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-dirty") })
}

/// What git answers, if it is there and the source is a repository.
fn git(arguments: &[&str], paths: &[&str]) -> Option<String> {
    // Without this option, `git status` locks the index, which would disturb a commit at the same time.
    let output = Command::new("git").arg("--no-optional-locks").args(arguments).args(paths).output();
    let output = output.ok().filter(|output| output.status.success())?;
    String::from_utf8(output.stdout).ok().map(|answer| answer.trim().to_string())
}
