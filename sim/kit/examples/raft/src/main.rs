//! A key-value store on the crate `raft`. Every request goes through the replicated log, also a read. A node that starts
//! builds its map again from the whole log.

mod log;

use std::collections::{BTreeMap, BTreeSet};

use protobuf::Message as _;
use raft::prelude::{Config, Entry, HardState, Message, RawNode};
use raft::storage::MemStorage;
use sim_kit::Result;
use sim_kit::nodes::{self, Host, Node, NodeId, RequestId};
use sim_kit::workloads::key_value::{KeyValue, Request, Response};

use log::Log;

/// A hard state and new entries, which become durable together.
type Record = (Vec<u8>, Vec<Vec<u8>>);

struct Server {
    raft: RawNode<MemStorage>,
    log: Log,
    pairs: BTreeMap<u64, i64>,
    /// The network can duplicate a proposal on its way to the leader, so the log can hold a request twice.
    applied: BTreeSet<RequestId>,
}

impl Node for Server {
    type Message = Message;
    type Workload = KeyValue;
    const WORKLOAD: KeyValue = KeyValue;

    fn start(host: &mut Host<Self>) -> Result<Self> {
        let storage = MemStorage::new_with_conf_state((host.nodes().map(u64::from), []));
        let (log, records) = Log::open(&host.disk())?;
        for record in records {
            let (state, entries): Record = postcard::from_bytes(&record)?;
            storage.wl().set_hardstate(HardState::parse_from_bytes(&state)?);
            for entry in entries {
                storage.wl().append(&[Entry::parse_from_bytes(&entry)?])?;
            }
        }
        // The crate draws timeouts from a generator that no seed decides. A range of one value leaves it no choice.
        let timeout = 10 + usize::try_from(host.random(10))?;
        let config = Config {
            id: host.id().into(),
            heartbeat_tick: 3,
            election_tick: 10,
            min_election_tick: timeout,
            max_election_tick: timeout + 1,
            pre_vote: true,
            check_quorum: true,
            max_size_per_msg: 256,
            ..Config::default()
        };
        let raft = RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!()))?;
        Ok(Self { raft, log, pairs: BTreeMap::new(), applied: BTreeSet::new() })
    }

    fn request(&mut self, host: &mut Host<Self>, id: RequestId, request: Request) -> Result {
        match self.raft.propose(Vec::new(), postcard::to_stdvec(&(id, request))?) {
            Err(raft::Error::ProposalDropped) => host.refuse(id),
            result => result?,
        }
        self.advance(host)
    }

    fn receive(&mut self, host: &mut Host<Self>, _: NodeId, message: Message) -> Result {
        match self.raft.step(message) {
            Ok(()) | Err(raft::Error::ProposalDropped) => self.advance(host),
            Err(error) => Err(error.into()),
        }
    }

    fn tick(&mut self, host: &mut Host<Self>) -> Result {
        self.raft.tick();
        self.advance(host)
    }
}

impl Server {
    /// Does what Raft asks for. Votes and acknowledgements leave only after the sync.
    fn advance(&mut self, host: &mut Host<Self>) -> Result {
        while self.raft.has_ready() {
            let mut ready = self.raft.ready();
            if let Some(state) = ready.ss() {
                host.note(format!("{:?} in term {}", state.raft_state, self.raft.raft.term));
            }
            send(host, ready.take_messages())?;
            self.apply(host, &ready.take_committed_entries())?;
            if ready.must_sync() {
                self.persist(ready.entries())?;
            }
            send(host, ready.take_persisted_messages())?;
            let mut rest = self.raft.advance(ready);
            send(host, rest.take_messages())?;
            self.apply(host, &rest.take_committed_entries())?;
            self.raft.advance_apply();
        }
        Ok(())
    }

    fn persist(&mut self, entries: &[Entry]) -> Result {
        let encoded: protobuf::ProtobufResult<_> = entries.iter().map(Entry::write_to_bytes).collect();
        let record: Record = (self.raft.raft.hard_state().write_to_bytes()?, encoded?);
        self.log.append(&postcard::to_stdvec(&record)?)?;
        Ok(self.raft.store().wl().append(entries)?)
    }

    fn apply(&mut self, host: &mut Host<Self>, entries: &[Entry]) -> Result {
        // A new leader appends an empty entry.
        for entry in entries.iter().filter(|entry| !entry.data.is_empty()) {
            let (id, request) = postcard::from_bytes(&entry.data)?;
            let is_new = self.applied.insert(id);
            if is_new {
                host.reply(id, self.execute(request));
            }
        }
        Ok(())
    }

    fn execute(&mut self, request: Request) -> Response {
        match request {
            Request::Get { key } => return Response::Value(self.pairs.get(&key).copied()),
            Request::Scan { from, to } => {
                return Response::Pairs(self.pairs.range(from..to).map(|(key, value)| (*key, *value)).collect());
            }
            Request::Put { key, value } => self.pairs.insert(key, value),
            Request::Delete { key } => self.pairs.remove(&key),
        };
        Response::Written
    }
}

fn send(host: &mut Host<Server>, messages: Vec<Message>) -> Result {
    for message in messages {
        host.send(message.to.try_into()?, message);
    }
    Ok(())
}

fn main() -> std::process::ExitCode {
    nodes::main::<Server>()
}

#[test]
fn the_store_is_linearizable() {
    nodes::test::<Server>(0..20);
}
