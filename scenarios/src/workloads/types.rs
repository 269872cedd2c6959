//! `types`: clients write and read samples, which are rows with columns of many types and with generated defaults.
//!
//! Each typed column follows from the sample's integer value, so a reader can compute what it must see. Generated values
//! are unpredictable. Clients note them as facts, which must not contradict each other. Gaps and the order of sequence
//! values are not checked, because gateways cache blocks.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use engine::sql::Output;
use engine::sql::types::Value;

use super::session::{Ended, Finish, Session, Stop};
use super::{Definition, Operation, Tables, Types, key, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Rows with columns of many types, a sequence and generated defaults.
        Types = "types" {
            /// How many samples there can be. They count from 0.
            samples: u32 = numbers of "sample",
            /// Selects the columns with an index.
            indexes: u32,
        }

        /// Inserts or replaces a sample.
        PutSample {
            sample: u32,
            /// Whether its transaction commits. Without a value, the statement is a transaction of its own.
            commit: Option<bool>,
        }
        /// Deletes a sample.
        DropSample {
            sample: u32,
        }
        /// Takes a value from the sequence.
        NextValue {
            /// Whether that happens in a transaction that is rolled back.
            rollback: bool,
        }
        /// Reads all samples, and compares an index with them.
        ReadSamples {
            /// Selects the index. Without a value, all indexes are compared.
            index: Option<u32>,
        }
    } } };
}
pub(super) use declaration;

/// A name, a type, and the text of the value for a [`rank`]. A higher rank gives a greater value.
type Column = (&'static str, &'static str, fn(i64) -> String);

const MOODS: [&str; 3] = ["sad", "ok", "happy"];

const COLUMNS: [Column; 17] = [
    ("c_smallint", "smallint", |r| (r * 300 - 30_000).to_string()),
    ("c_real", "real", |r| format!("{}.5", r - 100)),
    ("c_numeric", "numeric", |r| format!("{}.10", i128::from(r - 100).pow(11))),
    ("c_price", "numeric(8,2)", |r| format!("{}.{:02}", r / 10, r % 10)),
    ("c_char", "char(3)", |r| format!("{r:03}")),
    ("c_date", "date", |r| format!("{}-02-28", 1900 + r)),
    ("c_time", "time", |r| format!("{:02}:{:02}:00.5", r / 10, r % 10)),
    ("c_timestamp", "timestamp", |r| format!("{}-12-31 23:59:59.999999", 1900 + r)),
    ("c_timestamptz", "timestamptz", |r| format!("{}-06-01 12:00:00+00", 1900 + r)),
    ("c_interval", "interval", |r| format!("{} mons {} days 01:00:00", 2 + r / 20, 2 + r % 20)),
    ("c_bytea", "bytea", |r| format!("\\x00{r:02x}01")),
    ("c_uuid", "uuid", |r| format!("{r:02x}000000-0000-4000-8000-000000000001")),
    ("c_jsonb", "jsonb", |r| format!("{{\"a\": [{}, null]}}", r - 100)),
    ("c_array", "integer[]", |r| format!("{{{},{},NULL}}", r / 10 - 10, r % 10)),
    ("c_domain", "sample_rank", |r| r.to_string()),
    // The last two do not follow the order of ranks.
    ("c_json", "json", |r| format!("{{\"b\":{r},  \"a\":1}}")),
    ("c_enum", "mood", |r| MOODS[r as usize % MOODS.len()].to_owned()),
];
const ORDERED: usize = COLUMNS.len() - 2;

/// A run indexes only some columns, to stay cheap.
const INDEXES: u32 = 4;

const SELECT: &str = "SELECT * FROM samples";
const DELETE: &str = "DELETE FROM samples WHERE id = $1";
const NEXT: &str = "SELECT nextval('samples_ticket_seq')";

static PUT: LazyLock<String> = LazyLock::new(|| {
    let names = COLUMNS.map(|(name, ..)| name).join(", ");
    let values: Vec<_> = (3..).zip(COLUMNS).map(|(i, (_, of, _))| format!("${i}::text::{of}")).collect();
    let values = values.join(", ");
    let sets = COLUMNS.map(|(name, ..)| format!("{name} = excluded.{name}")).join(", ");
    format!(
        "INSERT INTO samples (id, v, {names}) VALUES ($1, $2, {values}) ON CONFLICT (id) DO UPDATE SET v = excluded.v, \
         ticket = excluded.ticket, created = excluded.created, token = excluded.token, {sets} RETURNING *"
    )
});

