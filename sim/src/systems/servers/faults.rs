//! What happens to a cluster of servers while its clients work.

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use madsim::time::sleep;
use scenarios::FaultsMode;
use serde::{Deserialize, Serialize};
use sim_core::machine::scaled;
use sim_hardware::faults::FaultName;

use super::machines::{Machine, World};
use super::network::ip_of;
use super::scenario::MAX_MACHINES;
use crate::hardware::draw::{Draw, below};
use crate::systems::Overrides;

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
}

pub(super) const NAMES: [(Fault, FaultName); 12] = [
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
];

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
        }
    }
}

impl Step {
    pub(super) fn draw(kinds: &[Fault], random: &mut impl Draw) -> Self {
        Self {
            after_ms: below(random, 1_200) as u16,
            fault: kinds[below(random, kinds.len() as u64) as usize],
            target: below(random, 8).saturating_sub(2) as u8,
            // Some last longer than each timeout of the server.
            for_ms: if below(random, 2) == 0 { below(random, 7_000) } else { scaled(random, 2_000) } as u16,
        }
    }

    /// Begins the fault, and ends it after its time.
    pub(super) async fn happen(self, world: Rc<World>) {
        let machine = self.machine(&world).await;
        world.record.note(format!("fault: {} at m{}", self.fault.name(), machine.number));
        world.record.count_fault(self.fault.name());
        world.active_faults.update(|count| count + 1);
        self.act(&world, &machine).await;
        world.active_faults.update(|count| count - 1);
    }

    async fn act(self, world: &Rc<World>, machine: &Rc<Machine>) {
        let duration = Duration::from_millis(self.for_ms.into());
        match self.fault {
            Fault::Kill | Fault::Stop | Fault::PowerLoss | Fault::Move => self.restart(world, machine).await,
            Fault::Pause => {
                machine.pause();
                sleep(duration).await;
                machine.resume();
            }
            Fault::Partition | Fault::Deafness => {
                let is_inside = |other: &Rc<Machine>| other.number == machine.number || world.below(4) == 0;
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
                let to = machine.id.get().filter(|_| self.target > 0);
                let result = world.remote(&world.any_member()).transfer(to).await;
                world.record.note(format!("the transfer to {to:?}: {}", said(result)));
            }
            Fault::Join if world.machine_count() < MAX_MACHINES.into() => world.start(&world.add_machine(false)),
            Fault::Join => {}
            Fault::Remove => {
                let Some(id) = machine.id.get() else { return };
                let result = world.remote(&world.any_member()).remove(id).await;
                world.record.note(format!("the removal of node {id}: {}", said(result)));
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
            Fault::PowerLoss => {
                machine.disk.crash_after(world.below(8) as u32);
                // An idle disk has no next operation.
                sleep(Duration::from_millis(300)).await;
                machine.disk.call_off_crash();
                machine.disk.power_loss();
                world.network.power_off(ip_of(machine.number));
                machine.kill();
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
        let Self { after_ms, fault, target, for_ms } = *self;
        write!(f, "after {after_ms} ms: {}", fault.name())?;
        match (fault, target) {
            (Fault::Stall | Fault::Reset | Fault::Join, _) => {}
            (_, 0) => f.write_str(" at the leader")?,
            _ => write!(f, " at member {target}")?,
        }
        match fault {
            Fault::Reset | Fault::Transfer | Fault::Join | Fault::Remove => Ok(()),
            _ => write!(f, ", for {for_ms} ms"),
        }
    }
}
