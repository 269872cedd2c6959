//! A replicated register after Attiya, Bar-Noy and Dolev (1995), with one mistake for the simulator to find.
//!
//! The node that gets a request asks a majority for their versions. For a write, it then stores a newer version on a
//! majority. Any two majorities share a node, so each request sees all writes that have ended before it.

use std::collections::{BTreeMap, BTreeSet};

use sim_kit::nodes::{self, Host, Node, NodeId, RequestId};
use sim_kit::workloads::register::{Register, Request, Response};
use sim_kit::{File, Result};

/// A counter, and the value. The greater version is the newer one.
type Version = (i64, i64);

#[derive(Clone, Copy, Debug)]
enum Message {
    Query(RequestId),
    Has(RequestId, Version),
    Store(RequestId, Version),
    Stored(RequestId),
}

struct Replica {
    file: File,
    version: Version,
    querying: BTreeMap<RequestId, (Request, BTreeMap<NodeId, Version>)>,
    storing: BTreeMap<RequestId, (Response, BTreeSet<NodeId>)>,
}

impl Replica {
    /// Stores a version on a majority, and answers the request after that.
    fn store(&mut self, host: &mut Host<Self>, id: RequestId, version: Version, response: Response) {
        self.storing.insert(id, (response, BTreeSet::new()));
        for node in host.nodes() {
            host.send(node, Message::Store(id, version));
        }
    }
}

impl Node for Replica {
    type Message = Message;
    type Workload = Register;
    const WORKLOAD: Register = Register;

    fn start(host: &mut Host<Self>) -> Result<Self> {
        let file = host.disk().open("register")?;
        let mut bytes = [[0; 8]; 2];
        file.set_len(16)?;
        file.read_exact_at(bytes.as_flattened_mut(), 0)?;
        // The last process may have ended between a write and its sync.
        file.sync()?;
        host.disk().sync_dir("")?;
        let version = bytes.map(i64::from_le_bytes).into();
        Ok(Self { file, version, querying: BTreeMap::new(), storing: BTreeMap::new() })
    }

    fn request(&mut self, host: &mut Host<Self>, id: RequestId, request: Request) -> Result {
        self.querying.insert(id, (request, BTreeMap::new()));
        for node in host.nodes() {
            host.send(node, Message::Query(id));
        }
        Ok(())
    }

    fn receive(&mut self, host: &mut Host<Self>, from: NodeId, message: Message) -> Result {
        let majority = host.nodes().len() / 2 + 1;
        match message {
            Message::Query(id) => host.send(from, Message::Has(id, self.version)),
            Message::Has(id, version) => {
                let Some((request, versions)) = self.querying.get_mut(&id) else { return Ok(()) };
                versions.insert(from, version);
                if versions.len() == majority {
                    let (counter, value) = versions.values().copied().fold(version, Ord::max);
                    match *request {
                        Request::Write(new) => self.store(host, id, (counter + 1, new), Response::Written),
                        Request::Read => host.reply(id, Response::Value(value)),
                    }
                    self.querying.remove(&id);
                }
            }
            Message::Store(id, version) => {
                if version > self.version {
                    // A write within one sector cannot be torn.
                    self.file.write_all_at([version.0, version.1].map(i64::to_le_bytes).as_flattened(), 0)?;
                    self.file.sync()?;
                    self.version = version;
                }
                host.send(from, Message::Stored(id));
            }
            Message::Stored(id) => {
                let Some((response, nodes)) = self.storing.get_mut(&id) else { return Ok(()) };
                nodes.insert(from);
                if nodes.len() == majority {
                    host.reply(id, *response);
                    self.storing.remove(&id);
                }
            }
        }
        Ok(())
    }
}

fn main() -> std::process::ExitCode {
    nodes::main::<Replica>()
}

#[test]
#[should_panic(expected = "not-linearizable")]
fn the_register_is_linearizable() {
    nodes::test::<Replica>(0..100);
}
