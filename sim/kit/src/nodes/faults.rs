//! Begins and ends the episodes of faults. If two kills or pauses of a node overlap, the first end counts for both.

use sim_core::event::What;
use sim_core::hardware::network::{Endpoints, Partition, PartitionId};
use sim_core::verdict::Verdict;

use super::Node;
use super::scenario::{Episode, Trouble};
use super::world::{Timer, World};

/// How many operations of a failing disk fail.
const ERRORS_PPM: u32 = 200_000;

impl<N: Node> World<N> {
    pub fn begin_fault(&mut self, episode: Episode) {
        let until_ns = Some(self.record.now_ns + episode.for_us * 1_000);
        let what = || What::fault(episode.trouble.name(), episode.to_string(), episode.nodes.iter().copied(), until_ns);
        self.record.event_as(format_args!("fault begins: {episode}"), None, what);
        self.record.count_fault(episode.trouble.name(), 1);
        self.active_faults += 1;
        for &id in &episode.nodes {
            let machine = self.machine(id);
            match (episode.trouble, &mut machine.running) {
                (Trouble::Kill, _) => self.kill(id),
                (Trouble::PowerLoss, _) => {
                    machine.disk.power_loss();
                    self.kill(id);
                }
                (Trouble::PowerLossAtSync, Some(running)) => running.host.process.cut_power_after(0),
                (Trouble::DiskErrors, _) => machine.disk.set_more_errors(ERRORS_PPM, ERRORS_PPM, ERRORS_PPM),
                (Trouble::Pause, Some(running)) => {
                    running.waiting.get_or_insert_default();
                }
                (Trouble::ClockJump { by_us }, _) => machine.clock = machine.clock.jumped(by_us.into()),
                (Trouble::PowerLossAtSync | Trouble::Pause | Trouble::Partition | Trouble::OneWayPartition, _) => {}
            }
        }
        let partition =
            partition(&episode, self.size()).map(|shape| self.network.partition(self.record.now_ns, &shape));
        self.schedule(episode.for_us * 1_000, Timer::End(episode, partition));
    }

    pub fn end_fault(&mut self, episode: &Episode, partition: Option<PartitionId>) -> Result<(), Verdict> {
        self.record.event(format_args!("fault ends: {episode}"));
        self.active_faults -= 1;
        if let Some(partition) = partition {
            self.network.heal(partition);
        }
        for &id in &episode.nodes {
            let machine = self.machine(id);
            match (episode.trouble, &mut machine.running) {
                (Trouble::Kill | Trouble::PowerLoss, _) => self.start(id)?,
                (Trouble::PowerLossAtSync, Some(running)) => running.host.process.call_off_power_cut(),
                (Trouble::DiskErrors, _) => machine.disk.set_more_errors(0, 0, 0),
                (Trouble::Pause, Some(running)) => {
                    for input in running.waiting.take().unwrap_or_default() {
                        self.hand_in(id, input)?;
                    }
                }
                (Trouble::ClockJump { by_us }, _) => machine.clock = machine.clock.jumped(-i64::from(by_us)),
                (Trouble::PowerLossAtSync | Trouble::Pause | Trouble::Partition | Trouble::OneWayPartition, _) => {}
            }
        }
        Ok(())
    }
}

fn partition(episode: &Episode, nodes: u8) -> Option<Partition> {
    let hit = Endpoints::nodes(episode.nodes.iter().copied());
    let others = Endpoints::nodes((1..=nodes).filter(|id| !episode.nodes.contains(id)));
    match episode.trouble {
        Trouble::Partition => Some(Partition::Groups(vec![hit, others])),
        Trouble::OneWayPartition => Some(Partition::OneWay { from: hit, to: others }),
        _ => None,
    }
}
