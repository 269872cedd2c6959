//! What belongs to a session: its settings and its temporary table.
//!
//! They must follow commits, rollbacks and savepoints. The settings also change how the steps of all other ingredients run, which must
//! change none of their results.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::Failure;
use crate::mixed::session::Session;
use crate::mixed::work::Choices;

/// Each setting with two values, as SHOW spells them. Traces store the places, so a new one goes to the end.
const SETTINGS: [(&str, [&str; 2]); 12] = [
    ("app.mark", ["a", "b"]),
    ("work_mem", ["256kB", "4MB"]),
    ("optimizer", ["off", "on"]),
    ("bytecode", ["off", "on"]),
    ("learned_estimates", ["on", "off"]),
    ("enable_hashjoin", ["off", "on"]),
    ("enable_nestloop", ["off", "on"]),
    ("enable_hashagg", ["off", "on"]),
    ("max_parallel_workers_per_gather", ["0", "4"]),
    ("lock_timeout", ["30ms", "0"]),
    ("statement_timeout", ["60ms", "0"]),
    ("default_transaction_isolation", ["serializable", "repeatable read"]),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// `setting` counts through [`SETTINGS`], and `value` through its values.
    Set {
        setting: u8,
        value: u8,
        is_local: bool,
        by_function: bool,
    },
    TemporaryTable,
    Check,
}

/// Expressions, and the values that they must have.
#[derive(Clone, Default)]
pub struct Known {
    lasting: BTreeMap<String, String>,
    /// These hide the others until the transaction ends.
    pub local: BTreeMap<String, String>,
}

/// The limits that a session has ever tried to set.
#[derive(Default)]
pub struct Limits(Vec<&'static str>);

impl Limits {
    /// Whether one of them explains the error of a request that has taken so long. The clock of a node may be a tenth fast.
    pub fn explain(&self, state: SqlState, taken: Duration) -> bool {
        match state {
            SqlState::OUT_OF_MEMORY => self.0.contains(&"work_mem"),
            SqlState::LOCK_NOT_AVAILABLE => self.0.contains(&"lock_timeout") && taken.as_millis() >= 27,
            SqlState::QUERY_CANCELED => self.0.contains(&"statement_timeout") && taken.as_millis() >= 54,
            _ => false,
        }
    }
}

impl Ingredient for Action {
    /// The few settings of a run, so that each is set several times.
    type Generator = Vec<u8>;

    fn draw(settings: &mut Self::Generator, choices: &mut Choices) -> Self {
        if settings.len() < 3 {
            settings.push(choices.below(SETTINGS.len() as u8));
        }
        match choices.below(10) {
            0..6 => Self::Set {
                setting: choices.choose(settings),
                value: choices.below(2),
                is_local: choices.percent(30),
                by_function: choices.percent(30),
            },
            6..8 => Self::TemporaryTable,
            _ => Self::Check,
        }
    }

    fn place(&self) -> Place {
        if matches!(self, Self::Set { is_local: true, .. }) { Place::Inside } else { Place::Anywhere }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        check(session).await?;
        let (sql, expression, value) = match *self {
            Self::Check => return Ok(()),
            Self::TemporaryTable => {
                session.mix.ingredients.with_temporary_table.borrow_mut().insert(session.number);
                let value = session.mix.fresh_number().to_string();
                let sql = format!("DROP TABLE IF EXISTS own; CREATE TEMP TABLE own AS SELECT '{value}' AS v");
                (sql, "(SELECT v FROM own)".to_owned(), value)
            }
            Self::Set { setting, value, is_local, by_function } => {
                let (name, values) = SETTINGS[usize::from(setting) % SETTINGS.len()];
                let value = values[usize::from(value) % values.len()];
                if value == values[0] {
                    session.ingredients.limits.0.push(name);
                }
                let sql = if by_function {
                    format!("SELECT set_config('{name}', '{value}', {is_local})")
                } else {
                    format!("SET {}{name} = '{value}'", if is_local { "LOCAL " } else { "" })
                };
                (sql, format!("current_setting('{name}')"), value.to_owned())
            }
        };
        let result = session.query(&sql).await;
        let known = &mut session.effects.ingredients.settings;
        match &result {
            Ok(_) if matches!(self, Self::Set { is_local: true, .. }) => _ = known.local.insert(expression, value),
            Ok(_) => {
                known.local.remove(&expression);
                known.lasting.insert(expression, value);
            }
            Err(failure) if failure.is_in_doubt() => _ = known.lasting.remove(&expression),
            Err(_) => {}
        }
        result.map(drop)
    }
}

async fn check(session: &mut Session<'_, '_>) -> Result<(), Failure> {
    let Known { lasting: mut known, local } = session.effects.ingredients.settings.clone();
    known.extend(local);
    for (expression, value) in known {
        let found = session.query(&format!("SELECT {expression}")).await?.concat();
        session.require(found == value, "wrong-value", || format!("{expression} is {found}, and not {value}"))?;
    }
    Ok(())
}
