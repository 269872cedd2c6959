//! Splits a document into the tokens that PostgreSQL's default parser finds.
//!
//! A compound with hyphens and a URL each count as a whole, and then part by part. Tags, entities and protocols are
//! skipped. Each function for a kind of token takes a text, and returns what follows the token at its start.

/// How far to look for the end of a host name. Without a limit, `a_a_a_…` would take quadratic time.
const MAX_HOST: usize = 255;

/// Calls `emit` with each token.
pub fn split(text: &str, emit: &mut dyn FnMut(&str)) {
    let last_comment_end = text.rfind("-->").unwrap_or(0);
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        rest = if first.is_alphanumeric() {
            alphanumeric(rest, emit)
        } else if let Some(after) = signed(rest).or_else(|| path(rest)) {
            emit(before(rest, after));
            after
        } else if rest.starts_with("<!--") && text.len() - rest.len() < last_comment_end {
            rest.split_once("-->").unwrap_or_default().1
        } else {
            let is_blank = |c: char| !c.is_alphanumeric() && !"<-+&/".contains(c);
            tag(rest).or_else(|| entity(rest)).unwrap_or_else(|| rest[first.len_utf8()..].trim_start_matches(is_blank))
        };
    }
}

/// Whether a token is a word of a language, and not a number, an address or the like.
pub fn is_word(token: &str) -> bool {
    token.chars().all(|c| c == '-' || is_in_word(c) && !c.is_ascii_digit())
}

/// Combining accents belong to their letters.
fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || ('\u{300}'..='\u{36f}').contains(&c)
}

fn before<'a>(text: &'a str, rest: &str) -> &'a str {
    &text[..text.len() - rest.len()]
}

/// One or more characters of a class.
fn run(text: &str, class: fn(char) -> bool) -> Option<&str> {
    Some(text.strip_prefix(class)?.trim_start_matches(class))
}

/// Applies a rule as often as it fits.
fn repeated(mut text: &str, rule: fn(&str) -> Option<&str>) -> &str {
    while let Some(rest) = rule(text) {
        text = rest;
    }
    text
}

/// Emits the tokens that begin with a letter or a digit.
fn alphanumeric<'a>(text: &'a str, emit: &mut dyn FnMut(&str)) -> &'a str {
    let rest = text.trim_start_matches(is_in_word);
    let word = before(text, rest);
    let rest = if let Some(rest) = digits(text).and_then(exponent).or_else(|| email(text)) {
        rest
    } else if let Some(rest) = host(text) {
        return url(text, rest, emit);
    } else if digits(word) == Some("") {
        if rest.starts_with('/') { repeated(rest, segment) } else { version(text).or(number(text)).unwrap_or(rest) }
    } else if let Some(rest) = rest.strip_prefix("://")
        && word.bytes().all(|c| c.is_ascii_alphabetic())
    {
        return rest;
    } else if hyphenated(rest).is_some() {
        let rest = repeated(rest, hyphenated);
        emit(before(text, rest));
        before(text, rest).split('-').for_each(emit);
        // Here a hyphen is not the sign of a number.
        return rest.strip_prefix('-').unwrap_or(rest);
    } else if word.is_ascii() {
        repeated(rest, segment)
    } else {
        rest
    };
    emit(before(text, rest));
    rest
}

/// A hyphen and a word, which must not be a number.
fn hyphenated(text: &str) -> Option<&str> {
    run(text.strip_prefix('-')?.trim_start_matches(|c: char| c.is_ascii_digit()), is_in_word)
}

fn digits(text: &str) -> Option<&str> {
    run(text, |c| c.is_ascii_digit())
}

fn fraction(text: &str) -> Option<&str> {
    digits(text.strip_prefix('.')?)
}

fn exponent(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(['e', 'E'])?;
    digits(rest.strip_prefix(['+', '-']).unwrap_or(rest))
}

fn number(text: &str) -> Option<&str> {
    let rest = digits(text)?;
    let rest = fraction(rest).unwrap_or(rest);
    exponent(rest).or(Some(rest))
}

fn signed(text: &str) -> Option<&str> {
    number(text.strip_prefix(['+', '-']).filter(|rest| version(rest).is_none())?)
}

fn version(text: &str) -> Option<&str> {
    Some(repeated(fraction(fraction(digits(text)?)?)?, fraction))
}