/// Scatters values over a small range, so that some samples are equal in an index.
fn rank(v: i64) -> i64 {
    v.rem_euclid(199) * 37 % 199
}

impl Definition for Types {
    fn weight() -> u64 {
        1
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { samples: drawn.count, indexes: drawn.count + 11 * drawn.few }
    }

    fn describe(&self) -> String {
        format!("{} samples with columns of many types and a sequence", self.samples)
    }

    fn tables(&self) -> Tables {
        let columns = COLUMNS.map(|(name, of, _)| format!("{name} {of}")).join(", ");
        let mut create = vec![
            format!("CREATE TYPE mood AS ENUM ('{}')", MOODS.join("', '")),
            "CREATE DOMAIN sample_rank AS integer CHECK (VALUE >= 0)".to_owned(),
            format!(
                "CREATE TABLE samples (id INTEGER PRIMARY KEY, v BIGINT NOT NULL, ticket SERIAL UNIQUE, \
                 created TIMESTAMPTZ DEFAULT now(), token UUID DEFAULT gen_random_uuid(), {columns})"
            ),
        ];
        create.extend((0..INDEXES).map(|index| {
            let ((name, ..), direction) = (self.indexed(index), ["ASC", "DESC"][index as usize % 2]);
            format!("CREATE INDEX samples_by_{name} ON samples ({name} {direction})")
        }));
        Tables { create, insert: "", rows: Vec::new(), select_all: "SELECT id, v FROM samples".to_owned() }
    }

