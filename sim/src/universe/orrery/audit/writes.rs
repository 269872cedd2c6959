//! Runs each UPDATE and DELETE of a client again, with its plan and with full scans, and compares the written rows.
//!
//! The earlier statements of the transaction run first, so that the statement sees their writes.

use std::collections::BTreeMap;

use engine::mvcc::{Isolation, Txn, View};
use engine::node::protocol::{Body, Reply, ReplyBody, Request};
use engine::sql::{self, Options, Output};

use super::{Mistake, Replica, places};
use sim_harness::checks::contents::lines;

#[derive(Default)]
pub struct Writes {
    /// By client and request.
    asked: BTreeMap<(u64, u64), Body>,
    /// The statements of transactions that did more than read, by client, transaction and request. Each has its snapshot.
    executed: BTreeMap<(u64, u64, u64), Option<u64>>,
}

impl Writes {
    pub fn is_asked(&mut self, Request { client, request, body, .. }: &Request) {
        self.asked.insert((*client, *request), body.clone());
    }

    /// A node with this `watermark` has answered a client. `name` is the name of the transaction.
    pub fn replies(&mut self, replica: &Replica, watermark: u64, reply: &Reply, name: &str) -> Option<Mistake> {
        let Reply { client, request, body: ReplyBody::Executed { output, snapshot, .. } } = reply else { return None };
        let Body::Execute { sql, transaction, begun, .. } = self.asked.get(&(*client, *request))? else { return None };
        if *begun && !matches!(output, Output::Begin | Output::Select { .. } | Output::Set | Output::Savepoint) {
            self.executed.insert((*client, *transaction, *request), *snapshot);
        }
        // With a join or a limit, the plan may decide which rows count.
        let is_open = |word| sql.contains(word);
        let is_open = is_open("LIMIT") || is_open("USING") || is_open("UPDATE") && is_open("FROM");
        let (Output::Update { count } | Output::Delete { count }, Some(at), false) = (output, *snapshot, is_open)
        else {
            return None;
        };
        let earlier = self.executed.range((*client, *transaction, 0)..(*client, *transaction, *request));
        let run = |optimize| {
            let (mut store, mut txn) = (replica.state_at(at)?, Txn::new(at, Isolation::Snapshot, false));
            let mut execute = |request, optimize| {
                let Body::Execute { sql, params, .. } = &self.asked[&(*client, request)] else { return None };
                let statement = sql::parse(sql).ok().filter(|statement| statement.kind() == sql::Kind::Query)?;
                let options = Options { optimize, ..Options::default() };
                sql::execute_with(options, &statement, params, &mut View::new(&store, &mut txn)).ok()
            };
            let is_exact = earlier.clone().fold(true, |is_exact, ((.., request), snapshot)| {
                execute(*request, false).is_some() && *snapshot == Some(at) && is_exact
            });
            let output = execute(*request, optimize)?;
            store.commit(at + 1, txn.into_commit().writes, []).ok()?;
            Some((is_exact.then_some(output), lines(&store, at + 1).ok()?))
        };
        let ((right, scanned), (_, planned)) = (run(false)?, run(true)?);
        if at < watermark && right.is_some_and(|right| right != *output) {
            let text = format!(
                "answers {name} with a wrong count of {count}: garbage collection has passed its snapshot {at}, so it must fail: {sql}"
            );
            return Some(Mistake::new(places::LOOK, text));
        }
        let only = |one: &[String], other: &[String]| {
            one.iter().find(|line| !other.contains(line)).cloned().unwrap_or_else(|| "nothing".to_owned())
        };
        let (wrong, right) = (only(&planned, &scanned), only(&scanned, &planned));
        let text = format!("runs a plan for {name} that leaves {wrong}, where a full scan leaves {right}: {sql}");
        let place = if matches!(output, Output::Update { .. }) { places::UPDATES } else { places::RANGES };
        (planned != scanned).then(|| Mistake::new(place, text))
    }
}
