//! LIKE and ILIKE: `%` matches any text, `_` any one character.

use super::Context;
use crate::error::{Error, Failure, SqlState};
use crate::types::Value;

/// `None` is unknown.
pub(super) fn like_values(
    ctx: &Context<'_>,
    text: &Value,
    pattern: &Value,
    escape: Option<char>,
    insensitive: bool,
) -> Result<Option<bool>, Failure> {
    match (text, pattern) {
        (Value::Text(text), Value::Text(pattern)) => like(ctx, text, pattern, escape, insensitive).map(Some),
        (Value::Null, _) | (_, Value::Null) => Ok(None),
        (a, b) => Err(Error::new(SqlState::DATATYPE_MISMATCH, format!("LIKE does not take {a:?} and {b:?}")).into()),
    }
}

/// Whether a text matches a pattern. The worst case takes time proportional to the product of the lengths; that time
/// counts as steps.
fn like(
    ctx: &Context<'_>,
    text: &str,
    pattern: &str,
    escape: Option<char>,
    insensitive: bool,
) -> Result<bool, Failure> {
    ctx.touch(text.len())?;
    if insensitive {
        let (text, pattern) = (text.to_lowercase(), pattern.to_lowercase());
        // The pattern is in lower case now, and so are the escape characters in it.
        return matches(ctx, &text, &pattern, escape.map(|c| c.to_lowercase().next().unwrap_or(c)));
    }
    matches(ctx, text, pattern, escape)
}

/// Matches greedily, and backtracks only to the last `%`: an earlier one has already matched as little as possible, and
/// giving it more would only leave less for the rest.
fn matches(ctx: &Context<'_>, text: &str, pattern: &str, escape: Option<char>) -> Result<bool, Failure> {
    // The pattern of a search box, which mostly comes as a parameter.
    if let Some(part) = pattern.strip_prefix('%').and_then(|rest| rest.strip_suffix('%'))
        && escape != Some('%')
        && !part.contains(|c| matches!(c, '%' | '_') || Some(c) == escape)
    {
        return Ok(text.contains(part));
    }
    // The rest of the text and of the pattern after the last `%`, to retry one character later.
    let (mut text, mut parts) = (text.chars(), Parts { chars: pattern.chars(), escape });
    let mut retry: Option<(std::str::Chars<'_>, Parts<'_>)> = None;
    let mut tries = 0;
    loop {
        let (before, mut after) = (text.clone(), parts.clone());
        match (after.next(), text.next()) {
            (None, None) => return Ok(true),
            (Some(Part::Any), _) => {
                (text, parts) = (before, after);
                retry = Some((text.clone(), parts.clone()));
            }
            (Some(Part::One), Some(_)) => parts = after,
            (Some(Part::Char(wanted)), Some(c)) if wanted == c => parts = after,
            // A retry would have even less text.
            (Some(_), None) => return Ok(false),
            // As in PostgreSQL, this is an error only for a text that has matched so far, and goes on.
            (Some(Part::LoneEscape), Some(_)) => {
                let message = "a LIKE pattern must not end with the escape character";
                return Err(Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, message).into());
            }
            _ => {
                let Some((from, rest)) = &mut retry else { return Ok(false) };
                from.next();
                (text, parts) = (from.clone(), rest.clone());
                tries += 1;
                if tries % 256 == 0 {
                    ctx.step(1)?;
                }
            }
        }
    }
}

enum Part {
    Any,
    One,
    Char(char),
    /// The escape character at the end of the pattern.
    LoneEscape,
}

/// A pattern, parsed one part at a time.
#[derive(Clone)]
struct Parts<'p> {
    chars: std::str::Chars<'p>,
    escape: Option<char>,
}

impl Iterator for Parts<'_> {
    type Item = Part;

    fn next(&mut self) -> Option<Part> {
        Some(match self.chars.next()? {
            c if Some(c) == self.escape => self.chars.next().map_or(Part::LoneEscape, Part::Char),
            '%' => Part::Any,
            '_' => Part::One,
            c => Part::Char(c),
        })
    }
}
