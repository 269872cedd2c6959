//! What happens to a cluster of servers while its clients work.

use super::record::now_ns;
use sim_core::directed::Target;
use sim_core::event::What;
use sim_core::file::Us;
use sim_harness::standing::Standing;
use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use madsim::time::sleep;
use serde::{Deserialize, Serialize};
use sim_core::machine::scaled;
use sim_core::verdict::Verdict;
use sim_hardware::faults::FaultName;
use sim_harness::FaultsMode;
use tokio::sync::oneshot;

use super::damage;
use super::machines::{Machine, World};
use super::network::{elapsed, ip_of};
use super::scenario::MAX_MACHINES;
use super::triggers::Trigger;
use crate::mixed::Cause;
use sim_hardware::draw::{Draw, MILLION, below, chance};
use sim_harness::{Overrides, Source};

/// If no probe has triggered a fault by then, it hits its own target.
const PROBE_PATIENCE: Duration = Duration::from_secs(2);

/// For so many seconds, damage waits for a moment at which the cluster can survive it.
const DAMAGE_PATIENCE: u64 = 2;

/// A node can take another one for the leader for so long after that has stopped, and longer while it stands still itself.
const STALE_LEADER: Duration = Duration::from_secs(10);

/// A fault with its time and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Step {
    /// The time since the step before.
    pub after_ms: u16,
    pub fault: Fault,
    /// 0 is the leader. Any other number counts through the members.
    pub target: u8,
    /// How long it lasts.
    pub for_ms: u16,
    #[serde(default)]
    trigger: Trigger,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Fault {
    Kill,
    /// The server is asked to end.
    Stop,
    /// The power fails in the middle of one of the next operations of the disk.
    PowerLoss,
    /// The server is killed, and comes back on other ports.
    Move,
    Pause,
    /// The target and some others are cut off from the rest.
    Partition,
    /// The target hears nothing, but is heard.
    Deafness,
    /// Half of all connections stall, also those of clients.
    Stall,
    /// Half of all connections are reset.
    Reset,
    /// The operator moves the lead to the target.
    Transfer,
    Join,
    Remove,
    /// The jobs of the target and its work on the store stand still, while its node goes on.
    HoldJobs,
    /// No call of the disk returns.
    DiskStall,
    /// Some reads, writes or syncs fail.
    DiskErrors,
    FullDisk,
    /// The power fails, and a sector of the log or of the store is damaged.
    Damage,
    /// The power fails, and the log, the store or both are lost.
    Wipe,
    /// The time of day jumps by up to an hour, and back at the end.
    ClockJump,
}

const NAMES: [(Fault, FaultName); 19] = [
    (Fault::Kill, FaultName::Kill),
    (Fault::Stop, FaultName::Terminate),
    (Fault::PowerLoss, FaultName::PowerLoss),
    (Fault::Move, FaultName::Members),
    (Fault::Pause, FaultName::Pause),
    (Fault::Partition, FaultName::Partition),
    (Fault::Deafness, FaultName::Partition),
    (Fault::Stall, FaultName::SlowNetwork),
    (Fault::Reset, FaultName::Reset),
    (Fault::Transfer, FaultName::Transfer),
    (Fault::Join, FaultName::Members),
    (Fault::Remove, FaultName::Members),
    (Fault::HoldJobs, FaultName::Starve),
    (Fault::DiskStall, FaultName::SlowDisk),
    (Fault::DiskErrors, FaultName::DiskErrors),
    (Fault::FullDisk, FaultName::FullDisk),
    (Fault::Damage, FaultName::Damage),
    (Fault::Wipe, FaultName::Damage),
    (Fault::ClockJump, FaultName::Clock),
];

pub(super) fn names() -> Vec<FaultName> {
    sim_hardware::faults::names(&NAMES)
}

