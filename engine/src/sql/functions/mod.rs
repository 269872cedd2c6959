//! Scalar functions and aggregates: their names, signatures and implementations.
//!
//! A call is resolved once, when its statement is bound. The name and the types of the arguments select a signature,
//! which tells what the arguments must be cast to; the plan keeps a [`Function`].
//!
//! Functions are deterministic: the same arguments give the same bits on every machine, because replicas must not
//! differ. Transcendental functions therefore come from `libm`, not from the system.
//!
//! An embedding program can add scalar functions to a [`Registry`].

mod aggregate;
mod array;
mod format;
mod general;
mod json;
mod numeric;
mod pattern;
mod system;
mod text;

use std::fmt;
use std::sync::Arc;

use super::catalog::{self, Listing};
use super::error::{Error, SqlState};
use super::locking;
use super::types::{DataType, Value};
use crate::mvcc::{Claims, Transaction};

pub(in crate::sql) use aggregate::names as aggregate_names;
pub use aggregate::{AggregateFunction, AggregateResolved, aggregate, is_aggregate};
pub(in crate::sql) use array::array;
pub use array::elements_of;
pub use text::MAX_TEXT;
pub(in crate::sql) use text::check_length;

/// The implementation of a function.
pub type Call = fn(&[&Value]) -> Result<Value, Error>;

#[derive(Clone, Copy)]
enum Code {
    Plain(Call),
    /// Also reads the system catalog.
    Catalog(fn(&Listing, &[&Value]) -> Result<Value, Error>),
    /// Uses the locks of the session.
    Session(fn(&mut Claims, &[&Value]) -> Value),
}

/// A scalar function with one signature. Overloads are separate values with the same name.
pub struct Scalar {
    name: &'static str,
    arguments: &'static [Argument],
    /// The type of any further arguments; `None` if the number of arguments is fixed.
    rest: Option<Argument>,
    result: Output,
    /// Whether the result is NULL if any argument is. The function is not called then.
    strict: bool,
    code: Code,
}

/// What a parameter accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A value of the type, or one that converts to it.
    Is(DataType),
    /// A value of any type, without conversion.
    Any,
    /// Any value. All arguments for such parameters are converted to their common type.
    Common,
    /// An array of any type, or a vector of the system catalog.
    Array,
}

impl Argument {
    pub const BOOLEAN: Self = Self::Is(DataType::Boolean);
    pub const INTEGER: Self = Self::Is(DataType::Integer);
    /// Also accepts an integer, which is converted.
    pub const FLOAT: Self = Self::Is(DataType::Float);
    pub const TEXT: Self = Self::Is(DataType::Text);
}

/// The type of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Output {
    Is(DataType),
    /// The common type of the arguments for [`Argument::Common`].
    Common,
    /// An array of that type.
    Array,
    /// The type of the first argument.
    First,
}

impl Scalar {
    /// A function that is NULL if an argument is, and otherwise called with values of the declared types. The name
    /// must be in lower case.
    pub const fn new(name: &'static str, arguments: &'static [Argument], result: DataType, call: Call) -> Self {
        Self { name, arguments, rest: None, result: Output::Is(result), strict: true, code: Code::Plain(call) }
    }

    /// Like [`Scalar::new`], for a function that reads the system catalog.
    pub(in crate::sql) const fn of_catalog(
        name: &'static str,
        arguments: &'static [Argument],
        result: DataType,
        call: fn(&Listing, &[&Value]) -> Result<Value, Error>,
    ) -> Self {
        Self { name, arguments, rest: None, result: Output::Is(result), strict: true, code: Code::Catalog(call) }
    }

    /// Like [`Scalar::new`], for a function that uses the locks of its session.
    pub(in crate::sql) const fn of_session(
        name: &'static str,
        arguments: &'static [Argument],
        result: DataType,
        call: fn(&mut Claims, &[&Value]) -> Value,
    ) -> Self {
        Self { name, arguments, rest: None, result: Output::Is(result), strict: true, code: Code::Session(call) }
    }

    /// Calls the function with NULLs too.
    #[must_use]
    pub const fn with_nulls(mut self) -> Self {
        self.strict = false;
        self
    }

