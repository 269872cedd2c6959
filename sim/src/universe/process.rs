//! One process of a node: passes packets and time to the system under test, and lets its disk operations take time.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;

use engine::node::{NEXT_VERSION, VERSION};
use sim_core::isolation::resume_caught_panic;
use tracing::Instrument;

use super::orrery::{OrreryNode, Packet};
use super::turn::{Input, Output};
use super::{Death, Universe, tasks};
use crate::hardware::disk::SimDisk;
use crate::hardware::network::Address;

/// Runs one process of a node: recovery, and then turns until the process is killed or ends itself.
pub async fn live(universe: Rc<Universe>, id: u8) {
    let life = universe.begin_life(id);
    let Err(death) = run(&universe, id, life).instrument(tracing::info_span!("node", id, life)).await;
    universe.die(id, death);
}

async fn run(universe: &Rc<Universe>, id: u8, life: u32) -> Result<Infallible, Death> {
    let disk = universe.node(id).disk.clone();
    let seed = universe.life_seed(id, life);
    // Probes are counted for the whole thread. Those that others passed since the last call are not this node's.
    universe.film_probes(None);
    universe.direct(None);
    universe.acting.set(Some(id));
    let version = if universe.operator.has_upgraded(id) { NEXT_VERSION } else { VERSION };
    let mut node = OrreryNode::open(&universe.system, id, seed, version, &disk)?;
    universe.film_probes(Some(id));
    if let Some(time) = universe.time_of(id) {
        node.tell_time(time);
    }
    universe.note_store(id, node.has_new_store());
    let silent = universe.note_opened(id, &node.repair(), node.status().recovering);
    // No borrow lasts beyond a step, so the debugger can look at the node between any two.
    let node = Rc::new(RefCell::new(node));
    universe.processes[usize::from(id) - 1].replace(Rc::downgrade(&node));
    // The node takes no input before the time of its recovery has passed.
    wait_for_disk(universe, id, &disk).await;
    universe.observe_restart(id, &node.borrow(), silent);
    tasks::spawn(id, tick(Rc::clone(universe), id));
    let mut output = Output::default();
    // One turn per round: all inputs that have arrived share one sync and one round of messages.
    loop {
        let slot = universe.node(id);
        slot.signal.wait(|| (!slot.inbox.borrow().is_empty()).then_some(())).await;
        universe.film_probes(None);
        universe.direct(None);
        universe.acting.set(Some(id));
        let now_ns = tasks::now_ns();
        disk.tell_time_us(now_ns / 1_000);
        if universe.have_faults_ended() {
            node.borrow_mut().end_faults();
        }
        node.borrow_mut().work(now_ns)?;
        resume_caught_panic();
        while take_input(universe, id, &mut node.borrow_mut())? {}
        universe.branch_if_due(id);
        let mut more = true;
        // `ready` returns before the disk is done, because disk operations take no time by themselves. Nothing may
        // leave the node before that time has passed.
        while more {
            universe.acting.set(Some(id));
            universe.observe_write(id, &node.borrow());
            more = node.borrow_mut().ready(&mut output)?;
            resume_caught_panic();
            if universe.timed {
                universe.eras.borrow_mut().extend(node.borrow_mut().new_eras());
            }
            universe.observe(id, &node.borrow(), &output);
            slot.sending.set(!output.packets.is_empty());
            wait_for_disk(universe, id, &disk).await;
            if universe.committed.is_awaited.take() {
                // The fault comes before the answer, even if the disk has taken no time.
                tasks::sleep_ns(1).await;
            }
            slot.sending.set(false);
            for (to, packet) in output.packets.drain(..) {
                universe.send(Address::Node(id), to, packet);
            }
        }
        universe.observe_rest(id, &node.borrow());
        universe.direct(Some(id));
        if slot.stopping.get() && node.borrow_mut().shut_down()? {
            return Err(Death::ShutDown);
        }
    }
}

/// Gives a node the next input that has arrived. Returns false if there is none.
fn take_input(universe: &Universe, id: u8, node: &mut OrreryNode) -> Result<bool, Death> {
    let Some(input) = universe.node(id).inbox.borrow_mut().pop_front() else { return Ok(false) };
    if let (Input::Tick | Input::Packet(Packet::Signals(..)), Some(time)) = (&input, universe.time_of(id)) {
        node.tell_time(time);
    }
    if matches!(input, Input::Tick) {
        universe.operate(id, node);
    }
    universe.observe_input(id, node, &input);
    node.step(input)?;
    // The engine turns some panics into errors for its clients. In a simulation, each panic must fail the run.
    resume_caught_panic();
    Ok(true)
}

/// Lets the time pass that the last disk operations took.
async fn wait_for_disk(universe: &Universe, id: u8, disk: &SimDisk) {
    universe.branch_if_due(id);
    universe.direct(Some(id));
    universe.acting.set(None);
    let busy = disk.take_busy_us();
    if busy > 0 {
        let stalled = universe.node(id).stalled_until.get();
        tasks::sleep_until_ns(stalled.max(tasks::now_ns()) + busy * 1_000).await;
        // Probes that others passed meanwhile do not belong to this node.
        universe.film_probes(None);
        universe.direct(None);
    }
}

/// Sends ticks by the node's own clock, which can be skewed, drift and jump.
async fn tick(universe: Rc<Universe>, id: u8) {
    let period = u64::from(universe.scenario.engine.tick_ms) * 1_000_000;
    let mut due = universe.clock(id).local(tasks::now_ns()) + period;
    loop {
        // A jump of the clock changes when the tick is due, so it wakes this task.
        universe.node(id).clock_signal.wait_until(|| Some(universe.clock(id).universe(due))).await;
        if universe.clock_stands_still(id) {
            if universe.node(id).leads.get() {
                engine::probe!("time stands still for a leader");
                universe.film_probes(Some(id));
            }
        } else {
            universe.deliver(id, Input::Tick);
        }
        // Missed ticks are not made up for, neither after a pause nor when the clock has jumped ahead.
        due = (due + period).max(universe.clock(id).local(tasks::now_ns()));
    }
}
