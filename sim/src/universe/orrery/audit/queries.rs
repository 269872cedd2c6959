//! Runs the queries of clients again, with full scans and nested loops only, and compares the rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::mvcc::{Isolation, Store, Txn, View};
use engine::node::protocol::{Body, Reply, ReplyBody, Request};
use engine::sql::schema::{Row, row};
use engine::sql::types::Value;
use engine::sql::{self, Kind, Options, Output, Statement};

use super::{Mistake, Replica, places};

/// The maximum length of a plan in a message, in characters.
const PLAN: usize = 300;

/// A query that has no answer yet.
struct Query {
    transaction: u64,
    sql: Arc<str>,
    params: Vec<Value>,
}

#[derive(Default)]
pub struct Queries {
    /// By client and request.
    asked: BTreeMap<(u64, u64), Query>,
    /// By client: the last transaction that did more than read. Its later queries also see its own writes, which are
    /// not in the store yet.
    writers: BTreeMap<u64, u64>,
}

impl Queries {
    /// A client's request has arrived.
    pub fn is_asked(&mut self, Request { client, request, body, .. }: &Request) {
        if let Body::Execute { sql, params, transaction, .. } = body {
            let query = Query { transaction: *transaction, sql: Arc::clone(sql), params: params.clone() };
            self.asked.insert((*client, *request), query);
        }
    }

    /// A node has answered a client. `store` is the node's, and `name` is the name of the transaction.
    pub fn replies(&mut self, store: &Store, replica: &Replica, reply: &Reply, name: &str) -> Option<Mistake> {
        let Reply { client, request, body } = reply;
        let Query { transaction, sql, params } = self.asked.remove(&(*client, *request))?;
        let ReplyBody::Executed { output, snapshot, .. } = body else { return None };
        let Output::Select { rows, .. } = output else {
            if !matches!(output, Output::Begin) {
                // An answer about an earlier transaction can come late.
                let last = self.writers.entry(*client).or_default();
                *last = transaction.max(*last);
            }
            return None;
        };
        let at = snapshot.filter(|at| *at <= store.applied())?;
        // Without an order, a query with LIMIT may return any of its rows. SHOW answers from the settings of the session,
        // which are not known here.
        if self.writers.get(client) == Some(&transaction) || sql.contains("LIMIT") || sql.starts_with("SHOW") {
            return None;
        }
        let statement = sql::parse(&sql).ok().filter(|statement| matches!(statement.kind(), Kind::Query))?;
        if at < store.watermark() {
            let (past, mut txn) = (replica.state_at(at)?, Txn::new(at, Isolation::Snapshot, true));
            let right = sql::execute(&statement, &params, &mut View::new(&past, &mut txn));
            let Ok(Output::Select { rows: right, .. }) = right else { return None };
            let text = format!(
                "answers {name} with {} instead of {}: garbage collection has passed its snapshot {at}, so it must fail: {sql}",
                told(rows),
                told(&right)
            );
            return (!same(rows, &right)).then(|| Mistake::new(places::LOOK, text));
        }
        let run = |statement: &Statement, optimize| {
            let mut txn = Txn::new(at, Isolation::Snapshot, true);
            let options = Options { optimize, ..Options::default() };
            sql::execute_with(options, statement, &params, &mut View::new(store, &mut txn)).ok()
        };
        // Without the optimizer, a plan consists of full scans and nested loops.
        let right = run(&statement, false)?;
        let Output::Select { rows: right, .. } = &right else { return None };
        if same(rows, right) {
            return None;
        }
        let answer = format!("answers {name} with {}, though full scans find {}: {sql}", told(rows), told(right));
        // If a new plan is correct, the query itself is fine, and the gateway has used an old plan from its cache.
        if let Some(Output::Select { rows: again, .. }) = run(&statement, true)
            && same(&again, right)
        {
            let text = format!("{answer}; a new plan finds them too, so the cached plan is outdated");
            return Some(Mistake { text, place: places::KEPT_PLAN });
        }
        let explain = sql::parse(&format!("EXPLAIN {sql}")).ok().and_then(|explain| run(&explain, true));
        let plan = match explain {
            Some(Output::Explain { text }) => text.split_whitespace().collect::<Vec<_>>().join(" "),
            _ => String::new(),
        };
        let plan: String = plan.chars().take(PLAN).collect();
        Some(Mistake { text: format!("{answer}; its plan is {plan}"), place: places::RANGES })
    }
}

/// Whether both have the same rows, in any order.
fn same(one: &[Row], other: &[Row]) -> bool {
    let sorted = |rows: &[Row]| {
        let mut rows: Vec<Vec<u8>> = rows.iter().map(|values| row::encode(values)).collect();
        rows.sort();
        rows
    };
    one.len() == other.len() && sorted(one) == sorted(other)
}

fn told(rows: &[Row]) -> String {
    match rows {
        [] => "no rows".to_string(),
        [row] => format!("({})", row.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")),
        rows => format!("{} rows", rows.len()),
    }
}

#[cfg(test)]
mod tests {
    use engine::storage::AnyStorage;

    use super::*;

    #[test]
    fn a_query_is_compared_with_a_full_scan() {
        let mut store = Store::new(AnyStorage::in_memory()).unwrap();
        for (version, sql) in (1..).zip(["CREATE TABLE t (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)"]) {
            let mut txn = Txn::new(version - 1, Isolation::Snapshot, false);
            sql::execute(&sql::parse(sql).unwrap(), &[], &mut View::new(&store, &mut txn)).unwrap();
            store.commit(version, txn.into_commit().writes, []).unwrap();
        }
        let mut queries = Queries::default();
        let mut answers = |request: u64, transaction: u64, output: Output| {
            let sql = "SELECT id FROM t WHERE id <= 2".into();
            let body = Body::Execute { sql, params: Vec::new(), transaction, begun: false, retry: false };
            queries.is_asked(&Request { client: 1, connection: 1, request, body });
            let body = ReplyBody::Executed { output, snapshot: Some(2), committed: None };
            queries
                .replies(&store, &Replica::default(), &Reply { client: 1, request, body }, "c1.1")
                .map(|mistake| mistake.text)
        };
        let rows = |ids: &[i64]| Output::Select {
            columns: Vec::new(),
            rows: ids.iter().map(|id| vec![Value::Integer(*id)]).collect(),
        };
        assert_eq!(answers(1, 1, rows(&[2, 1])), None);
        let text = answers(2, 2, rows(&[1])).unwrap();
        assert!(text.starts_with("answers c1.1 with (1), though full scans find 2 rows"), "{text}");
        // A transaction that has written sees its own rows.
        assert_eq!(answers(3, 3, Output::Insert { count: 1 }), None);
        assert_eq!(answers(4, 3, rows(&[1, 2, 3])), None);
        // Another gateway answers late about an earlier one.
        assert_eq!(answers(5, 2, Output::Insert { count: 1 }), None);
        assert_eq!(answers(6, 3, rows(&[1, 2, 3])), None);
    }
}
