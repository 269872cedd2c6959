//! Says why a cluster makes no progress: what each node is, and why it does not vote for others.

use std::fmt::Write as _;

use super::turn::{Role, Status};

/// A node at the end of a run.
pub struct Standing {
    pub id: u8,
    /// `None` if it is down.
    pub status: Option<Status>,
    /// What else is known of it, in words.
    pub text: String,
}

/// Describes the cluster in a few words, and each node in a line.
pub fn describe(nodes: &[Standing]) -> (String, Vec<String>) {
    let up = || nodes.iter().filter_map(|node| Some((node.id, node.status?)));
    let leaders: Vec<String> =
        up().filter(|(_, status)| status.role == Role::Leader).map(|(id, _)| named(id)).collect();
    let voters: Vec<String> = up().filter(|(_, status)| !status.recovering).map(|(id, _)| named(id)).collect();
    let summary = if leaders.is_empty() {
        let majority = nodes.len() / 2 + 1;
        format!("no node leads; {} of {} nodes can vote, and a majority is {majority}", voters.len(), nodes.len())
    } else {
        format!("{} {}", leaders.join(" and "), if leaders.len() == 1 { "leads" } else { "lead" })
    };
    let line = |Standing { id, status, text }: &Standing| {
        let Some(status) = status else { return format!("node {id}: {text}") };
        let Status { term, last, last_term, .. } = status;
        let mut line = format!(
            "node {id}: {text}, {} in term {term}, with a log up to entry {last} of term {last_term}",
            role(status)
        );
        if status.recovering {
            line.push_str("; it has lost its log, and has no vote until it is reinstated");
        } else if leaders.is_empty() {
            let older = |(other, of): &(u8, Status)| {
                other != id && !of.recovering && (of.last_term, of.last) < (*last_term, *last)
            };
            let refused: Vec<String> = up().filter(older).map(|(other, _)| named(other)).collect();
            if !refused.is_empty() {
                // Writing to a string does not fail.
                let _ = write!(line, "; it does not vote for {}, whose log is older", refused.join(" or "));
            }
        }
        line
    };
    (summary, nodes.iter().map(line).collect())
}

fn named(id: u8) -> String {
    format!("n{id}")
}

fn role(status: &Status) -> String {
    match status.role {
        Role::Follower { led: true } => "follower of a leader".to_string(),
        Role::Follower { led: false } => "follower without a leader".to_string(),
        Role::PreCandidate => "pre-candidate".to_string(),
        Role::Candidate => "candidate".to_string(),
        Role::Leader => "leader".to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u8, role: Role, recovering: bool, last: u64) -> Standing {
        let status = Status { role, term: 7, vote: None, recovering, last, last_term: 6, commit: 0, applied: 0 };
        Standing { id, status: Some(status), text: "up".into() }
    }

    #[test]
    fn who_withholds_a_vote_is_told_with_the_reason() {
        let gone = Standing { id: 4, status: None, text: "gone".into() };
        let follower = Role::Follower { led: false };
        let nodes =
            [node(1, Role::PreCandidate, false, 30), node(2, follower, false, 41), node(3, follower, true, 20), gone];
        let (summary, lines) = describe(&nodes);
        assert_eq!(summary, "no node leads; 2 of 4 nodes can vote, and a majority is 3");
        assert_eq!(lines[0], "node 1: up, pre-candidate in term 7, with a log up to entry 30 of term 6");
        assert!(lines[1].ends_with("it does not vote for n1, whose log is older"), "{lines:?}");
        assert!(lines[2].ends_with("it has lost its log, and has no vote until it is reinstated"), "{lines:?}");
        assert_eq!(lines[3], "node 4: gone");
        let led = [node(1, Role::Leader, false, 30), node(2, follower, false, 41)];
        assert_eq!(describe(&led).0, "n1 leads");
    }
}
