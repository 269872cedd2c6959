//! Applies the n of VARCHAR(n) and CHAR(n) to a text, or to each text of an array.

use super::special::Special;
use super::{DataType, Value};

impl Value {
    /// Keeps the first `length` characters, as a CAST does.
    pub(crate) fn cut(&self, length: usize) -> Self {
        match self {
            Self::Text(text) => text.char_indices().nth(length).map_or(text.as_str(), |(end, _)| &text[..end]).into(),
            Self::Array(values) => Self::Array(values.iter().map(|value| value.cut(length)).collect()),
            other => other.clone(),
        }
    }

    /// The texts of a CHAR or a [`DataType::Padded`] with all their spaces, as values of another type. It is TEXT or that one.
    pub(crate) fn with_spaces(&self, length: usize, to: DataType) -> Self {
        let text = match self {
            Self::Array(values) => {
                return Self::Array(values.iter().map(|value| value.with_spaces(length, to)).collect());
            }
            Self::Null => return Self::Null,
            Self::Text(text) => format!("{text}{}", " ".repeat(length.saturating_sub(text.chars().count()))),
            padded => padded.to_string(),
        };
        if to == DataType::Padded { Special::Padded(text.into()).into() } else { text.into() }
    }

    /// Cuts for an assignment, which may only drop spaces. Returns false, and changes nothing, if the value is too long.
    #[inline]
    pub(crate) fn fit_length(&mut self, length: u64) -> bool {
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        // The byte length bounds the number of characters, so short texts need no count.
        if !self.has_text(&|text| text.len() > length) {
            return true;
        }
        if self.has_text(&|text| text.trim_end_matches(' ').chars().count() > length) {
            return false;
        }
        *self = self.cut(length);
        true
    }

    fn has_text(&self, is_wanted: &impl Fn(&str) -> bool) -> bool {
        match self {
            Self::Text(text) => is_wanted(text),
            Self::Array(values) => values.iter().any(|value| value.has_text(is_wanted)),
            _ => false,
        }
    }
}
