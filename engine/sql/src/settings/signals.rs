//! What LISTEN, UNLISTEN and NOTIFY leave in their transaction until it commits.
//!
//! Each is a [note](Transaction::note). So whatever undoes writes undoes them too: a failed statement, ROLLBACK TO, an
//! exception in a routine, and a statement that runs again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::inbox::{Notification, Subscription};
use crate::error::{Error, Failure, SqlState};
use crate::syntax::MAX_NAME;
use engine_mvcc::{Transaction, Txn};
use engine_storage::encoding::value;

/// The first byte of these notes. No note of `dml::deferred` begins with it.
const MARK: u8 = u8::MAX;

/// As in PostgreSQL.
const MAX_PAYLOAD: usize = 7_999;

#[derive(Serialize, Deserialize)]
pub(crate) enum Signal {
    Notify(Notification),
    Subscribe(Subscription),
}

impl Signal {
    pub fn notify(channel: &str, payload: &str) -> Result<Self, Error> {
        let invalid = |message: String| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        if channel.is_empty() || channel.len() > MAX_NAME {
            return invalid(format!("the name of a channel has {} bytes, but needs 1 to {MAX_NAME}", channel.len()));
        }
        if payload.len() > MAX_PAYLOAD {
            return invalid(format!("the payload has {} bytes, at most {MAX_PAYLOAD} are allowed", payload.len()));
        }
        // The protocol ends its texts with this character.
        if channel.contains('\0') || payload.contains('\0') {
            return invalid("a notification cannot contain the character 0".into());
        }
        Ok(Self::Notify(Notification { channel: channel.into(), payload: payload.into() }))
    }

    /// `txn` is `None` where an expression cannot write.
    pub fn add(&self, txn: Option<&mut dyn Transaction>) -> Result<(), Failure> {
        let note = [&[MARK], &value::serialize(self)?[..]].concat();
        // A trigger often sends the same notification for each row.
        if txn.is_some_and(|txn| txn.is_last_note(&note) || txn.note(note)) {
            return Ok(());
        }
        let error =
            Error::unsupported("a notification in a change of the schema, or below a function that is not VOLATILE");
        Err(error.with_hint("notify in a statement of its own").into())
    }

    pub fn is_one(note: &[u8]) -> bool {
        note.first() == Some(&MARK)
    }

    fn read(note: &[u8]) -> Self {
        value::deserialize(&note[1..]).expect("`Signal::add` has written the note")
    }
}

/// What a transaction has to say when it commits.
#[derive(Debug, Default)]
pub struct Signals {
    /// They take effect first, so a session that listens and notifies in one transaction hears itself.
    pub subscriptions: Vec<Subscription>,
    /// Each once, in the order of their first occurrences.
    pub notifications: Vec<Notification>,
}

impl Signals {
    #[inline]
    pub fn of(txn: &Txn) -> Self {
        let (mut signals, mut seen) = (Self::default(), BTreeSet::new());
        for note in txn.notes.iter().filter(|note| Signal::is_one(note)) {
            match Signal::read(note) {
                Signal::Notify(notification) => signals.notifications.extend(seen.insert(note).then_some(notification)),
                Signal::Subscribe(subscription) => signals.subscriptions.push(subscription),
            }
        }
        signals
    }

    /// Whether [`Signals::of`] a transaction has anything.
    #[inline]
    pub fn are_in(txn: &Txn) -> bool {
        txn.notes.iter().any(|note| Signal::is_one(note))
    }

    /// Whether [`Signals::of`] a transaction has notifications.
    #[inline]
    pub fn notifies(txn: &Txn) -> bool {
        txn.notes.iter().any(|note| Signal::is_one(note) && matches!(Signal::read(note), Signal::Notify(_)))
    }
}
