//! Nodes that serve each workload from a log of requests on their own disk. That is right for a single node.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use sim_kit::nodes::{Fault, Host, Node, NodeId, RequestId, first_failure, test};
use sim_kit::workloads::Workload;
use sim_kit::workloads::key_value::{self, KeyValue};
use sim_kit::workloads::register::{self, Register};
use sim_kit::workloads::transactions::{self, Level, Step, Transactions};
use sim_kit::{File, Result};

use crate::assert_found;

const RIGHT: u8 = 0;
const REPLIES_BEFORE_SYNC: u8 = 1;
const NOT_REPLICATED: u8 = 2;
const REFUSES_AFTER_WRITING: u8 = 3;
const SCANS_TOO_FAR: u8 = 4;
const OMITS_EMPTY_LISTS: u8 = 5;
const SILENT_AFTER_RESTART: u8 = 6;
const FAILS_AFTER_RESTART: u8 = 7;
const NOT_DETERMINISTIC: u8 = 8;
const SENDS_TO_NOBODY: u8 = 9;
const ECHOES_TWICE: u8 = 10;

/// Each request has a sector of the log, so none is torn.
const SECTOR: usize = 512;

type Lists = BTreeMap<u64, Vec<i64>>;

trait Served: Workload {
    const VALUE: Self;

    fn execute(lists: &mut Lists, request: &Self::Request, kind: u8) -> Self::Response;
}

impl Served for Register {
    const VALUE: Self = Self;

    fn execute(lists: &mut Lists, request: &register::Request, _: u8) -> register::Response {
        if let register::Request::Write(value) = *request {
            lists.insert(0, vec![value]);
            return register::Response::Written;
        }
        register::Response::Value(lists.get(&0).map_or(0, |list| list[0]))
    }
}

impl Served for KeyValue {
    const VALUE: Self = Self;

    fn execute(lists: &mut Lists, request: &key_value::Request, kind: u8) -> key_value::Response {
        use key_value::{Request, Response};
        match *request {
            Request::Get { key } => return Response::Value(lists.get(&key).map(|list| list[0])),
            Request::Scan { from, to } => {
                let to = to + u64::from(kind == SCANS_TOO_FAR);
                return Response::Pairs(lists.range(from..to).map(|(key, list)| (*key, list[0])).collect());
            }
            Request::Put { key, value } => lists.insert(key, vec![value]),
            Request::Delete { key } => lists.remove(&key),
        };
        Response::Written
    }
}

impl Served for Transactions {
    const VALUE: Self = Self(Level::StrictSerializable);

    fn execute(lists: &mut Lists, request: &transactions::Request, kind: u8) -> transactions::Response {
        let mut read = Vec::new();
        for step in request {
            match *step {
                Step::Read { key } => read.push(lists.entry(key).or_default().clone()),
                Step::Append { key, element } => lists.entry(key).or_default().push(element),
            }
        }
        read.retain(|list| kind != OMITS_EMPTY_LISTS || !list.is_empty());
        read
    }
}

struct Server<W, const KIND: u8> {
    workload: W,
    log: File,
    lists: Lists,
    has_restarted: bool,
}

impl<W: Served, const KIND: u8> Node for Server<W, KIND> {
    type Message = ();
    type Workload = W;
    const WORKLOAD: W = W::VALUE;
    const SIZES: &'static [u8] = if KIND == NOT_REPLICATED { &[2] } else { &[1] };

    fn start(host: &mut Host<Self>) -> Result<Self> {
        let has_restarted = host.disk().exists("log")?;
        let log = host.disk().open("log")?;
        let mut lists = Lists::new();
        let mut bytes = vec![0; log.size()? as usize];
        log.read_exact_at(&mut bytes, 0)?;
        for sector in bytes.chunks(SECTOR) {
            if let Some(request) = postcard::from_bytes::<Option<W::Request>>(sector)? {
                W::execute(&mut lists, &request, KIND);
            }
        }
        log.sync()?;
        host.disk().sync_dir("")?;
        Ok(Self { workload: W::VALUE, log, lists, has_restarted })
    }