/// What follows each label in a name such as `a-b.c`.
fn labels(text: &str) -> impl Iterator<Item = &str> {
    let label = |text| run(text, |c| c.is_ascii_alphanumeric());
    std::iter::successors(label(text), move |rest| label(rest.strip_prefix(['.', '-', '_'])?))
        .take_while(|rest| text.len() - rest.len() <= MAX_HOST)
}

/// A name that ends with a dot and at least two letters, and perhaps a port.
fn host(text: &str) -> Option<&str> {
    let ends_domain = |rest: &&str| {
        let name = before(text, rest);
        let front = name.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        front.ends_with('.') && name.len() - front.len() >= 2
    };
    let rest = labels(text).filter(ends_domain).last()?;
    rest.strip_prefix(':').and_then(digits).or(Some(rest))
}

fn email(text: &str) -> Option<&str> {
    host(labels(text).last()?.strip_prefix('@')?)
}

/// Emits a host, and the path that may follow it.
fn url<'a>(text: &'a str, after_host: &'a str, emit: &mut dyn FnMut(&str)) -> &'a str {
    let is_in_url = |c: char| c.is_ascii_graphic() && !"\"<>\\^`{|}".contains(c);
    let Some(rest) = after_host.strip_prefix('/').and_then(|path| run(path, is_in_url)) else {
        emit(before(text, after_host));
        return after_host;
    };
    [before(text, rest), before(text, after_host), before(after_host, rest)].into_iter().for_each(emit);
    rest
}

fn file_name(text: &str) -> Option<&str> {
    run(text, |c| c.is_ascii_alphanumeric() || c == '_' || c == '-').filter(|_| !text.starts_with('-'))
}

fn parent_directory(text: &str) -> Option<&str> {
    text.strip_prefix("..").filter(|rest| rest.chars().next().is_none_or(|c| c == '/' || c.is_whitespace()))
}

/// A further part of a file's path.
fn segment(text: &str) -> Option<&str> {
    let named = ["/", ".", "/.", "/~", "/./"].iter().find_map(|separator| file_name(text.strip_prefix(separator)?));
    named.or_else(|| parent_directory(text.strip_prefix('/')?))
}

/// A path that begins with `/`, `.` or `~`.
fn path(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(['.', '~']).unwrap_or(text);
    let first = if rest.starts_with('/') { segment(rest) } else { text.strip_prefix('~').and_then(file_name) };
    Some(repeated(first.or_else(|| parent_directory(text))?, segment))
}

fn markup_name(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(|c: char| c.is_ascii_alphabetic() || c == '_' || c == ':')?;
    Some(rest.trim_start_matches(|c: char| c.is_alphanumeric() || ":_.-".contains(c)))
}

fn entity(text: &str) -> Option<&str> {
    let rest = text.strip_prefix('&')?;
    let code = |code| digits(code).or_else(|| run(code.strip_prefix(['x', 'X'])?, |c| c.is_ascii_hexdigit()));
    rest.strip_prefix('#').map_or_else(|| markup_name(rest), code)?.strip_prefix(';')
}

/// A tag. That of a script or a style takes its content with it.
fn tag(text: &str) -> Option<&str> {
    let inside = text.strip_prefix('<')?;
    let has_mark = ["/", "!D", "!d", "?x"].iter().any(|start| inside.starts_with(start));
    let rest = markup_name(&inside[usize::from(has_mark)..])?;
    let name = before(inside, rest);
    if let Some(rest) = rest.strip_prefix("/>") {
        return Some(rest);
    }
    let rest =
        if rest.starts_with(char::is_whitespace) { repeated(rest, attribute) } else { rest }.strip_prefix('>')?;
    if !name.eq_ignore_ascii_case("script") && !name.eq_ignore_ascii_case("style") {
        return Some(rest);
    }
    let closes = |tag: &&str| tag.get(2..2 + name.len()).is_some_and(|other| other.eq_ignore_ascii_case(name));
    rest.match_indices("</").map(|(at, _)| &rest[at..]).find(closes).or(Some(""))
}

fn attribute(text: &str) -> Option<&str> {
    let quoted = ['"', '\''].into_iter().find_map(|quote| Some(text.strip_prefix(quote)?.split_once(quote)?.1));
    quoted.or_else(|| run(text, |c| c.is_ascii_alphanumeric() || c.is_whitespace() || "=-_#/:.&?%~".contains(c)))
}
