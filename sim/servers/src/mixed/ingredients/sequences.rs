//! One sequence for all nodes. No value may come twice, whatever becomes of the transaction or the node that took it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::session::Session;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Mix};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Take {
        count: u8,
    },
    /// Takes the values as defaults of a column.
    Insert {
        count: u8,
    },
    /// Changes how many values a node reserves at once.
    Cache {
        count: u8,
    },
}

pub type Taken = RefCell<BTreeSet<String>>;

impl Ingredient for Action {
    type Generator = ();

    fn setup(_: &Mix<'_>) -> Vec<String> {
        vec![
            "CREATE SEQUENCE numbers; CREATE TABLE numbered (id bigint PRIMARY KEY DEFAULT nextval('numbers'), n int)"
                .into(),
        ]
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        let count = choices.choose(&[1, 1, 2, 7, 40]);
        match choices.below(10) {
            0 => Self::Cache { count: count + 4 },
            1..4 => Self::Insert { count },
            _ => Self::Take { count },
        }
    }

    fn audit() -> Vec<Self> {
        vec![Self::Take { count: 40 }]
    }

    fn place(&self) -> Place {
        if matches!(self, Self::Cache { .. }) { Place::Outside } else { Place::Anywhere }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let (sql, count) = match *self {
            Self::Take { count } => (format!("SELECT nextval('numbers') FROM generate_series(1, {count})"), count),
            Self::Insert { count } => {
                (format!("INSERT INTO numbered (n) SELECT generate_series(1, {count}) RETURNING id"), count)
            }
            Self::Cache { count } => (format!("ALTER SEQUENCE numbers CACHE {}", count.max(1)), 0),
        };
        let values = session.query(&sql).await?;
        session.require(values.len() == usize::from(count), "count", || format!("{sql} returns {values:?}"))?;
        for value in &values {
            let is_new = session.mix.ingredients.sequences.borrow_mut().insert(value.clone());
            session
                .require(is_new, "duplicate", || format!("the sequence has returned {value} for the second time"))?;
        }
        let Some(last) = values.last() else { return Ok(()) };
        let current = session.query("SELECT currval('numbers')").await?.concat();
        session.require(current == *last, "currval", || format!("currval is {current} after nextval was {last}"))
    }
}
