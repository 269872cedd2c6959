//! The limits of the nodes' machines, and the faults that reach them: full disks, and floods of idle connections.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::{Cluster, Halt, State, names};

/// Long enough for a second try of the kernel, after a port's queue was full for a moment.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);

#[derive(Args, Clone, Copy)]
pub(in crate::real) struct Limits {
    /// Give each node a disk of this many MiB, in memory. That allows the fault full-disk
    #[arg(long, value_name = "MIB", conflicts_with = "url", value_parser = clap::value_parser!(u32).range(16..=1_024))]
    pub disk_size: Option<u32>,
    /// Let each node open only this many files, as `ulimit -n` does. That allows the fault flood
    #[arg(long, value_name = "N", conflicts_with = "url", value_parser = clap::value_parser!(u32).range(128..=1_024))]
    pub open_files: Option<u32>,
}

impl Limits {
    /// A command that becomes this program, with the limit of open files.
    pub(super) fn command(self, program: &Path) -> Command {
        let Some(files) = self.open_files else { return Command::new(program) };
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"ulimit -n "$0" && exec "$@""#, &files.to_string()]).arg(program);
        shell
    }
}

#[derive(Clone, Copy, Debug)]
pub(in crate::real) enum PortKind {
    Client,
    Peer,
}

impl Cluster {
    /// Leaves at most `room` bytes on each of their disks, until the healing.
    pub fn fill_disks(&mut self, numbers: &[usize], room: u64) -> Result<(), Halt> {
        self.act(&format!("leave {room} bytes on the disks of {}", names(numbers)))?;
        for number in numbers {
            self.nodes[number].disk.as_ref().expect("the fault needs small disks").fill(room)?;
        }
        Ok(())
    }

    /// Opens as many connections to each node as it may have files. They send nothing, and stay until the healing.
    pub fn flood(&mut self, numbers: &[usize], kind: PortKind) -> Result<(), Halt> {
        self.act(&format!("flood the {kind:?} ports of {}", names(numbers)).to_lowercase())?;
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        // If this fails, the present limit may still be enough.
        _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
        for number in numbers {
            let address = match kind {
                PortKind::Client => self.nodes[number].sql.address,
                PortKind::Peer => self.nodes[number].peer.address,
            };
            for _ in 0..self.limits.open_files.expect("the fault needs a limit") {
                let connected = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
                match connected.as_ref().map_err(std::io::Error::kind) {
                    Err(ErrorKind::ConnectionReset) => {}
                    // The node takes no more. Whether it has survived shows after the healing.
                    Err(ErrorKind::TimedOut | ErrorKind::ConnectionRefused) => break,
                    _ => self.idle.push(connected.context("cannot open the connections of a flood")?),
                }
            }
        }
        Ok(())
    }

    pub(super) fn end_shortages(&mut self) -> Result<(), Halt> {
        self.idle.clear();
        for disk in self.nodes.values().filter_map(|node| node.disk.as_ref()) {
            disk.free()?;
        }
        Ok(())
    }

    /// Ends the nodes, and copies their small disks into the folder of the run.
    pub fn save_disks(mut self) -> anyhow::Result<()> {
        for node in self.nodes.values_mut() {
            node.state = State::Down;
        }
        self.nodes.values_mut().filter_map(|node| node.disk.take()).try_for_each(super::SmallDisk::save)
    }
}
