//! Clients that speak PostgreSQL's protocol, as those of the server do.

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::FaultsMode;
use crate::draw::Record;
use crate::faults::FaultKind;
use crate::scenario::Scenario;
use crate::summary::percent;
use crate::validate::{Error, error};
use crate::workloads::WorkloadKind;

/// How many seeds draw the protocol.
const PERCENT: u64 = 20;

/// Client 21 would write values from 2,100,000,001 on, and an INTEGER of PostgreSQL has only 32 bits.
const MAX_CLIENT: u32 = 20;

/// What the clients of a run speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProtocolKind {
    /// The numbered requests of the node.
    Native,
    Postgres,
}

impl fmt::Display for ProtocolKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Native => "native",
            Self::Postgres => "postgres",
        })
    }
}

impl FromStr for ProtocolKind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let kind = [Self::Native, Self::Postgres].into_iter().find(|kind| kind.to_string() == name);
        kind.ok_or_else(|| format!("there is no protocol {name:?}: choose native or postgres"))
    }
}

/// How the clients use PostgreSQL's protocol. Each statement draws its style and its mishaps from the seed. Rates are in parts
/// per million of the statements.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Protocol {
    /// If none of these fits a statement, it is sent as Parse, Bind, Describe, Execute and Sync.
    pub styles: BTreeSet<Style>,
    /// The bytes of the statement arrive in pieces, which end anywhere.
    pub split_ppm: u32,
    /// The client takes the answer a few bytes at a time, with pauses.
    pub slow_ppm: u32,
    /// A second connection asks to cancel the statement.
    pub cancel_ppm: u32,
    /// The client leaves after any byte of the statement or of the answer.
    pub disconnect_ppm: u32,
    /// A write that is a transaction of its own is first sent with an error behind it, which must undo it.
    pub error_ppm: u32,
    /// The `statement_timeout` of the clients, if they have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<NonZeroU32>,
}

/// A way to send a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Style {
    /// The message Query. A statement with parameters becomes PREPARE, EXECUTE and DEALLOCATE.
    Simple,
    /// The client keeps the prepared statement under a name, and uses it again.
    Named,
    /// A query is fetched from its portal in two portions.
    Portal,
    /// A query inside a transaction becomes DECLARE, FETCH and CLOSE.
    Cursor,
    /// A plain INSERT becomes COPY FROM STDIN.
    Copy,
    /// A transaction has no BEGIN. Its statements end with Flush, and a Sync commits them.
    Pipeline,
}

impl Style {
    const ALL: [Self; 6] = [Self::Simple, Self::Named, Self::Portal, Self::Cursor, Self::Copy, Self::Pipeline];
}

impl Protocol {
    /// Without any habit.
    pub(crate) const PLAIN: Self = Self {
        styles: BTreeSet::new(),
        split_ppm: 0,
        slow_ppm: 0,
        cancel_ppm: 0,
        disconnect_ppm: 0,
        error_ppm: 0,
        timeout_ms: None,
    };

    /// For the summary of a scenario.
    pub(crate) fn describe(&self) -> String {
        if *self == (Self { disconnect_ppm: self.disconnect_ppm, ..Self::PLAIN }) {
            return format!("PostgreSQL's; cut off {}", percent(self.disconnect_ppm));
        }
        let styles: Vec<String> = self.styles.iter().map(|style| format!(", {style:?}").to_lowercase()).collect();
        let [split, slow, cancel, disconnect, error] =
            [self.split_ppm, self.slow_ppm, self.cancel_ppm, self.disconnect_ppm, self.error_ppm].map(percent);
        format!(
            "PostgreSQL's: extended{}; split {split}, read slowly {slow}, cancelled {cancel}, cut off {disconnect}, undone \
             by an error {error}{}",
            styles.concat(),
            self.timeout_ms.map_or(String::new(), |ms| format!("; statements time out after {ms} ms"))
        )
    }
}

impl Scenario {
    /// Lets some scenarios speak the protocol. `wanted` overrides the seed.
    pub(crate) fn draw_protocol(&mut self, wanted: Option<ProtocolKind>, record: &mut Record<64>) {
        let has_faults = self.faults_mode != FaultsMode::None;
        let is_drawn = record.percent(PERCENT) && has_faults;
        if !wanted.map_or(is_drawn, |kind| kind == ProtocolKind::Postgres) || self.obstacle_to_protocol().is_some() {
            self.knobs.retain(|name, _| !name.starts_with("postgres."));
            return;
        }
        let styles = Style::ALL.into_iter().filter(|_| record.below(3) > 0).collect();
        // A third of the seeds turns each mishap off.
        let mut rate = |most: u32| (record.below(3) * record.below((most / 2).into())) as u32;
        let habits = Protocol {
            styles,
            split_ppm: rate(500_000),
            slow_ppm: rate(200_000),
            cancel_ppm: rate(100_000) * u32::from(has_faults),
            disconnect_ppm: rate(60_000) * u32::from(has_faults),
            error_ppm: rate(600_000),
            // A statement must be able to time out before its client gives up on it.
            timeout_ms: NonZeroU32::new(rate(self.client_timeout_ms / 2) * u32::from(has_faults)),
        };
        self.start_with(FaultKind::Protocol { habits });
    }

    fn obstacle_to_protocol(&self) -> Option<String> {
        if self.workload.kind() == WorkloadKind::Sql {
            Some("the workload sql is written in Orrery's own dialect".to_owned())
        } else if self.clients.iter().any(|client| client.id > MAX_CLIENT) {
            Some(format!("the values of clients above {MAX_CLIENT} do not fit an INTEGER of PostgreSQL"))
        } else {
            None
        }
    }

    pub(crate) fn validate_protocol(&self) -> Result<(), Error> {
        let Some(protocol) = self.protocol() else { return Ok(()) };
        if self.application().is_some() {
            if *protocol != (Protocol { disconnect_ppm: protocol.disconnect_ppm, ..Protocol::PLAIN }) {
                return Err(error("protocol", "the clients of a scenario file have no habit but disconnect_ppm"));
            }
        } else if let Some(reason) = self.obstacle_to_protocol() {
            return Err(error("protocol", reason));
        }
        let rates = [
            ("split_ppm", protocol.split_ppm),
            ("slow_ppm", protocol.slow_ppm),
            ("cancel_ppm", protocol.cancel_ppm),
            ("disconnect_ppm", protocol.disconnect_ppm),
            ("error_ppm", protocol.error_ppm),
        ];
        match rates.into_iter().find(|(_, ppm)| *ppm > 1_000_000) {
            Some((name, ppm)) => Err(error(&format!("protocol.{name}"), format!("{ppm} is more than 1000000"))),
            None => Ok(()),
        }
    }
}
