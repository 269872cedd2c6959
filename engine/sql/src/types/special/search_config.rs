//! The names of the text search configurations. `functions::search` has what they do.

use crate::error::{Error, SqlState};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchConfig {
    Simple,
    English,
}

impl SearchConfig {
    pub fn named(name: &str) -> Result<Self, Error> {
        let bare = name.strip_prefix("pg_catalog.").unwrap_or(name).trim_matches('"');
        [Self::Simple, Self::English].into_iter().find(|own| own.name().eq_ignore_ascii_case(bare)).ok_or_else(|| {
            Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no text search configuration \"{name:.256}\""))
                .with_hint("use 'english', or 'simple' for any other language")
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Simple => "simple",
            Self::English => "english",
        }
    }
}