pub(super) fn draw(source: &Source, overrides: &Overrides) -> Vec<Step> {
    let random = &mut source.stream("faults", 0);
    // Each seed turns some kinds of faults off, so that the others come more often.
    let mut kinds = Fault::allowed(overrides);
    kinds.retain(|_| overrides.named_faults.is_some() || chance(random, 600_000));
    let aimed: Vec<Fault> = kinds.iter().flat_map(|&fault| std::iter::repeat_n(fault, fault.aimed_weight())).collect();
    let count = if kinds.is_empty() { 0 } else { 3 + below(random, 12) };
    let mut steps: Vec<Step> = Vec::new();
    for _ in 0..count {
        let step = match (below(random, 4), steps.last_mut()) {
            (0, _) if !aimed.is_empty() => Step::draw(&aimed, Trigger::Probe, random),
            (1, Some(previous)) if !aimed.is_empty() => {
                // The clients work until the time of the last step, so a chain must not fall behind its times.
                previous.for_ms %= 1_500;
                Step { after_ms: previous.for_ms / 2, ..Step::draw(&aimed, Trigger::Chain, random) }
            }
            _ => Step::draw(&kinds, Trigger::Time, random),
        };
        steps.push(step);
    }
    crowd_procedures(&mut steps, &Fault::allowed(overrides), &mut source.stream("procedures", 0));
    steps
}

/// A procedure of the operator is over within milliseconds, so faults at random times seldom meet it. A third of the seeds therefore
/// replace some of their faults by a procedure that is closely followed by two more, or by faults of its own machine or of the leader.
fn crowd_procedures(steps: &mut [Step], allowed: &[Fault], random: &mut impl Draw) {
    let among = |faults: &[Fault]| faults.iter().copied().filter(|fault| allowed.contains(fault)).collect::<Vec<_>>();
    // A new node and one without files need a snapshot, and a leader that is stopped hands over.
    let procedures = among(&[Fault::Transfer, Fault::Remove, Fault::Join, Fault::Stop, Fault::Wipe]);
    let interruptions =
        among(&[Fault::Kill, Fault::PowerLoss, Fault::Pause, Fault::Partition, Fault::Deafness, Fault::Reset]);
    if procedures.is_empty() || !chance(random, 333_000) {
        return;
    }
    let either = [&procedures[..], &interruptions].concat();
    for crowd in steps.chunks_mut(3) {
        let first = Step::draw(&procedures, Trigger::Time, random);
        for step in &mut crowd[1..] {
            let target = [0, first.target, step.target][below(random, 3) as usize];
            *step = Step { after_ms: scaled(random, 200) as u16, target, ..Step::draw(&either, Trigger::Time, random) };
        }
        crowd[0] = Step { after_ms: 500 + first.after_ms, ..first };
    }
}

impl Fault {
    pub(super) fn allowed(overrides: &Overrides) -> Vec<Self> {
        let is_allowed = |name| match overrides.faults.unwrap_or_default() {
            FaultsMode::None => false,
            FaultsMode::Light => FaultName::Crash.covers(name),
            FaultsMode::Full => overrides.only().is_none_or(|names| names.contains(&name)),
        };
        NAMES.into_iter().filter(|(_, name)| is_allowed(*name)).map(|(fault, _)| fault).collect()
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Kill => "process crash",
            Self::Stop => "shutdown",
            Self::PowerLoss => "power loss",
            Self::Move => "new address",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::Deafness => "one-way partition",
            Self::Stall => "stalled connections",
            Self::Reset => "reset connections",
            Self::Transfer => "transfer",
            Self::Join => "join",
            Self::Remove => "removal",
            Self::HoldJobs => "held jobs",
            Self::DiskStall => "disk stall",
            Self::DiskErrors => "disk errors",
            Self::FullDisk => "full disk",
            Self::Damage => "damaged sector",
            Self::Wipe => "lost files",
            Self::ClockJump => "clock jump",
        }
    }

    /// The name under which its overlaps with the workload are counted.
    pub(super) fn class(self) -> &'static str {
        match self {
            Self::Kill | Self::Stop | Self::PowerLoss | Self::Move => "crash",
            Self::Pause | Self::HoldJobs => "pause",
            Self::Partition | Self::Deafness | Self::Stall | Self::Reset => "network",
            Self::DiskStall | Self::DiskErrors | Self::FullDisk => "disk",
            Self::Damage | Self::Wipe => "damage",
            Self::ClockJump => "clock",
            Self::Transfer | Self::Join | Self::Remove => "members",
        }
    }

    /// What it is a cause of errors as.
    fn causes(self) -> &'static [Cause] {
        match self {
            Self::ClockJump => &[Cause::WrongClock],
            Self::FullDisk => &[Cause::Outage, Cause::FullDisk],
            Self::DiskErrors | Self::PowerLoss | Self::Damage | Self::Wipe => &[Cause::Outage, Cause::DiskErrors],
            _ => &[Cause::Outage],
        }
    }

    /// Such a fault is mostly short, or few operations would succeed. The others last, so that many operations meet them.
    fn can_stop_commits(self) -> bool {
        // Damage is held back unless a quorum goes on.
        !matches!(self, Self::ClockJump | Self::HoldJobs | Self::Damage | Self::Wipe)
    }

    /// Its share of the faults that wait for an event on one machine. Crashes depend most on their moment.
    fn aimed_weight(self) -> usize {
        match self {
            Self::PowerLoss => 6,
            Self::Kill | Self::DiskErrors => 3,
            Self::Stall | Self::Reset | Self::Join => 0,
            _ => 1,
        }
    }
}

