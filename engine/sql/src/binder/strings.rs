//! The type of a choice between strings of several types, as in CASE, COALESCE and UNION.
//!
//! TEXT, VARCHAR and CHAR convert to each other, so in PostgreSQL the first one decides. If that is a CHAR, each value keeps its
//! own trailing spaces, and no comparison counts them. CHAR(n) cannot hold such values, because its padding belongs to the type.
//! So the result is [`DataType::Padded`].

use super::{Binder, Output, Result, Typed};
use crate::schema::Modifiers;
use crate::types::DataType;

/// What a choice needs to know of a value: its type, whether it is a literal, and its modifiers.
type Candidate<'c> = (Option<DataType>, bool, &'c Modifiers);

impl Binder<'_> {
    /// The type that all candidates must get, if the general rules would find another one.
    fn string_type<'c>(&self, all: impl Iterator<Item = Candidate<'c>> + Clone) -> Option<(DataType, Modifiers)> {
        let mut known = all.clone().filter(|(of, adapts, _)| of.is_some() && !adapts);
        let (first, _, modifiers) = known.next().filter(|_| self.is_strict())?;
        let is_string = |of| matches!(of, None | Some(DataType::Text | DataType::Char(_) | DataType::Padded));
        if !all.clone().all(|(of, ..)| is_string(of)) {
            return None;
        }
        if first == Some(DataType::Text) {
            let differ = all.into_iter().any(|(.., other)| other != modifiers);
            return (modifiers.has_length() && differ).then(|| (DataType::Text, Modifiers::varchar()));
        }
        let differ = all.into_iter().any(|(of, ..)| of.is_some() && of != first);
        differ.then(|| (DataType::Padded, Modifiers::default()))
    }

    /// Converts the values of a choice, if they are strings of several types. The one that decides comes first.
    pub(super) fn unify_strings(&self, values: &mut [Typed]) -> Result<()> {
        let all = values.iter().map(|value| (value.datatype, value.adapts, &value.modifiers));
        let Some((datatype, modifiers)) = self.string_type(all) else { return Ok(()) };
        for value in values {
            *value = Typed { modifiers: modifiers.clone(), ..value.clone().cast(datatype)? };
        }
        Ok(())
    }

    /// The modifiers of a value that comes from a VARCHAR, or from an array of them, but has lost the length. For other types, there are none.
    pub(super) fn without_length(&self, of: &Typed) -> Modifiers {
        let is_varchar = of.datatype.map(DataType::element) == Some(DataType::Text) && of.modifiers.has_length();
        if is_varchar && self.is_strict() { Modifiers::varchar() } else { Modifiers::default() }
    }

    /// Like [`Binder::unify_strings`], for a column of both sides of a set operation.
    pub(super) fn string_column(&self, sides: [&Output; 2]) -> Option<Output> {
        let (datatype, modifiers) =
            self.string_type(sides.into_iter().map(|side| (side.datatype, side.adapts, &side.modifiers)))?;
        Some(Output { name: sides[0].name.clone(), datatype: Some(datatype), adapts: false, modifiers })
    }
}
