//! The statements that a gateway keeps, so that one that comes again is parsed and planned only once.

use std::sync::Arc;

use super::Parsed;
use crate::sql::{self, ClockCache, Doorkeeper, Limits, ParsedStatements, Prepared, catch_panic};

knob! {
    /// The total length of the texts that are kept. A parsed statement takes up to a hundred times the memory of its text.
    KEPT = "node.kept_text", 1 << 20, at least 0
}

/// A longer text is kept at once, because a second parsing would hold the node up.
const SHORT: usize = 1 << 10;

pub(super) struct Statements {
    /// By their text and the limits that applied to parsing.
    kept: ClockCache<(Arc<str>, Limits), Arc<Prepared>>,
    /// The most statements that are kept.
    most: usize,
    /// With that many, only a short text that has come before replaces one.
    doorkeeper: Doorkeeper,
    /// What other nodes of this process have parsed.
    shared: Option<Arc<ParsedStatements>>,
    /// What the client of the present request has parsed.
    pub offered: Option<Parsed>,
}

impl Statements {
    pub fn new(most: usize) -> Self {
        Self {
            kept: ClockCache::default(),
            most,
            doorkeeper: Doorkeeper::new(most.min(KEPT.get() / SHORT) * 4),
            shared: None,
            offered: None,
        }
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
        let statement = Arc::new(Prepared::new(parsed?).parsed_from(Arc::clone(sql), 0));
        if self.kept.values().len() >= self.most && sql.len() <= SHORT && !self.doorkeeper.admits(sql) {
            return Ok(statement);
        }
        if sql::redact_passwords(sql) != **sql {
            // A password must not stay in memory.
            return Ok(statement);
        }
        self.kept.shrink(self.most.saturating_sub(1), KEPT.get());
        self.kept.insert(key, Arc::clone(&statement), sql.len(), KEPT.get());
        Ok(statement)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_cache_evicts_the_least_used() {
        KEPT.set(1 << 20);
        let mut statements = Statements::new(8);
        let mut parse = |n: u32| statements.parse(&format!("SELECT {n}").into(), Limits::default()).unwrap();
        let (often, once) = (parse(0), parse(1));
        (0..3).for_each(|_| drop(parse(0)));
        for n in 2..100 {
            assert!(Arc::ptr_eq(&often, &parse(0)));
            // More than the cache holds.
            (0..20).for_each(|other| drop(parse(100 * n + other / 2)));
            parse(0);
        }
        assert!(!Arc::ptr_eq(&once, &parse(1)));
        (1_000..1_100).for_each(|n| drop(parse(n)));
        assert!(Arc::ptr_eq(&often, &parse(0)), "a text that comes once replaces nothing");
        (2_000..2_100).for_each(|n| drop([parse(n), parse(n)]));
        assert!(!Arc::ptr_eq(&often, &parse(0)));
    }
}
