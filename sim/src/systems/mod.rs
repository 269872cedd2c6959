//! The systems that `sim` can simulate. Each implements [`System`], so [`sim_core`] sweeps, shrinks and replays it.

mod alone;
mod cluster;
mod cluster_adapter;
pub mod embedded;
mod from_bytes;
mod mixed;
mod nodes;
pub mod servers;
pub mod sessions;
mod source;
pub mod store;

use scenarios::streams::stream;
use sim_core::command::Subjects;
use sim_core::{System, Universe};

use crate::hardware::draw::below;

pub use crate::run::Cluster;
pub use alone::{Engine, Overrides};
pub(crate) use cluster_adapter::{Chosen, chosen, overrides as cluster_overrides};
pub use embedded::Embedded;
pub use from_bytes::FromBytes;
pub use nodes::Nodes;
pub use servers::Servers;
pub use sessions::Sessions;
pub use store::Store;

/// A line here gives a system all commands.
pub(crate) fn subjects() -> Subjects {
    let mut subjects = Subjects::new(cluster_adapter::adapter());
    subjects.add(store::adapter());
    subjects.add(embedded::adapter());
    subjects.add(sessions::adapter());
    subjects.add(servers::adapter());
    subjects.add(nodes::adapter());
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    subjects.add(sim_clusters::adapter());
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    sim_supervisor::add_subjects(&mut subjects);
    subjects
}

/// Whether a function is in the engine or the server. Code that only notices or describes a failure runs in all failing runs, and is
/// no suspect.
fn is_of_orrery(path: &str) -> bool {
    let observes =
        ["::check::", "::checks::", "::assert_", "::listing::", "Error::"].iter().any(|part| path.contains(part));
    (path.starts_with("engine") || path.starts_with("server::")) && !observes
}

/// The name of a system, and what draws its universe.
type Drawn = (&'static str, fn(u64, &Overrides) -> Universe);

/// The system of a seed, or `None` for the cluster. 70 of 100 seeds draw a system with several nodes. The shares give each system at
/// least a tenth of the CPU time, and sessions the most, because they test the most code.
///
/// The first 30 seeds draw the cluster, so that the first runs of a user show one. So do all seeds if an override means something
/// only to the cluster.
fn drawn(seed: u64, overrides: &scenarios::Overrides) -> Option<Drawn> {
    fn of<S: System<Overrides = Overrides>>() -> Drawn {
        (S::NAME, |seed, overrides| Universe::of::<S>(S::draw(seed, overrides)))
    }
    let of_the_cluster = scenarios::Overrides { ops: None, faults: None, ..overrides.clone() };
    if seed < 30 || of_the_cluster != scenarios::Overrides::default() {
        return None;
    }
    match below(&mut stream(seed, "system", 0), 100) {
        0..13 => Some(of::<Store>()),
        13..22 => Some(of::<Embedded>()),
        22..30 => Some(of::<Sessions>()),
        30..41 => Some(of::<Servers>()),
        41..76 => Some(of::<Nodes>()),
        _ => None,
    }
}

/// The universe that `sim --seed` plays. The seed also draws its system.
pub fn draw(seed: u64, options: &scenarios::Overrides) -> Universe {
    match drawn(seed, options) {
        Some((_, draw)) => draw(seed, &Overrides { ops: options.ops, faults: options.faults, named_faults: None }),
        None => Universe::of::<Cluster>(Cluster::draw(seed, options)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_of_a_scenario_lead_back_to_its_system() {
        let free = scenarios::Overrides::default();
        let seed = (0..100).find(|seed| draw(*seed, &free).describe().name == Store::NAME).unwrap();
        assert_eq!(Cluster::options(seed, Store::NAME, &free), "");
        assert_eq!(Cluster::options(seed, "bank", &free), " --system cluster");
        assert_eq!(Cluster::options(1, "bank", &free), "");
        let nodes = scenarios::Overrides { nodes: Some(3), ..free };
        assert_eq!(Cluster::options(seed, "bank", &nodes), " --nodes 3");
    }
}
