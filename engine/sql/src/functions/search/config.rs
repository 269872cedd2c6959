//! The text search configurations, which turn texts into vectors and queries.
//!
//! Both put tokens in lower case. English also drops stop words, and reduces other words to their stems.

use std::collections::BTreeMap;

use rust_stemmers::{Algorithm, Stemmer};

use super::{Result, tokens};
use crate::catalog::Caller;
use crate::types::SmolStr;
use crate::types::special::tsquery::Draft;
use crate::types::special::{Connective, Lexeme, Position, SearchConfig, Term, TsQuery, TsVector};

/// The stop words of the Snowball project, as far as PostgreSQL drops them. Sorted.
#[rustfmt::skip]
const STOP_WORDS: &[&str] = &[
    "a", "about", "above", "after", "again", "against", "all", "am", "an", "and", "any", "are", "as", "at", "be",
    "because", "been", "before", "being", "below", "between", "both", "but", "by", "can", "did", "do", "does", "doing",
    "don", "down", "during", "each", "few", "for", "from", "further", "had", "has", "have", "having", "he", "her",
    "here", "hers", "herself", "him", "himself", "his", "how", "i", "if", "in", "into", "is", "it", "its", "itself",
    "just", "me", "more", "most", "my", "myself", "no", "nor", "not", "now", "of", "off", "on", "once", "only", "or",
    "other", "our", "ours", "ourselves", "out", "over", "own", "s", "same", "she", "should", "so", "some", "such", "t",
    "than", "that", "the", "their", "theirs", "them", "themselves", "then", "there", "these", "they", "this", "those",
    "through", "to", "too", "under", "until", "up", "very", "was", "we", "were", "what", "when", "where", "which",
    "while", "who", "whom", "why", "will", "with", "you", "your", "yours", "yourself", "yourselves",
];

impl SearchConfig {
    pub fn of(caller: Caller<'_>) -> Result<Self> {
        // Without a session this must fail, or the planner would fold the call with the default.
        caller.variables()?;
        caller.setting("default_text_search_config").map_or(Ok(Self::English), |name| Self::named(&name))
    }

    /// Calls `emit` with each lexeme and its number. Stop words are counted too. Returns the last number.
    fn lexemes(self, text: &str, mut emit: impl FnMut(SmolStr, usize)) -> usize {
        let (stemmer, mut number) = (Stemmer::create(Algorithm::English), 0);
        tokens::split(text, &mut |token| {
            let word: String = token.chars().filter_map(|c| c.to_lowercase().next()).collect();
            if word.len() > Lexeme::MAX_LENGTH {
                return;
            }
            number += 1;
            if self == Self::Simple || !tokens::is_word(&word) {
                emit(word.into(), number);
            } else if STOP_WORDS.binary_search(&&*word).is_err() {
                emit(stemmer.stem(&word).into(), number);
            }
        });
        number
    }

    /// Leaves a gap between the texts, so that no phrase spans two of them.
    pub fn vector(self, texts: &[&str]) -> Result<TsVector> {
        let (mut all, mut start) = (BTreeMap::<_, Vec<_>>::new(), 0);
        for text in texts {
            let mut gap = 0;
            start += self.lexemes(text, |word, number| {
                let positions = all.entry(word).or_default();
                // PostgreSQL keeps one position less here than in a literal.
                if positions.len() < Lexeme::MAX_POSITIONS - 1 {
                    positions.push(Position::new(start + number, 0));
                }
                gap = 1;
            });
            start += gap;
        }
        TsVector::new(all.into_iter().map(|(word, positions)| Lexeme { word, positions }))
    }

    /// Joins the lexemes of a text to a phrase, or with AND. They get the flags of a term.
    fn chain(self, text: &str, flags: &Term, is_phrase: bool) -> Result<Draft> {
        let (mut chain, mut last) = (Ok(Draft::default()), None);
        self.lexemes(text, |word, number| {
            let Ok(left) = &mut chain else { return };
            let distance = last.replace(number).filter(|_| is_phrase).map(|last| number - last);
            let connective = distance.map_or(Ok(Connective::And), Connective::phrase);
            chain = connective.and_then(|by| std::mem::take(left).join(by, Draft::term(Term { word, ..*flags })));
        });
        chain
    }

    pub fn query(self, text: &str) -> Result<TsQuery> {
        TsQuery::parse(text, |term| self.chain(&term.word, &term, true))
    }

    pub fn plain_query(self, text: &str) -> Result<TsQuery> {
        self.chain(text, &Term::default(), false)?.finish()
    }

    pub fn phrase_query(self, text: &str) -> Result<TsQuery> {
        self.chain(text, &Term::default(), true)?.finish()
    }

    /// Reads words, `"phrases"`, `or` and `-`. No text is a syntax error.
    pub fn web_query(self, mut text: &str) -> Result<TsQuery> {
        let (mut any, mut all) = (Draft::default(), Draft::default());
        while !text.is_empty() {
            let start = text.trim_start_matches(|c| c == '-' || is_separator(c));
            let (words, rest) = web_operand(start);
            let mut signs = text[..text.len() - start.len()].matches('-');
            let operand = signs.try_fold(self.chain(words, &Term::default(), true)?, |draft, _| draft.negated())?;
            all = all.join(Connective::And, operand)?;
            text = rest.trim_start_matches(is_separator);
            if let Some(rest) = after_or(text) {
                (any, text) = (any.join(Connective::Or, std::mem::take(&mut all))?, rest);
            }
        }
        any.join(Connective::Or, all)?.finish()
    }
}

/// In a web search, the operators of TSQUERY count as spaces.
fn is_separator(c: char) -> bool {
    c.is_whitespace() || "!&|()<".contains(c)
}

/// Splits off a word, or a phrase in quotes.
fn web_operand(text: &str) -> (&str, &str) {
    if let Some(rest) = text.strip_prefix('"') {
        return rest.split_once('"').unwrap_or((rest, ""));
    }
    let end = text.char_indices().skip(1).find(|&(_, c)| is_separator(c) || c == '"' || c == ':');
    text.split_at(end.map_or(text.len(), |(at, _)| at))
}

/// At the end of the text, `or` is an ordinary word.
fn after_or(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(['o', 'O'])?.strip_prefix(['r', 'R'])?;
    let operand = rest.strip_prefix(|c: char| !c.is_alphanumeric() && c != '-' && c != '_')?;
    (!operand.trim_start().is_empty()).then_some(rest)
}
