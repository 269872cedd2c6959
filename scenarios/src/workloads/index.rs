//! `index`: clients put items into buckets, and move and delete them.
//!
//! In every snapshot, queries that use an index must find the same items as a scan of the whole table.

use std::collections::BTreeMap;

use engine::sql::Output;
use engine::sql::types::Value;

use super::session::{Ended, Finish, Session, Stop};
use super::{Definition, Index, Operation, Tables, distinct, key, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Items in buckets, with indexes.
        Index = "index" {
            /// How many items there can be. They count from 0.
            items: u32 = numbers of "item",
            /// How many buckets there are. They count from 0.
            buckets: u32 = numbers of "bucket",
        }

        /// Puts an item into a bucket. Creates the item if it does not exist.
        PutItem {
            item: u32,
            bucket: u32,
        }
        /// Deletes an item.
        DropItem {
            item: u32,
        }
        /// Moves all items of a bucket to another.
        MoveItems {
            from: u32,
            to: u32,
        }
        /// Reads a bucket with the index and without it.
        ReadBucket {
            bucket: u32,
        }
        /// Reads all buckets with the index and without it.
        ReadItems {}
    } } };
}
pub(super) use declaration;

const SELECT: &str = "SELECT id, bucket, v FROM items";
const PUT: &str = "INSERT INTO items (id, bucket, v) VALUES ($1, $2, $3) \
                   ON CONFLICT (id) DO UPDATE SET bucket = excluded.bucket, v = excluded.v";
const DELETE: &str = "DELETE FROM items WHERE id = $1";
const MOVE: &str = "UPDATE items SET bucket = $1 WHERE bucket = $2";
const BY_BUCKET: &str = "SELECT id, v FROM items WHERE bucket = $1";
const BY_VALUE: &str = "SELECT id FROM items WHERE v = $1";

impl Definition for Index {
    fn weight() -> u64 {
        1
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { items: drawn.count, buckets: drawn.few }
    }

    fn describe(&self) -> String {
        format!("{} items in {} buckets, found by an index", self.items, self.buckets)
    }

    fn tables(&self) -> Tables {
        let by_bucket = if self.items.is_multiple_of(2) {
            "CREATE INDEX items_by_bucket ON items USING hash (bucket)"
        } else {
            "CREATE INDEX items_by_bucket ON items (bucket)"
        };
        let create = [
            "CREATE TABLE items (id INTEGER PRIMARY KEY, bucket INTEGER NOT NULL, v INTEGER NOT NULL)",
            by_bucket,
            "CREATE UNIQUE INDEX items_by_v ON items (v DESC)",
        ];
        Tables {
            create: create.map(str::to_owned).into(),
            insert: "",
            rows: Vec::new(),
            select_all: "SELECT id, v FROM items".to_owned(),
        }
    }

    fn rows(&self) -> u32 {
        self.items
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let (item, bucket) = (choices.row(self.items), choices.row(self.buckets));
        let other = choices.another_row(bucket, self.buckets);
        let kind = choices.kind;
        match kind {
            0 | 1 => Operation::PutItem { item, bucket },
            2 if other == bucket || choices.percent(50) => Operation::DropItem { item },
            2 => Operation::MoveItems { from: bucket, to: other },
            _ if choices.percent(50) => Operation::ReadBucket { bucket },
            _ => Operation::ReadItems {},
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::PutItem { .. } => "put item",
            Operation::DropItem { .. } => "drop item",
            Operation::MoveItems { .. } => "move items",
            Operation::ReadBucket { .. } => "read bucket",
            Operation::ReadItems {} => "read items",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::PutItem { item, bucket } => format!("put item {item} into bucket {bucket}"),
            Operation::DropItem { item } => format!("drop item {item}"),
            Operation::MoveItems { from, to } => format!("move the items of bucket {from} to bucket {to}"),
            Operation::ReadBucket { bucket } => format!("read bucket {bucket}"),
            Operation::ReadItems {} => "read all items".to_owned(),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::PutItem { item, bucket } => {
                f(0, item);
                f(1, bucket);
            }
            Operation::DropItem { item } => f(0, item),
            Operation::MoveItems { from, to } => {
                f(1, from);
                f(1, to);
            }
            Operation::ReadBucket { bucket } => f(1, bucket),
            Operation::ReadItems {} => {}
            other => undeclared(other),
        }
    }