impl Step {
    fn draw(kinds: &[Fault], trigger: Trigger, random: &mut impl Draw) -> Self {
        let fault = kinds[below(random, kinds.len() as u64) as usize];
        let for_ms = match below(random, 7) {
            // Some last longer than each timeout of the server.
            0 => below(random, 7_000),
            1..6 if fault.can_stop_commits() => scaled(random, 2_000),
            _ => 300 + below(random, 1_700),
        };
        Self {
            after_ms: below(random, 500) as u16,
            fault,
            target: below(random, 8).saturating_sub(2) as u8,
            for_ms: for_ms as u16,
            trigger,
        }
    }

    pub(super) fn at_probe(fault: Fault, for_ms: u16) -> Self {
        Self { after_ms: 0, fault, target: 0, for_ms, trigger: Trigger::Probe }
    }

    pub(super) fn placed(fault: Fault, for_ms: u16) -> Self {
        Self { after_ms: 0, fault, target: 1, for_ms, trigger: Trigger::Placed }
    }

    /// Begins the fault, and ends it after its time.
    pub(super) async fn happen(self, world: Rc<World>) {
        world.is_disturbed.set(true);
        let (ended, end) = oneshot::channel();
        let previous = world.triggers.link(end);
        let machine = match self.wait_for_trigger(&world, previous).await {
            Some(machine) => machine,
            None => self.machine(&world).await,
        };
        self.strike(&world, &machine).await;
        // Only a chain waits for it.
        drop(ended.send(machine));
    }

    /// Returns whether it has struck. A fault that the cluster might not survive is held back.
    pub(super) async fn strike(self, world: &Rc<World>, machine: &Rc<Machine>) -> bool {
        let is_possible = self.is_possible(world, machine).await;
        if is_possible {
            world.record.event(None, self.describe(machine));
            world.record.count_fault(self.fault.name());
            let _active = world.record.overlaps.begin(self.fault.class());
            world.active_faults.update(|count| count + 1);
            self.fault.causes().iter().for_each(|cause| world.causes.note_fault(*cause));
            self.act(world, machine).await;
            world.active_faults.update(|count| count - 1);
        } else {
            world.record.note(format!("held back: {} at n{}", self.fault.name(), machine.number));
        }
        is_possible
    }

    fn describe(self, machine: &Machine) -> What {
        let (name, for_us) = (self.fault.name(), u64::from(self.for_ms) * 1_000);
        let node = Some(machine.number).filter(|_| !matches!(self.fault, Fault::Stall | Fault::Reset | Fault::Join));
        let for_us = Some(for_us)
            .filter(|_| !matches!(self.fault, Fault::Reset | Fault::Transfer | Fault::Join | Fault::Remove));
        let at = node.map_or(String::new(), |node| format!(" at n{node}"));
        let lasting = for_us.map_or(String::new(), |us| format!(", for {}", Us(us)));
        What::fault(name, format!("{name}{at}{lasting}"), node, for_us.map(|us| now_ns() + us * 1_000))
    }