    fn request(&mut self, host: &mut Host<Self>, id: RequestId, request: W::Request) -> Result {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let response = W::execute(&mut self.lists, &request, KIND);
        match KIND {
            REPLIES_BEFORE_SYNC => host.reply(id, response.clone()),
            REFUSES_AFTER_WRITING if id % 5 == 4 => host.refuse(id),
            SILENT_AFTER_RESTART if self.has_restarted => return Ok(()),
            FAILS_AFTER_RESTART if self.has_restarted => return Err("a mistake".into()),
            NOT_DETERMINISTIC if CALLS.fetch_add(1, Ordering::Relaxed) == 0 => host.refuse(id),
            SENDS_TO_NOBODY => host.send(0, ()),
            ECHOES_TWICE => host.send(1, ()),
            _ => {}
        }
        if self.workload.is_write(&request) {
            let mut sector = [0; SECTOR];
            postcard::to_slice(&Some(request), &mut sector)?;
            self.log.write_all_at(&sector, self.log.size()?)?;
            self.log.sync()?;
        }
        host.reply(id, response);
        Ok(())
    }

    fn receive(&mut self, host: &mut Host<Self>, from: NodeId, (): ()) -> Result {
        host.send(from, ());
        host.send(from, ());
        Ok(())
    }
}

fn prove_judge<W: Served>(signature: &str) {
    test::<Server<W, RIGHT>>(0..20);
    assert_found(first_failure::<Server<W, REPLIES_BEFORE_SYNC>>(0..100), signature);
    assert_found(first_failure::<Server<W, NOT_REPLICATED>>(0..5), signature);
    assert_found(first_failure::<Server<W, REFUSES_AFTER_WRITING>>(0..5), signature);
}

#[test]
fn a_register_is_judged() {
    prove_judge::<Register>("safety/linearizability");
}

#[test]
fn pairs_and_scans_are_judged() {
    prove_judge::<KeyValue>("safety/linearizability");
    assert_found(first_failure::<Server<KeyValue, SCANS_TOO_FAR>>(0..5), "safety/linearizability");
}

#[test]
fn transactions_are_judged() {
    prove_judge::<Transactions>("safety/transactions");
    assert_found(first_failure::<Server<Transactions, OMITS_EMPTY_LISTS>>(0..1), "safety/transactions/malformed");
}

#[test]
fn failures_without_a_wrong_answer_have_verdicts() {
    assert_found(first_failure::<Server<Register, SILENT_AFTER_RESTART>>(0..10), "liveness/progress/no-recovery");
    assert_found(first_failure::<Server<Register, FAILS_AFTER_RESTART>>(0..10), "safety/errors/no-cause");
    assert_found(first_failure::<Server<Register, NOT_DETERMINISTIC>>(0..1), "determinism");
    assert_found(first_failure::<Server<Register, SENDS_TO_NOBODY>>(0..1), "panic/node");
    assert_found(first_failure::<Server<Register, ECHOES_TWICE>>(0..1), "liveness/progress/message-storm");
}

/// Answers the first request, and then none until the workload is over.
struct Sleeper(Lists);

impl Node for Sleeper {
    type Message = ();
    type Workload = Register;
    const WORKLOAD: Register = Register;
    const SIZES: &'static [u8] = &[1];
    const FAULTS: &'static [Fault] = &[];

    fn start(_: &mut Host<Self>) -> Result<Self> {
        Ok(Self(Lists::new()))
    }

    fn request(&mut self, host: &mut Host<Self>, id: RequestId, request: register::Request) -> Result {
        if !(1..200).contains(&id) {
            host.reply(id, Register::execute(&mut self.0, &request, RIGHT));
        }
        Ok(())
    }

    fn receive(&mut self, _: &mut Host<Self>, _: NodeId, (): ()) -> Result {
        Ok(())
    }
}

#[test]
fn a_run_whose_workload_gets_no_answer_is_vacuous() {
    assert_found(first_failure::<Sleeper>(0..1), "vacuous/vacuity/no-operations");
}
