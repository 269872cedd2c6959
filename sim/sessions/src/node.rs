//! A cluster of one node in memory, for the dialogues about what only a server does.
//!
//! The embedded database plans each statement anew, and returns each result whole. A node shares its plans between sessions,
//! runs long statements again as jobs, and passes their rows on in parts. Here a job runs to its end at once, and its parts wait
//! until the connection asks for them. So each answer is still certain.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use engine::disk::{AnyDisk, MemDisk};
use engine::node::protocol::Request;
use engine::node::{self, Config, GatewayOptions, Input, Node, Ready, Tuning};
use engine::raft::{self, Role};
use engine::sql::monitor::NodeFacts;
use engine::sql::{Output, ServerSettings};
use engine::storage::AnyStorage;
use engine::workers::Workers;
use engine_postgres::{Call, Response};

use super::dialogues::direct::Knobs;
use sim_core::host::stacks;
use sim_hardware::draw::{Dice, Draw as _};
use sim_harness::coroutines::Interleaved;

const SOUND: &str = "a node in memory has no faults";
/// No statement of a dialogue waits for another session, so none needs nearly so many ticks.
const PATIENCE_TICKS: usize = 1_000;
const TIME_MS: u64 = 1_700_000_000_000;

#[derive(Clone, Copy)]
pub enum Interruption {
    Cancel,
    Tick,
}

pub struct SingleNode {
    node: Node,
    ready: Ready,
    /// The numbers of requests and transactions, which all connections share.
    pub numbers: Arc<AtomicU64>,
    /// A job pauses before each access to the store. After so many pauses, the interruption comes in each further one.
    pub interruption: Option<(usize, Interruption)>,
    /// Decide the order in which the workers of a job take turns. Without dice, jobs get no workers.
    pub worker_turns: Option<Dice>,
    _knobs: Knobs,
}

impl SingleNode {
    /// A statement with more than `steps_at_once` becomes a job, whose parts have at most `part_rows`.
    pub fn start(
        steps_at_once: u64,
        part_rows: usize,
        result_cache_bytes: usize,
        server_settings: Option<Arc<dyn ServerSettings>>,
    ) -> Self {
        let knobs = Knobs::set([("node.result_part", 0), ("executor.batch", part_rows)]);
        let disk = AnyDisk::local(MemDisk::new());
        node::format(&disk).expect(SOUND);
        let config = Config {
            raft: raft::Options::default(),
            gateway: GatewayOptions { steps_at_once, resend_ticks: 10, tick_ms: 10, ..GatewayOptions::default() },
            flush_every: u64::MAX,
            retention: None,
            history: None,
            server_settings,
            tuning: Tuning { result_cache_bytes, ..Tuning::passive() },
            ..Config::new(1)
        };
        let mut node = Node::open(config, disk, 0, &mut |_, _| Ok(AnyStorage::in_memory())).expect(SOUND);
        node.tell_clocks(TIME_MS, 0);
        let mut host = Self {
            node,
            ready: Ready::default(),
            numbers: Arc::new(AtomicU64::new(1)),
            interruption: None,
            worker_turns: None,
            _knobs: knobs,
        };
        while host.node.raft().role() != Role::Leader {
            host.node.step(Input::Tick).expect(SOUND);
            host.run_turns(None);
        }
        host
    }

    pub fn position(&self) -> u64 {
        self.node.machine().applied()
    }

    /// Runs a call to its end. The rows that come before the response go to `parts`.
    pub fn answer(&mut self, call: Call, parts: &mut VecDeque<Output>) -> Response {
        if self.interruption.is_some() {
            crate::transcript::spoil("interrupts a statement");
        }
        let mut parts = call.takes_parts.then_some(parts);
        let body = call.request.body.clone();
        call.submit(&mut self.node).expect(SOUND);
        for _ in 0..PATIENCE_TICKS {
            if let Some(response) = self.run_turns(parts.as_deref_mut()) {
                return response;
            }
            self.node.step(Input::Tick).expect(SOUND);
        }
        panic!("{body:?} waits, although no other session may hold its locks");
    }

    pub fn leave(&mut self, request: Request) {
        self.node.step(Input::Client(request)).expect(SOUND);
        self.run_turns(None);
    }

    /// Goes on until the node has nothing to do.
    fn run_turns(&mut self, mut parts: Option<&mut VecDeque<Output>>) -> Option<Response> {
        let Self { node, ready, interruption, worker_turns, .. } = self;
        let (mut response, mut has_work) = (None, true);
        while has_work {
            has_work = node.ready(ready).expect(SOUND) || !ready.jobs.is_empty() || node.wants_facts();
            for reply in ready.replies.drain(..) {
                assert!(response.replace(Response::collect(node, reply)).is_none(), "a call has one reply");
            }
            for job in ready.jobs.drain(..) {
                let (client, replica) = (job.client(), node.replica());
                let shared = RefCell::new((&mut *node, &mut *interruption));
                let pause = || match &mut *shared.borrow_mut() {
                    (node, Some((0, Interruption::Cancel))) => node.cancel(client),
                    (node, Some((0, Interruption::Tick))) => node.step(Input::Tick).expect(SOUND),
                    (_, Some((pauses, _))) => *pauses -= 1,
                    (_, None) => {}
                };
                let workers = worker_turns.as_mut().map(|turns| Interleaved {
                    dice: Dice::of([turns.draw(), 0, 0, 0]).into(),
                    stack_bytes: stacks::ANY_STATEMENT,
                    pause: &pause,
                });
                let workers = workers.as_ref().map(|workers| workers as &dyn Workers<_>);
                let done = match &mut parts {
                    None => job.run_on(workers, &replica, None, &pause, None),
                    Some(parts) => {
                        let mut take = |part| {
                            parts.push_back(part);
                            ControlFlow::Continue(())
                        };
                        job.run_on(workers, &replica, None, &pause, Some(&mut take))
                    }
                };
                node.step(Input::Done(Box::new(done))).expect(SOUND);
            }
            if node.wants_facts() {
                node.tell_facts(&NodeFacts::default()).expect(SOUND);
            }
        }
        response
    }
}
