//! `unaccent`: removes the accents from Latin and Greek letters, and spells out ligatures and typographic punctuation.
//!
//! Unicode's decompositions do most of it. Phonetic letters and most symbols stay as they are.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use crate::error::{Error, SqlState};
use crate::functions::{Scalar, check_length, functions};

pub static FUNCTIONS: &[Scalar] = functions! {
    "unaccent"(text: Text) -> Text, stable = unaccent("unaccent", text)?;
    "unaccent"(dictionary: Text, text: Text) -> Text, stable = unaccent(dictionary, text)?;
};

/// Characters for which the canonical decomposition does not do, and their replacements.
#[rustfmt::skip]
const SPELLINGS: &[(&str, &str)] = &[
    ("Æ", "AE"), ("æ", "ae"), ("ÐĐ", "D"), ("ðđ", "d"), ("Ħ", "H"), ("ħ", "h"), ("ı", "i"), ("Ĳ", "IJ"), ("ĳ", "ij"),
    ("ĿŁ", "L"), ("ŀł", "l"), ("Ŋ", "N"), ("ŋ", "n"), ("ŉ", "'n"), ("Ø", "O"), ("ø", "o"), ("Œ", "OE"), ("œ", "oe"),
    ("ĸ", "q"), ("ſ", "s"), ("ẞ", "SS"), ("ß", "ss"), ("Ŧ", "T"), ("ŧ", "t"), ("Þ", "TH"), ("þ", "th"), ("Ё", "Е"),
    ("ё", "е"), ("ﬀ", "ff"), ("ﬁ", "fi"), ("ﬂ", "fl"), ("ﬃ", "ffi"), ("ﬄ", "ffl"), ("‘’‛′ʼ", "'"), ("“”‟″", "\""),
    ("‚", ","), ("„", ",,"), ("«", "<<"), ("»", ">>"), ("‹", "<"), ("›", ">"), ("\u{ad}‐‑‒–—―−", "-"), ("…", "..."),
    ("¡", "!"), ("¿", "?"), ("©", "(C)"), ("®", "(R)"), ("±", "+/-"), ("×", "*"), ("÷", "/"), ("¼", "1/4"),
    ("½", "1/2"), ("¾", "3/4"),
];

fn unaccent(dictionary: &str, text: &str) -> Result<String, Error> {
    if dictionary.rsplit('.').next() != Some("unaccent") {
        let message = format!("there is no text search dictionary \"{dictionary:.256}\"");
        return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).with_hint("use 'unaccent'"));
    }
    let mut plain = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            _ if c.is_ascii() => plain.push(c),
            _ if let Some((_, spelling)) = SPELLINGS.iter().find(|(all, _)| all.contains(c)) => plain += spelling,
            // In other scripts, a mark makes another letter.
            ..'\u{400}' | '\u{1e00}'..'\u{2000}' => plain.extend(c.nfd().filter(|part| !is_combining_mark(*part))),
            _ => plain.push(c),
        }
    }
    check_length(plain.len()).map(|()| plain)
}
