//! Hides the passwords in the text of statements, for logs, statistics and caches.
//!
//! It works on tokens, so it also serves a text with a syntax error, and leaves all else as it was written.

use std::borrow::Cow;
use std::ops::Range;

use super::{Lexer, Token, TokenKind};

const HIDDEN: &str = "'********'";
const HIDDEN_COMMENT: &str = " /* '********' */ ";

/// The words that can follow PASSWORD, and are not secret.
const OPTIONS: [&str; 10] =
    ["NULL", "LOGIN", "NOLOGIN", "SUPERUSER", "NOSUPERUSER", "CREATEDB", "CREATEROLE", "IN", "VALID", "CONNECTION"];

/// The text with `'********'` in the place of each password. It is borrowed if it has none.
///
/// A string may itself set a password, as the body of DO or an argument of `format` can. Then that string is hidden as a whole,
/// and so are the later strings of its statement. A connection string with a password is hidden as a whole too, and so is a
/// comment that may have one.
///
/// ```
/// let text = engine_sql::redact_passwords("CREATE USER ann PASSWORD 'secret' SUPERUSER");
/// assert_eq!(text, "CREATE USER ann PASSWORD '********' SUPERUSER");
/// ```
pub fn redact_passwords(sql: &str) -> Cow<'_, str> {
    // Most texts need no lexer.
    if !mentions(sql, "password") && !mentions(sql, "identified") && !changes_role(sql) && !has_url_with_password(sql) {
        return Cow::Borrowed(sql);
    }
    let (mut redacted, mut copied) = (String::new(), 0);
    let mut hide = |secret: Range<usize>, replacement| {
        redacted.extend([&sql[copied..secret.start], replacement]);
        copied = secret.end;
    };
    let mut statement = Statement::default();
    let (mut previous_end, mut follows_role) = (0, false);
    for token in Lexer::new(sql).map(Some).chain([None]) {
        let gap = previous_end..token.map_or(sql.len(), |token| token.offset);
        if is_secret_comment(&sql[gap.clone()], follows_role) {
            hide(gap, HIDDEN_COMMENT);
        }
        let Some(token) = token else { break };
        if token.is_end() {
            follows_role = std::mem::take(&mut statement).is_about_role;
        } else {
            if statement.is_secret(&token) {
                hide(token.offset..token.end(), HIDDEN);
            }
            follows_role = statement.is_about_role;
        }
        previous_end = token.end();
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
    follows_identified: bool,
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
        // Other databases write IDENTIFIED BY, also in GRANT.
        if std::mem::replace(&mut self.follows_identified, token.is("IDENTIFIED")) && is_any(&["BY", "WITH"]) {
            (self.is_about_role, self.expects_password) = (true, true);
            return false;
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
            self.builds_sql |= names_password(token.text) && changes_role(token.text);
            let is_cut_comment = token.text.starts_with("/*") && is_secret_comment(token.text, false);
            return follows_keyword
                || self.is_about_role
                || self.builds_sql
                || is_cut_comment
                || is_secret_connection_string(token.text);
        }
        goes_on
    }
}

fn changes_role(text: &str) -> bool {
    let has_any = |words: &[&str]| words.iter().any(|word| mentions(text, word));
    has_any(&["create", "alter"]) && has_any(&["role", "user", "group"])
}

fn names_password(text: &str) -> bool {
    mentions(text, "password") || mentions(text, "identified by")
}

/// `gap` is what stands between two tokens. Tags such as `action='password_reset'` stay, so their statements are still cached.
fn is_secret_comment(gap: &str, follows_role: bool) -> bool {
    follows_role && gap.contains(char::is_alphanumeric)
        || texts_after(gap, "password").any(|rest| !rest.starts_with(['s', '_']))
        || mentions(gap, "identified by")
        || has_url_with_password(gap)
}

fn is_secret_connection_string(text: &str) -> bool {
    let assigns = |key| texts_after(text, key).any(|rest| rest.trim_start().starts_with('='));
    // With spaces and without another key, it is more likely the body of a routine that uses a column of this name.
    mentions(text, "password=")
        || assigns("password") && ["host", "dbname", "user"].into_iter().any(assigns)
        || has_url_with_password(text)
}

fn has_url_with_password(text: &str) -> bool {
    let mut authorities = texts_after(text, "://").filter_map(|rest| rest.split(['/', ' ', '"']).next());
    authorities.any(|authority| authority.rsplit_once('@').is_some_and(|(user, _)| user.contains(':')))
}

fn mentions(text: &str, word: &str) -> bool {
    texts_after(text, word).next().is_some()
}

/// The rest of the text behind each occurrence of an ASCII word, in any case.
fn texts_after<'t>(text: &'t str, word: &str) -> impl Iterator<Item = &'t str> {
    let first = word.as_bytes()[0];
    let starts = memchr::memchr2_iter(first.to_ascii_lowercase(), first.to_ascii_uppercase(), text.as_bytes());
    starts.filter_map(move |start| {
        let (found, rest) = text[start..].split_at_checked(word.len())?;
        found.eq_ignore_ascii_case(word).then_some(rest)
    })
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
            ("CREATE USER a IDENTIFIED BY x", "CREATE USER a IDENTIFIED BY #"),
            ("GRANT ALL ON t TO a IDENTIFIED BY 'x'", "GRANT ALL ON t TO a IDENTIFIED BY #"),
            ("SELECT 1 -- password: x\n+ 2 /* z */", "SELECT 1 /* # */ + 2 /* z */"),
            ("SELECT 1 /* password x", "SELECT 1 #"),
            ("ALTER ROLE a LOGIN; -- was x", "ALTER ROLE a LOGIN; /* # */ "),
            ("SELECT f('host = h password = x', 'Password=x', 'z')", "SELECT f(#, #, 'z')"),
            ("SELECT 'postgres://a:x@h/d', 'postgres://a@h:1/d'", "SELECT #, 'postgres://a@h:1/d'"),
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
