//! The functions and operators of full-text search.
//!
//! A configuration is passed by its name. No index speeds up `@@`: it is evaluated for each row.

mod config;
mod matching;
mod rank;
mod tokens;

use super::{Scalar, functions};
use crate::error::{Error, SqlState};
use crate::types::special::tsquery::Draft;
use crate::types::special::{Connective, Lexeme, Position, SearchConfig, TsQuery, TsVector};
use crate::types::{Jsonb, Value};
use matching::matches;
use rank::Weights;

type Result<T> = std::result::Result<T, Error>;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "get_current_ts_config"[caller]() -> Text = SearchConfig::of(caller)?.name();
    "to_tsvector"[caller](text: Text) -> TsVector = SearchConfig::of(caller)?.vector(&[text])?;
    "to_tsvector"(config: Text, text: Text) -> TsVector = SearchConfig::named(config)?.vector(&[text])?;
    "to_tsvector"[caller](json: Jsonb) -> TsVector = SearchConfig::of(caller)?.vector(&strings(json))?;
    "to_tsvector"(config: Text, json: Jsonb) -> TsVector = SearchConfig::named(config)?.vector(&strings(json))?;
    "to_tsquery"[caller](text: Text) -> TsQuery = SearchConfig::of(caller)?.query(text)?;
    "to_tsquery"(config: Text, text: Text) -> TsQuery = SearchConfig::named(config)?.query(text)?;
    "plainto_tsquery"[caller](text: Text) -> TsQuery = SearchConfig::of(caller)?.plain_query(text)?;
    "plainto_tsquery"(config: Text, text: Text) -> TsQuery = SearchConfig::named(config)?.plain_query(text)?;
    "phraseto_tsquery"[caller](text: Text) -> TsQuery = SearchConfig::of(caller)?.phrase_query(text)?;
    "phraseto_tsquery"(config: Text, text: Text) -> TsQuery = SearchConfig::named(config)?.phrase_query(text)?;
    "websearch_to_tsquery"[caller](text: Text) -> TsQuery = SearchConfig::of(caller)?.web_query(text)?;
    "websearch_to_tsquery"(config: Text, text: Text) -> TsQuery = SearchConfig::named(config)?.web_query(text)?;

    "length"(vector: TsVector) -> Int4, total = vector.lexemes().len() as i64;
    "strip"(vector: TsVector) -> TsVector = TsVector::new(map_positions(vector, |_| None))?;
    "setweight"(vector: TsVector, weight: Text) -> TsVector = set_weight(vector, weight)?;
    "||"(a: TsVector, b: TsVector) -> TsVector = concat(a, b)?;
    "tsvector_to_array"(vector: TsVector) -> Texts =
        Value::Array(vector.lexemes().iter().map(|lexeme| Value::Text(lexeme.word.clone())).collect());
    "array_to_tsvector"(words: Texts) -> TsVector = from_words(words)?;

    "numnode"(query: TsQuery) -> Int4 = query.nodes().len() as i64;
    "tsquery_not"(query: TsQuery) -> TsQuery = Draft::of(query).negated()?.finish()?;
    "&&"(a: TsQuery, b: TsQuery) -> TsQuery = join(a, Connective::And, b)?;
    "||"(a: TsQuery, b: TsQuery) -> TsQuery = join(a, Connective::Or, b)?;
    "<->"(a: TsQuery, b: TsQuery) -> TsQuery = join(a, Connective::Phrase(1), b)?;
    "tsquery_phrase"(a: TsQuery, b: TsQuery) -> TsQuery = join(a, Connective::Phrase(1), b)?;
    "tsquery_phrase"(a: TsQuery, b: TsQuery, distance: Integer) -> TsQuery = join(a, Connective::phrase(distance)?, b)?;

    // The first signature that fits wins, so a literal on the left is a text.
    "@@"[caller](text: Text, query: TsQuery) -> Boolean = matches(&SearchConfig::of(caller)?.vector(&[text])?, query);
    "@@"[caller](text: Text, words: Text) -> Boolean =
        matches(&SearchConfig::of(caller)?.vector(&[text])?, &SearchConfig::of(caller)?.plain_query(words)?);
    "@@"(vector: TsVector, query: TsQuery) -> Boolean = matches(vector, query);
    "@@"(query: TsQuery, vector: TsVector) -> Boolean = matches(vector, query);

    "ts_rank"(vector: TsVector, query: TsQuery) -> Real = Weights::DEFAULT.rank(vector, query, 0)?;
    "ts_rank"(vector: TsVector, query: TsQuery, norm: Integer) -> Real = Weights::DEFAULT.rank(vector, query, norm)?;
    "ts_rank"(weights: Floats, vector: TsVector, query: TsQuery) -> Real =
        Weights::new(weights)?.rank(vector, query, 0)?;
    "ts_rank"(weights: Floats, vector: TsVector, query: TsQuery, norm: Integer) -> Real =
        Weights::new(weights)?.rank(vector, query, norm)?;
    "ts_rank_cd"(vector: TsVector, query: TsQuery) -> Real = Weights::DEFAULT.cover_density(vector, query, 0)?;
    "ts_rank_cd"(vector: TsVector, query: TsQuery, norm: Integer) -> Real =
        Weights::DEFAULT.cover_density(vector, query, norm)?;
    "ts_rank_cd"(weights: Floats, vector: TsVector, query: TsQuery) -> Real =
        Weights::new(weights)?.cover_density(vector, query, 0)?;
    "ts_rank_cd"(weights: Floats, vector: TsVector, query: TsQuery, norm: Integer) -> Real =
        Weights::new(weights)?.cover_density(vector, query, norm)?;
};

/// The strings in a document, without its keys.
fn strings(json: &Jsonb) -> Vec<&str> {
    if let Jsonb::String(text) = json { vec![text] } else { json.children().flat_map(strings).collect() }
}

fn map_positions(vector: &TsVector, map: impl Fn(&Position) -> Option<Position>) -> impl Iterator<Item = Lexeme> {
    vector.lexemes().iter().map(move |Lexeme { word, positions }| Lexeme {
        word: word.clone(),
        positions: positions.iter().filter_map(&map).collect(),
    })
}

fn set_weight(vector: &TsVector, letter: &str) -> Result<TsVector> {
    let Some(letter @ b'A'..=b'D') = letter.as_bytes().first().map(u8::to_ascii_uppercase) else {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "the weight must be A, B, C or D"));
    };
    TsVector::new(map_positions(vector, |at| Some(Position::new(at.number(), b'D' - letter))))
}

/// The positions of the second vector follow those of the first.
fn concat(a: &TsVector, b: &TsVector) -> Result<TsVector> {
    let last = a.lexemes().iter().filter_map(|lexeme| lexeme.positions.last()).map(|at| at.number()).max();
    let shifted = map_positions(b, |at| Some(Position::new(last.unwrap_or(0) + at.number(), at.weight())));
    TsVector::new(a.lexemes().iter().cloned().chain(shifted))
}

fn from_words(words: &[Value]) -> Result<TsVector> {
    if words.contains(&Value::Null) {
        return Err(Error::new(SqlState::NULL_NOT_ALLOWED, "a lexeme must not be NULL"));
    }
    TsVector::new(words.iter().map(|word| Lexeme { word: word.to_string().into(), positions: Vec::new() }))
}

fn join(a: &TsQuery, connective: Connective, b: &TsQuery) -> Result<TsQuery> {
    Draft::of(a).join(connective, Draft::of(b))?.finish()
}
