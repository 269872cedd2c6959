//! Hides the passwords in the text of statements, for logs, statistics and caches.
//!
//! It works on tokens, so it also serves a text with a syntax error, and leaves all else as it was written.

use std::borrow::Cow;

use super::{Lexer, Token, TokenKind};

const HIDDEN: &str = "'********'";

/// The words that can follow PASSWORD, and are not secret.
const OPTIONS: [&str; 10] =
    ["NULL", "LOGIN", "NOLOGIN", "SUPERUSER", "NOSUPERUSER", "CREATEDB", "CREATEROLE", "IN", "VALID", "CONNECTION"];

/// The text with `'********'` in the place of each password. It is borrowed if it has none.
///
/// A string may itself set a password, as the body of DO or an argument of `format` can. Then that string is hidden as a whole,
/// and so are the later strings of its statement.
///
/// ```
/// let text = engine_sql::redact_passwords("CREATE USER ann PASSWORD 'secret' SUPERUSER");
/// assert_eq!(text, "CREATE USER ann PASSWORD '********' SUPERUSER");
/// ```
pub fn redact_passwords(sql: &str) -> Cow<'_, str> {
    // Most texts need no lexer.
    if !mentions(sql, "password") && !changes_role(sql) {
        return Cow::Borrowed(sql);
    }
    let (mut redacted, mut copied) = (String::new(), 0);
    let mut statement = Statement::default();
    for token in Lexer::new(sql) {
        if token.is_end() {
            statement = Statement::default();
        } else if statement.is_secret(&token) {
            redacted.extend([&sql[copied..token.offset], HIDDEN]);
            copied = token.end();
        }
    }
    if copied == 0 { Cow::Borrowed(sql) } else { Cow::Owned(redacted + &sql[copied..]) }
}

/// What the tokens of a statement have told so far.
#[derive(Default)]
struct Statement {
    tokens: usize,
    creates_or_alters: bool,
    is_about_role: bool,
    /// Whether the next token may belong to a password.
    expects_password: bool,
    /// Whether one of its strings sets a password.
    builds_sql: bool,
}

impl Statement {
    /// Takes the next token. A statement about a role may have a mistake, such as a misspelt keyword or missing quotes.
    fn is_secret(&mut self, token: &Token<'_>) -> bool {
        let is_any = |words: &[&str]| words.iter().any(|word| token.is(word));
        self.tokens += 1;
        match self.tokens {
            1 => self.creates_or_alters = is_any(&["CREATE", "ALTER"]),
            2 => self.is_about_role = self.creates_or_alters && is_any(&["ROLE", "USER", "GROUP"]),
            _ => {}
        }
        if self.is_about_role && token.is("=") {
            return false;
        }
        // The third token is the name of the role.
        let is_keyword = token.is("PASSWORD") && !(self.is_about_role && self.tokens == 3);
        // A password with wrong quotes falls into several tokens. It ends at the next option.
        let goes_on = self.is_about_role && self.expects_password && !is_any(&OPTIONS);
        let follows_keyword = std::mem::replace(&mut self.expects_password, is_keyword || goes_on);
        if matches!(token.kind, TokenKind::String | TokenKind::Unterminated) {
            self.builds_sql |= mentions(token.text, "password") && changes_role(token.text);
            return follows_keyword || self.is_about_role || self.builds_sql;
        }
        goes_on
    }
}

fn changes_role(text: &str) -> bool {
    let has_any = |words: &[&str]| words.iter().any(|word| mentions(text, word));
    has_any(&["create", "alter"]) && has_any(&["role", "user", "group"])
}

fn mentions(text: &str, word: &str) -> bool {
    let (text, word) = (text.as_bytes(), word.as_bytes());
    let mut starts = memchr::memchr2_iter(word[0].to_ascii_lowercase(), word[0].to_ascii_uppercase(), text);
    starts.any(|start| text.get(start..start + word.len()).is_some_and(|part| part.eq_ignore_ascii_case(word)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden_in_all_their_forms() {
        let cases = [
            ("alter role a password/**/E'x\\'y' login; SELECT 'z'", "alter role a password/**/# login; SELECT 'z'"),
            ("CREATE USER a PASSWORD $q$x$q$", "CREATE USER a PASSWORD #"),
            ("CREATE USER a PASSWORD 'x' 'y'", "CREATE USER a PASSWORD # #"),
            ("CREATE USER a PASSWORD \"x\"", "CREATE USER a PASSWORD #"),
            ("CREATE USER a PASSWORD 'x", "CREATE USER a PASSWORD #"),
            ("CREATE USER a PASSWORD x LOGIN", "CREATE USER a PASSWORD # LOGIN"),
            ("CREATE USER a PASSWORD x-y LOGIN", "CREATE USER a PASSWORD ### LOGIN"),
            ("CREATE USER a PASSWORD 'it's x'", "CREATE USER a PASSWORD ## #"),
            ("CREATE USER password LOGIN PASSWORD = 'x'", "CREATE USER password LOGIN PASSWORD = #"),
            ("ALTER ROLE a PASWORD 'x'; ALTER ROEL a PASSWORD 'x'", "ALTER ROLE a PASWORD #; ALTER ROEL a PASSWORD #"),
            ("DO $$ BEGIN CREATE ROLE a PASSWORD 'x'; END $$", "DO #"),
            ("SELECT format('ALTER ROLE a PASSWORD %L', 'x'); SELECT 'z'", "SELECT format(#, #); SELECT 'z'"),
        ];
        for (text, expected) in cases {
            assert_eq!(redact_passwords(text), expected.replace('#', HIDDEN));
        }
    }

    #[test]
    fn other_texts_are_borrowed() {
        for text in ["SELECT 'x'", "ALTER ROLE a PASSWORD NULL", "SELECT password, 'password' FROM users"] {
            assert!(matches!(redact_passwords(text), Cow::Borrowed(_)), "{text}");
        }
    }
}
