//! How a cluster begins, and how a node notices that it has begun a second one by accident.
//!
//! `orrery init` [founds](found) a cluster on purpose. Then every node can always have `--join`, and never founds another.
//!
//! Without `--join`, an empty directory founds a cluster too. But it may be that of a member whose disk is lost or not mounted.
//! So this founding is *unconfirmed* until a peer joins. If a node of another cluster keeps dialling meanwhile, that cluster expects
//! a member here. The founder then ends, and stores why, because a supervisor would start it again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine::disk::AnyDisk;
use engine::raft::NodeId;

use super::frame::Hello;
use super::membership::{Doubt, Start};
use super::{Cluster, ClusterId, Membership};
use crate::directory::{self, Description, Place};
use crate::failure::Error;
use crate::runtime::{Runtime, real};
use crate::settings::Settings;

/// A node that was given a wrong `--join` dials once. One that misses a peer dials every 200 ms.
const DIALS: u32 = 3;

/// For 750 ms, a founder waits for another cluster to show itself, and takes no clients or new nodes.
const PROBATION_TICKS: u32 = 30;

/// What a process knows about other clusters that may claim its address.
pub(super) struct Founding {
    probation_ticks: u32,
    /// The processes of other clusters, and how often each has dialled.
    dials: BTreeMap<NodeId, (Start, u32)>,
}

/// Makes the node in `settings.data` the first member of a new cluster, and creates it if it is missing. A node that has a cluster
/// keeps it, and is confirmed as its founder if that was in doubt. Returns the id of the cluster.
pub fn found(settings: &Settings) -> Result<String, Error> {
    let (disk, _lock) = directory::acquire(settings)?;
    found_on(disk, &settings.data, &*real::runtime())
}

/// [`found`] on any disk, which `path` names in errors.
pub fn found_on(disk: AnyDisk, path: &Path, runtime: &dyn Runtime) -> Result<String, Error> {
    let place = Place { disk, path: path.into() };
    let mut description = if place.is_in_use()? { place.raise_format()? } else { place.create()? };
    let mut membership = description.cluster.take().map_or_else(|| new_cluster(description.id.get(), runtime), Ok)?;
    membership.doubt.take_if(|doubt| !matches!(doubt, Doubt::Copy { .. }));
    membership.require_standing(path, description.id.get())?;
    place.write(&description.with(&membership))?;
    Ok(membership.id.to_string())
}

/// Creates a node with a cluster that nobody has asked for in so many words. [`Cluster::start`] stores it.
pub fn found_unconfirmed(place: &Place, runtime: &dyn Runtime) -> Result<Description, Error> {
    let description = place.create()?;
    let membership = new_cluster(description.id.get(), runtime)?;
    Ok(description.with(&Membership { doubt: Some(Doubt::Unconfirmed), ..membership }))
}

pub(super) fn new_cluster(founder: NodeId, runtime: &dyn Runtime) -> Result<Membership, Error> {
    let mut membership = Membership::new(ClusterId(runtime.random()?), BTreeSet::from([founder]), BTreeMap::new());
    // A member without any start is one that has yet to begin its log.
    membership.starts.add(runtime.random()?);
    Ok(membership)
}

impl Founding {
    /// `membership` is as the node has found it. A founder gets its own contact only at its first start.
    pub fn new(membership: &Membership, join: &[String]) -> Self {
        let may_be_second = match membership.doubt {
            Some(Doubt::Unconfirmed) if membership.contacts.is_empty() => true,
            _ => !join.is_empty() && membership.contacts.len() <= 1,
        };
        Self { probation_ticks: if may_be_second { PROBATION_TICKS } else { 0 }, dials: BTreeMap::new() }
    }

    pub fn tick(&mut self) {
        self.probation_ticks = self.probation_ticks.saturating_sub(1);
    }
}

impl Cluster {
    pub(super) fn is_on_probation(&self) -> bool {
        self.founding.probation_ticks > 0 && self.membership.contacts.len() == 1
    }

    /// Notes that a node of another cluster has dialled this one.
    pub(super) fn note_stranger(&mut self, hello: &Hello) -> Result<(), Error> {
        if self.membership.doubt != Some(Doubt::Unconfirmed) {
            return Ok(());
        }
        let start = hello.starts.last();
        let earlier = self.founding.dials.get(&hello.id).filter(|(earlier, _)| *earlier == start);
        let count = earlier.map_or(1, |(_, count)| count + 1);
        self.founding.dials.insert(hello.id, (start, count));
        if count < DIALS {
            return Ok(());
        }
        self.end_for_good(Doubt::Claimed { by: hello.cluster })
    }
}
