//! Tells the values of a model without Rust's syntax.
//!
//! The checks of Orrery's own systems quote dozens of internal types, which have no wording but their derived `Debug`. A finding
//! should read `owner (link 7, session none)`, and not `Owner { link: 7, session: None }`.

/// Like `format!`, for a text that has values in the form of `Debug`.
#[doc(hidden)]
#[macro_export]
macro_rules! in_words {
    ($($arguments:tt)*) => { $crate::words::plain(&format!($($arguments)*)) };
}

/// Leaves quoted texts, lists, numbers and words in capitals as they are.
pub fn plain(mut rest: &str) -> String {
    // For each open bracket, what to write at its end.
    let (mut text, mut closers) = (String::new(), Vec::new());
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' => end_of_quote(rest),
            _ => rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len()).max(first.len_utf8()),
        };
        let (token, after) = rest.split_at(length);
        rest = after;
        match token {
            "Some" | "Ok" if rest.starts_with('(') => {
                rest = &rest[1..];
                closers.push("");
            }
            "Err" => text.push_str("the error "),
            "(" | "{" => {
                text.push('(');
                rest = rest.trim_start();
                closers.push(")");
            }
            ")" | "}" => {
                text.truncate(text.trim_end().len());
                text.push_str(closers.pop().unwrap_or(token));
            }
            ":" if !closers.is_empty() && rest.starts_with(' ') => {}
            _ if first.is_uppercase() && token.contains(char::is_lowercase) => {
                for (place, letter) in token.char_indices() {
                    text.extend((place > 0 && letter.is_uppercase()).then_some(' '));
                    text.extend(letter.to_lowercase());
                }
                text.extend(rest.starts_with('(').then_some(' '));
            }
            _ => text.push_str(token),
        }
    }
    text
}

/// The length of the quoted text with which `text` begins.
fn end_of_quote(text: &str) -> usize {
    let mut is_escaped = true;
    let is_end = |letter| {
        let is_end = letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    };
    text.find(is_end).map_or(text.len(), |place| place + 1)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_syntax_of_rust_goes() {
        for (debug, words) in [
            ("found: LockOwner { link: 7, session: None }", "found: lock owner (link 7, session none)"),
            ("SELECT gets Ok([Some(1), Integer(2)]) in T1", "SELECT gets [1, integer (2)] in T1"),
            (r#"Err("Some(\") {é")"#, r#"the error ("Some(\") {é")"#),
            ("é) \"open", "é) \"open"),
        ] {
            assert_eq!(super::plain(debug), words);
        }
    }
}
