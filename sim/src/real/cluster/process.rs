//! Child processes that never outlive the run, and ports that stay theirs while they are down.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{self, AddressFamily, SocketType, sockopt};

use sim_core::host::WallClock;

/// A process group whose leader is a shell. The shell kills the group when its input ends, which happens however this process
/// ends. The group also keeps Ctrl-C from the nodes, so that an interrupted run still gets its final read.
pub(super) struct Group(Child);

impl Group {
    pub fn new() -> io::Result<Self> {
        // A group that loses its parent while a member is paused gets SIGHUP.
        let script = "trap '' HUP; read -r line; kill -s KILL 0";
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        shell.process_group(0).spawn().map(Self)
    }

    pub fn spawn(&self, command: &mut Command) -> io::Result<Process> {
        command.stdin(Stdio::null()).process_group(self.0.id().cast_signed()).spawn().map(Process)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // This closes the input first.
        _ = self.0.wait();
    }
}

/// It is killed when it is dropped.
pub(super) struct Process(pub Child);

impl Process {
    pub fn signal(&self, signal: rustix::process::Signal) -> io::Result<()> {
        Ok(rustix::process::kill_process(rustix::process::Pid::from_child(&self.0), signal)?)
    }

    /// `None` if the process still runs after that time.
    pub fn wait(&mut self, limit: Duration) -> io::Result<Option<ExitStatus>> {
        let clock = WallClock::start();
        loop {
            let status = self.0.try_wait()?;
            if status.is_some() || clock.elapsed() >= limit {
                return Ok(status);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both do nothing to a process that was waited for.
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// A free port on loopback. Linux lets a node listen there beside a socket that is only bound, and gives the port to nobody who
/// asks for a free one. On other systems it is only likely to stay free.
pub(super) struct Port {
    pub address: SocketAddr,
    _reservation: Option<OwnedFd>,
}

impl Port {
    pub fn reserve() -> io::Result<Self> {
        let socket = net::socket(AddressFamily::INET, SocketType::STREAM, None)?;
        fcntl_setfd(&socket, FdFlags::CLOEXEC)?;
        net::bind(&socket, &SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
        sockopt::set_socket_reuseaddr(&socket, true)?;
        let address = net::getsockname(&socket)?.try_into()?;
        Ok(Self { address, _reservation: cfg!(target_os = "linux").then_some(socket) })
    }
}
