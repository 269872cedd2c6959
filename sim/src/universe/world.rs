//! The universe as scheduled faults see it: implements [`World`] for [`Universe`].

use scenarios::{Activity, Aim, Damage, FaultKind, Later, MessageKind, Target, World};

use super::links::BadLinks;
use super::turn::Role;
use super::{Universe, tasks, translate};

impl World for Universe {
    fn count(&self, what: &'static str) {
        Self::count(self, what);
    }

    fn later(&self, after_us: u64, then: Later) {
        self.plan(tasks::now_ns() + after_us * 1_000, move |universe| then(universe));
    }

    fn find(&self, aim: Aim) -> Option<u8> {
        let running = (1..=self.scenario.nodes).filter(|&id| self.node(id).up.get());
        let mut nodes = running.filter_map(|id| Some((id, self.node(id).status.get()?)));
        match aim {
            Aim::Leader => {
                nodes.filter(|(_, it)| it.role == Role::Leader).max_by_key(|(_, it)| it.term).map(|(id, _)| id)
            }
            Aim::Follower => nodes.find(|(_, it)| it.role == Role::Follower { led: true }).map(|(id, _)| id),
            Aim::Gateway { client } => self.mailboxes.borrow().get(&client)?.gateway,
            other => unreachable!("{other} is no part that a node can have"),
        }
    }

    fn inject(&self, fault: &FaultKind) {
        Self::inject(self, fault);
    }

    fn ask(&self, node: u8, sql: &str) {
        self.visit(node, sql);
    }

    fn crash(&self, node: u8, power_loss: bool) {
        Self::crash(self, node, power_loss);
    }

    fn crash_after(&self, node: u8, disk_operations: u32) {
        self.node(node).disk.crash_after(disk_operations);
    }

    fn ambush(&self, node: u8, during: Activity, disk_operations: u32) {
        if let Some((kind, path)) = self.system.beginning_of(node, during) {
            self.node(node).disk.crash_at(kind, path, disk_operations);
        }
    }

    fn restart(&self, node: u8) {
        Self::restart(self, node);
    }

    fn pause(&self, node: u8) {
        Self::pause(self, node);
    }

    fn resume(&self, node: u8) {
        Self::resume(self, node);
    }

    fn cut(&self, shape: &scenarios::Partition, for_us: u64) {
        let now = tasks::now_ns();
        // Partitions can overlap, so each ends on its own.
        let id = self.network.borrow_mut().partition(now, &translate::partition(shape));
        self.plan(now + for_us * 1_000, move |universe| {
            universe.network.borrow_mut().heal(id);
        });
    }

    fn heal(&self) -> bool {
        self.film_peace(true);
        self.network.borrow_mut().heal_all() > 0
    }

    fn slow_network(&self, factor: u32) {
        self.network.borrow_mut().set_latency_factor(factor);
    }

    fn lose(&self, kind: MessageKind, ppm: u32, for_us: u64) {
        self.begin_losing(kind, ppm, tasks::now_ns() + for_us * 1_000);
    }

    fn shorten_reigns(&self, messages: Option<u32>) {
        match messages {
            Some(_) => self.reigns.longest.set(messages),
            None => self.end_short_reigns(),
        }
    }

    fn move_clock(&self, node: u8, by_us: i64) {
        self.count(if by_us < 0 { "clock jump back" } else { "clock jump ahead" });
        let slot = self.node(node);
        if slot.leads.get() {
            engine::probe!("the clock of a leader jumped");
        }
        slot.clock.set(slot.clock.get().jumped(by_us));
        self.system.note_clock_jump();
        // The next tick may be due at another time now.
        slot.clock_signal.notify();
    }

    fn stall_disk(&self, node: u8, for_us: u64) {
        self.node(node).stalled_until.set(tasks::now_ns() + for_us * 1_000);
    }

    fn fail_disk(&self, node: u8, read_ppm: u32, write_ppm: u32, sync_ppm: u32) {
        self.node(node).disk.set_more_errors(read_ppm, write_ppm, sync_ppm);
    }

    fn show_old_blocks(&self, ppm: u32) {
        for node in 1..=self.scenario.nodes {
            self.node(node).disk.set_old_blocks(ppm);
        }
    }

    fn evict_dropped_pages(&self, ppm: u32) {
        for node in 1..=self.scenario.nodes {
            self.node(node).disk.set_evictions(ppm);
        }
    }

    fn fill_disk(&self, node: u8, free: Option<u64>) {
        let disk = &self.node(node).disk;
        // The limit is for all files together, so what they take now is added.
        disk.set_capacity(free.map(|free| disk.used() + free));
    }

    fn damage(&self, node: u8, file: Target, damage: Damage, permille: u32) {
        Self::damage(self, node, file, damage, permille);
    }

    fn wipe(&self, node: u8, down_us: u64) {
        Self::wipe(self, node, tasks::now_ns() + down_us * 1_000);
    }

    fn change_members(&self, voters: &[u8], observers: &[u8], preferred: &[u8]) {
        self.plan_members(voters, observers, preferred);
    }

    fn shut_down(&self, node: u8) {
        self.node(node).stopping.set(true);
    }

    fn hand_over(&self, node: u8) {
        self.operator.hands_over.set(Some(node));
    }

    fn install(&self, node: u8, next_version: bool) {
        self.operator.programs.borrow_mut().entry(node).and_modify(|is_new| *is_new = false);
        if next_version {
            self.operator.programs.borrow_mut().insert(node, true);
        }
    }

    fn degrade(&self, nodes: &[u8], latency_us: u64, bytes_per_second: u64, corrupt_ppm: u32, for_us: u64) {
        let (nodes, until_ns, busy_ns) = (nodes.to_vec(), tasks::now_ns() + for_us * 1_000, [].into());
        self.bad_links.borrow_mut().push(BadLinks {
            nodes,
            latency_us,
            bytes_per_second,
            corrupt_ppm,
            until_ns,
            busy_ns,
        });
    }

    fn save_image(&self, node: u8) {
        self.node(node).disk.save_image();
        // A new image knows of all losses of the log so far.
        self.node(node).image.set(true);
    }

    fn restore_image(&self, node: u8, down_us: u64) {
        Self::restore_image(self, node, tasks::now_ns() + down_us * 1_000);
    }
}
