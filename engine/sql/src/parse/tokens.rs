//! Tokenization, and the changes to the tokens that let `sqlparser` accept more of PostgreSQL's syntax.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer};

use super::dialect::{Orrery, follows_table};
use super::{Limits, MAX_DEPTH, Result, depth, escape, locks, message, nested, position, position_of, syntax};
use crate::error::{Error, SqlState};

/// Tokenizes a text, and checks it against the limits. The last token is [`Token::EOF`], at the end of the text.
pub(super) fn tokens(sql: &str, limits: Limits) -> Result<Vec<TokenWithSpan>> {
    if sql.len() > limits.length {
        let message = format!("the statement has {} bytes, at most {} are allowed", sql.len(), limits.length);
        let error = Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message);
        return Err(error.with_hint("raise max_statement_length, or use parameters or several statements"));
    }
    let mut tokens = tokenize(sql)?;
    check_numbers(&tokens)?;
    check_assignments(&tokens)?;
    let last = tokens.iter().rfind(|token| !is_space(token));
    let end = last.map_or(Location::new(1, 1), |token| token.span.end);
    tokens.push(TokenWithSpan { token: Token::EOF, span: Span::new(end, end) });
    locks::rewrite(&mut tokens);
    super::conflict::rewrite(&mut tokens);
    super::operator::join_symbols(&mut tokens);
    super::operator::find_question_marks(&mut tokens);
    let mut tokens = nested::disambiguate(rewritten(tokens));
    depth::check(&tokens, limits.depth.min(MAX_DEPTH))?;
    number_parameters(&mut tokens)?;
    Ok(tokens)
}

fn is_space(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Whitespace(_))
}

