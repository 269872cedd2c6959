//! `sim core`: replays a trace to a moment, and writes a core file for a debugger.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use commands::files;
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{System as _, program};

use super::system::{Crash, Exec, Scenario};
use super::{Verdict, print};
use crate::error::{Context, Error};
use crate::run::Run;
use crate::sandbox;
use crate::stack::{CoreFile, CoreRequest, Inspection, Moment, describe};

#[derive(Args)]
#[command(after_help = "Example:\n  sim core failures/exec-7.json --out core && gdb ./store core")]
#[non_exhaustive]
pub struct CoreArguments {
    /// A trace of `exec`, of `crash`, or of a cluster of programs
    pub path: PathBuf,
    /// The core file to write
    #[arg(long, short, value_name = "PATH", default_value = "core")]
    pub out: PathBuf,
    /// The number of a call in the film, or of an event of a cluster [default: the failure]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub at: Option<u64>,
    /// In a cluster, the node, like n2, or `clients` [default: that of the event or the failure]
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
    /// The number of a process, as this command lists it [default: the one concerned]
    #[arg(long, value_name = "PID")]
    pub process: Option<i32>,
}

impl CoreArguments {
    /// Refuses a path that cannot be written, or that holds something else than a core file.
    pub fn check_out(&self) -> Result<(), Error> {
        check_out(&self.out)
    }

    /// Tells what the core file holds, and how to open it. `is_exact` says whether the replay had the digest of the trace.
    pub fn report(&self, core: Option<&CoreFile>, is_exact: bool) -> Result<(), Error> {
        if !is_exact {
            commands::note!("warning: this run differs from the recorded one; `sim replay` tells why");
        }
        print(&report(&self.out, core)?)
    }

    pub(super) fn run(&self) -> Result<Verdict, Error> {
        let file = Saved::read(&self.path).doing("read the trace")?;
        let usage = |error: &dyn std::fmt::Display| Error::Usage(error.to_string());
        let (Scenario { seed, job, .. }, digest) = match &*file.system() {
            Exec::NAME => Trace::<Exec>::parse(&file).map(|it| (it.scenario, it.digest)).map_err(|why| usage(&why))?,
            Crash::NAME => {
                Trace::<Crash>::parse(&file).map(|it| (it.scenario, it.digest)).map_err(|why| usage(&why))?
            }
            other => {
                let debug = program::command_for("debug", &self.path);
                return Err(usage(&format_args!("the system {other} runs no program of its own: use `{debug}`")));
            }
        };
        if self.node.is_some() {
            return Err(usage(&"--node is for the trace of a cluster: leave it out"));
        }
        self.check_out()?;
        let (inputs, request) = (job.inputs()?, request(&self.out, self.at, self.process));
        let run = job.run(seed, &inputs);
        let (core, found) = if let Some(options) = &job.crash {
            options.write_core(&job, run, request)?
        } else {
            let inspection = Inspection { core: Some(request), ..Inspection::default() };
            let outcome = sandbox::play(&Run { inspection: Some(&inspection), ..run })?;
            (outcome.sightings.core, outcome.digest)
        };
        self.report(core.as_ref(), format!("{found:016x}") == digest).map(|()| Verdict::Pass)
    }
}

pub(super) fn request(out: &Path, at: Option<u64>, process: Option<i32>) -> CoreRequest {
    CoreRequest {
        path: out.into(),
        moment: at.map_or(Moment::Failure(Duration::MAX), Moment::Call),
        host: None,
        process,
    }
}

pub(super) fn check_out(out: &Path) -> Result<(), Error> {
    let is_core = |file| {
        elf::ElfStream::<elf::endian::AnyEndian, _>::open_stream(file)
            .is_ok_and(|it| it.ehdr.e_type == elf::abi::ET_CORE)
    };
    if out.exists() && !(out.is_file() && std::fs::File::open(out).is_ok_and(is_core)) {
        return Err(Error::Usage(format!("{} exists, and is no core file: write elsewhere", out.display())));
    }
    files::check_writable(out).doing("write the core file")
}

pub(super) fn report(out: &Path, core: Option<&CoreFile>) -> Result<String, Error> {
    let Some(CoreFile { program, process, threads, sighting, others }) = core else {
        return Err(Error::Usage(
            "no core file: the run has no such moment, or no such process then. `exec --film` lists the calls, and `show` the events".into(),
        ));
    };
    let (out, time) = (program::word(out), sighting.time.as_secs_f64());
    let mut lines = vec![format!("wrote {out}: process {process} at {time:.6} s, threads: {threads}")];
    lines.extend(describe([sighting]).iter().map(|line| format!("  {line}")));
    lines.extend((!others.is_empty()).then(|| format!("--process takes another one: {}", others.join(", "))));
    lines.push(format!("open it: gdb {} {out}", program::word(program)));
    Ok(lines.join("\n") + "\n")
}