    fn check(operation: &Operation) -> Result<(), String> {
        match *operation {
            Operation::MoveItems { from, to } => distinct("buckets", from, to),
            _ => Ok(()),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match *operation {
            Operation::PutItem { item, bucket } => {
                let v = session.fresh_value();
                session.note_write(item, Some(v));
                match session.execute_alone(PUT, &[key(item), key(bucket), Value::Integer(v)]).await {
                    Ok(Output::Insert { count: 1 }) => Ok(()),
                    Ok(other) => {
                        Err(session.surprise(PUT, format!("an insertion of one row returned {}", other.shown())))
                    }
                    Err(stop) => Err(stop),
                }
            }
            Operation::DropItem { item } => {
                session.note_write(item, None);
                match session.execute_alone(DELETE, &[key(item)]).await {
                    Ok(Output::Delete { count: 1 }) => Ok(()),
                    Ok(Output::Delete { count: 0 }) => {
                        session.forget_writes();
                        Ok(())
                    }
                    Ok(other) => Err(session.surprise(DELETE, format!("a deletion returned {}", other.shown()))),
                    Err(stop) => Err(stop),
                }
            }
            // The values of the items stay the same, so there is no write to record.
            Operation::MoveItems { from, to } => match session.execute_alone(MOVE, &[key(to), key(from)]).await {
                Ok(Output::Update { .. }) => Ok(()),
                Ok(other) => Err(session.surprise(MOVE, format!("a change returned {}", other.shown()))),
                Err(stop) => Err(stop),
            },
            Operation::ReadBucket { bucket } => {
                let body = async |session: &mut Session<'_, C>| {
                    let found = by_bucket(session, bucket).await?;
                    let all = all(session).await?;
                    compare(session, bucket, &found, &all);
                    // One item is enough to test the unique index on values too.
                    if let Some((&id, &v)) = found.first_key_value() {
                        let by_value = session.query_one(BY_VALUE, &[Value::Integer(v)]).await?;
                        session.compare(by_value == Some(id as i64), "index-disagrees", || {
                            format!("item {id} holds {v}; the index on values finds {}", by_value.shown())
                        });
                    }
                    note(session, self.items, &all);
                    Ok(Finish::Commit)
                };
                session.transaction("BEGIN READ ONLY", body).await
            }
            Operation::ReadItems {} => {
                let body = async |session: &mut Session<'_, C>| {
                    let all = all(session).await?;
                    for bucket in 0..self.buckets {
                        let found = by_bucket(session, bucket).await?;
                        compare(session, bucket, &found, &all);
                    }
                    note(session, self.items, &all);
                    Ok(Finish::Commit)
                };
                session.transaction("BEGIN READ ONLY", body).await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn compare_all(&self) -> Option<Operation> {
        Some(Operation::ReadItems {})
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.rules()]
    }
}

/// Reads all items without an index. Returns their buckets and values by id.
async fn all<C: Client>(session: &mut Session<'_, C>) -> Result<BTreeMap<u64, (i64, i64)>, Stop> {
    let mut all = BTreeMap::new();
    for row in session.query(SELECT, &[]).await? {
        let [Value::Integer(id), Value::Integer(bucket), Value::Integer(v)] = row[..] else {
            return Err(session.surprise(SELECT, format!("the row {}", row.shown())));
        };
        if all.insert(id as u64, (bucket, v)).is_some() {
            return Err(session.surprise(SELECT, format!("item {id} twice")));
        }
    }
    Ok(all)
}

/// Reads the items of a bucket with the index. Returns their values by id.
async fn by_bucket<C: Client>(session: &mut Session<'_, C>, bucket: u32) -> Result<BTreeMap<u64, i64>, Stop> {
    let mut found = BTreeMap::new();
    for row in session.query(BY_BUCKET, &[key(bucket)]).await? {
        let [Value::Integer(id), Value::Integer(v)] = row[..] else {
            return Err(session.surprise(BY_BUCKET, format!("the row {}", row.shown())));
        };
        if found.insert(id as u64, v).is_some() {
            return Err(session.surprise(BY_BUCKET, format!("item {id} twice")));
        }
    }
    Ok(found)
}

fn compare<C: Client>(
    session: &mut Session<'_, C>,
    bucket: u32,
    found: &BTreeMap<u64, i64>,
    all: &BTreeMap<u64, (i64, i64)>,
) {
    let there = all.iter().filter(|(_, (of, _))| *of == i64::from(bucket)).map(|(&id, &(_, v))| (id, v));
    let there: BTreeMap<u64, i64> = there.collect();
    session.compare(there == *found, "index-disagrees", || {
        format!("the items of bucket {bucket} are {there:?}; the index finds {found:?}")
    });
}

fn note<C: Client>(session: &mut Session<'_, C>, items: u32, all: &BTreeMap<u64, (i64, i64)>) {
    session.note_all(&all.iter().map(|(&id, &(_, v))| (id, v)).collect(), items);
}