    fn rows(&self) -> u32 {
        self.samples
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let sample = choices.row(self.samples);
        let kind = choices.kind;
        match kind {
            0 => Operation::PutSample { sample, commit: None },
            1 => Operation::PutSample { sample, commit: Some(choices.percent(75)) },
            2 if choices.percent(40) => Operation::DropSample { sample },
            2 => Operation::NextValue { rollback: choices.percent(50) },
            _ => Operation::ReadSamples { index: Some(choices.row(INDEXES)) },
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::PutSample { .. } => "put sample",
            Operation::DropSample { .. } => "drop sample",
            Operation::NextValue { .. } => "next value",
            Operation::ReadSamples { .. } => "read samples",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::PutSample { sample, commit: None } => format!("put sample {sample}"),
            Operation::PutSample { sample, commit: Some(true) } => format!("put sample {sample} and commit"),
            Operation::PutSample { sample, commit: Some(false) } => format!("put sample {sample} and roll back"),
            Operation::DropSample { sample } => format!("drop sample {sample}"),
            Operation::NextValue { rollback: false } => "take a sequence value".to_owned(),
            Operation::NextValue { rollback: true } => "take a sequence value and roll back".to_owned(),
            Operation::ReadSamples { index: Some(index) } => format!("read all samples and index {index}"),
            Operation::ReadSamples { index: None } => "read all samples and indexes".to_owned(),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        if let Operation::PutSample { sample, .. } | Operation::DropSample { sample } = operation {
            f(0, sample);
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match *operation {
            Operation::PutSample { sample, commit: None } => put(session, sample, true).await,
            Operation::PutSample { sample, commit: Some(commit) } => {
                let body = async |session: &mut Session<'_, C>| {
                    put(session, sample, false).await?;
                    if commit {
                        return Ok(Finish::Commit);
                    }
                    session.forget_writes();
                    Ok(Finish::Rollback)
                };
                session.transaction("BEGIN", body).await
            }
            Operation::DropSample { sample } => delete(session, sample).await,
            Operation::NextValue { rollback: false } => next(session).await,
            Operation::NextValue { rollback: true } => {
                let body = async |session: &mut Session<'_, C>| next(session).await.map(|()| Finish::Rollback);
                session.transaction("BEGIN", body).await
            }
            Operation::ReadSamples { index } => {
                let body = async |session: &mut Session<'_, C>| self.read(session, index).await;
                session.transaction("BEGIN READ ONLY", body).await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn compare_all(&self) -> Option<Operation> {
        Some(Operation::ReadSamples { index: None })
    }

    fn needs_time(&self) -> bool {
        true
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.rules()]
    }
}

impl Types {
    fn indexed(&self, index: u32) -> Column {
        COLUMNS[(self.indexes as usize + (index % INDEXES) as usize) % ORDERED]
    }

    async fn read<C: Client>(&self, session: &mut Session<'_, C>, index: Option<u32>) -> Result<Finish, Stop> {
        let mut all = BTreeMap::new();
        for row in session.query(SELECT, &[]).await? {
            let (id, v) = check_row(session, SELECT, &row)?;
            if all.insert(id, v).is_some() {
                return Err(session.surprise(SELECT, format!("sample {id} twice")));
            }
        }
        for index in index.map_or(0..=INDEXES - 1, |index| index..=index) {
            check_index(session, self.indexed(index), &all).await?;
        }
        session.note_all(&all, self.samples);
        Ok(Finish::Commit)
    }
}

async fn put<C: Client>(session: &mut Session<'_, C>, sample: u32, alone: bool) -> Result<(), Stop> {
    let v = session.fresh_value();
    let mut params = vec![key(sample), Value::Integer(v)];
    params.extend(COLUMNS.map(|(.., text)| Value::Text(text(rank(v)).into())));
    session.note_write(sample, Some(v));
    let output = if alone { session.execute_alone(&PUT, &params).await } else { session.execute(&PUT, &params).await }?;
    if let Output::Returning { count: 1, rows, .. } = &output
        && let [row] = rows.as_slice()
        && check_row(session, &PUT, row)? == (u64::from(sample), v)
    {
        return Ok(());
    }
    Err(session.surprise(&PUT, format!("a write of {v} to sample {sample} returned {}", output.shown())))
}

async fn delete<C: Client>(session: &mut Session<'_, C>, sample: u32) -> Result<(), Stop> {
    session.note_write(sample, None);
    match session.execute_alone(DELETE, &[key(sample)]).await? {
        Output::Delete { count: 1 } => {}
        Output::Delete { count: 0 } => session.forget_writes(),
        other => return Err(session.surprise(DELETE, format!("a deletion returned {}", other.shown()))),
    }
    Ok(())
}

async fn next<C: Client>(session: &mut Session<'_, C>) -> Result<(), Stop> {
    let Some(ticket) = session.query_one(NEXT, &[]).await? else {
        return Err(session.surprise(NEXT, "no row".to_owned()));
    };
    let call = session.fresh_value();
    note_ticket(session, ticket, format!("call {call}"));
    Ok(())
}

fn note_ticket<C: Client>(session: &mut Session<'_, C>, ticket: i64, owner: String) {
    session.note_fact("duplicate-sequence-value", format!("the owner of sequence value {ticket}"), owner);
}

/// Checks the typed columns of a sample, and notes the generated ones. Returns its id and value.
fn check_row<C: Client>(session: &mut Session<'_, C>, sql: &str, row: &[Value]) -> Result<(u64, i64), Stop> {
    use Value::{Integer, TimestampTz, Uuid};
    let Some(([Integer(id), Integer(v), Integer(ticket), created @ TimestampTz(_), token @ Uuid(_)], typed)) =
        row.split_last_chunk::<{ COLUMNS.len() }>()
    else {
        return Err(session.surprise(sql, format!("the row {}", row.shown())));
    };
    for ((name, _, text), value) in COLUMNS.iter().zip(typed) {
        let expected = text(rank(*v));
        session.compare(value.to_string() == expected, "wrong-value", || {
            format!("{name} of sample {id} is {value}, but {expected} was written")
        });
    }
    note_ticket(session, *ticket, format!("write {v}"));
    session.note_fact("duplicate-uuid", format!("the owner of {token}"), format!("write {v}"));
    session.note_fact("unstable-default", format!("what write {v} generated"), format!("{ticket}, {created}, {token}"));
    Ok((*id as u64, *v))
}

/// Compares a lookup and the order of an index with the ranks of all samples.
async fn check_index<C: Client>(
    session: &mut Session<'_, C>,
    (name, of, text): Column,
    all: &BTreeMap<u64, i64>,
) -> Result<(), Stop> {
    let mut ranked: Vec<_> = all.iter().map(|(&id, &v)| (rank(v), id as i64)).collect();
    let wanted = ranked.first().map_or(0, |&(rank, _)| rank);
    ranked.sort_unstable();
    for (operator, ranks) in [("=", wanted..=wanted), (">=", 0..=i64::MAX)] {
        let bound = text(*ranks.start());
        let sql = format!("SELECT id FROM samples WHERE {name} {operator} '{bound}'::{of} ORDER BY {name}, id");
        let found = session.query(&sql, &[]).await?.concat();
        let within = ranked.iter().filter(|(rank, _)| ranks.contains(rank));
        let expected: Vec<_> = within.map(|&(_, id)| Value::Integer(id)).collect();
        session.compare(found == expected, "index-disagrees", || {
            format!("{sql} finds {}, not {}", found.shown(), expected.shown())
        });
    }
    Ok(())
}
