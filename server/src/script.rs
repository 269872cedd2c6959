//! Splits SQL text into its statements.
//!
//! A node takes one statement at a time, but clients send several in one text. A semicolon ends a statement, unless it
//! stands in a string, a quoted name, a comment, parentheses or a body after BEGIN ATOMIC. The node
//! decides whether a statement is valid.

pub use crate::copy::takes_data;

/// The statements of a text, without empty ones. Each but the last ends with its semicolon.
pub fn statements(text: &str) -> Vec<&str> {
    let mut statements = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let end = end(rest);
        let (statement, after) = rest.split_at(end.unwrap_or(rest.len()));
        if !is_empty(statement) {
            statements.push(statement);
        }
        rest = after;
    }
    statements
}

/// Where the first statement of a text ends, behind its semicolon; `None` if the text has no such semicolon.
fn end(text: &str) -> Option<usize> {
    Scanner::default().end(text.as_bytes())
}

/// Looks for the end of one statement in a text that grows by whole lines.
#[derive(Default)]
pub struct Scanner {
    at: usize,
    parentheses: usize,
    /// How many ENDs close the body of a function.
    blocks: usize,
    follows_begin: bool,
}

impl Scanner {
    /// Where the statement ends, behind its semicolon; `None` if it goes on.
    pub fn end(&mut self, text: &[u8]) -> Option<usize> {
        loop {
            let (next, token) = token(text, self.at)?;
            let word = &text[std::mem::replace(&mut self.at, next)..next];
            let is = |keyword: &str| word.eq_ignore_ascii_case(keyword.as_bytes());
            match token {
                Token::Space => continue,
                Token::End if self.parentheses + self.blocks == 0 => return Some(next),
                _ if is("(") => self.parentheses += 1,
                _ if is(")") => self.parentheses = self.parentheses.saturating_sub(1),
                _ if self.follows_begin && is("atomic") || self.blocks > 0 && is("case") => self.blocks += 1,
                _ if self.blocks > 0 && is("end") => self.blocks -= 1,
                _ => {}
            }
            self.follows_begin = is("begin");
        }
    }
}

/// Whether a text has nothing but spaces, comments and semicolons.
pub fn is_empty(text: impl AsRef<[u8]>) -> bool {
    let (text, mut at) = (text.as_ref(), 0);
    while at < text.len() {
        match token(text, at) {
            Some((next, Token::Space | Token::End)) => at = next,
            // The node reports a comment without an end.
            Some((_, Token::Other)) | None => return false,
        }
    }
    true
}

/// The first token of a text that is no space or comment, and the text behind it. A token without an end takes the rest.
pub(crate) fn first_token(mut text: &str) -> Option<(&str, &str)> {
    while !text.is_empty() {
        match token(text.as_bytes(), 0) {
            Some((next, Token::Space)) => text = &text[next..],
            token => return Some(text.split_at(token.map_or(text.len(), |(next, _)| next))),
        }
    }
    None
}

#[derive(PartialEq, Eq)]
enum Token {
    Space,
    /// A semicolon.
    End,
    Other,
}

/// Reads the token at a position, and returns where it ends. `None` if the text ends before the token does.
fn token(text: &[u8], at: usize) -> Option<(usize, Token)> {
    let (first, rest) = text.get(at..)?.split_first()?;
    let other = |end| Some((end, Token::Other));
    match (first, rest.first()) {
        (b';', _) => Some((at + 1, Token::End)),
        (b'-', Some(b'-')) => {
            let length = text[at..].iter().position(|&byte| byte == b'\n' || byte == b'\r');
            Some((length.map_or(text.len(), |length| at + length + 1), Token::Space))
        }
        (b'/', Some(b'*')) => Some((comment(text, at)?, Token::Space)),
        (b'\'' | b'"', _) => other(quoted(text, at, false)?),
        (b'e' | b'E', Some(b'\'')) => other(quoted(text, at + 1, true)?),
        (b'$', _) => other(dollar_quoted(text, at)?),
        (byte, _) if is_word(*byte) => other(at + length(&text[at..], |byte| is_word(byte) || byte == b'$')),
        (byte, _) if byte.is_ascii_whitespace() => Some((at + 1, Token::Space)),
        _ => other(at + 1),
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn length(text: &[u8], belongs: impl Fn(u8) -> bool) -> usize {
    text.iter().position(|&byte| !belongs(byte)).unwrap_or(text.len())
}

/// The end of a string or name that begins with its quote. `escapes` says whether a backslash escapes a quote.
fn quoted(text: &[u8], at: usize, escapes: bool) -> Option<usize> {
    let mut end = at + 1;
    loop {
        match text.get(end)? {
            b'\\' if escapes => end += 2,
            byte if *byte == text[at] && text.get(end + 1) == Some(byte) => end += 2,
            byte if *byte == text[at] => return Some(end + 1),
            _ => end += 1,
        }
    }
}

/// The end of a comment, which may contain others.
fn comment(text: &[u8], at: usize) -> Option<usize> {
    let (mut end, mut depth) = (at + 2, 1);
    while depth > 0 {
        let (step, change) = match text.get(end..end + 2)? {
            b"/*" => (2, 1),
            b"*/" => (2, -1),
            _ => (1, 0),
        };
        end += step;
        depth += change;
    }
    Some(end)
}

/// The end of a string such as `$$text$$` or `$tag$text$tag$`. A parameter such as `$1` ends with its dollar sign.
fn dollar_quoted(text: &[u8], at: usize) -> Option<usize> {
    let name = length(&text[at + 1..], is_word);
    let start = at + name + 2;
    if text.get(start - 1) != Some(&b'$') || text[at + 1].is_ascii_digit() {
        return Some(at + 1);
    }
    let tag = &text[at..start];
    let length = text[start..].windows(tag.len()).position(|window| window == tag)?;
    Some(start + length + tag.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_split_at_semicolons() {
        for (text, wanted) in [
            ("", &[][..]),
            (" ; -- nothing;\n ;/* ; /* ; */ ; */", &[]),
            ("SELECT 1", &["SELECT 1"]),
            ("a; b", &["a;", " b"]),
            ("a 'x;''y;' \";\"; b", &["a 'x;''y;' \";\";", " b"]),
            (r"'\'; b", &[r"'\';", " b"]),
            (r"E'\';' ; b", &[r"E'\';' ;", " b"]),
            ("$$;$$; $a$;$$;$a$; $1; a$b$; c$b$", &["$$;$$;", " $a$;$$;$a$;", " $1;", " a$b$;", " c$b$"]),
            ("a -- b;\n;c", &["a -- b;\n;", "c"]),
            ("ä;'ü;", &["ä;", "'ü;"]),
            (r"E'''\';'; (a; b)", &[r"E'''\';';", " (a; b)"]),
            ("BEGIN ATOMIC CASE END; END; BEGIN; END", &["BEGIN ATOMIC CASE END; END;", " BEGIN;", " END"]),
            ("a /* ;", &["a /* ;"]),
        ] {
            assert_eq!(statements(text), wanted, "{text}");
        }
    }

    #[test]
    fn an_unfinished_statement_has_no_end() {
        for text in ["SELECT 1", "SELECT ';", "/* ;", "$a$;$b$;", "E'\\';", "\";"] {
            assert_eq!(end(text), None, "{text}");
        }
        assert_eq!(end("a;b;"), Some(2));
    }
}
