//! The systems that `sim` can simulate. The cluster and the [`application`] are in this crate, and each other one is a crate of its own. Each implements
//! [`System`], so [`sim_core`] sweeps, shrinks and replays it.

pub(crate) mod application;
mod cluster;
mod cluster_adapter;

use scenarios::streams::stream;
use sim_core::command::Subjects;
use sim_core::{System, Universe};

use crate::hardware::draw::below;

pub use crate::run::Cluster;
pub(crate) use cluster_adapter::{Chosen, chosen, overrides as cluster_overrides};
pub use sim_embedded::Embedded;
pub use sim_harness::{FromBytes, Overrides};
pub use sim_nodes::Nodes;
pub use sim_servers::Servers;
pub use sim_servers::twins::Twins;
pub use sim_sessions::Sessions;
pub use sim_store::{self as store, Store};

/// A line here gives a system all commands.
pub(crate) fn subjects() -> Subjects {
    let mut subjects = Subjects::new(cluster_adapter::adapter());
    subjects.add(sim_store::adapter());
    subjects.add(sim_embedded::adapter());
    subjects.add(sim_sessions::adapter());
    subjects.add(sim_servers::adapter());
    subjects.add(sim_servers::twins::adapter());
    subjects.add(application::adapter());
    subjects.add(sim_nodes::adapter());
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    subjects.add(sim_clusters::adapter());
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    sim_supervisor::add_subjects(&mut subjects);
    subjects
}

/// The name of a system, and what draws its universe.
type Drawn = (&'static str, fn(u64, &Overrides) -> Universe);

/// The system of a seed, or `None` for the cluster. 67 of 100 seeds draw a system with several nodes. The shares follow the time in
/// which each system finds planted bugs, see `tools/plants/search`. Sessions and servers each get over a quarter of the CPU time, because
/// most of their bugs show nowhere else. Nodes find the bugs of Raft in half of the time that the cluster needs.
///
/// All seeds draw the cluster if an override means something only to the cluster.
fn drawn(seed: u64, overrides: &scenarios::Overrides) -> Option<Drawn> {
    fn of<S: System<Overrides = Overrides>>() -> Drawn {
        (S::NAME, |seed, overrides| Universe::of::<S>(S::draw(seed, overrides)))
    }
    let of_the_cluster = scenarios::Overrides { ops: None, faults: None, ..overrides.clone() };
    if of_the_cluster != scenarios::Overrides::default() {
        return None;
    }
    match below(&mut stream(seed, "system", 0), 100) {
        0..12 => Some(of::<Store>()),
        12..19 => Some(of::<Embedded>()),
        19..33 => Some(of::<Sessions>()),
        33..41 => Some(of::<Servers>()),
        41..87 => Some(of::<Nodes>()),
        87..90 => Some(of::<Twins>()),
        _ => None,
    }
}

/// The name of the system that a seed draws, unless that is the cluster.
pub(crate) fn other_system(seed: u64, overrides: &scenarios::Overrides) -> Option<&'static str> {
    drawn(seed, overrides).map(|(name, _)| name)
}

/// The universe that `sim --seed` plays. The seed also draws its system.
pub fn draw(seed: u64, options: &scenarios::Overrides) -> Universe {
    match drawn(seed, options) {
        Some((_, draw)) => {
            let mut overrides = Overrides::default();
            (overrides.ops, overrides.faults) = (options.ops, options.faults);
            draw(seed, &overrides)
        }
        None => Universe::of::<Cluster>(Cluster::draw(seed, options)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_seeds_draw_several_systems() {
        let systems = (0..30).map(|seed| drawn(seed, &scenarios::Overrides::default()).map(|(name, _)| name));
        assert!(systems.collect::<std::collections::BTreeSet<_>>().len() >= 5);
    }

    #[test]
    fn the_options_of_a_scenario_lead_back_to_its_system() {
        let free = scenarios::Overrides::default();
        let seed = (0..100).find(|seed| draw(*seed, &free).describe().name == Store::NAME).unwrap();
        assert_eq!(Cluster::options(seed, Store::NAME, &free), "");
        assert_eq!(Cluster::options(seed, "bank", &free), " --system cluster");
        let of_cluster = (0..100).find(|seed| drawn(*seed, &free).is_none()).unwrap();
        assert_eq!(Cluster::options(of_cluster, "bank", &free), "");
        let nodes = scenarios::Overrides { nodes: Some(3), ..free };
        assert_eq!(Cluster::options(seed, "bank", &nodes), " --nodes 3");
    }
}
