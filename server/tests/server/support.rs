//! A server on a free port of this machine, with a directory of its own.

use std::net::SocketAddr;
use std::thread::{self, JoinHandle};

use server::{Error, Options, Server, Settings, SharedSettings};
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
        Self::opened_by(|options| Server::open(options).unwrap())
    }

    pub fn with_settings(change: impl FnOnce(&mut Settings)) -> Self {
        Self::opened_by(|Options { data, listen }| {
            let mut settings = Settings::default();
            (settings.data, settings.listen) = (data, listen);
            change(&mut settings);
            Server::start(SharedSettings::new(settings)).unwrap()
        })
    }

    fn opened_by(open: impl FnOnce(Options) -> Server) -> Self {
        let data = tempfile::tempdir().unwrap();
        let listen = "127.0.0.1:0".parse().unwrap();
        let server = open(Options { data: data.path().into(), listen });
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
