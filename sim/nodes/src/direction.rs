//! Injects the faults of a [directed test](sim_core::directed).

use sim_core::directed::{Action, Strike};
use sim_harness::standing::Standing;

use super::faults::Fault;
use super::machine::ROUND_MS;
use super::world::{Phase, World};

pub const ACTIONS: &[Action] = &[
    Action::Crash,
    Action::PowerOff,
    Action::ShutDown,
    Action::Pause,
    Action::Isolate,
    Action::HandOver,
    Action::FillDisk,
    Action::Wipe,
];

impl World<'_> {
    /// To be called when a node has done the work of a turn, before its packets leave. `None` if time has passed without that.
    pub fn direct(&mut self, id: Option<u8>) {
        let (director, now_ns) = (self.director, self.record.now_ns);
        self.record.show_probes(id);
        director.note_work(id, now_ns);
        while self.phase == Phase::Faults
            && let Some(strike) = director
                .take_due(now_ns, &|target| Standing::find(target, self.nodes().map(|it| (it.id(), Standing::of(it)))))
        {
            self.follow(strike);
        }
    }

    /// Unlike a drawn fault, it does exactly what its name says, at once.
    fn follow(&mut self, strike @ Strike { action, node: id, for_us, .. }: Strike) {
        let rounds = for_us.div_ceil(ROUND_MS * 1_000);
        let (fault, rounds) = match action {
            // A drawn crash keeps its node down for half of its rounds.
            Action::Crash => (Fault::Kill, 2 * rounds),
            Action::PowerOff => (Fault::PowerLoss, 2 * rounds),
            Action::Wipe => (Fault::Wipe, 2 * rounds),
            Action::ShutDown => (Fault::Stop, 0),
            Action::Pause => (Fault::Pause, rounds),
            Action::HandOver => (Fault::Transfer, 0),
            Action::FillDisk => (Fault::FullDisk, rounds),
            Action::Isolate => return self.isolate(id, rounds),
            Action::StallDisk | Action::FailDisk => {
                return self.director.hold_back(strike, "this system has no such fault");
            }
        };
        if !self.strike(fault, id, rounds) {
            self.director.hold_back(strike, "it was held back, because no quorum would have kept its data");
        } else if action == Action::PowerOff {
            let disk = &self.machine(id).disk;
            disk.call_off_crash();
            disk.power_loss();
            self.kill(id);
        }
    }
}
