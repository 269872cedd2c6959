//! Splits a text into tokens, and skips the spaces and comments between them.
//!
//! `SELECT"a b"+1.5--c` has four tokens: a word, a name in quotes, a symbol and a number. Each borrows its text from the
//! statement, so the lexer allocates nothing. It also never fails: a quote or a comment without an end becomes a token
//! of its own kind. A program that reads a script line by line learns from that token that more lines must follow.

use super::keyword::Keyword;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenKind {
    /// A name without quotes, or a keyword.
    Word,
    /// `"a name"`
    QuotedName,
    /// `'text'`, `E'text'`, `N'text'`, `U&'text'` or `$tag$text$tag$`.
    String,
    /// `B'0101'` or `X'1F'`.
    Bits,
    /// `12`, `1.5`, `.5` or `1e-3`. A sign is a symbol.
    Number,
    /// `$1`, or any other word behind a dollar sign.
    Parameter,
    /// An operator, punctuation, or any other character.
    Symbol,
    /// A string, a name in quotes or a comment that has no end. It takes the rest of the text.
    Unterminated,
    /// What a parser sees behind the last token. The lexer does not yield it.
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token<'t> {
    pub kind: TokenKind,
    /// As it was written, with its quotes.
    pub text: &'t str,
    /// Where it begins in the text, in bytes.
    pub offset: usize,
    pub(super) keyword: Option<Keyword>,
    line: u32,
    column: u32,
}

impl Token<'_> {
    /// Line and column, both from 1, in the form that an error takes. A column counts characters.
    #[expect(clippy::unnecessary_wraps, reason = "every caller passes it to `Error::at`")]
    pub fn position(&self) -> Option<(u64, u64)> {
        Some((self.line.into(), self.column.into()))
    }

    /// The offset behind its last byte.
    pub fn end(&self) -> usize {
        self.offset + self.text.len()
    }

    /// Whether it is this word, in any case, or this symbol. A token in quotes is neither.
    pub fn is(&self, text: &str) -> bool {
        self.text.eq_ignore_ascii_case(text)
    }

    /// Whether it is a word or a name in quotes.
    pub fn is_name(&self) -> bool {
        matches!(self.kind, TokenKind::Word | TokenKind::QuotedName)
    }

    /// Whether it ends a statement.
    pub fn is_end(&self) -> bool {
        self.kind == TokenKind::End || self.text == ";"
    }

    /// The end of a text whose last token this is.
    pub(super) fn behind(&self) -> Self {
        let (line, column) = moved((self.line, self.column), self.text.as_bytes());
        Self { offset: self.end(), line, column, ..Self::EMPTY }
    }

    /// The end of a text without tokens.
    pub(super) const EMPTY: Self =
        Self { kind: TokenKind::End, text: "", offset: 0, keyword: None, line: 1, column: 1 };
}

/// An iterator over the tokens of a text.
#[derive(Clone, Debug)]
pub struct Lexer<'t> {
    text: &'t str,
    offset: usize,
    /// The line and the column at `offset`.
    place: (u32, u32),
}

impl<'t> Lexer<'t> {
    pub fn new(text: &'t str) -> Self {
        Self { text, offset: 0, place: (1, 1) }
    }

    fn take(&mut self, length: usize) -> &'t str {
        let taken = &self.text[self.offset..self.offset + length];
        self.offset += length;
        self.place = moved(self.place, taken.as_bytes());
        taken
    }
}

impl<'t> Iterator for Lexer<'t> {
    type Item = Token<'t>;

    fn next(&mut self) -> Option<Token<'t>> {
        self.take(space(&self.text.as_bytes()[self.offset..]));
        let rest = &self.text[self.offset..];
        if rest.is_empty() {
            return None;
        }
        let (kind, length) = token(rest).unwrap_or((TokenKind::Unterminated, rest.len()));
        let (offset, (line, column)) = (self.offset, self.place);
        let text = self.take(length);
        let keyword = if kind == TokenKind::Word { Keyword::find(text) } else { None };
        Some(Token { kind, text, offset, keyword, line, column })
    }
}

/// The line and the column behind a text.
fn moved((mut line, mut column): (u32, u32), text: &[u8]) -> (u32, u32) {
    for &byte in text {
        if byte == b'\n' {
            (line, column) = (line.saturating_add(1), 1);
        } else {
            let continues_character = byte & 0xc0 == 0x80;
            column = column.saturating_add(u32::from(!continues_character));
        }
    }
    (line, column)
}

/// The length of the spaces and whole comments with which a text begins.
fn space(text: &[u8]) -> usize {
    let mut at = 0;
    loop {
        at += match &text[at..] {
            [b' ' | b'\t'..=b'\r', ..] => 1,
            rest @ [b'-', b'-', ..] => span(rest, |byte| byte != b'\n' && byte != b'\r'),
            rest @ [b'/', b'*', ..] if let Some(length) = comment(rest) => length,
            _ => return at,
        };
    }
}

