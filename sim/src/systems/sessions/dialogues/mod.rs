//! The topics of dialogues, one in each file. A file draws what a client says, and has a small model of PostgreSQL that
//! says what the answer must be. No model shares code with the engine.

mod algebra;
mod copy;
mod cursors;
mod locks;
mod logins;
mod monitoring;
mod notifications;
mod policies;
mod prepared;
mod privileges;
mod queries;
mod races;
mod rows;
mod schemas;
mod startup;
mod transactions;
mod values;

use serde::{Deserialize, Serialize};

use super::said::Wrong;
use super::scene::Scene;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Topic {
    Copy,
    Cursors,
    Locks,
    Logins,
    Monitoring,
    Notifications,
    Policies,
    Prepared,
    Privileges,
    Queries,
    Schemas,
    Startup,
    Transactions,
    Values,
    Algebra,
    Races,
}

impl Topic {
    pub(super) const ALL: [Self; 16] = [
        Self::Copy,
        Self::Cursors,
        Self::Locks,
        Self::Logins,
        Self::Monitoring,
        Self::Notifications,
        Self::Policies,
        Self::Prepared,
        Self::Privileges,
        Self::Queries,
        Self::Schemas,
        Self::Startup,
        Self::Transactions,
        Self::Values,
        Self::Algebra,
        Self::Races,
    ];

    /// Also names the anomaly of a wrong answer.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Cursors => "cursors",
            Self::Locks => "locks",
            Self::Logins => "logins",
            Self::Monitoring => "monitoring",
            Self::Notifications => "notifications",
            Self::Policies => "policies",
            Self::Prepared => "prepared",
            Self::Privileges => "privileges",
            Self::Queries => "queries",
            Self::Schemas => "schemas",
            Self::Startup => "startup",
            Self::Transactions => "transactions",
            Self::Values => "values",
            Self::Algebra => "algebra",
            Self::Races => "races",
        }
    }

    /// Holds a dialogue, up to the first wrong answer.
    pub(super) fn hold(self, scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
        let hold = match self {
            Self::Copy => copy::hold,
            Self::Cursors => cursors::hold,
            Self::Locks => locks::hold,
            Self::Logins => logins::hold,
            Self::Monitoring => monitoring::hold,
            Self::Notifications => notifications::hold,
            Self::Policies => policies::hold,
            Self::Prepared => prepared::hold,
            Self::Privileges => privileges::hold,
            Self::Queries => queries::hold,
            Self::Schemas => schemas::hold,
            Self::Startup => startup::hold,
            Self::Transactions => transactions::hold,
            Self::Values => values::hold,
            Self::Algebra => algebra::hold,
            Self::Races => races::hold,
        };
        hold(scene, steps)
    }
}
