//! Compares the answers to COMMIT with the log. Only a log entry can decide that a transaction is aborted. Without one,
//! a copy of the commit can still be on its way, and succeed after the client was told that it had failed.

use std::collections::BTreeMap;

use engine::node::protocol::{Body, Reply, ReplyBody, Request};
use engine::sql::{SqlState, locking};

use super::replica::Replica;
use super::{Mistake, places};

/// The errors that say that a transaction was aborted for good.
const ABORTED: [SqlState; 3] =
    [SqlState::TRANSACTION_ROLLBACK, SqlState::SERIALIZATION_FAILURE, SqlState::SNAPSHOT_TOO_OLD];

#[derive(Default)]
pub struct Commits {
    /// By client and request: the transaction whose COMMIT has no answer yet.
    asked: BTreeMap<(u64, u64), u64>,
}

impl Commits {
    /// A client's request has arrived.
    pub fn is_asked(&mut self, Request { client, request, body, .. }: &Request) {
        if let Body::Execute { sql, transaction, .. } = body
            && &**sql == "COMMIT"
        {
            self.asked.insert((*client, *request), *transaction);
        }
    }

    /// A node answers a client. `replica` has followed the log at least as far as the node, and `name` is the name of
    /// the transaction.
    pub fn replies(&mut self, replica: &Replica, reply: &Reply, name: &str) -> Option<Mistake> {
        let Reply { client, request, body } = reply;
        let transaction = self.asked.remove(&(*client, *request))?;
        let ReplyBody::Failed(error) = body else { return None };
        // A transaction that knows of lost locks proposes no commit.
        if !ABORTED.contains(&error.state)
            || error.message == locking::lost().message && replica.fate(*client, transaction).is_none()
        {
            return None;
        }
        let but = match replica.fate(*client, transaction) {
            Some(Err(_)) => return None,
            Some(Ok(index)) => format!("though entry {index} has committed it"),
            None => "though no entry of the log has decided that: a copy of its commit can still succeed".to_string(),
        };
        Some(Mistake::new(places::SETTLE_LOST, format!("answers that {name} was aborted, {but}")))
    }
}

#[cfg(test)]
mod tests {
    use engine::mvcc::Commit;
    use engine::node::Command;
    use engine::raft::{Entry, Payload};
    use engine::sql::{self, Output};

    use super::*;

    #[test]
    fn only_the_log_aborts_a_transaction() {
        let answers = |log: &[Command], state: SqlState| {
            let entry = |(index, command): (u64, &Command)| Entry {
                index,
                term: 1,
                payload: Payload::Command(command.encode().unwrap()),
            };
            let mut replica = Replica::default();
            replica.follow(&(1..).zip(log).map(entry).collect::<Vec<Entry>>());
            let mut commits = Commits::default();
            let body =
                Body::Execute { sql: "COMMIT".into(), params: Vec::new(), transaction: 5, begun: true, retry: false };
            commits.is_asked(&Request { client: 3, connection: 1, request: 8, body });
            let body = ReplyBody::Failed(sql::Error::new(state, "aborted"));
            commits.replies(&replica, &Reply { client: 3, request: 8, body }, "c3.5")
        };
        let aborted = SqlState::TRANSACTION_ROLLBACK;
        assert_eq!(answers(&[Command::Resolve { client: 3, transaction: 5 }], aborted), None);
        assert_eq!(answers(&[], SqlState::SYNTAX_ERROR), None, "the client can try that again");
        let mistake = answers(&[], aborted).unwrap();
        assert!(mistake.place == places::SETTLE_LOST && mistake.text.contains("no entry of the log"), "{mistake:?}");
        let commit = Commit { snapshot: 0, writes: Vec::new(), read_keys: Vec::new(), read_ranges: Vec::new() };
        let commit = Command::Commit { client: 3, transaction: 5, output: Output::Commit, commit };
        assert!(answers(&[commit], aborted).unwrap().text.contains("entry 1 has committed it"));
    }
}
