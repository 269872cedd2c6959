//! The judge of the cache of results. A run has the same plan as the one that has filled the cache, so even the order must agree.

use super::answer::{Answer, Rows};
use super::engine::{USUAL, parsed};
use super::{Judged, Session};
use crate::ast::Step;

impl Session<'_> {
    /// Puts the result of a query into the cache, and asks for it again.
    pub(super) fn cache(&mut self, sql: &str, answer: &Answer) -> Judged {
        self.engine.ask_cache(sql);
        self.cached = Some(sql.to_owned());
        self.agree("cache", sql, answer, "from the cache", &self.engine.ask_cache(sql), Rows::InOrder, false)
    }

    /// Asks the last query again, after a step that may have changed its result.
    pub(super) fn compare_cached(&mut self, step: &Step) -> Judged {
        let is_query = matches!(step, Step::Query(_) | Step::Parts(_));
        let Some(sql) = self.cached.clone().filter(|_| !is_query && !self.engine.has_failed()) else { return Ok(()) };
        let (fresh, cached) = (self.engine.ask(&parsed(&sql), &[], USUAL), self.engine.ask_cache(&sql));
        self.agree("cache after a change", &sql, &fresh, "from the cache", &cached, Rows::InOrder, false)
    }
}
