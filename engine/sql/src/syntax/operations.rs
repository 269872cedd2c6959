//! Finds the operators of a stored text with their operands, for those who rewrite it. The syntax tree does not keep these places.

use std::ops::Range;

use super::parser::Origin;
use super::{Limits, MAX_DEPTH, Parser, Result, grammar};

/// An infix operator with its operands. All places are numbers of tokens.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub whole: Range<usize>,
    /// Where the left operand ends.
    pub operator: usize,
}

/// Those of a query or an expression.
pub(crate) fn operations(text: &str, is_query: bool) -> Result<Vec<Operation>> {
    let mut parser = Parser::new(text, Limits { length: usize::MAX, depth: MAX_DEPTH })?;
    (parser.origin, parser.operations) = (Origin::Schema, Some(Vec::new()));
    if is_query {
        grammar::query::query(&mut parser)?;
    } else {
        grammar::expression::expression(&mut parser)?;
    }
    parser.finish()?;
    Ok(parser.operations.unwrap_or_default())
}

impl Parser<'_> {
    /// Notes the operation that ends here.
    pub(super) fn note_operation(&mut self, start: usize, operator: usize) {
        let whole = start..self.mark();
        if let Some(all) = &mut self.operations {
            all.push(Operation { whole, operator });
        }
    }
}
