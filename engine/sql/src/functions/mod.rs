//! Scalar functions and aggregates: their names, signatures and implementations.
//!
//! A call is resolved once, when its statement is bound. The name and the types of the arguments select a signature,
//! which tells what the arguments must be cast to; the plan keeps a [`Function`].
//!
//! Functions are deterministic: the same arguments give the same bits on every machine, because replicas must not
//! differ. Transcendental functions therefore come from `libm`, not from the system.
//!
//! An embedding program can add scalar functions to a [`Registry`].

mod advisory;
mod aggregate;
mod array;
mod bytes;
pub(crate) mod checked;
mod collected;
mod copy;
mod decimal;
mod effects;
pub(crate) mod environment;
mod extensions;
mod format;
mod forms;
mod general;
mod json;
mod login;
mod lookup;
mod marks;
mod monitoring;
mod network;
mod numeric;
pub(crate) mod operators;
mod pattern;
mod prefix;
mod regexp;
mod registry;
pub(crate) mod routine;
mod search;
mod session;
mod signals;
pub(crate) mod sizes;
mod system;
mod table;
mod text;
mod time;
mod transaction;
mod variadic;
pub mod window;

use std::fmt;
use std::sync::Arc;

use self::routine::Called;
use crate::catalog::Caller;
use crate::error::{Error, Failure, SqlState};
use crate::locking;
use crate::system::Listing;
use crate::types::{DataType, Value, Volatility};
use engine_mvcc::Claims;

#[doc(hidden)]
pub use crate::system::PluginFacts;
pub use aggregate::{AggregateFunction, AggregateResolved, Statistic, aggregate, is_aggregate};
pub(crate) use aggregate::{OF_PAIRS, is_any_aggregate};
use effects::{Effect, Totality};
pub(crate) use forms::Form;
pub(crate) use general::INDEXED;
pub(crate) use prefix::{AFTER_PREFIX, LIKE_PREFIX};
pub use registry::{Registry, scalar};
use table::functions;
pub use text::MAX_TEXT;
pub(crate) use text::check_length;

/// The implementation of a function.
pub type Call = fn(&[&Value]) -> Result<Value, Error>;

/// The rows that a function returns, with one value each.
pub(crate) type Values = Box<dyn Iterator<Item = Result<Value, Error>>>;

