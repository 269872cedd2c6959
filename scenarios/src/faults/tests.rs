use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use super::*;
use crate::draw::Overrides;
use crate::scenario::Scenario;

#[test]
fn nodes_are_listed_and_renumbered_alike() {
    let halves = |left: &[u8], right: &[u8]| {
        let side = |nodes: &[u8]| Side { nodes: nodes.iter().copied().collect(), ..Side::default() };
        let shape = Partition::Halves { left: side(left), right: side(right) };
        let shape = Partition::Flapping { shape: Box::new(shape), cut_us: 1, open_us: 2 };
        FaultKind::Partition { shape, for_us: 3 }
    };
    let fault = Fault { when: When::Synced { node: 4, count: 1 }, kind: halves(&[4, 2], &[1]) };
    assert_eq!(fault.kind.nodes(), [1, 2, 4]);
    let new = |node: u8| (node != 1).then_some(node - 1);
    let renumbered = Fault { when: When::Synced { node: 3, count: 1 }, kind: halves(&[3, 1], &[]) };
    assert_eq!(fault.renumbered(&new), Some(renumbered));
    assert_eq!(Fault { when: When::Synced { node: 1, count: 1 }, ..fault }.renumbered(&new), None);
    let swizzle = FaultKind::Swizzle { cut: vec![3, 1], heal: vec![1, 3], every_us: 1 };
    assert_eq!(swizzle.nodes(), [1, 3]);
    let crash = FaultKind::Crash { node: 1, after_disk_ops: None, power_loss: true };
    assert_eq!(Nodes::renumbered(&crash, &new), None);
    assert!(FaultKind::Heal.nodes().is_empty());
}

/// A world that keeps track of the faults in effect.
#[derive(Default)]
struct Patient {
    /// The faults in effect.
    wrong: RefCell<BTreeSet<String>>,
    planned: RefCell<Vec<(u64, Later)>>,
    now_us: Cell<u64>,
    counted: RefCell<Vec<&'static str>>,
}

impl Patient {
    fn set(&self, what: String, wrong: bool) {
        if wrong {
            self.wrong.borrow_mut().insert(what);
        } else {
            self.wrong.borrow_mut().remove(&what);
        }
    }

    /// Runs the planned actions in order. Returns the time of the last one.
    fn run(&self) -> u64 {
        loop {
            let mut planned = self.planned.borrow_mut();
            let Some(next) = (0..planned.len()).min_by_key(|&place| planned[place].0) else { return self.now_us.get() };
            let (at, then) = planned.remove(next);
            drop(planned);
            self.now_us.set(at);
            then(self);
        }
    }
}

impl World for Patient {
    fn count(&self, what: &'static str) {
        self.counted.borrow_mut().push(what);
    }

    fn later(&self, after_us: u64, then: Later) {
        self.planned.borrow_mut().push((self.now_us.get() + after_us, then));
    }

    fn crash(&self, node: u8, _power_loss: bool) {
        self.set(format!("n{node} is down"), true);
    }

    fn crash_after(&self, _node: u8, _disk_operations: u32) {}

    fn restart(&self, node: u8) {
        self.set(format!("n{node} is down"), false);
    }

    fn pause(&self, node: u8) {
        self.set(format!("n{node} is paused"), true);
    }

    fn resume(&self, node: u8) {
        self.set(format!("n{node} is paused"), false);
    }

    fn cut(&self, _shape: &Partition, for_us: u64) {
        self.later(for_us, Box::new(|_| {}));
    }

    fn heal(&self) -> bool {
        true
    }

    fn slow_network(&self, factor: u32) {
        self.set("the network is slow".to_owned(), factor > 1);
    }

    fn lose(&self, _kind: MessageKind, _ppm: u32, for_us: u64) {
        self.later(for_us, Box::new(|_| {}));
    }

    fn shorten_reigns(&self, messages: Option<u32>) {
        self.set("reigns are short".to_owned(), messages.is_some());
    }

    fn move_clock(&self, _node: u8, _by_us: i64) {}

    fn stall_disk(&self, _node: u8, for_us: u64) {
        self.later(for_us, Box::new(|_| {}));
    }

    fn fail_disk(&self, node: u8, read_ppm: u32, write_ppm: u32, sync_ppm: u32) {
        self.set(format!("the disk of n{node} fails"), read_ppm + write_ppm + sync_ppm > 0);
    }

    fn fill_disk(&self, node: u8, free: Option<u64>) {
        self.set(format!("the disk of n{node} is full"), free.is_some());
    }

    fn damage(&self, _node: u8, _file: Target, _damage: Damage, _permille: u32) {}

    fn wipe(&self, _node: u8, down_us: u64) {
        self.later(down_us, Box::new(|_| {}));
    }

    fn change_members(&self, _voters: &[u8], _observers: &[u8], _preferred: &[u8]) {}

    fn hand_over(&self, _node: u8) {}
    fn shut_down(&self, _node: u8) {}

    fn install(&self, _node: u8, _next_version: bool) {}

    fn degrade(&self, _nodes: &[u8], _latency_us: u64, _bytes_per_second: u64, _corrupt_ppm: u32, for_us: u64) {
        self.later(for_us, Box::new(|_| {}));
    }

    fn save_image(&self, _node: u8) {}

    fn restore_image(&self, _node: u8, down_us: u64) {
        self.later(down_us, Box::new(|_| {}));
    }
}

#[test]
fn a_fault_ends_when_it_says() {
    let mut seen = BTreeSet::new();
    for seed in 0..300 {
        for Fault { kind, .. } in Scenario::draw(seed, &Overrides::default()).faults {
            let world = Patient::default();
            kind.strike(&world);
            let ended = world.run();
            // A crash lasts until a restart, which is a fault of its own.
            let lasts = matches!(kind, FaultKind::Crash { .. });
            assert!(lasts || world.wrong.borrow().is_empty(), "{kind}: {:?}", world.wrong);
            assert!(ended <= kind.for_us().unwrap_or(0), "{kind} ends after {ended} µs");
            assert!(world.counted.borrow().iter().all(|name| *name == kind.name()), "{kind}: {:?}", world.counted);
            seen.insert(kind.name());
        }
    }
    // Only people write these.
    seen.extend(["aimed", "delayed", "statement"]);
    assert_eq!(seen, BTreeSet::from(FaultKind::NAMES), "a fault is never drawn");
}
