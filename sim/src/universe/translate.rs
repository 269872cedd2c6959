//! Translates between a scenario and the simulated hardware: options, partitions and fates.
//!
//! The hardware has its own types, because it can be used without scenarios.

use rand_core::Rng as _;
use scenarios::streams::stream;
use scenarios::{DiskFate, End, Fate, FaultKind, MessageFate, MessageKind, Scenario, Side};

use crate::hardware::disk::{Decision, DeviceOptions, DiskOptions, SimDisk};
use crate::hardware::network::{self, Address, Endpoints, Network, NetworkOptions, Partition};

/// Creates the network of a scenario. The scenario's fates overrule its random choices.
pub fn network<M: Clone>(scenario: &Scenario) -> Network<M> {
    let options = &scenario.network;
    let options = NetworkOptions {
        latency_min_us: options.latency.min_us,
        latency_mean_us: options.latency.mean_us,
        latency_tail_us: options.tail_us,
        tail_ppm: options.tail_ppm,
        loss_ppm: options.loss_ppm,
        duplicate_ppm: options.duplicate_ppm,
        reorder_ppm: options.reorder_ppm,
        reorder_us: options.reorder_us,
        replay_ppm: options.replay_ppm,
        replay_us: options.replay_us,
    };
    let mut network = Network::new(options, stream(scenario.seed, "network", 0).next_u64());
    for fate in &scenario.fates {
        let Fate::Message { from, to, kind, count, what } = *fate else { continue };
        let fate = match what {
            MessageFate::Lost => network::Fate::Lost,
            MessageFate::Late { by_us } => network::Fate::Late(by_us),
            MessageFate::Again { after_us } => network::Fate::Again(after_us),
        };
        network.set_fate((address(from), address(to), kind as u8, count), fate);
    }
    network
}

fn address(end: End) -> Address {
    match end {
        End::Node(id) => Address::Node(id),
        End::Client(id) => Address::Client(id),
    }
}

/// A fault that a random choice led to, as a fate of the scenario.
pub fn message_fate(&(from, to, kind, count): &network::Name, fate: &network::Fate) -> Fate {
    let end = |address: Address| match address {
        Address::Node(id) => End::Node(id),
        Address::Client(id) => End::Client(id),
    };
    let what = match *fate {
        network::Fate::Lost => MessageFate::Lost,
        network::Fate::Late(by_us) => MessageFate::Late { by_us },
        network::Fate::Again(after_us) => MessageFate::Again { after_us },
    };
    Fate::Message { from: end(from), to: end(to), kind: MessageKind::ALL[usize::from(kind)], count, what }
}

pub fn partition(shape: &scenarios::Partition) -> Partition {
    match shape {
        scenarios::Partition::Halves { left, right } => Partition::Groups(vec![endpoints(left), endpoints(right)]),
        scenarios::Partition::Isolate { node, clients } => Partition::Isolate { node: *node, clients: *clients },
        scenarios::Partition::Bridge { node, left, right } => {
            Partition::Bridge { bridge: *node, left: endpoints(left), right: endpoints(right) }
        }
        scenarios::Partition::Ring { nodes } => Partition::Ring(nodes.clone()),
        scenarios::Partition::OneWay { from, to } => Partition::OneWay { from: endpoints(from), to: endpoints(to) },
        scenarios::Partition::ClientSide { clients, nodes } => Partition::ClientSide {
            clients: Endpoints::clients(clients.iter().copied()),
            nodes: Endpoints::nodes(nodes.iter().copied()),
        },
        scenarios::Partition::Flapping { shape, cut_us, open_us } => {
            Partition::Flapping { partition: Box::new(partition(shape)), cut_us: *cut_us, open_us: *open_us }
        }
    }
}

fn endpoints(side: &Side) -> Endpoints {
    Endpoints::nodes(side.nodes.iter().copied()).union(Endpoints::clients(side.clients.iter().copied()))
}

/// Creates the disk of a node. `format` prepares it for the system under test.
pub fn disk(scenario: &Scenario, id: u8, format: impl FnOnce(&SimDisk)) -> SimDisk {
    let options = &scenario.disk;
    let device = DeviceOptions {
        sector: options.sector,
        rot_read_ppm: options.rot_read_ppm,
        misdirect_read_ppm: options.misdirect_read_ppm,
        sync_failure_drops_ppm: options.drop_on_sync_failure_ppm,
        crash_in_flight_ppm: options.crash_in_flight_ppm,
    };
    let disk = SimDisk::on_device(disk_options(scenario), device, stream(scenario.seed, "disk", u64::from(id)));
    // Formatting meets no faults and takes no time.
    disk.set_faults_enabled(false);
    format(&disk);
    disk.set_faults_enabled(true);
    disk.take_busy_us();
    for fate in &scenario.fates {
        if let Fate::Disk { node, what, count } = *fate
            && node == id
        {
            disk.decide(match what {
                DiskFate::ReadFails => Decision::ReadFailed(count),
                DiskFate::ReadRots => Decision::ReadRotted(count),
                DiskFate::ReadMisdirected => Decision::ReadMisdirected(count),
                DiskFate::WriteFails => Decision::WriteFailed(count),
                DiskFate::SyncFails => Decision::SyncFailed(count),
                DiskFate::PagesDropped => Decision::PagesDropped(count),
                DiskFate::PowerGone => Decision::CrashedInFlight(count),
            });
        }
    }
    // Remembering the last write costs a copy of each, so it is only done for disks that need it.
    let misdirects = |kind: &FaultKind| matches!(kind, FaultKind::Misdirect { node, .. } if *node == id);
    disk.remember_writes(scenario.faults.iter().any(|fault| misdirects(&fault.kind)));
    disk
}

fn disk_options(scenario: &Scenario) -> DiskOptions {
    let options = &scenario.disk;
    DiskOptions {
        eio_read_ppm: options.eio_read_ppm,
        eio_write_ppm: options.eio_write_ppm,
        eio_sync_ppm: options.eio_sync_ppm,
        stall_ppm: options.stall_ppm,
        stall_us: u64::from(options.stall_ms) * 1_000,
        read_us: 1,
        write_us: options.write.mean_us,
        sync_us: options.sync.mean_us,
        keep_unsynced_ppm: 1_000_000 - options.lose_unsynced_ppm,
        tear: options.tear_ppm > 0,
        keep_directory_ppm: 1_000_000 - options.lose_dir_ppm,
    }
}

/// The faults that random choices led to on a node's disk, as fates of the scenario.
pub fn disk_fates(node: u8, disk: &SimDisk) -> impl Iterator<Item = Fate> {
    disk.decisions().into_iter().filter_map(move |decision| {
        let (what, count) = match decision {
            Decision::ReadFailed(count) => (DiskFate::ReadFails, count),
            Decision::ReadRotted(count) => (DiskFate::ReadRots, count),
            Decision::ReadMisdirected(count) => (DiskFate::ReadMisdirected, count),
            Decision::WriteFailed(count) => (DiskFate::WriteFails, count),
            Decision::SyncFailed(count) => (DiskFate::SyncFails, count),
            Decision::PagesDropped(count) => (DiskFate::PagesDropped, count),
            Decision::CrashedInFlight(count) => (DiskFate::PowerGone, count),
            // A stall only changes the time, and scenarios have no fate for that.
            Decision::Stalled(..) => return None,
        };
        Some(Fate::Disk { node, what, count })
    })
}
