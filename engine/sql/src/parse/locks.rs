//! Converts LOCK TABLE and the clauses that lock rows.
//!
//! `sqlparser` knows FOR UPDATE and FOR SHARE with at most one table. So the tokens of `FOR KEY SHARE OF a, b` become those of
//! `FOR SHARE OF "$key".a.b` first.

use sqlparser::ast::{self, LockTableMode, LockType, NonBlock};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};

use super::tokens::keyword;
use super::{Result, statement};
use crate::syntax::ast::{LockRows, LockTables, Wait};
use engine_mvcc::locks::Mode;

/// Stands for KEY and NO KEY.
const KEY: &str = "$key";

pub(super) fn rewrite(tokens: &mut [TokenWithSpan]) {
    for start in 0..tokens.len() {
        if keyword(&tokens[start].token) == Keyword::FOR {
            rewrite_clause(&mut tokens[start + 1..]);
        }
    }
}

fn rewrite_clause(tokens: &mut [TokenWithSpan]) {
    let is_word = |token: &TokenWithSpan| !matches!(token.token, Token::Whitespace(_));
    let words = tokens.iter().enumerate().filter(|(_, token)| is_word(token));
    let words: Vec<(usize, Keyword)> = words.take(3).map(|(at, token)| (at, keyword(&token.token))).collect();
    let (last, has_key) = match words[..] {
        [(_, Keyword::NO), (_, Keyword::KEY), (last, Keyword::UPDATE)]
        | [(_, Keyword::KEY), (last, Keyword::SHARE), ..] => (last, true),
        [(last, Keyword::UPDATE | Keyword::SHARE), ..] => (last, false),
        _ => return,
    };
    let (mode, rest) = tokens.split_at_mut(last + 1);
    if has_key {
        // The words have spaces between them, so there are enough tokens.
        let mut words =
            [mode[last].token.clone(), Token::make_keyword("OF"), Token::make_word(KEY, Some('"'))].into_iter();
        for token in mode {
            token.token = words.next().unwrap_or(Token::Whitespace(Whitespace::Space));
        }
    }
    let mut rest = rest.iter_mut().filter(|token| is_word(token)).map(|token| &mut token.token);
    let Some(of) = rest.next().filter(|token| keyword(token) == Keyword::OF) else { return };
    if has_key {
        *of = Token::Period;
    }
    while let Some(comma @ Token::Comma) = rest.nth(1) {
        *comma = Token::Period;
    }
}

pub(super) fn rows(ast::LockClause { lock_type, of, nonblock }: ast::LockClause) -> Result<LockRows> {
    let parts = of.into_iter().flat_map(|name| name.0);
    let mut of = parts.map(|part| statement::plain(ast::ObjectName(vec![part]))).collect::<Result<Vec<_>>>()?;
    let has_key = of.extract_if(.., |name| name == KEY).count() > 0;
    let mode = match (lock_type, has_key) {
        (LockType::Share, true) => Mode::FOR_KEY_SHARE,
        (LockType::Share, false) => Mode::FOR_SHARE,
        (LockType::Update, true) => Mode::FOR_NO_KEY_UPDATE,
        (LockType::Update, false) => Mode::FOR_UPDATE,
    };
    let wait = match nonblock {
        None => Wait::Block,
        Some(NonBlock::SkipLocked) => Wait::Skip,
        Some(NonBlock::Nowait) => Wait::Fail,
    };
    Ok(LockRows { mode, of, wait })
}

/// ONLY and `*` change nothing, because there is no inheritance.
pub(super) fn tables(ast::Lock { tables, lock_mode, nowait }: ast::Lock) -> Result<LockTables> {
    let mode = match lock_mode {
        Some(LockTableMode::AccessShare) => Mode::AccessShare,
        Some(LockTableMode::RowShare) => Mode::RowShare,
        Some(LockTableMode::RowExclusive) => Mode::RowExclusive,
        Some(LockTableMode::ShareUpdateExclusive) => Mode::ShareUpdateExclusive,
        Some(LockTableMode::Share) => Mode::Share,
        Some(LockTableMode::ShareRowExclusive) => Mode::ShareRowExclusive,
        Some(LockTableMode::Exclusive) => Mode::Exclusive,
        Some(LockTableMode::AccessExclusive) | None => Mode::AccessExclusive,
    };
    let tables = tables.into_iter().map(|table| statement::user_object(table.name)).collect::<Result<_>>()?;
    Ok(LockTables { tables, mode, waits: !nowait })
}

/// Whether a statement or one of its subqueries has FOR UPDATE or the like.
pub(super) fn are_asked_for<'t>(tokens: impl Iterator<Item = &'t Token>) -> bool {
    let mut before = Keyword::NoKeyword;
    tokens.filter_map(|token| if let Token::Word(word) = token { Some(word) } else { None }).any(|word| {
        std::mem::replace(&mut before, word.keyword) == Keyword::FOR
            && matches!(word.keyword, Keyword::UPDATE | Keyword::SHARE | Keyword::NO | Keyword::KEY)
    })
}
