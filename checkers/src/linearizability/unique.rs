//! Decides registers with unique writes in O(n log n), without a search.
//!
//! The algorithm is that of Gibbons and Korach, "Testing shared memories" (1997). A write and the reads that saw its
//! value form a *cluster*, and every legal order has each cluster in one piece. Let `first` be the first return of a
//! cluster and `last` its last call. One cluster must precede another if its `first` is before the other's `last`. The
//! history is linearizable if and only if no read returned before its write was called, and no two clusters must
//! precede each other. If `first` is before `last`, the zone of the cluster is *forward*, otherwise *backward*. Two
//! backward zones never conflict. So it is enough that forward zones are disjoint and that no backward zone lies inside
//! a forward one. Equal times are concurrent.
//!
//! A crashed write that nobody saw need not have happened. One that somebody saw took effect before the first of these
//! reads returned. Crashed reads say nothing. All other histories (with compare-and-set, two writes of one value, or a
//! write of the initial value) are left to the search.

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use rustc_hash::FxBuildHasher;
use std::hash::BuildHasher;

use super::model::{Hints, Model, Role};
use super::plan::Call;

/// What is decided without a search.
pub enum Unique {
    /// It takes a search.
    Other,
    /// A legal order, as indices into the history.
    Legal(Vec<usize>),
    /// Calls that have a part in the contradiction, as indices into the history. In a register with unique writes,
    /// they contradict each other whatever else happened.
    Illegal(Vec<usize>),
}

/// A write and the reads that saw it. The cluster of the initial value has no write.
struct Cluster<'a, 'c, M: Model> {
    write: Option<&'c Call<'a, M>>,
    reads: Vec<&'c Call<'a, M>>,
    first: u64,
    last: u64,
}

impl<M: Model> Cluster<'_, '_, M> {
    fn forward(&self) -> bool {
        self.first < self.last
    }

    /// The calls that delimit the zone: the one that returned first, and the one that was called last.
    fn ends(&self) -> impl Iterator<Item = usize> {
        let calls = || self.reads.iter().copied().chain(self.write);
        let first = calls().filter(|call| call.ret.is_some()).min_by_key(|call| call.complete);
        first.into_iter().chain(calls().max_by_key(|call| call.invoke)).map(|call| call.place)
    }
}

/// Decides whether `calls` are linearizable, if all of them are reads and writes of different values.
pub(super) fn decide<M: Model, H: Hints<M>>(model: &M, calls: &[Call<'_, M>]) -> Unique {
    let mut clusters = match clusters::<M, H>(model, calls) {
        Ok(Some(clusters)) => clusters,
        Ok(None) => return Unique::Other,
        Err(impossible) => return Unique::Illegal(vec![impossible]),
    };
    for cluster in &mut clusters {
        cluster.first = cluster.reads.iter().map(|read| read.complete).min().unwrap_or(u64::MAX);
        cluster.last = cluster.reads.iter().map(|read| read.invoke).max().unwrap_or(0);
        match cluster.write {
            None => cluster.first = 0,
            Some(write) => {
                if cluster.first < write.invoke {
                    return Unique::Illegal(cluster.ends().take(1).collect());
                }
                if write.ret.is_some() {
                    cluster.first = cluster.first.min(write.complete);
                }
                cluster.last = cluster.last.max(write.invoke);
            }
        }
    }
    // Clusters that must precede others come first: forward zones by their beginnings, and a backward zone where it can
    // be earliest. The initial value precedes everything.
    let key =
        |cluster: &Cluster<'_, '_, M>| (cluster.write.is_some(), cluster.first.min(cluster.last), cluster.forward());
    clusters.sort_by_cached_key(key);
    // Of the forward zones so far, the one that ends last.
    let mut latest: Option<&Cluster<'_, '_, M>> = None;
    for cluster in &clusters {
        if let Some(latest) = latest.filter(|latest| cluster.first < latest.last) {
            return Unique::Illegal(latest.ends().chain(cluster.ends()).collect());
        }
        if (cluster.forward() || cluster.write.is_none()) && latest.is_none_or(|latest| latest.last < cluster.last) {
            latest = Some(cluster);
        }
    }
    let mut order = Vec::with_capacity(calls.len());
    for cluster in &mut clusters {
        order.extend(cluster.write.map(|write| write.place));
        cluster.reads.sort_by_cached_key(|read| (read.invoke, read.place));
        order.extend(cluster.reads.iter().map(|read| read.place));
    }
    Unique::Legal(order)
}

/// The clusters that matter; `None` if this is no register with unique writes. The error is a call with an answer that
/// no register gives, as an index into the history: a read of a value that nobody wrote, or a write.
fn clusters<'a, 'c, M: Model, H: Hints<M>>(
    model: &M,
    calls: &'c [Call<'a, M>],
) -> Result<Option<Vec<Cluster<'a, 'c, M>>>, usize> {
    let read = calls.iter().find(|call| H::role(call.op, call.ret) == Role::Read).map(|call| call.op);
    let same = |call: &Call<'_, M>| match H::role(call.op, call.ret) {
        Role::Read => read == Some(call.op),
        Role::Write => true,
        Role::Other => false,
    };
    if !calls.iter().all(same) {
        return Ok(None);
    }
    let new = |write| Cluster { write, reads: Vec::new(), first: 0, last: 0 };
    let Some(read) = read else {
        // Nobody reads, so only the answers of the writes can be wrong.
        let writes: Vec<_> = calls.iter().filter(|call| call.ret.is_some()).collect();
        let wrong = |write: &&&Call<'_, M>| write.ret != Some(&model.clone().invoke(write.op));
        return match writes.iter().find(wrong) {
            Some(write) => Err(write.place),
            None => Ok(Some(writes.into_iter().map(|write| new(Some(write))).collect())),
        };
    };
    let hasher = FxBuildHasher;
    // By cluster: what its reads return.
    let mut seen: Vec<M::Ret> = vec![model.clone().invoke(read)];
    let mut places: HashTable<u32> = HashTable::new();
    places.insert_unique(hasher.hash_one(&seen[0]), 0, |_| 0);
    let mut clusters = vec![new(None)];
    for call in calls.iter().filter(|call| H::role(call.op, call.ret) == Role::Write) {
        let mut state = model.clone();
        let answer = state.invoke(call.op);
        if call.ret.is_some_and(|ret| *ret != answer) {
            return Err(call.place);
        }
        let value = state.invoke(read);
        // A value that was written twice, or is the initial one, does not tell which write a read saw.
        match places.entry(
            hasher.hash_one(&value),
            |place| seen[*place as usize] == value,
            |place| hasher.hash_one(&seen[*place as usize]),
        ) {
            Entry::Occupied(_) => return Ok(None),
            Entry::Vacant(entry) => {
                entry.insert(clusters.len() as u32);
                seen.push(value);
                clusters.push(new(Some(call)));
            }
        }
    }
    for call in calls.iter().filter(|call| H::role(call.op, call.ret) == Role::Read) {
        let Some(ret) = call.ret else { continue };
        let found = places.find(hasher.hash_one(ret), |place| seen[*place as usize] == *ret);
        let Some(place) = found else { return Err(call.place) };
        clusters[*place as usize].reads.push(call);
    }
    clusters.retain(|cluster| !cluster.reads.is_empty() || cluster.write.is_some_and(|write| write.ret.is_some()));
    Ok(Some(clusters))
}