#[derive(Clone, Copy)]
enum Code {
    Plain(Call),
    /// Also reads the system catalog.
    Catalog(fn(&Listing, Caller<'_>, &[&Value]) -> Result<Value, Failure>),
    /// Uses the locks of the session.
    Session(fn(&mut Claims, &[&Value]) -> Value),
    /// Depends on the session or its transaction.
    Caller(fn(Caller<'_>, &[&Value]) -> Result<Value, Failure>),
    Rows(fn(Caller<'_>, &[&Value]) -> Result<Values, Failure>),
    /// The executor evaluates it.
    Form(Form),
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
    volatility: Volatility,
    totality: Totality,
    effect: Option<Effect>,
    /// Whether it uses the texts of its arguments, which depend on the settings of the session.
    reads_texts: bool,
    /// Whether it reads only that member of a JSONB object which its second argument names.
    takes_member: bool,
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
    /// An array of any type, or a vector of the system catalog. Its elements count as [`Argument::Common`].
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
    const fn of(
        name: &'static str,
        arguments: &'static [Argument],
        rest: Option<Argument>,
        result: Output,
        code: Code,
    ) -> Self {
        // What the code can reach tells the volatility of most functions. The others declare theirs.
        let volatility = match code {
            Code::Plain(_) | Code::Rows(_) | Code::Form(_) => Volatility::Immutable,
            Code::Catalog(_) | Code::Caller(_) => Volatility::Stable,
            Code::Session(_) => Volatility::Volatile,
        };
        Self {
            name,
            arguments,
            rest,
            result,
            strict: true,
            volatility,
            totality: Totality::Partial,
            effect: None,
            reads_texts: false,
            takes_member: false,
            code,
        }
    }

    const fn immutable(self) -> Self {
        Self { volatility: Volatility::Immutable, ..self }
    }

    const fn stable(self) -> Self {
        Self { volatility: Volatility::Stable, ..self }
    }

    const fn of_texts(self) -> Self {
        Self { reads_texts: true, ..self.stable() }
    }

    const fn takes_member(self) -> Self {
        Self { takes_member: true, ..self }
    }

    const fn volatile(self) -> Self {
        Self { volatility: Volatility::Volatile, ..self }
    }

    /// A function that is NULL if an argument is, and otherwise called with values of the declared types. The name
    /// must be in lower case. The result may only depend on the arguments: plans and indexes keep it.
    pub const fn new(name: &'static str, arguments: &'static [Argument], result: DataType, call: Call) -> Self {
        Self::of(name, arguments, None, Output::Is(result), Code::Plain(call))
    }

    /// Like [`Scalar::new`], for a function that reads the system catalog.
    pub(crate) const fn of_catalog(
        name: &'static str,
        arguments: &'static [Argument],
        result: DataType,
        call: fn(&Listing, Caller<'_>, &[&Value]) -> Result<Value, Failure>,
    ) -> Self {
        Self::of(name, arguments, None, Output::Is(result), Code::Catalog(call))
    }

    /// Like [`Scalar::new`], for a function that uses the locks of its session.
    pub(crate) const fn of_session(
        name: &'static str,
        arguments: &'static [Argument],
        result: DataType,
        call: fn(&mut Claims, &[&Value]) -> Value,
    ) -> Self {
        Self::of(name, arguments, None, Output::Is(result), Code::Session(call))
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
        Self::of(name, arguments, rest, result, Code::Plain(call)).with_nulls()
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Whether it is not an added function, which may share its name with a built-in one.
    pub(crate) fn is_built_in(&self) -> bool {
        Registry::default().all().any(|own| std::ptr::eq(own, self))
    }

    /// The parameters, the one for further arguments last.
    pub(crate) fn parameters(&self) -> impl Iterator<Item = Argument> {
        self.arguments.iter().chain(&self.rest).copied()
    }

    /// The type of the result; `None` if it depends on the arguments.
    pub(crate) fn returns(&self) -> Option<DataType> {
        match self.result {
            Output::Is(datatype) => Some(datatype),
            Output::Common | Output::Array | Output::First => None,
        }
    }

    /// The type of the result, for arguments of these types.
    pub(crate) fn result_for(&self, types: &[Option<DataType>]) -> Result<DataType, Error> {
        Ok(match self.result {
            Output::Is(datatype) => datatype,
            Output::Common => self.common(types)?,
            Output::Array => self.common(types)?.array().ok_or_else(|| Error::unsupported("an array of arrays"))?,
            Output::First => types.first().copied().flatten().unwrap_or(DataType::Text),
        })
    }

    pub(crate) fn is_strict(&self) -> bool {
        self.strict
    }

    pub(crate) fn volatility(&self) -> Volatility {
        self.volatility
    }

    fn call(&self, listing: Option<&Listing>, args: &[&Value]) -> Result<Value, Error> {
        match self.code {
            Code::Plain(call) => call(args),
            // Outside of a statement there is nothing in the catalog, and no storage that could fail.
            Code::Catalog(call) => {
                let result = match listing {
                    Some(listing) => listing.read(Caller::ANYBODY, |reader| call(reader.listing, reader.caller, args)),
                    None => call(&Listing::empty(Registry::default().natives(), None), Caller::ANYBODY, args),
                };
                result.map_err(|failure| match failure {
                    Failure::Sql(error) => error,
                    Failure::Storage(error) => Error::new(SqlState::INTERNAL_ERROR, error.to_string()),
                })
            }
            Code::Session(_) | Code::Caller(_) | Code::Rows(_) | Code::Form(_) => {
                Err(Error::unsupported(format!("{} in this place", self.name)))
            }
        }
    }

    /// The parameter for the argument at a position; `None` if there are too many arguments.
    fn argument(&self, position: usize) -> Option<Argument> {
        self.arguments.get(position).copied().or(self.rest)
    }

    fn takes(&self, count: usize) -> bool {
        count >= self.arguments.len() && (count == self.arguments.len() || self.rest.is_some())
    }

    /// The cost of the conversions; `None` if the signature does not accept these types.
    fn fit(&self, types: &[Option<DataType>]) -> Option<usize> {
        if !self.takes(types.len()) {
            return None;
        }
        let mut converted = 0;
        for (position, &given) in types.iter().enumerate() {
            match (self.argument(position)?, given) {
                (Argument::Any | Argument::Common, _) | (_, None) => {}
                (Argument::Array, Some(DataType::Array(_))) => {}
                (Argument::Array, Some(DataType::Text)) => converted += 1,
                (Argument::Is(wanted), Some(given)) => converted += given.cost_to(wanted)?,
                _ => return None,
            }
        }
        self.common(types).ok()?;
        Some(converted)
    }

    /// The common type of the arguments for [`Argument::Common`].
    fn common(&self, types: &[Option<DataType>]) -> Result<DataType, Error> {
        common_type(types.iter().enumerate().map(|(position, given)| match (self.argument(position)?, (*given)?) {
            (Argument::Common, given) => Some(given),
            (Argument::Array, DataType::Text) => Some(DataType::Integer),
            (Argument::Array, array) => Some(array.element()),
            _ => None,
        }))
    }

    fn resolve(&'static self, types: &[Option<DataType>]) -> Result<Resolved, Error> {
        let common = self.common(types)?;
        let arguments = types.iter().enumerate().map(|(position, given)| match self.argument(position) {
            Some(Argument::Is(datatype)) => datatype,
            Some(Argument::Common) => common,
            Some(Argument::Array) => common.array().unwrap_or(common),
            _ => given.unwrap_or(DataType::Text),
        });
        let result = self.result_for(types)?;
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
            (Some(common), datatype) if let Some(both) = datatype.common(common) => both,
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
    /// A function that reads the system catalog, and what its statement knows of the catalog.
    Catalog(&'static Scalar, Arc<Listing>),
    Window(Arc<window::Window>),
    /// A function from CREATE FUNCTION. Only the executor can call it.
    Routine(Arc<Called>),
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
            Self::Routine(_) => "a routine",
            Self::Window(window) => window.function.name(),
            Self::Scalar(scalar) | Self::Catalog(scalar, _) => scalar.name,
        }
    }

    /// Whether the result is NULL if any argument is.
    pub fn is_strict(&self) -> bool {
        matches!(self, Self::Scalar(scalar) | Self::Catalog(scalar, _) if scalar.strict)
    }

    /// Whether a parameter takes values of several types.
    pub(crate) fn is_polymorphic(&self) -> bool {
        let Self::Scalar(scalar) = self else { return false };
        scalar.arguments.iter().chain(&scalar.rest).any(|argument| !matches!(argument, Argument::Is(_)))
    }

    /// Whether the function needs the system catalog, which [`Function::with`] gives it.
    pub(crate) fn reads_catalog(&self) -> bool {
        matches!(self, Self::Scalar(Scalar { code: Code::Catalog(_), .. }))
    }

    pub(crate) fn volatility(&self) -> Volatility {
        match self {
            Self::Coalesce | Self::Window(_) => Volatility::Immutable,
            Self::Scalar(scalar) | Self::Catalog(scalar, _) => scalar.volatility,
            Self::Routine(called) => called.routine.attributes.volatility,
        }
    }

    /// Whether it matters how often the function is called.
    pub(crate) fn has_effects(&self) -> bool {
        self.volatility() == Volatility::Volatile
    }

    pub(crate) fn may_change_settings(&self) -> bool {
        match self {
            Self::Routine(_) => self.has_effects(),
            _ => matches!(self, Self::Scalar(Scalar { effect: Some(Effect::ChangesSetting), .. })),
        }
    }

    /// Whether a statement that calls the function may have to run again, for locks or for values of a sequence.
    pub(crate) fn may_wait(&self) -> bool {
        matches!(
            self,
            Self::Scalar(
                Scalar { code: Code::Session(_), .. }
                    | Scalar { effect: Some(Effect::ChangesSequence | Effect::TakesTransactionId), .. }
            )
        )
    }

    /// Whether the function adds to its transaction, as a volatile routine can.
    pub(crate) fn notifies(&self) -> bool {
        matches!(self, Self::Scalar(Scalar { effect: Some(Effect::Notifies), .. }))
    }

    /// Whether the session must fetch the lock table before the function runs.
    pub(crate) fn shows_locks(&self) -> bool {
        matches!(self, Self::Scalar(Scalar { effect: Some(Effect::ShowsLocks), .. }))
    }

    /// Whether the function needs [`Function::rows`].
    pub(crate) fn returns_rows(&self) -> bool {
        matches!(self, Self::Scalar(Scalar { code: Code::Rows(_), .. }))
            || matches!(self, Self::Routine(called) if called.gives_rows)
    }

    /// Whether an argument can have any type, so that the function can only use its text.
    pub(crate) fn takes_any(&self, position: usize) -> bool {
        matches!(self, Self::Scalar(scalar) if scalar.argument(position) == Some(Argument::Any))
    }

    /// Whether the arguments must be prepared with [`Value::shown_to`].
    pub(crate) fn reads_texts(&self) -> bool {
        matches!(self, Self::Scalar(scalar) if scalar.reads_texts)
    }

    pub(crate) fn takes_member(&self) -> bool {
        matches!(self, Self::Scalar(scalar) if scalar.takes_member)
    }

    fn is_null_for(&self, args: &[&Value]) -> bool {
        self.is_strict() && args.iter().any(|value| matches!(value, Value::Null))
    }

    /// Like [`Function::call`], also for functions that depend on their caller.
    pub(crate) fn call_for(&self, caller: Caller<'_>, args: &[&Value]) -> Result<Value, Failure> {
        match self {
            Self::Scalar(Scalar { code: Code::Caller(call), .. }) if !self.is_null_for(args) => call(caller, args),
            Self::Scalar(Scalar { code: Code::Session(call), .. }) if !self.is_null_for(args) => {
                Ok(call(&mut *locking::claims(caller.txn()?)?, args))
            }
            Self::Catalog(Scalar { code: Code::Catalog(call), .. }, listing) if !self.is_null_for(args) => {
                listing.read(caller, |reader| call(reader.listing, caller, args))
            }
            _ => Ok(self.call(args)?),
        }
    }

    pub(crate) fn rows(&self, caller: Caller<'_>, args: &[&Value]) -> Result<Values, Failure> {
        let Self::Scalar(Scalar { code: Code::Rows(call), .. }) = self else {
            unreachable!("{self:?} returns no rows")
        };
        if self.is_null_for(args) { Ok(Box::new(std::iter::empty())) } else { call(caller, args) }
    }

    pub(crate) fn with(self, listing: Arc<Listing>) -> Self {
        match self {
            Self::Scalar(scalar) => Self::Catalog(scalar, listing),
            other => other,
        }
    }

    /// Whether the function never fails, whatever the values of its arguments are.
    pub fn is_total(&self) -> bool {
        match self {
            Self::Coalesce => true,
            Self::Window(_) | Self::Routine(_) => false,
            Self::Scalar(scalar) | Self::Catalog(scalar, _) => scalar.totality == Totality::Total,
        }
    }

    /// Whether the function never fails with these arguments, where `None` is one that is not constant.
    pub fn is_total_with(&self, args: &[Option<&Value>]) -> bool {
        match self {
            Self::Scalar(Scalar { totality: Totality::WithValidPattern, .. }) => pattern::is_valid(args),
            Self::Scalar(Scalar { totality: Totality::WithValidLength, .. }) => {
                matches!(args, [_, _] | [_, _, Some(Value::Integer(0..))])
            }
            _ => self.is_total(),
        }
    }

    /// Calls the function. The arguments must have the types that it resolved to.
    pub fn call(&self, args: &[&Value]) -> Result<Value, Error> {
        match self {
            Self::Coalesce => {
                let value = args.iter().find(|value| !matches!(value, Value::Null));
                Ok(value.map_or(Value::Null, |value| (*value).clone()))
            }
            _ if self.is_null_for(args) => Ok(Value::Null),
            Self::Scalar(scalar) => scalar.call(None, args),
            Self::Routine(_) => Err(Error::unsupported("a routine in this place")),
            Self::Window(_) => {
                Err(Error::new(SqlState::WINDOWING_ERROR, "a window function is not allowed in this place"))
            }
            Self::Catalog(scalar, listing) => scalar.call(Some(&**listing), args),
        }
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Coalesce, Self::Coalesce) => true,
            (Self::Window(a), Self::Window(b)) => a == b,
            (Self::Routine(a), Self::Routine(b)) => a == b,
            // A statement has only one listing of the catalog.
            (Self::Scalar(a), Self::Scalar(b)) | (Self::Catalog(a, _), Self::Catalog(b, _)) => std::ptr::eq(*a, *b),
            _ => false,
        }
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if let Self::Routine(called) = self { &called.name } else { self.name() })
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

/// The error for arguments of the wrong types. The casts of a resolved call rule it out.
fn mismatch(function: &str, args: &[&Value]) -> Error {
    Error::new(SqlState::DATATYPE_MISMATCH, format!("{function} does not take {args:?}"))
}

#[cfg(test)]
mod tests;
