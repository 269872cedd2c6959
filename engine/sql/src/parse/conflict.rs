//! ON CONFLICT with expressions or a condition, which name an expression index or a partial one.
//!
//! `sqlparser` knows only lists of columns. So such a target becomes ON CONSTRAINT with a name that holds its text.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::tokens::{keyword, tokens};
use super::words::{after, enclosed, part};
use super::{KEPT, Result, expression};
use crate::names::quote;
use crate::syntax::ast::ConflictTarget;

const MARK: &str = "$target ";

pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>) {
    let find =
        |tokens: &[TokenWithSpan], from, word| (from..tokens.len()).find(|&at| keyword(&tokens[at].token) == word);
    let mut start = 0;
    while let Some(at) = find(tokens, start, Keyword::CONFLICT)
        && let Some(end) = find(tokens, at, Keyword::DO)
    {
        start = at + 1;
        let target =
            tokens[start..end].iter().map(|token| &token.token).filter(|token| !matches!(token, Token::Whitespace(_)));
        let [Token::LParen, inner @ .., _] = &target.clone().collect::<Vec<_>>()[..] else { continue };
        if inner.iter().all(|token| matches!(token, Token::Word(_) | Token::Comma)) {
            continue;
        }
        let words =
            target.map(
                |token| if let Token::SingleQuotedString(text) = token { quote::text(text) } else { token.to_string() },
            );
        let name = Token::make_word(&format!("{MARK}{}", words.collect::<Vec<_>>().join(" ")), Some('"'));
        tokens.splice(
            start..end,
            [Token::make_keyword("ON"), Token::make_keyword("CONSTRAINT"), name].map(TokenWithSpan::wrap),
        );
    }
}

pub(super) fn target(name: sqlparser::ast::ObjectName) -> Result<ConflictTarget> {
    let Some(text) = name.0.first().and_then(|part| part.as_ident()?.value.strip_prefix(MARK)) else {
        return super::statement::plain(name).map(ConflictTarget::Constraint);
    };
    let parser = &mut super::parser(tokens(text, KEPT)?);
    let expr = |parser: &mut super::Parser<'_>| expression::convert(part(parser, super::Parser::parse_expr)?);
    let target =
        ConflictTarget::Expressions(enclosed(parser, expr)?.unwrap_or_default(), after(parser, "WHERE", expr)?);
    super::end(parser).map(|()| target)
}
