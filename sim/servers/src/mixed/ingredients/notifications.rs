//! LISTEN and NOTIFY across nodes.
//!
//! Each payload is a version, so the list of versions has all committed notifications in their order. A listener must hear exactly the
//! part of that list from its LISTEN on.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::session::Session;
use crate::mixed::versions::Subject;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Mix};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Notify {
        by_function: bool,
    },
    /// Begins to listen. If the session listens already, judges what it has heard.
    Listen,
    /// Judges what the closed connections have heard, up to their last moment.
    Review,
}

/// The payloads of each closed connection.
pub type Heard = RefCell<BTreeSet<Vec<String>>>;

pub struct Listener {
    /// How many notifications can have been committed before LISTEN.
    missed: RangeInclusive<usize>,
}

impl Ingredient for Action {
    type Generator = ();

    fn setup(_: &Mix<'_>) -> Vec<String> {
        vec![Subject::Notifications.setup()]
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        if choices.percent(40) { Self::Notify { by_function: choices.percent(50) } } else { Self::Listen }
    }

    fn audit() -> Vec<Self> {
        vec![Self::Review]
    }

    fn place(&self) -> Place {
        if matches!(self, Self::Notify { .. }) { Place::Inside } else { Place::Outside }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let by_function = match *self {
            Self::Notify { by_function } => by_function,
            Self::Listen => return listen(session).await,
            Self::Review => return review(session).await,
        };
        let version = Subject::Notifications.renew(session).await?;
        let sql = if by_function {
            // Equal notifications of one transaction count as one.
            format!("SELECT pg_notify('mixed', '{version}') FROM generate_series(1, 2)")
        } else {
            format!("NOTIFY mixed, '{version}'")
        };
        session.query(&sql).await.map(drop)
    }
}

async fn listen(session: &mut Session<'_, '_>) -> Result<(), Failure> {
    // After this read, the node has applied all these commits. Their notifications come before the next answer at the latest.
    let due = Subject::Notifications.read(session).await?.len();
    session.insist("LISTEN mixed").await?;
    let heard = session.notifications();
    let sent = Subject::Notifications.read(session).await.inspect_err(|_| session.disconnect())?;
    let sent: Vec<String> = sent.iter().map(i64::to_string).collect();
    let missed = session.ingredients.listener.get_or_insert(Listener { missed: due..=sent.len() }).missed.clone();
    let fits =
        |missed: usize| missed + heard.len() >= due && sent.get(missed..).is_some_and(|rest| rest.starts_with(&heard));
    session.require(missed.clone().any(fits), "misheard", || {
        format!("it has heard {heard:?} of {sent:?}; it began to listen after {missed:?} of them, and {due} are due")
    })
}

async fn review(session: &mut Session<'_, '_>) -> Result<(), Failure> {
    let connections = session.mix.ingredients.heard.borrow().clone();
    let sent: Vec<String> = Subject::Notifications.read(session).await?.iter().map(i64::to_string).collect();
    for heard in connections.iter().filter(|heard| !heard.is_empty()) {
        let is_part = sent.windows(heard.len()).any(|part| part == heard);
        session.require(is_part, "misheard", || format!("a listener has heard {heard:?} of {sent:?}"))?;
    }
    Ok(())
}
