//! Injects the faults of a [directed test](sim_core::directed), and the crash of a [branch](super::branch).
//!
//! Until such a fault, a run must equal the one without it. So nothing here sets a timer: each turn of a server asks whether a fault is due.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use madsim::time::sleep;
use sim_core::directed::{Action, Strike};
use sim_core::event::What;
use sim_harness::standing::Standing;
use tokio::sync::mpsc::{self, UnboundedSender};

use super::machines::{Machine, World};
use super::record::{Record, now_ns};
use super::{Fault, Step};

/// A fault with its machine. That of a branch has no strike.
pub(super) type Order = (Step, Rc<Machine>, Option<Strike>);

/// Has a receiver only while faults may happen.
#[derive(Default)]
pub(super) struct Orders(RefCell<Option<UnboundedSender<Order>>>);

thread_local! {
    /// That of this thread's run, if one of its faults waits for a probe. The tasks of a server must be `Send`, and cannot hold it.
    static DIRECTED: RefCell<Option<Rc<Record>>> = const { RefCell::new(None) };
}

/// To be called when a task of a server has worked, because probes are counted for all machines together.
pub(super) fn note_work(machine: u8) {
    DIRECTED.with_borrow(|record| record.iter().for_each(|record| record.director.note_work(Some(machine), now_ns())));
}

impl Orders {
    /// Returns whether the fault will strike.
    pub fn send(&self, order: Order) -> bool {
        self.0.borrow().as_ref().is_some_and(|sender| sender.send(order).is_ok())
    }
}

impl World {
    /// To be called at the end of a turn. Returns whether a fault is about to strike.
    pub(super) fn direct(&self, machine: &Machine) -> bool {
        let (director, mut is_due) = (&self.record.director, false);
        director.note_work(Some(machine.number).filter(|_| !machine.is_guest), now_ns());
        let find = |target| {
            let running = self.members().into_iter().filter(|member| member.is_running());
            Standing::find(target, running.map(|member| (member.number, member.standing.get())))
        };
        while let Some(strike) = director.take_due(now_ns(), &find) {
            let target = self.members().into_iter().find(|member| member.number == strike.node);
            let step = Step::placed(fault_of(strike.action), (strike.for_us.div_ceil(1_000)) as u16);
            if target.is_some_and(|target| self.orders.send((step, target, Some(strike)))) {
                is_due = true;
            } else {
                director.hold_back(strike, "its node was no member of the cluster");
            }
        }
        is_due
    }
}

fn fault_of(action: Action) -> Fault {
    match action {
        Action::Crash => Fault::Kill,
        Action::PowerOff => Fault::PowerLoss,
        Action::ShutDown => Fault::Stop,
        Action::Pause => Fault::Pause,
        Action::Isolate => Fault::Partition,
        Action::HandOver => Fault::Transfer,
        Action::StallDisk => Fault::DiskStall,
        Action::FillDisk => Fault::FullDisk,
        Action::FailDisk => Fault::DiskErrors,
        Action::Wipe => Fault::Wipe,
    }
}

/// Runs the phase in which these faults may strike, and waits for their end.
pub(super) async fn during(world: &Rc<World>, phase: impl Future<Output = ()>) {
    let director = &world.record.director;
    let (sender, mut receiver) = mpsc::unbounded_channel::<Order>();
    world.orders.0.replace(Some(sender));
    DIRECTED.set((!world.scenario.directions.faults.is_empty()).then(|| Rc::clone(&world.record)));
    world.record.show(None, [What::Unrest]);
    director.begin(now_ns());
    let phase = async {
        phase.await;
        if let Some(rest_ns @ 1..) = director.end_ns().checked_sub(now_ns()) {
            sleep(Duration::from_nanos(rest_ns)).await;
        }
        director.pause();
    };
    let mut running: Vec<LocalBoxFuture<'_, ()>> = vec![phase.boxed_local()];
    poll_fn(|context| {
        while let Poll::Ready(Some((step, machine, strike))) = receiver.poll_recv(context) {
            world.is_disturbed.set(true);
            running.push(Box::pin(async move {
                if let (false, Some(strike)) = (step.strike(world, &machine).await, strike) {
                    director.hold_back(strike, "it was held back, because no quorum would have kept its data");
                }
            }));
        }
        running.retain_mut(|task| task.poll_unpin(context).is_pending());
        if running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    DIRECTED.take();
}
