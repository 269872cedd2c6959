//! The role and the log of a node after a turn. Their changes are [events](sim_core::event), and directed faults find their nodes by them.

use engine::node::Node;
use engine::raft::Role;
use sim_core::directed::Target;
use sim_core::event::What;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// Empty before the first turn of a process.
    role: &'static str,
    term: u64,
    /// Whether it knows a leader other than itself.
    follows: bool,
    last: u64,
    commit: u64,
    applied: u64,
}

impl Standing {
    pub fn of(node: &Node) -> Self {
        let raft = node.raft();
        let role = match raft.role() {
            _ if raft.is_recovering() => "recovering",
            Role::Follower { .. } => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        };
        let follows = role == "follower" && raft.leader().is_some();
        Self {
            role,
            term: raft.term(),
            follows,
            last: raft.last_index(),
            commit: raft.commit_index(),
            applied: node.machine().applied(),
        }
    }

    /// What has changed since an earlier turn.
    pub fn events_since(self, earlier: Self) -> impl Iterator<Item = What> {
        let Self { role, term, last, commit, applied, .. } = self;
        let new_role = ((role, term) != (earlier.role, earlier.term)).then(|| What::Role { role: role.into(), term });
        let has_moved = (last, commit, applied) != (earlier.last, earlier.commit, earlier.applied);
        new_role.into_iter().chain(has_moved.then_some(What::Log { last, commit, applied, term }))
    }

    /// Finds a target among the nodes that run, each with its number.
    pub fn find(target: Target, mut nodes: impl Iterator<Item = (u8, Self)>) -> Option<u8> {
        let found = match target {
            Target::Leader => nodes.filter(|(_, it)| it.role == "leader").max_by_key(|(_, it)| it.term),
            Target::Follower => nodes.find(|(_, it)| it.follows),
            Target::Node(wanted) => nodes.find(|(number, _)| *number == wanted),
            Target::ThatNode => None,
        };
        found.map(|(number, _)| number)
    }
}

/// Like `is follower in term 3, has 12 entries, knows 11 to be committed, and has applied 9`.
impl std::fmt::Display for Standing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { role, term, follows, last, commit, applied } = *self;
        let lack = if role == "follower" && !follows { " without a leader" } else { "" };
        match role {
            "" => f.write_str("has not ended its first turn"),
            _ => write!(
                f,
                "is {role}{lack} in term {term}, has {last} entries, knows {commit} to be committed, and has applied {applied}"
            ),
        }
    }
}