    /// Returns the machine of the event, if there was one.
    async fn wait_for_trigger(
        self,
        world: &World,
        previous: Option<oneshot::Receiver<Rc<Machine>>>,
    ) -> Option<Rc<Machine>> {
        match self.trigger {
            Trigger::Time | Trigger::Placed => None,
            Trigger::Probe => {
                let (machine, probe) =
                    world.runtime.timeout(PROBE_PATIENCE, world.triggers.next_probe()).await?.ok()?;
                world.record.note(format!("on n{}, {probe}", machine.number));
                Some(machine)
            }
            Trigger::Chain => {
                let machine = previous?.await.ok()?;
                // A server reads its disk at once, and then takes a while to catch up.
                if world.below(2) == 0 {
                    sleep(Duration::from_millis(world.below(400) as u64)).await;
                }
                Some(machine)
            }
        }
    }

    async fn is_possible(self, world: &World, machine: &Machine) -> bool {
        match self.fault {
            Fault::Damage | Fault::Wipe => {
                world.within(DAMAGE_PATIENCE, async || damage::is_survivable(world, machine)).await
            }
            Fault::Join => world.machines().iter().filter(|other| !other.is_guest).count() < MAX_MACHINES.into(),
            // A damaged node needs a quorum of others.
            Fault::Remove => world.members().iter().all(|member| member.health.is_intact()),
            _ => true,
        }
    }

    async fn act(self, world: &Rc<World>, machine: &Rc<Machine>) {
        let duration = Duration::from_millis(self.for_ms.into());
        match self.fault {
            Fault::Kill | Fault::Stop | Fault::PowerLoss | Fault::Move | Fault::Damage | Fault::Wipe => {
                self.restart(world, machine).await;
            }
            Fault::Pause => {
                machine.pause();
                sleep(duration).await;
                machine.resume();
            }
            Fault::Partition | Fault::Deafness => {
                let is_inside = |other: &Rc<Machine>| {
                    other.number == machine.number || self.trigger != Trigger::Placed && world.below(4) == 0
                };
                let (inside, outside): (Vec<_>, Vec<_>) = world.members().into_iter().partition(is_inside);
                cut(world, &inside, &outside, self.fault == Fault::Partition);
                sleep(duration).await;
                world.network.cut(BTreeSet::new());
            }
            Fault::Stall => {
                world.network.stall(500_000);
                sleep(duration).await;
                world.network.end_stalls();
            }
            Fault::Reset => world.network.reset(500_000),
            Fault::Transfer => {
                // A test that names the leader asks it to hand over to any other node.
                let leads = || {
                    self.trigger == Trigger::Placed
                        && Standing::find(Target::Leader, [(0, machine.standing.get())].into_iter()).is_some()
                };
                let to = machine.id.get().filter(|_| self.target > 0 && !leads());
                let begun = elapsed();
                let result = world.remote(&world.any_member()).transfer(to).await;
                if result.is_ok() && to.is_some() {
                    world.check_has_led(machine, begun);
                }
                world.record.note(format!("the transfer of the lead: {}", said(result)));
            }
            Fault::Join => world.start(&world.add_machine(false)),
            Fault::Remove => {
                let Some(id) = machine.id.get() else { return };
                machine.health.may_leave.set(true);
                let result = world.remote(&world.any_member()).remove(id).await;
                world.removed.borrow_mut().extend(result.is_ok().then_some(id));
                world.record.note(format!("the removal of node {id}: {}", said(result)));
            }
            Fault::HoldJobs => {
                machine.jobs_held.extend(duration);
                sleep(duration).await;
            }
            Fault::DiskStall => {
                machine.disk_stalled.extend(duration);
                sleep(duration).await;
            }
            Fault::DiskErrors => {
                // The engine tries a read eight times before it takes the data for lost. At this rate, that never happens.
                let rates = [(30_000, 0, 0), (0, 30_000, 0), (0, 0, 200_000), (5_000, 5_000, 30_000)];
                let (read_ppm, write_ppm, sync_ppm) = match self.trigger {
                    Trigger::Placed => (0, MILLION, MILLION),
                    _ => rates[world.below(rates.len())],
                };
                machine.disk.set_more_errors(read_ppm, write_ppm, sync_ppm);
                sleep(duration).await;
                machine.disk.set_more_errors(0, 0, 0);
            }
            Fault::FullDisk => {
                let free = if self.trigger == Trigger::Placed { 0 } else { scaled(&mut world.new_dice(), 4 << 20) };
                machine.was_full.set(true);
                machine.disk.set_capacity(Some(machine.disk.used() + free));
                sleep(duration).await;
                machine.disk.set_capacity(None);
            }
            Fault::ClockJump => {
                let distance_ms = 100 + scaled(&mut world.new_dice(), 3_600_000) as i64;
                world.network.jump_clock(ip_of(machine.number), [-distance_ms, distance_ms][world.below(2)]);
                sleep(duration).await;
                world.network.jump_clock(ip_of(machine.number), 0);
            }
        }
    }