    /// A function that is called with NULLs, and may take any number of arguments.
    const fn general(
        name: &'static str,
        arguments: &'static [Argument],
        rest: Option<Argument>,
        result: Output,
        call: Call,
    ) -> Self {
        Self { name, arguments, rest, result, strict: false, code: Code::Plain(call) }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Whether it is not an added function, which may share its name with a built-in one.
    pub(in crate::sql) fn is_built_in(&self) -> bool {
        BUILT_IN.iter().any(|functions| functions.iter().any(|own| std::ptr::eq(own, self)))
    }

    /// The parameters, the one for further arguments last.
    pub(in crate::sql) fn parameters(&self) -> impl Iterator<Item = Argument> {
        self.arguments.iter().chain(&self.rest).copied()
    }

    /// The type of the result; `None` if it depends on the arguments.
    pub(in crate::sql) fn returns(&self) -> Option<DataType> {
        match self.result {
            Output::Is(datatype) => Some(datatype),
            Output::Common | Output::Array | Output::First => None,
        }
    }

    pub(in crate::sql) fn is_strict(&self) -> bool {
        self.strict
    }

    fn call(&self, listing: Option<&Listing>, args: &[&Value]) -> Result<Value, Error> {
        match (self.code, listing) {
            (Code::Plain(call), _) => call(args),
            (Code::Catalog(call), Some(listing)) => call(listing, args),
            (Code::Session(_), _) => Err(locking::locks_first()),
            // Outside of a statement there is nothing in the catalog.
            (Code::Catalog(call), None) => call(&Listing::default(), args),
        }
    }

    /// The parameter for the argument at a position; `None` if there are too many arguments.
    fn argument(&self, position: usize) -> Option<Argument> {
        self.arguments.get(position).copied().or(self.rest)
    }

    fn takes(&self, count: usize) -> bool {
        count >= self.arguments.len() && (count == self.arguments.len() || self.rest.is_some())
    }

    /// How many arguments need a conversion; `None` if the signature does not accept these types.
    fn fit(&self, types: &[Option<DataType>]) -> Option<usize> {
        if !self.takes(types.len()) {
            return None;
        }
        let mut converted = 0;
        for (position, &given) in types.iter().enumerate() {
            match (self.argument(position)?, given) {
                (Argument::Any | Argument::Common, _) | (_, None) => {}
                (Argument::Array, Some(DataType::Array(_) | DataType::Text)) => {}
                (Argument::Is(wanted), Some(given)) if wanted == given => {}
                (Argument::Is(DataType::Float), Some(DataType::Integer)) => converted += 1,
                _ => return None,
            }
        }
        self.common(types).ok()?;
        Some(converted)
    }

    /// The common type of the arguments for [`Argument::Common`].
    fn common(&self, types: &[Option<DataType>]) -> Result<DataType, Error> {
        let common =
            types.iter().enumerate().filter(|(position, _)| self.argument(*position) == Some(Argument::Common));
        common_type(common.map(|(_, datatype)| *datatype))
    }

    fn resolve(&'static self, types: &[Option<DataType>]) -> Result<Resolved, Error> {
        let common = self.common(types)?;
        let arguments = types.iter().enumerate().map(|(position, given)| match self.argument(position) {
            Some(Argument::Is(datatype)) => datatype,
            Some(Argument::Common) => common,
            _ => given.unwrap_or(DataType::Text),
        });
        let result = match self.result {
            Output::Is(datatype) => datatype,
            Output::Common => common,
            Output::Array => common.array().ok_or_else(|| Error::unsupported("an array of arrays"))?,
            Output::First => types.first().copied().flatten().unwrap_or(DataType::Text),
        };
        let function =
            if self.name == "coalesce" || self.name == "ifnull" { Function::Coalesce } else { Function::Scalar(self) };
        Ok(Resolved { function, arguments: arguments.collect(), result })
    }
}

/// The type that all given types convert to; TEXT if none is known.
pub fn common_type(types: impl Iterator<Item = Option<DataType>>) -> Result<DataType, Error> {
    let mut common = None;
    for datatype in types.flatten() {
        common = Some(match (common, datatype) {
            (None, datatype) => datatype,
            (Some(common), datatype) if common == datatype => datatype,
            (Some(DataType::Integer | DataType::Float), DataType::Integer | DataType::Float) => DataType::Float,
            (Some(common), datatype) => {
                let message = format!("{common} and {datatype} have no type in common");
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
            }
        });
    }
    Ok(common.unwrap_or(DataType::Text))
}

/// A scalar function in a plan.
#[derive(Clone)]
pub enum Function {
    /// COALESCE: the first argument that is not NULL. Later ones are not evaluated.
    Coalesce,
    Scalar(&'static Scalar),
    /// A function that reads the system catalog, and the catalog as it was when the statement was planned.
    Catalog(&'static Scalar, Arc<Listing>),
}

/// The signature that a call resolved to.
#[derive(Clone, Debug, PartialEq)]
pub struct Resolved {
    pub function: Function,
    /// The types to which the arguments must be cast.
    pub arguments: Vec<DataType>,
    /// The type of the result, which may be NULL.
    pub result: DataType,
}

impl Function {
    pub fn name(&self) -> &'static str {
        match self {
            Self::Coalesce => "coalesce",
            Self::Scalar(scalar) | Self::Catalog(scalar, _) => scalar.name,
        }
    }

    /// Whether the result is NULL if any argument is.
    pub fn is_strict(&self) -> bool {
        matches!(self, Self::Scalar(scalar) | Self::Catalog(scalar, _) if scalar.strict)
    }

    /// Whether the function needs the system catalog, which [`Function::with`] gives it.
    pub(in crate::sql) fn reads_catalog(&self) -> bool {
        matches!(self, Self::Scalar(Scalar { code: Code::Catalog(_), .. }))
    }

    /// Whether the function needs [`Function::call_in`].
    pub(in crate::sql) fn uses_session(&self) -> bool {
        matches!(self, Self::Scalar(Scalar { code: Code::Session(_), .. }))
    }

    pub(in crate::sql) fn call_in(&self, txn: &dyn Transaction, args: &[&Value]) -> Result<Value, Error> {
        match self {
            Self::Scalar(Scalar { code: Code::Session(call), .. }) if !args.contains(&&Value::Null) => {
                Ok(call(&mut *locking::claims(txn)?, args))
            }
            _ => self.call(args),
        }
    }

    pub(in crate::sql) fn with(self, listing: Arc<Listing>) -> Self {
        match self {
            Self::Scalar(scalar) => Self::Catalog(scalar, listing),
            other => other,
        }
    }

    /// Whether the function never fails, whatever the values of its arguments are.
    pub fn is_total(&self) -> bool {
        const TOTAL: [&str; 29] = [
            "col_description",
            "format_type",
            "has_schema_privilege",
            "has_table_privilege",
            "obj_description",
            "pg_encoding_to_char",
            "pg_function_is_visible",
            "pg_get_constraintdef",
            "pg_get_expr",
            "pg_get_function_arguments",
            "pg_get_function_result",
            "pg_get_indexdef",
            "pg_get_userbyid",
            "pg_table_is_visible",
            "pg_type_is_visible",
            "nullif",
            "greatest",
            "least",
            "typeof",
            "pg_typeof",
            "num_nulls",
            "num_nonnulls",
            "length",
            "char_length",
            "character_length",
            "octet_length",
            "starts_with",
            "strpos",
            "sign",
        ];
        match self {
            Self::Coalesce => true,
            Self::Scalar(scalar) | Self::Catalog(scalar, _) => TOTAL.contains(&scalar.name) && scalar.is_built_in(),
        }
    }

    /// Whether the function never fails with these arguments, where `None` is one that is not constant.
    pub fn is_total_with(&self, args: &[Option<&Value>]) -> bool {
        self.is_total()
            || matches!(self, Self::Scalar(scalar) if scalar.name == "regexp_like" && scalar.is_built_in())
                && pattern::is_valid(args)
    }

    /// Calls the function. The arguments must have the types that it resolved to.
    pub fn call(&self, args: &[&Value]) -> Result<Value, Error> {
        match self {
            Self::Coalesce => {
                let value = args.iter().find(|value| !matches!(value, Value::Null));
                Ok(value.map_or(Value::Null, |value| (*value).clone()))
            }
            Self::Scalar(scalar) | Self::Catalog(scalar, _)
                if scalar.strict && args.iter().any(|value| matches!(value, Value::Null)) =>
            {
                Ok(Value::Null)
            }
            Self::Scalar(scalar) => scalar.call(None, args),
            Self::Catalog(scalar, listing) => scalar.call(Some(&**listing), args),
        }
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Coalesce, Self::Coalesce) => true,
            // A statement has only one listing of the catalog.
            (Self::Scalar(a), Self::Scalar(b)) | (Self::Catalog(a, _), Self::Catalog(b, _)) => std::ptr::eq(*a, *b),
            _ => false,
        }
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}(", self.name)?;
        for (position, argument) in self.parameters().enumerate() {
            let comma = if position == 0 { "" } else { ", " };
            match argument {
                Argument::Is(datatype) => write!(f, "{comma}{datatype}")?,
                Argument::Any | Argument::Common => write!(f, "{comma}any")?,
                Argument::Array => write!(f, "{comma}array")?,
            }
        }
        f.write_str(if self.rest.is_some() { ", ...)" } else { ")" })
    }
}