pub(super) fn keyword(token: &Token) -> Keyword {
    match token {
        Token::Word(word) if word.quote_style.is_none() => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

/// Runs the tokenizer. It stops at a string whose escapes it does not support: [`escape`] decodes that string, and
/// the tokenizer continues after it.
fn tokenize(sql: &str) -> Result<Vec<TokenWithSpan>> {
    let mut tokens = Vec::new();
    let (mut rest, mut start) = (sql, Location::new(1, 1));
    loop {
        let done = tokens.len();
        let result = Tokenizer::new(&Orrery, rest).tokenize_with_location_into_buf(&mut tokens);
        for TokenWithSpan { token, span } in &mut tokens[done..] {
            *span = Span::new(moved(span.start, start), moved(span.end, start));
            plain(token);
        }
        let Err(error) = result else { return Ok(tokens) };
        let (from, at) = (offset(rest, error.location), moved(error.location, start));
        let Some(escaped) = rest[from..].strip_prefix(['e', 'E']).and_then(|rest| rest.strip_prefix('\'')) else {
            return Err(message::unreadable(&rest[from..], &error.message, position(at)));
        };
        let (text, length) = escape::text(escaped).map_err(|error| error.at(position(at)))?;
        let end = moved(end_of(&rest[from..from + 2 + length]), at);
        tokens.push(TokenWithSpan { token: Token::SingleQuotedString(text), span: Span::new(at, end) });
        (rest, start) = (&escaped[length..], end);
    }
}

/// Makes all string literals the same kind of token. TOP becomes an ordinary word, since the parser would take it for
/// a clause of SQL Server.
fn plain(token: &mut Token) {
    let text = match token {
        Token::Word(word) if word.keyword == Keyword::TOP => {
            word.keyword = Keyword::NoKeyword;
            return;
        }
        Token::EscapedStringLiteral(text) | Token::UnicodeStringLiteral(text) | Token::NationalStringLiteral(text) => {
            text
        }
        Token::DollarQuotedString(text) => &mut text.value,
        _ => return,
    };
    *token = Token::SingleQuotedString(std::mem::take(text));
}

/// Converts a location in a part of the text, which begins at `start`, to one in the whole text.
fn moved(place: Location, start: Location) -> Location {
    let column = if place.line == 1 { start.column + place.column - 1 } else { place.column };
    Location::new(start.line + place.line - 1, column)
}

/// The location after a text that begins at line 1, column 1.
fn end_of(text: &str) -> Location {
    text.chars().fold(Location::new(1, 1), |place, c| match c {
        '\n' => Location::new(place.line + 1, 1),
        _ => Location::new(place.line, place.column + 1),
    })
}

/// The byte offset of a location.
fn offset(text: &str, place: Location) -> usize {
    let mut here = Location::new(1, 1);
    for (at, c) in text.char_indices() {
        if here >= place {
            return at;
        }
        here = if c == '\n' { Location::new(here.line + 1, 1) } else { Location::new(here.line, here.column + 1) };
    }
    text.len()
}

/// A change at a token: what is inserted before it, and whether it stays.
pub(super) struct Change {
    pub at: usize,
    pub added: Vec<Token>,
    pub keep: bool,
}

impl Change {
    pub fn removal(at: usize) -> Self {
        Self { at, added: Vec::new(), keep: false }
    }
}

/// Rewrites clauses that the parser does not support:
/// - ONLY before a table is removed, because there is no inheritance.
/// - `TABLE t` as a query becomes `SELECT * FROM t`.
/// - `trim(LEADING FROM x)` becomes `trim(LEADING ' ' FROM x)`.
/// - OVERRIDING SYSTEM VALUE becomes a column with the name [`OVERRIDING`].
/// - EXCLUDE moves, see [`super::window`].
fn rewritten(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let rewrites = [Keyword::ONLY, Keyword::TABLE, Keyword::TRIM, Keyword::EXCLUDE, Keyword::SYSTEM, Keyword::FETCH];
    if !tokens.iter().any(|token| rewrites.contains(&keyword(&token.token))) {
        return tokens;
    }
    let mut changes = changes(&tokens);
    changes.sort_by_key(|change| change.at);
    changes.dedup_by_key(|change| change.at);
    let mut rewritten = Vec::with_capacity(tokens.len() + 3 * changes.len());
    let mut changes = changes.into_iter().peekable();
    for (at, token) in tokens.into_iter().enumerate() {
        let change = changes.next_if(|change| change.at == at);
        let keep = change.as_ref().is_none_or(|change| change.keep);
        let added = change.into_iter().flat_map(|change| change.added);
        rewritten.extend(added.map(|added| TokenWithSpan { token: added, span: token.span }));
        if keep {
            rewritten.push(token);
        }
    }
    rewritten
}

fn changes(tokens: &[TokenWithSpan]) -> Vec<Change> {
    let significant: Vec<(usize, &Token)> =
        (0..tokens.len()).filter(|&at| !is_space(&tokens[at])).map(|at| (at, &tokens[at].token)).collect();
    let token = |place: Option<usize>| place.and_then(|place| significant.get(place)).map(|(_, token)| *token);
    let word = |place: Option<usize>| token(place).map_or(Keyword::NoKeyword, keyword);
    // ONLY and TABLE can also be names, so they are rewritten only where a table or a query can stand.
    let mut changes = Vec::new();
    // For each open parenthesis: its place, and whether another table follows a comma.
    let mut lists = vec![(0, false)];
    for (place, &(at, _)) in significant.iter().enumerate() {
        let (before, next) = (|count: usize| place.checked_sub(count), Some(place + 1));
        let (_, list) = lists.last_mut().expect("the statement itself is never closed");
        // Whether the next token can be the name of a table.
        let before_name = match word(next) {
            Keyword::AS | Keyword::SET => false,
            Keyword::NoKeyword => matches!(token(next), Some(Token::Word(_))),
            word => !follows_table(word),
        };
        match word(Some(place)) {
            Keyword::ONLY => {
                let table = match word(before(1)) {
                    Keyword::FROM | Keyword::JOIN | Keyword::UPDATE | Keyword::USING | Keyword::TRUNCATE => true,
                    Keyword::TABLE => matches!(word(before(2)), Keyword::ALTER | Keyword::TRUNCATE),
                    Keyword::EXISTS => word(before(3)) == Keyword::TABLE,
                    _ => *list && token(before(1)) == Some(&Token::Comma),
                };
                if table && (before_name || token(next) == Some(&Token::LParen)) {
                    changes.push(Change::removal(at));
                }
            }
            Keyword::TABLE if before_name => {
                let query = match token(before(1)) {
                    None | Some(Token::SemiColon | Token::LParen) => true,
                    // After the options of EXPLAIN, the columns of INSERT, or a common table.
                    Some(Token::RParen) => true,
                    Some(_)
                        if [2, 4].iter().any(|&back| {
                            word(before(back)) == Keyword::INTO && word(before(back + 1)) == Keyword::INSERT
                        }) =>
                    {
                        true
                    }
                    Some(token) => BEFORE_QUERY.contains(&keyword(token)),
                };
                if query {
                    let added = vec![Token::make_keyword("SELECT"), Token::Mul, Token::make_keyword("FROM")];
                    changes.push(Change { at, added, keep: false });
                }
            }
            Keyword::FROM => {
                // TRIM(LEADING FROM x) lacks the characters to trim, which the parser requires.
                let opened = match word(before(1)) {
                    Keyword::BOTH | Keyword::LEADING | Keyword::TRAILING => 2,
                    _ => 1,
                };
                if token(before(opened)) == Some(&Token::LParen) && word(before(opened + 1)) == Keyword::TRIM {
                    changes.push(Change { at, added: vec![Token::SingleQuotedString(" ".into())], keep: true });
                } else {
                    *list = true;
                }
            }
            Keyword::SYSTEM
                if place > 1
                    && word(next) == Keyword::VALUE
                    && significant[place - 1].1.to_string().eq_ignore_ascii_case("overriding") =>
            {
                let has_list = token(before(2)) == Some(&Token::RParen);
                changes.extend(
                    significant[place - 1 - usize::from(has_list)..=place].iter().map(|(at, _)| Change::removal(*at)),
                );
                let added = vec![
                    if has_list { Token::Comma } else { Token::LParen },
                    Token::make_word(OVERRIDING, Some('"')),
                    Token::RParen,
                ];
                changes.push(Change { at: significant[place + 1].0, added, keep: false });
            }
            Keyword::USING | Keyword::TRUNCATE => *list = true,
            Keyword::SELECT | Keyword::WHERE | Keyword::GROUP | Keyword::ORDER | Keyword::SET | Keyword::ON => {
                *list = false;
            }
            _ => {}
        }
        match tokens[at].token {
            Token::LParen => lists.push((place, false)),
            Token::RParen
                if lists.len() > 1
                    && let Some((open, _)) = lists.pop() =>
            {
                changes.extend(fetch_count(&significant, open, place));
                changes.extend(super::window::move_exclusion(&significant[open + 1..place]).unwrap_or_default());
            }
            _ => {}
        }
    }
    changes
}

/// The parser takes only a literal after FETCH FIRST. A count in parentheses loses them, or becomes a LIMIT.
fn fetch_count(tokens: &[(usize, &Token)], open: usize, close: usize) -> Vec<Change> {
    let is = |place: usize, word| tokens.get(place).is_some_and(|(_, token)| keyword(token) == word);
    let remove = |place: usize| Change::removal(tokens[place].0);
    match open.checked_sub(2).filter(|&fetch| is(fetch, Keyword::FETCH)) {
        Some(_) if close == open + 2 => vec![remove(open), remove(close)],
        Some(fetch) if is(close + 2, Keyword::ONLY) => vec![
            Change { added: vec![Token::make_keyword("LIMIT")], ..remove(fetch) },
            remove(fetch + 1),
            remove(close + 1),
            remove(close + 2),
        ],
        _ => Vec::new(),
    }
}

pub(super) const OVERRIDING: &str = "$overriding";

/// Keywords that can precede a query without parentheses.
const BEFORE_QUERY: [Keyword; 7] = [
    Keyword::ALL,
    Keyword::AS,
    Keyword::DISTINCT,
    Keyword::EXCEPT,
    Keyword::EXPLAIN,
    Keyword::INTERSECT,
    Keyword::UNION,
];

/// Numbers the `?` parameters in their order: the first one becomes `$1`. Mixing both styles is an error.
fn number_parameters(tokens: &mut [TokenWithSpan]) -> Result<()> {
    let (mut count, mut numbered) = (0, false);
    for token in tokens {
        let position = position_of(token);
        let Token::Placeholder(name) = &mut token.token else { continue };
        if name == "?" {
            count += 1;
            *name = format!("${count}");
        } else if name == "$" {
            return Err(syntax("unexpected \"$\"".into(), position)
                .with_hint("write $1 for a parameter, or $$text$$ for a text"));
        } else {
            numbered = true;
        }
        if count > 0 && numbered {
            return Err(syntax("numbered parameters ($1) and unnumbered ones (?) cannot be mixed".into(), position));
        }
    }
    Ok(())
}

/// Refuses a number that is directly followed by letters. The parser would take these for an alias.
fn check_numbers(tokens: &[TokenWithSpan]) -> Result<()> {
    for pair in tokens.windows(2) {
        if let (Token::Number(digits, _), Token::Word(word)) = (&pair[0].token, &pair[1].token) {
            let message = format!("unexpected {:?} directly after the number {digits}", word.value);
            return Err(syntax(message, position_of(&pair[0])));
        }
    }
    Ok(())
}

/// Refuses `SET a[1] = …` by name. The parser would report a misleading error.
fn check_assignments(tokens: &[TokenWithSpan]) -> Result<()> {
    match tokens.windows(4).find(|four| {
        keyword(&four[0].token) == Keyword::SET
            && matches!((&four[2].token, &four[3].token), (Token::Word(_), Token::LBracket))
            && is_space(&four[1])
    }) {
        Some(four) => Err(Error::unsupported("an assignment to an element")
            .with_hint("assign the whole value")
            .at(position_of(&four[2]))),
        None => Ok(()),
    }
}
