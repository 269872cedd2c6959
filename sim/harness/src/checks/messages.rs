//! Tells the Raft monitor what the messages of the nodes say. This happens in every run.
//! So it only passes on what the monitor can compare at once, and puts nothing into words.

use checkers::Violation;
use checkers::raft::{Monitor, VoteRequest};
use engine::raft::{self, Append, Envelope};

/// Reports a message, which its sender is about to send. `has_written` says whether the sender has changed its
/// log in the same turn. `quorum` is the number of nodes that can elect a leader.
pub fn report(envelope: &Envelope, monitor: &mut Monitor, has_written: bool, quorum: usize) -> Result<(), Violation> {
    let Envelope { from, to, term, message } = envelope;
    let (from, to, term) = (usize::from(*from), usize::from(*to), *term);
    match *message {
        raft::Message::SuccessorVote { last_index, last_term } | raft::Message::Vote { last_index, last_term } => {
            return monitor.campaigned(from, term, (last_term, last_index));
        }
        raft::Message::PreVoteGranted => return monitor.supports(from, to, term, true),
        raft::Message::VoteGranted => return monitor.granted(from, term, to, has_written),
        raft::Message::Append(Append { matched, round, .. })
        | raft::Message::HandOver(Append { matched, round, .. }) => {
            monitor.sent_round(from, term, round);
            return monitor.matched(from, term, to, matched);
        }
        raft::Message::AppendAccepted { matched, round, recovering } => {
            monitor.answered_append(from, term, round, recovering.is_none());
            return monitor.acknowledged(from, to, term, matched, recovering.is_none());
        }
        raft::Message::AppendRejected { round, recovering, .. } => {
            monitor.answered_append(from, term, round, recovering.is_none());
        }
        raft::Message::ReadIndexResponse { token, index } => {
            return monitor.answered_read(from, term, to, token, index, quorum);
        }
        raft::Message::PreVote { .. }
        | raft::Message::ReadIndex { .. }
        | raft::Message::Commit { .. }
        | raft::Message::NewerTerm
        | raft::Message::Compacted { .. } => {}
    }
    Ok(())
}

/// The request for a vote that a message is, if it is one.
pub fn request(envelope: &Envelope) -> Option<VoteRequest> {
    let Envelope { from, term, message, .. } = envelope;
    let (last, in_advance) = match *message {
        raft::Message::PreVote { last_index, last_term } => ((last_term, last_index), true),
        raft::Message::Vote { last_index, last_term } => ((last_term, last_index), false),
        _ => return None,
    };
    Some(VoteRequest { candidate: usize::from(*from), term: *term, last, in_advance })
}
