//! A server on a free port of this machine, with a directory of its own.

use std::net::SocketAddr;
use std::thread::{self, JoinHandle};

use server::{Error, Options, Server};
use tempfile::TempDir;
use tokio::sync::oneshot;

pub struct Running {
    pub address: SocketAddr,
    end: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<Result<(), Error>>>,
    _data: TempDir,
}

impl Running {
    pub fn start() -> Self {
        let data = tempfile::tempdir().unwrap();
        let listen = "127.0.0.1:0".parse().unwrap();
        let server = Server::open(Options { data: data.path().into(), listen }).unwrap();
        let address = server.address();
        let (end, ended) = oneshot::channel();
        let run = move || server.run(async { drop(ended.await) });
        let thread = thread::Builder::new().stack_size(server::STACK).spawn(run).unwrap();
        Self { address, end: Some(end), thread: Some(thread), _data: data }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.end.take());
        let result = self.thread.take().unwrap().join();
        if !thread::panicking() {
            result.unwrap().unwrap();
        }
    }
}