/// The kind and the length of the token with which a text begins; `None` if it has no end.
fn token(text: &str) -> Option<(TokenKind, usize)> {
    let bytes = text.as_bytes();
    Some(match bytes {
        [b'\'', ..] => (TokenKind::String, quoted(bytes, 0, false)?),
        [b'"', ..] => (TokenKind::QuotedName, quoted(bytes, 0, false)?),
        [b'e' | b'E', b'\'', ..] => (TokenKind::String, quoted(bytes, 1, true)?),
        [b'n' | b'N', b'\'', ..] => (TokenKind::String, quoted(bytes, 1, false)?),
        [b'u' | b'U', b'&', b'\'', ..] => (TokenKind::String, quoted(bytes, 2, false)?),
        [b'b' | b'B' | b'x' | b'X', b'\'', ..] => (TokenKind::Bits, quoted(bytes, 1, false)?),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => (TokenKind::Number, number(bytes)),
        [first, ..] if is_letter(*first) => (TokenKind::Word, span(bytes, |byte| is_letter(byte) || byte == b'$')),
        [b'$', ..] => dollar(text)?,
        // `space` has skipped every comment that ends.
        [b'/', b'*', ..] => return None,
        _ => (TokenKind::Symbol, symbol(bytes)),
    })
}

/// Whether a byte can be part of a word. As in PostgreSQL, all characters beyond ASCII can.
fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn span(text: &[u8], belongs: impl Fn(u8) -> bool) -> usize {
    text.iter().position(|&byte| !belongs(byte)).unwrap_or(text.len())
}

/// Comments nest: `/* a /* b */ c */` is one.
fn comment(text: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (2, 1_usize);
    while depth > 0 {
        (at, depth) = match text.get(at..at + 2)? {
            b"/*" => (at + 2, depth + 1),
            b"*/" => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    Some(at)
}

/// The end of what the quote at `open` begins. Within it, two quotes stand for one.
fn quoted(text: &[u8], open: usize, has_escapes: bool) -> Option<usize> {
    let (quote, mut at) = (text[open], open + 1);
    loop {
        at += match *text.get(at)? {
            b'\\' if has_escapes => 2,
            byte if byte != quote => 1,
            _ if text.get(at + 1) == Some(&quote) => 2,
            _ => return Some(at + 1),
        };
    }
}

/// A string between two tags such as `$body$`, or else a parameter.
fn dollar(text: &str) -> Option<(TokenKind, usize)> {
    let length = 1 + span(&text.as_bytes()[1..], is_letter);
    if !text[length..].starts_with('$') {
        return Some((TokenKind::Parameter, length));
    }
    let (tag, rest) = text.split_at(length + 1);
    Some((TokenKind::String, rest.find(tag)? + 2 * tag.len()))
}

fn number(text: &[u8]) -> usize {
    let digits = |from: usize| from + span(&text[from..], |byte| byte.is_ascii_digit());
    let whole = digits(0);
    let end = match &text[whole..] {
        // `1..5` is a range of PL/pgSQL.
        [b'.', b'.', ..] => whole,
        [b'.', ..] => digits(whole + 1),
        _ => whole,
    };
    match &text[end..] {
        [b'e' | b'E', b'0'..=b'9', ..] => digits(end + 1),
        [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => digits(end + 2),
        _ => end,
    }
}

/// The length of the longest symbol with which a text begins. Users cannot define operators, so the list is fixed, and
/// `a=-1` needs no spaces.
fn symbol(text: &[u8]) -> usize {
    const LONG: [&str; 37] = [
        "!~~*", "!~~", "!~*", "#>>", "->>", "<->", "<<=", "<=>", ">>=", "||/", "~~*", "!!", "!=", "!~", "#-", "#>",
        "&&", "->", "..", "::", ":=", "<<", "<=", "<>", "<@", "==", "=>", ">=", ">>", "@>", "@?", "@@", "^@", "|/",
        "||", "~*", "~~",
    ];
    match text {
        [b'(' | b')' | b',' | b';', ..] | [_, b' ' | b'"' | b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z', ..] => 1,
        _ => LONG.iter().find(|symbol| text.starts_with(symbol.as_bytes())).map_or(1, |symbol| symbol.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<&str> {
        Lexer::new(text).map(|token| token.text).collect()
    }

    #[test]
    fn tokens_need_no_spaces() {
        assert_eq!(texts("SELECT\"a b\"+1.5--c"), ["SELECT", "\"a b\"", "+", "1.5"]);
        assert_eq!(texts("a<-1e-3::t.b$1"), ["a", "<", "-", "1e-3", "::", "t", ".", "b$1"]);
        assert_eq!(texts("1..$2/*a/*b*/c*/!~~*.5"), ["1", "..", "$2", "!~~*", ".5"]);
        assert_eq!(texts(r"'a''\'E'\';'$a$ $$; $a$"), [r"'a''\'", r"E'\';'", "$a$ $$; $a$"]);
    }

    #[test]
    fn an_open_quote_or_comment_takes_the_rest() {
        for rest in ["'a; b", "\"a; b", r"E'a\'; b", "$a$; $b$", "/* /* */;", r"E'\"] {
            let text = format!("SELECT {rest}");
            let last = Lexer::new(&text).last().unwrap();
            assert_eq!((last.kind, last.text), (TokenKind::Unterminated, rest));
        }
    }

    #[test]
    fn columns_count_characters() {
        let places: Vec<_> = Lexer::new("ä 'ö\nü' b\r\n c").filter_map(|token| token.position()).collect();
        assert_eq!(places, [(1, 1), (1, 3), (2, 4), (3, 2)]);
    }
}
