//! The statements that a gateway keeps, so that one that comes again is parsed and planned only once.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Parsed;
use crate::sql::{self, Limits, ParsedStatements, Prepared, catch_panic};

knob! {
    /// The total length of the texts that are kept. A parsed statement takes up to a hundred times the memory of its text.
    KEPT = "node.kept_text", 1 << 20, at least 0
}

pub(super) struct Statements {
    /// By their text and the limits that applied to parsing.
    kept: BTreeMap<(Arc<str>, Limits), Arc<Prepared>>,
    /// The most statements that are kept.
    most: usize,
    /// The length of all texts.
    length: usize,
    /// What other nodes of this process have parsed.
    shared: Option<Arc<ParsedStatements>>,
    /// What the client of the present request has parsed.
    pub offered: Option<Parsed>,
}

impl Statements {
    pub fn new(most: usize) -> Self {
        Self { kept: BTreeMap::new(), most, length: 0, shared: None, offered: None }
    }

    pub fn share(&mut self, shared: Arc<ParsedStatements>) {
        self.shared = Some(shared);
    }

    pub fn parse(&mut self, sql: &Arc<str>, limits: Limits) -> Result<Arc<Prepared>, sql::Error> {
        let key = (Arc::clone(sql), limits);
        if let Some(statement) = self.kept.get(&key) {
            return Ok(Arc::clone(statement));
        }
        let offered = self.offered.take().and_then(|offered| offered.into_tree_of(sql, limits));
        let parsed = catch_panic(|| match (offered, &self.shared) {
            (Some(statement), _) => Ok(statement),
            (None, Some(shared)) => shared.parse(sql, limits),
            (None, None) => sql::parse_within(sql, limits).map(Arc::new),
        });
        let statement = Arc::new(Prepared::new(parsed?).with_text(Arc::clone(sql)));
        if sql::redact_passwords(sql) != **sql {
            // A password must not stay in memory.
            return Ok(statement);
        }
        // A full cache starts over, which saves tracking what was used last.
        if self.kept.len() >= self.most || self.length + sql.len() > KEPT.get() {
            self.kept.clear();
            self.length = 0;
        }
        self.length += sql.len();
        self.kept.insert(key, Arc::clone(&statement));
        Ok(statement)
    }
}
