//! The topics of dialogues. A module draws what a client says, and has a small model of PostgreSQL that
//! says what the answer must be. No model shares code with the engine.

mod algebra;
mod constraints;
mod copy;
mod defaults;
pub(super) mod direct;
mod in_memory;
mod limits;
mod locks;
mod logins;
mod migrations;
mod monitoring;
mod operators;
mod past;
mod policies;
mod privileges;
mod queues;
mod races;
mod rows;
mod schemas;
mod session;
mod startup;
mod usage;
mod values;
mod versions;
mod writes;

use serde::{Deserialize, Serialize};

use self::session::Feature;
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
    Constraints,
    Limits,
    Queues,
    Versions,
    Waits,
    Writes,
    Migrations,
    Operators,
    Past,
    Caches,
    Defaults,
    Usage,
}

impl Topic {
    /// How often a seed draws each topic. The topics with the most states and the most code behind them get the most time.
    pub(super) const WEIGHTS: &[(Self, u64)] = &[
        (Self::Algebra, 4),
        (Self::Caches, 3),
        (Self::Constraints, 13),
        (Self::Copy, 5),
        (Self::Cursors, 4),
        (Self::Defaults, 3),
        (Self::Limits, 4),
        (Self::Locks, 3),
        (Self::Logins, 5),
        (Self::Migrations, 11),
        (Self::Monitoring, 5),
        (Self::Notifications, 1),
        (Self::Operators, 10),
        (Self::Past, 3),
        (Self::Policies, 4),
        (Self::Prepared, 1),
        (Self::Privileges, 4),
        (Self::Queries, 7),
        (Self::Queues, 16),
        (Self::Races, 2),
        (Self::Schemas, 4),
        (Self::Startup, 3),
        (Self::Transactions, 16),
        (Self::Usage, 2),
        (Self::Values, 4),
        (Self::Versions, 14),
        (Self::Waits, 14),
        (Self::Writes, 11),
    ];

    /// Also names the anomaly of a wrong answer.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Caches => "caches",
            Self::Constraints => "constraints",
            Self::Copy => "copy",
            Self::Cursors => "cursors",
            Self::Defaults => "defaults",
            Self::Limits => "limits",
            Self::Locks => "locks",
            Self::Logins => "logins",
            Self::Migrations => "migrations",
            Self::Monitoring => "monitoring",
            Self::Notifications => "notifications",
            Self::Operators => "operators",
            Self::Past => "past",
            Self::Policies => "policies",
            Self::Prepared => "prepared",
            Self::Privileges => "privileges",
            Self::Queries => "queries",
            Self::Schemas => "schemas",
            Self::Startup => "startup",
            Self::Transactions => "transactions",
            Self::Usage => "usage",
            Self::Values => "values",
            Self::Algebra => "algebra",
            Self::Races => "races",
            Self::Queues => "queues",
            Self::Versions => "versions",
            Self::Waits => "waits",
            Self::Writes => "writes",
        }
    }

    /// Whether a [transcript](crate::transcript) can say all that its dialogues do. The others call the engine directly, or set up
    /// their connections in ways of their own.
    pub(super) fn only_sends_messages(self) -> bool {
        let of_layers = [Self::Caches, Self::Operators, Self::Past, Self::Queues, Self::Versions, Self::Waits];
        let of_servers = [Self::Defaults, Self::Logins, Self::Monitoring, Self::Startup, Self::Usage];
        !of_layers.contains(&self) && !of_servers.contains(&self)
    }

    /// Holds a dialogue, up to the first wrong answer.
    pub(super) fn hold(self, scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
        let hold: fn(&mut Scene, u8) -> Result<(), Wrong> = match self {
            Self::Caches => operators::caches::hold,
            Self::Constraints => constraints::hold,
            Self::Copy => copy::hold,
            Self::Cursors => |scene, steps| session::hold(scene, steps, Some(Feature::Cursors)),
            Self::Defaults => defaults::hold,
            Self::Limits => limits::hold,
            Self::Locks => locks::hold,
            Self::Logins => logins::hold,
            Self::Migrations => migrations::hold,
            Self::Monitoring => monitoring::hold,
            Self::Notifications => |scene, steps| session::hold(scene, steps, Some(Feature::Notifications)),
            Self::Operators => operators::hold,
            Self::Past => past::hold,
            Self::Policies => policies::hold,
            Self::Prepared => |scene, steps| session::hold(scene, steps, Some(Feature::Prepared)),
            Self::Privileges => privileges::hold,
            Self::Queries => |scene, steps| algebra::hold(scene, steps, algebra::Focus::Rewrites),
            Self::Schemas => schemas::hold,
            Self::Startup => startup::hold,
            Self::Transactions => |scene, steps| session::hold(scene, steps, None),
            Self::Usage => usage::hold,
            Self::Values => values::hold,
            Self::Algebra => |scene, steps| algebra::hold(scene, steps, algebra::Focus::Trees),
            Self::Races => races::hold,
            Self::Queues => queues::hold,
            Self::Versions => versions::hold,
            Self::Waits => races::waits::hold,
            Self::Writes => writes::hold,
        };
        hold(scene, steps)
    }
}
