//! Learns from PostgreSQL what has committed.
//!
//! The text of a statement cannot tell that: a query may call a function that writes, and one request may commit several times. So the
//! [watcher](super::watcher) looks at the server after each answer that may have ended a transaction. A transaction that writes has an
//! id, and the server knows which ids have committed between two snapshots. So the states of the database can be numbered, and
//! each one that the invariants have not seen is counted.

use scenarios::file::changed_rows;
use scenarios::{Failure, Rows};

/// Follows the answers of a session.
#[derive(Default)]
pub(super) struct Transaction {
    /// Whether a tag of its present transaction has shown a change.
    has_written: bool,
}

/// What an answer tells about the end of a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    No,
    /// It has failed or was rolled back, but an earlier part of its request may have committed.
    InDoubt,
    /// It has committed, and only the server knows whether it has written.
    Committed,
    Written,
}

impl Transaction {
    pub fn follow(&mut self, result: &Result<Vec<Rows>, Failure>, is_in_transaction: bool) -> Ended {
        let tags = || result.iter().flatten().map(|rows| rows.tag.as_str());
        self.has_written |= tags().any(|tag| changed_rows(tag).is_some_and(|rows| rows > 0));
        let has_commit = tags().any(|tag| tag == "COMMIT");
        if is_in_transaction && !has_commit {
            return if result.is_ok() { Ended::No } else { Ended::InDoubt };
        }
        // In a block that has failed, COMMIT succeeds with the tag ROLLBACK.
        let is_committed = result.is_ok() && (has_commit || !tags().any(|tag| tag == "ROLLBACK"));
        match (is_committed, std::mem::take(&mut self.has_written)) {
            (true, true) => Ended::Written,
            (true, false) => Ended::Committed,
            (false, _) => Ended::InDoubt,
        }
    }
}

/// Counts the commits of a server.
#[derive(Default)]
pub(super) struct Commits {
    /// Since the first look. It is also the number of the present state.
    pub count: u64,
    /// That of the last look.
    snapshot: Option<String>,
}

impl Commits {
    /// Returns the present snapshot.
    pub const SNAPSHOT: &str = "SELECT txid_current_snapshot()";

    /// Returns the present snapshot, and how many transactions have committed since the last one.
    ///
    /// A savepoint has an id of its own, but the same time of commit as its transaction. A server that does not track these times
    /// counts it as a commit, so it has more unchecked states than there were, and never fewer.
    pub fn query(&self) -> String {
        let last = self.snapshot.as_ref().map_or_else(|| "txid_current_snapshot()".to_owned(), |it| format!("'{it}'"));
        format!(
            "SELECT now, (SELECT count(DISTINCT CASE WHEN current_setting('track_commit_timestamp')::boolean \
             THEN pg_xact_commit_timestamp((id % 4294967296)::text::xid)::text ELSE id::text END) \
             FROM generate_series(txid_snapshot_xmin(last), txid_snapshot_xmax(now) - 1) AS id \
             WHERE NOT txid_visible_in_snapshot(id, last) AND txid_visible_in_snapshot(id, now) AND txid_status(id) = 'committed') \
             FROM txid_current_snapshot() AS now, (SELECT {last}::txid_snapshot) AS earlier (last)"
        )
    }

    /// Takes the result of [`query`](Self::query).
    pub fn take(&mut self, result: &Rows) {
        if let [row] = &result.rows[..]
            && let [Some(snapshot), Some(count)] = &row[..]
            && let Ok(count) = count.parse::<u64>()
        {
            (self.count, self.snapshot) = (self.count + count, Some(snapshot.clone()));
        }
    }

    /// Whether no transaction has ended between this result of [`SNAPSHOT`](Self::SNAPSHOT) and the last look.
    pub fn is_unchanged_since(&self, result: &Rows) -> bool {
        result.rows.first().and_then(|row| row.first()) == Some(&self.snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tags_and_the_status_tell_how_a_transaction_has_ended() {
        let follow = |answers: &[(&str, bool)]| {
            let mut transaction = Transaction::default();
            let rows = |tag: &str| Rows::new(Vec::new(), Vec::new(), tag.to_owned());
            let ended = answers
                .iter()
                .map(|(tags, is_open)| transaction.follow(&Ok(tags.split(',').map(rows).collect()), *is_open));
            ended.collect::<Vec<_>>().pop().unwrap()
        };
        assert!(follow(&[("BEGIN", true), ("UPDATE 1", true)]) == Ended::No);
        assert!(follow(&[("UPDATE 1", true), ("COMMIT", false)]) == Ended::Written);
        assert!(follow(&[("UPDATE 1", true), ("ROLLBACK", false)]) == Ended::InDoubt);
        assert!(follow(&[("BEGIN,UPDATE 1,COMMIT,BEGIN,ROLLBACK", false)]) == Ended::Written);
        assert!(follow(&[("UPDATE 1", false), ("SELECT 1", false)]) == Ended::Committed);
    }
}
