//! The functions of `citext` that ignore case. They call those for TEXT. For all others, a CITEXT converts to TEXT.

use crate::catalog::Caller;
use crate::error::{Error, Failure};
use crate::functions::pattern::literal;
use crate::functions::{Scalar, Values, functions, scalar};
use crate::types::{DataType, Value};

pub static FUNCTIONS: &[Scalar] = functions! {
    "strpos"(text: CiText, part: CiText) -> Int4, total = call("strpos", [&text.to_lowercase(), &part.to_lowercase()])?;
    "replace"(text: CiText, old: CiText, new: CiText) -> Text =
        call("regexp_replace", [text, &literal(old), new, "gi"])?;
    "split_part"(text: CiText, separator: CiText, n: Integer) -> Text = {
        let parts = call("regexp_split_to_array", [text, &literal(separator), "i"])?;
        usize::try_from(n.saturating_sub(1)).ok().and_then(|at| parts.parts().get(at).cloned())
    };
    "translate"(text: CiText, from: CiText, to: Text) -> Text = {
        let text = call("translate", [text, &from.to_lowercase(), to])?.to_string();
        call("translate", [&text, &from.to_uppercase(), to])?
    };
    "regexp_like"(text: CiText, pattern: Text) -> Boolean, total_with_valid_pattern = call("regexp_like", [text, pattern, "i"])?;
    "regexp_match"(text: CiText, pattern: CiText, ..flags: Text) -> Texts =
        call("regexp_match", [text, pattern, &insensitive(flags)])?;
    "regexp_matches" Rows [caller](text: CiText, pattern: CiText, ..flags: Text) -> Texts =
        rows("regexp_matches", [text, pattern, &insensitive(flags)], caller)?;
    "regexp_replace"(text: CiText, pattern: CiText, new: Text, ..flags: Text) -> Text =
        call("regexp_replace", [text, pattern, new, &insensitive(flags)])?;
    "regexp_split_to_array"(text: CiText, pattern: CiText, ..flags: Text) -> Texts =
        call("regexp_split_to_array", [text, pattern, &insensitive(flags)])?;
    "regexp_split_to_table" Rows [caller](text: CiText, pattern: CiText, ..flags: Text) -> Text =
        rows("regexp_split_to_table", [text, pattern, &insensitive(flags)], caller)?;
};

/// The `i` comes first, so that a `c` among the flags overrides it.
fn insensitive(flags: &[&Value]) -> String {
    flags.iter().fold("i".into(), |all, more| all + &more.to_string())
}

fn call<const N: usize>(name: &str, args: [&str; N]) -> Result<Value, Error> {
    scalar(name, &[Some(DataType::Text); N])?.function.call(&args.map(Value::from).each_ref())
}

fn rows(name: &str, args: [&str; 3], caller: Caller<'_>) -> Result<Values, Failure> {
    scalar(name, &[Some(DataType::Text); 3])?.function.rows(caller, &args.map(Value::from).each_ref())
}
