//! LTREE: a path in a tree, written as labels with dots between them.

use serde::{Deserialize, Serialize};

use crate::error::{Error, SqlState};
use crate::types::SmolStr;

const MAX_LABELS: usize = 65_535;
const MAX_LABEL_LENGTH: usize = 255;

#[derive(Debug, Serialize, Deserialize)]
pub struct Ltree(SmolStr);

impl Ltree {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let path = Self(text.into());
        let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '_');
        let (state, problem) = if text.ends_with('.') || !path.labels().all(is_label) {
            (SqlState::SYNTAX_ERROR, "a label must consist of letters, digits and underscores".into())
        } else if path.labels().any(|label| label.chars().count() > MAX_LABEL_LENGTH) {
            (SqlState::NAME_TOO_LONG, format!("a label has at most {MAX_LABEL_LENGTH} characters"))
        } else if path.labels().count() > MAX_LABELS {
            (SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a path has at most {MAX_LABELS} labels"))
        } else {
            return Ok(path);
        };
        Err(Error::new(state, format!("\"{text:.256}\" is not a value of type LTREE: {problem}")))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn labels(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator('.')
    }
}