    async fn machine(self, world: &World) -> Rc<Machine> {
        let leader = if self.target == 0 { world.leader().await } else { None };
        let members = world.members();
        leader.unwrap_or_else(|| Rc::clone(&members[usize::from(self.target) % members.len()]))
    }

    async fn restart(self, world: &Rc<World>, machine: &Rc<Machine>) {
        match self.fault {
            Fault::Stop => machine.ask_to_end(),
            Fault::PowerLoss if self.trigger == Trigger::Placed => world.cut_power(machine),
            Fault::PowerLoss => {
                // What follows an event, such as a recovery or a checkpoint, has more operations than a commit.
                let operations = if self.trigger == Trigger::Time { 8 } else { 8 << world.below(5) };
                machine.disk.crash_after(world.below(operations) as u32);
                // An idle disk has no next operation.
                sleep(Duration::from_millis(300)).await;
                world.cut_power(machine);
            }
            Fault::Damage => {
                world.cut_power(machine);
                damage::damage_sector(world, machine);
            }
            Fault::Wipe => {
                world.cut_power(machine);
                damage::wipe(world, machine);
            }
            _ => machine.kill(),
        }
        if self.fault == Fault::Move {
            machine.move_ports();
        }
        sleep(Duration::from_millis(self.for_ms.into())).await;
        world.start(machine);
    }
}

impl World {
    /// The operator was told that this machine has got the lead.
    fn check_has_led(&self, machine: &Machine, since: Duration) {
        self.record.compared("members", 1);
        if machine.led_at.get().is_none_or(|led_at| led_at + STALE_LEADER < since) {
            let message = format!("the transfer to n{} was reported as done, but that has not led", machine.number);
            self.record.fail(self.violation(Verdict::Safety, "members", "false-transfer", message));
        }
    }

    /// Ends the faults of the network, the disks and the clocks. Servers can be down afterwards.
    pub(super) fn heal(&self) {
        self.is_disturbed.set(false);
        self.network.cut(BTreeSet::new());
        self.network.end_stalls();
        for machine in self.members() {
            self.network.jump_clock(ip_of(machine.number), 0);
            machine.disk.call_off_crash();
            machine.disk.set_more_errors(0, 0, 0);
            machine.disk.set_capacity(None);
            machine.disk_stalled.release();
            machine.jobs_held.release();
            damage::replace_damaged_store(self, &machine);
        }
    }
}

/// Lets nothing pass from `outside` to `inside`, and with `is_mutual` nothing in the other direction either.
pub(super) fn cut(world: &World, inside: &[Rc<Machine>], outside: &[Rc<Machine>], is_mutual: bool) {
    let inward = outside.iter().flat_map(|from| inside.iter().map(|to| (ip_of(from.number), ip_of(to.number))));
    let outward = inward.clone().filter(|_| is_mutual).map(|(from, to)| (to, from));
    world.network.cut(inward.chain(outward).collect());
}

fn said(result: Result<(), server::OperatorError>) -> String {
    result.map_or_else(|error| error.to_string(), |()| "done".into())
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { after_ms, fault, target, for_ms, trigger } = *self;
        write!(f, "after {after_ms} ms: {}", fault.name())?;
        match (fault, target) {
            (Fault::Stall | Fault::Reset | Fault::Join, _) => {}
            _ if trigger == Trigger::Probe => f.write_str(" where a probe is passed")?,
            _ if trigger == Trigger::Chain => f.write_str(" where the fault before ends")?,
            (_, 0) => f.write_str(" at the leader")?,
            _ => write!(f, " at some member")?,
        }
        match fault {
            Fault::Reset | Fault::Transfer | Fault::Join | Fault::Remove => Ok(()),
            _ => write!(f, ", for {for_ms} ms"),
        }
    }
}
