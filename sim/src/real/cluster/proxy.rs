//! The network between the nodes: a TCP proxy before each one.
//!
//! A node advertises the address of its proxy, and a node that dials begins with its id. So the proxy knows both ends of each
//! connection, and can cut it in either direction. Each direction has a thread.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Weak};
use std::thread::Builder;
use std::time::Duration;

use rustix::net::sockopt::set_socket_linger;

use crate::real::UNPOISONED;
use sim_core::host::stacks::SHALLOW;

/// The length of what a peer sends first: `ORRERY1\n`, and its id.
const GREETING: usize = 9;

/// What happens to the bytes on a link that is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::real) enum Cut {
    /// Nothing arrives, and neither end is told. As with TCP, what was sent arrives after the healing.
    BlackHole,
    /// Its connections are reset, and so are new ones.
    Reset,
}

/// It knows nodes by the numbers that the cluster has given them.
#[derive(Default)]
pub(super) struct Network {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The number of each node, by its id.
    numbers: BTreeMap<u8, usize>,
    /// From one node to another.
    cuts: BTreeMap<(usize, usize), Cut>,
    pipes: Vec<Weak<Pipe>>,
}

/// A connection through a proxy.
struct Pipe {
    /// The id of the node that has dialled. An operator and a new node have none that the network knows.
    dialler: u8,
    /// The number of the node that it has dialled.
    listener: usize,
    /// To these two.
    ends: [TcpStream; 2],
    is_reset: AtomicBool,
}

/// It listens until it is dropped.
pub(super) struct Proxy {
    pub address: SocketAddr,
    is_closed: Arc<AtomicBool>,
}

impl Network {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(UNPOISONED)
    }

    /// Opens the proxy of a node that listens at `target`.
    pub fn proxy(self: &Arc<Self>, number: usize, target: SocketAddr) -> io::Result<Proxy> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy = Proxy { address: listener.local_addr()?, is_closed: Arc::default() };
        let (network, is_closed) = (Arc::clone(self), Arc::clone(&proxy.is_closed));
        spawn(move || {
            for stream in listener.incoming().take_while(|_| !is_closed.load(Ordering::Relaxed)).flatten() {
                let network = Arc::clone(&network);
                // After any failure the connection ends, and its dialler tries again.
                _ = spawn(move || _ = network.connect(stream, number, target));
            }
        })?;
        Ok(proxy)
    }

    pub fn introduce(&self, number: usize, id: u8) {
        self.lock().numbers.insert(id, number);
    }

    pub fn cut(&self, cut: Cut, links: &BTreeSet<(usize, usize)>) {
        let mut state = self.lock();
        state.cuts.extend(links.iter().map(|&link| (link, cut)));
        state.reset_pipes();
        self.changed.notify_all();
    }

    pub fn heal(&self) {
        self.lock().cuts.clear();
        self.changed.notify_all();
    }

    fn connect(self: Arc<Self>, mut dialler: TcpStream, listener: usize, target: SocketAddr) -> io::Result<()> {
        let mut greeting = [0; GREETING];
        dialler.read_exact(&mut greeting)?;
        let ends = [dialler, TcpStream::connect(target)?];
        ends.iter().try_for_each(|end| end.set_nodelay(true))?;
        let pipe = Arc::new(Pipe { dialler: greeting[GREETING - 1], listener, ends, is_reset: AtomicBool::new(false) });
        let mut state = self.lock();
        state.pipes.push(Arc::downgrade(&pipe));
        state.reset_pipes();
        drop(state);
        let (network, backward) = (Arc::clone(&self), Arc::clone(&pipe));
        spawn(move || network.pump(&backward, 1, &[]))?;
        self.pump(&pipe, 0, &greeting);
        Ok(())
    }

    /// Moves `first`, and then all bytes that come from one end, to the other end.
    fn pump(&self, pipe: &Pipe, from: usize, first: &[u8]) {
        let (mut source, mut sink) = (&pipe.ends[from], &pipe.ends[1 - from]);
        let mut buffer = vec![0; 64 << 10];
        buffer[..first.len()].copy_from_slice(first);
        let mut read = if first.is_empty() { source.read(&mut buffer) } else { Ok(first.len()) };
        loop {
            // A black hole also hides that a connection has ended.
            let is_held = |state: &mut State| state.cut(pipe, from) == Some(Cut::BlackHole) && !pipe.is_reset();
            drop(self.changed.wait_while(self.lock(), is_held).expect(UNPOISONED));
            match read {
                _ if pipe.is_reset() => return,
                Ok(0) => return drop(sink.shutdown(Shutdown::Write)),
                Ok(length) if sink.write_all(&buffer[..length]).is_ok() => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                _ => return pipe.reset(),
            }
            read = source.read(&mut buffer);
        }
    }
}

