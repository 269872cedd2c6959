//! The stored form of the [`Binding`] of a routine: a comment in the last line of its body.
//!
//! During an upgrade, the nodes of the earlier release must still read and run each routine. They would not know a new
//! variant of [`Object`](super::Object), but they skip a comment. It has [`MARK`], and then the binding in hexadecimal digits.

use std::fmt::Write as _;

use super::Result;
use crate::schema::{Binding, Language, Routine};
use engine_storage::encoding::value;

/// Its number is that of the format.
const MARK: &str = "\n-- orrery binding 1: ";

/// What a body without the comment means. `RETURN x` has always been stored as `SELECT x`.
fn implied(routine: &Routine) -> Binding {
    let is_select = routine.language == Language::Sql && routine.body.starts_with("SELECT ");
    if is_select { Binding::Unrecorded } else { Binding::AtCall }
}

pub(super) fn attach(mut routine: Routine) -> Result<Routine> {
    if routine.binding != implied(&routine) || routine.body.contains(MARK) {
        routine.body += MARK;
        for byte in value::serialize(&routine.binding)? {
            write!(routine.body, "{byte:02x}").expect("a string takes any text");
        }
    }
    Ok(routine)
}

pub(super) fn detach(mut routine: Routine) -> Routine {
    let recorded = routine.body.rsplit_once(MARK).and_then(|(body, digits)| Some((body.len(), read(digits)?)));
    // An earlier release has stored whatever comments its user wrote.
    let (length, binding) = recorded.unwrap_or_else(|| (routine.body.len(), implied(&routine)));
    routine.body.truncate(length);
    Routine { binding, ..routine }
}

fn read(digits: &str) -> Option<Binding> {
    let bytes = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
    value::deserialize(&bytes.collect::<Option<Vec<u8>>>()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::QualifiedName;
    use crate::schema::Attributes;
    use crate::types::Dialect;

    #[test]
    fn bindings_are_stored_as_in_released_versions() {
        let bound = Binding::AtCreation(vec![(QualifiedName::new("public", "t"), 2)]);
        let all = [
            ("SELECT 1", Binding::Unrecorded, ""),
            ("select 1", Binding::AtCall, ""),
            ("SELECT 1", Binding::AtCall, "\n-- orrery binding 1: 01"),
            ("SELECT 1", Binding::Doubtful, "\n-- orrery binding 1: 03"),
            ("SELECT (TABLE t)", bound, "\n-- orrery binding 1: 0201017402"),
            ("select 1\n-- orrery binding 1: 00", Binding::AtCall, "\n-- orrery binding 1: 01"),
        ];
        for (body, binding, comment) in all {
            let routine = Routine {
                id: 1,
                parameters: Vec::new(),
                returns: None,
                returns_set: false,
                language: Language::Sql,
                body: body.into(),
                dialect: Dialect::Postgres,
                attributes: Attributes::default(),
                binding,
            };
            let stored = attach(routine.clone()).unwrap();
            assert_eq!(stored.body, format!("{body}{comment}"));
            assert_eq!(detach(Routine { binding: Binding::default(), ..stored }), routine);
        }
    }
}
