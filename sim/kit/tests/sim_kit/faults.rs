//! Tests that the faults of the network and of time reach the nodes, and only if they are asked for.

use std::time::Duration;

use sim_kit::Result;
use sim_kit::nodes::{Fault, Host, Node, NodeId, RequestId, first_failure, test};
use sim_kit::workloads::register::{Register, Request, Response};

const CASES: [&[Fault]; 5] = [&[], &[Fault::Partitions], &[Fault::Messages], &[Fault::Pauses], &[Fault::Clocks]];

/// One of two nodes that send each other numbered heartbeats, and fail at any irregularity. Node 1 has the register.
#[derive(Default)]
struct Watcher<const CASE: usize> {
    value: i64,
    sent: u64,
    received: u64,
    last_tick: Option<Duration>,
}

impl<const CASE: usize> Node for Watcher<CASE> {
    type Message = u64;
    type Workload = Register;
    const WORKLOAD: Register = Register;
    const SIZES: &'static [u8] = &[2];
    const FAULTS: &'static [Fault] = CASES[CASE];

    fn start(_: &mut Host<Self>) -> Result<Self> {
        Ok(Self::default())
    }

    fn request(&mut self, host: &mut Host<Self>, id: RequestId, request: Request) -> Result {
        match request {
            _ if host.id() != 1 => host.refuse(id),
            Request::Read => host.reply(id, Response::Value(self.value)),
            Request::Write(value) => {
                self.value = value;
                host.reply(id, Response::Written);
            }
        }
        Ok(())
    }

    fn receive(&mut self, _: &mut Host<Self>, _: NodeId, number: u64) -> Result {
        self.received += 1;
        if number == self.received { Ok(()) } else { Err("an unexpected heartbeat".into()) }
    }

    fn tick(&mut self, host: &mut Host<Self>) -> Result {
        self.sent += 1;
        host.send(3 - host.id(), self.sent);
        match self.last_tick.replace(host.now()) {
            Some(last) if host.now().abs_diff(last) > Duration::from_millis(11) => Err("a gap in time".into()),
            _ => Ok(()),
        }
    }
}

#[track_caller]
fn assert_noticed<const CASE: usize>(symptom: &str) {
    let report = first_failure::<Watcher<CASE>>(0..10).expect("no fault was noticed").to_string();
    assert!(report.contains(symptom), "{report}");
}

#[test]
fn nodes_notice_each_fault_and_nothing_without_one() {
    test::<Watcher<0>>(0..5);
    assert_noticed::<1>("an unexpected heartbeat");
    assert_noticed::<2>("an unexpected heartbeat");
    assert_noticed::<3>("a gap in time");
    assert_noticed::<4>("a gap in time");
}
