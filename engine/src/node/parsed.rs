//! Saves a node the parsing of a text that a client in its process has parsed already.
//!
//! A request has only the text, because it may travel. Parsing is a pure function of the text and its limits, so the node answers
//! alike with and without the tree.

use std::sync::Arc;

use super::protocol::Request;
use super::{Error, Input, Node};
use crate::sql::{self, Limits, Statement};

/// A text with its syntax tree.
#[derive(Clone, Debug)]
pub struct Parsed {
    text: Arc<str>,
    statement: Arc<Statement>,
    /// The limit that the tree is known to keep.
    depth: usize,
}

impl Parsed {
    /// Parses a text with one statement.
    pub fn new(text: Arc<str>, limits: Limits) -> Result<Self, sql::Error> {
        Ok(Self { statement: Arc::new(sql::parse_within(&text, limits)?), text, depth: limits.depth })
    }

    /// The syntax tree.
    pub fn statement(&self) -> &Statement {
        &self.statement
    }

    /// The tree, if parsing `text` within `limits` is sure to give it.
    pub(super) fn into_tree_of(self, text: &Arc<str>, limits: Limits) -> Option<Arc<Statement>> {
        let is_within = text.len() <= limits.length && self.depth <= limits.depth;
        (Arc::ptr_eq(&self.text, text) && is_within).then_some(self.statement)
    }
}

impl Node {
    /// Like [`Node::step`] for a request, whose text may be parsed.
    #[doc(hidden)]
    pub fn step_parsed(&mut self, request: Request, parsed: Option<Parsed>) -> Result<(), Error> {
        self.gateway.statements.offered = parsed;
        let result = self.step(Input::Client(request));
        // It may have a password.
        self.gateway.statements.offered = None;
        result
    }
}
