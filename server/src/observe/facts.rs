//! What the thread of the node tells about it, for SQL and for the metrics. Both show its [`Status`].

use engine::node::Node;
use engine::sql::monitor::{MemberFacts, NodeFacts};

use engine::storage::{self, AnyStorage, PoolUse, Storage};
use prometheus_client::metrics::histogram::Histogram;

use super::Turns;
use crate::cluster::{Member, Status};

pub(crate) struct Figures {
    pub node: Status,
    pub store: storage::Status,
    /// `None` if the store has no pages.
    pub pool: Option<PoolUse>,
    pub lsm: Option<storage::LsmUse>,
    pub turns: Histogram,
    pub syncs: Histogram,
    /// `None` if the file system does not tell.
    pub free_space: Option<u64>,
    pub is_disk_full: bool,
}

impl Figures {
    pub fn of(node: &Node, status: Status, turns: &Turns) -> Self {
        let store = node.machine().store();
        let pool = if let AnyStorage::BTree(tree) = store.storage() { Some(tree.pool_use()) } else { None };
        Self {
            node: status,
            store: store.storage().status(),
            pool,
            lsm: store.storage().lsm_use(),
            turns: turns.cpu_seconds.clone(),
            syncs: turns.sync_seconds.clone(),
            free_space: node.free_space(),
            is_disk_full: node.is_disk_full(),
        }
    }
}

pub(crate) fn node_facts(status: Status) -> NodeFacts {
    // Without `..`, so that a new field of the status cannot be forgotten here.
    let Status {
        cluster,
        id,
        role,
        leader,
        term,
        last_index,
        commit_index,
        applied_index,
        watermark,
        sessions,
        is_ready,
        members,
        // A node whose data differ runs no SQL.
        checks: _,
    } = status;
    NodeFacts {
        cluster,
        id: id.into(),
        role: role.name().into(),
        leader: leader.map(Into::into),
        term,
        last_index,
        commit_index,
        applied_index,
        watermark,
        sessions: sessions as u64,
        is_ready,
        members: members.into_iter().map(member_facts).collect(),
    }
}

fn member_facts(Member { id, state, peer_address, sql_address, is_connected, matched_index }: Member) -> MemberFacts {
    MemberFacts { id: id.into(), state: state.name().into(), peer_address, sql_address, is_connected, matched_index }
}