impl State {
    /// The cut of the bytes that come from one end of a pipe.
    fn cut(&self, pipe: &Pipe, from: usize) -> Option<Cut> {
        let nodes = [*self.numbers.get(&pipe.dialler)?, pipe.listener];
        self.cuts.get(&(nodes[from], nodes[1 - from])).copied()
    }

    fn reset_pipes(&mut self) {
        self.pipes.retain(|pipe| pipe.strong_count() > 0);
        for pipe in self.pipes.iter().filter_map(Weak::upgrade) {
            if (0..2).any(|from| self.cut(&pipe, from) == Some(Cut::Reset)) {
                pipe.reset();
            }
        }
    }
}

impl Pipe {
    fn is_reset(&self) -> bool {
        self.is_reset.load(Ordering::SeqCst)
    }

    /// Wakes both threads. When they have dropped the pipe, both nodes get an RST.
    fn reset(&self) {
        self.is_reset.store(true, Ordering::SeqCst);
        for end in &self.ends {
            // These fail only if the connection has ended already.
            _ = set_socket_linger(end, Some(Duration::ZERO));
            _ = end.shutdown(Shutdown::Read);
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::Relaxed);
        // This wakes the thread that accepts.
        _ = TcpStream::connect(self.address);
    }
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    Builder::new().name("proxy".into()).stack_size(SHALLOW).spawn(work).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Dials as the node with an id, and returns both ends of the connection.
    fn dial(proxy: &Proxy, listener: &TcpListener, id: u8) -> (TcpStream, TcpStream) {
        let mut near = TcpStream::connect(proxy.address).unwrap();
        near.write_all(&[b"ORRERY1\n".as_slice(), &[id]].concat()).unwrap();
        let (mut far, mut greeting) = (listener.accept().unwrap().0, [0; GREETING]);
        far.read_exact(&mut greeting).unwrap();
        assert_eq!(greeting[GREETING - 1], id);
        (near, far)
    }

    fn pass(mut from: &TcpStream, mut to: &TcpStream) {
        from.write_all(b"x").unwrap();
        to.read_exact(&mut [0]).unwrap();
    }

    #[test]
    fn a_cut_holds_or_resets_only_its_own_link() {
        let (network, listener) = (Arc::new(Network::default()), TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap());
        let proxy = network.proxy(1, listener.local_addr().unwrap()).unwrap();
        network.introduce(2, 7);
        let (mut near, mut far) = dial(&proxy, &listener, 7);
        let other = dial(&proxy, &listener, 0);

        network.cut(Cut::BlackHole, &[(2, 1)].into());
        near.write_all(b"held").unwrap();
        pass(&far, &near);
        pass(&other.0, &other.1);
        far.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        assert_eq!(far.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        far.set_read_timeout(None).unwrap();
        network.heal();
        let mut late = [0; 4];
        far.read_exact(&mut late).unwrap();
        assert_eq!(late, *b"held");

        network.cut(Cut::Reset, &[(1, 2)].into());
        for end in [&mut near, &mut far] {
            assert_eq!(end.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        }
        pass(&other.0, &other.1);
    }
}