/// The built-in functions, and those that an embedding program has added.
#[derive(Clone, Default)]
pub struct Registry {
    added: Vec<&'static Scalar>,
}

static BUILT_IN: &[&[Scalar]] = &[
    numeric::FUNCTIONS,
    text::FUNCTIONS,
    general::FUNCTIONS,
    system::FUNCTIONS,
    array::FUNCTIONS,
    format::FUNCTIONS,
    pattern::FUNCTIONS,
    json::FUNCTIONS,
    catalog::FUNCTIONS,
    locking::advisory::FUNCTIONS,
    #[cfg(test)]
    tests::FUNCTIONS,
];

impl Registry {
    /// Adds a function. Fails (42723) if one with the same name and parameters exists, or an aggregate with the name.
    pub fn add(&mut self, function: &'static Scalar) -> Result<(), Error> {
        let same = |other: &'static Scalar| other.arguments == function.arguments && other.rest == function.rest;
        if self.named(function.name).any(same) || is_aggregate(function.name) {
            let message = format!("function {function} already exists");
            return Err(Error::new(SqlState::DUPLICATE_FUNCTION, message));
        }
        self.added.push(function);
        Ok(())
    }

    /// Resolves a call. The name is in lower case; a type is `None` for a NULL, or for a text literal, which fits any
    /// type.
    pub fn scalar(&self, name: &str, types: &[Option<DataType>]) -> Result<Resolved, Error> {
        let fits = self.named(name).filter_map(|function| Some((function.fit(types)?, function)));
        // Among several signatures, the one with the fewest conversions wins.
        if let Some((_, function)) = fits.min_by_key(|(converted, _)| *converted) {
            return function.resolve(types);
        }
        // Each argument is acceptable, but they have no common type: that error says more than "no function".
        if let Some(function) = self.named(name).find(|function| function.takes(types.len()))
            && function.rest == Some(Argument::Common)
        {
            function.common(types)?;
        }
        let known: Vec<String> = self.named(name).map(ToString::to_string).collect();
        let given = types.iter().map(|datatype| datatype.map_or_else(|| "NULL".to_string(), |given| given.to_string()));
        let given = given.collect::<Vec<_>>().join(", ");
        let error = Error::new(SqlState::UNDEFINED_FUNCTION, format!("there is no function {name}({given})"));
        Err(if known.is_empty() { error } else { error.with_hint(format!("there is {}", known.join(", "))) })
    }

    /// Whether a scalar function has the name, which must be in lower case.
    pub fn is_scalar(&self, name: &str) -> bool {
        self.named(name).next().is_some()
    }

    /// The names of all scalar functions, in no particular order. A name occurs once for each of its signatures.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.all().map(|function| function.name)
    }

    fn named(&self, name: &str) -> impl Iterator<Item = &'static Scalar> {
        self.all().filter(move |function| function.name == name)
    }

    pub(in crate::sql) fn all(&self) -> impl Iterator<Item = &'static Scalar> {
        BUILT_IN.iter().flat_map(|functions| functions.iter()).chain(self.added.iter().copied())
    }
}

/// Resolves a call of a built-in function: see [`Registry::scalar`].
pub fn scalar(name: &str, types: &[Option<DataType>]) -> Result<Resolved, Error> {
    Registry::default().scalar(name, types)
}

/// The error for arguments of the wrong types. The casts of a resolved call rule it out.
fn mismatch(function: &str, args: &[&Value]) -> Error {
    Error::new(SqlState::DATATYPE_MISMATCH, format!("{function} does not take {args:?}"))
}

#[cfg(test)]
mod tests;
