//! Parsed statements that the nodes of one process share.
//!
//! Parsing is a pure function of the text and its limits. So a node gives the same answers with and without this cache. A
//! simulation runs a whole cluster in one process, and parses each text only once.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::Error;
use crate::syntax::ast::Statement;
use crate::syntax::{Limits, parse_within};
use engine_base::latch::Latch;

/// By text, and by the limits that applied to parsing.
type Statements = BTreeMap<(Arc<str>, Limits), Arc<Statement>>;

#[derive(Debug, Default)]
pub struct ParsedStatements(Latch<Statements>);

impl ParsedStatements {
    /// Parses a statement, unless it is known. Errors are not kept.
    pub fn parse(&self, sql: &Arc<str>, limits: Limits) -> Result<Arc<Statement>, Error> {
        let key = (Arc::clone(sql), limits);
        if let Some(statement) = self.0.read().get(&key) {
            return Ok(Arc::clone(statement));
        }
        let statement = Arc::new(parse_within(sql, limits)?);
        self.0.write().insert(key, Arc::clone(&statement));
        Ok(statement)
    }
}
