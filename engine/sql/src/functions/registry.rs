//! Finds the function for a call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use super::routine::{Interpreter, NewInterpreter, Run};
use super::{
    Argument, Resolved, Scalar, advisory, aggregate, array, bytes, collected, decimal, extensions, format, general,
    is_aggregate, json, lookup, marks, network, numeric, pattern, regexp, search, session, system, text, time,
};
use crate::error::{Error, SqlState};
use crate::system::{NativeScalar, Natives, PluginFacts};
use crate::types::DataType;

/// The built-in functions, and those that an embedding program has added.
#[derive(Clone, Default)]
pub struct Registry {
    added: Vec<&'static Scalar>,
    plugins: Vec<Arc<PluginFacts>>,
    /// Plans add it to the registry of their host.
    new_interpreter: Option<NewInterpreter>,
    /// A statement that calls routines has its own copy of the registry, with their state.
    pub(crate) run: Option<Arc<Run>>,
}

static BUILT_IN: &[&[Scalar]] = &[
    numeric::FUNCTIONS,
    text::FUNCTIONS,
    general::FUNCTIONS,
    system::FUNCTIONS,
    format::FUNCTIONS,
    pattern::FUNCTIONS,
    lookup::FUNCTIONS,
];

/// A program may have added functions with these signatures before they were built in. Its own ones then count.
static REPLACEABLE: &[&[Scalar]] = &[
    decimal::FUNCTIONS,
    time::OVERLAPS,
    time::FUNCTIONS,
    regexp::FUNCTIONS,
    bytes::FUNCTIONS,
    json::FUNCTIONS,
    json::PATH_FUNCTIONS,
    array::FUNCTIONS,
    collected::FUNCTIONS,
    super::variadic::FUNCTIONS,
    session::FUNCTIONS,
    super::signals::NOTIFY,
    super::signals::FUNCTIONS,
    super::routine::built_in::FUNCTIONS,
    advisory::FUNCTIONS,
    marks::FUNCTIONS,
    super::copy::FUNCTIONS,
    search::FUNCTIONS,
    network::FUNCTIONS,
    extensions::citext::FUNCTIONS,
    extensions::crypto::FUNCTIONS,
    extensions::ltree::FUNCTIONS,
    extensions::trigram::FUNCTIONS,
    extensions::unaccent::FUNCTIONS,
    extensions::uuid::FUNCTIONS,
    super::monitoring::FUNCTIONS,
    super::sizes::FUNCTIONS,
    super::login::FUNCTIONS,
    super::transaction::FUNCTIONS,
];

impl Registry {
    pub(crate) fn with_interpreter(&self, new: NewInterpreter) -> Self {
        Self { new_interpreter: Some(new), ..self.clone() }
    }

    pub(crate) fn new_interpreter(&self) -> Option<Arc<dyn Interpreter>> {
        self.new_interpreter.map(|new| new())
    }

    pub(crate) fn with_run(&self, run: Option<Arc<Run>>) -> Self {
        Self { run, ..self.clone() }
    }

    /// Adds a function. Fails (42723) if one with the same name and parameters exists, or an aggregate with the name.
    pub fn add(&mut self, function: &'static Scalar) -> Result<(), Error> {
        let same = |other: &'static Scalar| other.arguments == function.arguments && other.rest == function.rest;
        if self.fixed().filter(|other| other.name == function.name).any(same) || is_aggregate(function.name) {
            let message = format!("function {function} already exists");
            return Err(Error::new(SqlState::DUPLICATE_FUNCTION, message));
        }
        self.added.push(function);
        Ok(())
    }

    /// Notes a plugin, whose functions were added.
    #[doc(hidden)]
    pub fn note_plugin(&mut self, plugin: PluginFacts) {
        self.plugins.push(Arc::new(plugin));
    }

    #[doc(hidden)]
    pub fn plugins(&self) -> impl Iterator<Item = &PluginFacts> {
        self.plugins.iter().map(|plugin| &**plugin)
    }

    pub(crate) fn is_of_plugin(&self, name: &str) -> bool {
        self.plugins().any(|plugin| plugin.functions.contains(&name))
    }

    /// Whether a call with this name means something in a program that has added nothing.
    #[doc(hidden)]
    pub fn is_reserved(name: &str) -> bool {
        is_built_in(name) || matches!(name, "iif" | "isnan")
    }

    /// Resolves a call. The name is in lower case; a type is `None` for a NULL, or for a text literal, which fits any
    /// type.
    pub fn scalar(&self, name: &str, types: &[Option<DataType>]) -> Result<Resolved, Error> {
        let fits = self.named(name).filter_map(|function| Some((function.fit(types)?, function)));
        // Among several signatures, the one with the cheapest conversions wins.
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
        if let Some(refusal) = super::transaction::refusal(name).filter(|_| known.is_empty()) {
            return Err(refusal);
        }
        let given = types.iter().map(|datatype| datatype.map_or_else(|| "NULL".to_string(), |given| given.to_string()));
        let given = given.collect::<Vec<_>>().join(", ");
        let error = Error::new(SqlState::UNDEFINED_FUNCTION, format!("there is no function {name}({given})"));
        Err(if known.is_empty() { error } else { error.with_hint(format!("there is {}", known.join(", "))) })
    }

    /// Whether a scalar function has the name, which must be in lower case.
    pub fn is_scalar(&self, name: &str) -> bool {
        self.named(name).next().is_some()
    }

    /// Whether a scalar function with this name takes any number of arguments.
    pub(crate) fn is_variadic(&self, name: &str) -> bool {
        self.named(name).any(|function| function.rest.is_some())
    }

    /// The names of all scalar functions, in no particular order. A name occurs once for each of its signatures.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.all().map(|function| function.name)
    }

    /// All functions, for `pg_proc`.
    pub(crate) fn natives(&self) -> Natives {
        let scalars = self.all().map(|scalar| scalar as &dyn NativeScalar).collect();
        Natives { scalars, aggregates: aggregate::names().collect(), plugins: self.plugins.clone() }
    }

    /// In the order of [`Registry::all`].
    fn named(&self, name: &str) -> impl Iterator<Item = &'static Scalar> {
        static BY_NAME: LazyLock<[ByName; 2]> = LazyLock::new(|| [BUILT_IN, REPLACEABLE].map(by_name));
        let [built_in, replaceable] = BY_NAME.each_ref().map(|all| all.get(name).map_or(&[][..], Vec::as_slice));
        let added = self.added.iter().filter(move |function| function.name == name);
        built_in.iter().chain(added).chain(replaceable).copied()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &'static Scalar> {
        self.fixed().chain(REPLACEABLE.iter().copied().flatten())
    }

    fn fixed(&self) -> impl Iterator<Item = &'static Scalar> {
        BUILT_IN.iter().flat_map(|functions| functions.iter()).chain(self.added.iter().copied())
    }
}

type ByName = BTreeMap<&'static str, Vec<&'static Scalar>>;

fn by_name(families: &[&'static [Scalar]]) -> ByName {
    let mut all = ByName::new();
    for function in families.iter().copied().flatten() {
        all.entry(function.name).or_default().push(function);
    }
    all
}

/// Resolves a call of a built-in function: see [`Registry::scalar`].
pub fn scalar(name: &str, types: &[Option<DataType>]) -> Result<Resolved, Error> {
    Registry::default().scalar(name, types)
}

/// Whether a name is that of an operator, or of a built-in function of any kind.
pub(super) fn is_built_in(name: &str) -> bool {
    const OF_BINDER: [&str; 9] = [
        "date",
        "json_to_record",
        "json_to_recordset",
        "jsonb_to_record",
        "jsonb_to_recordset",
        "enum_first",
        "enum_last",
        "enum_range",
        crate::syntax::ast::FIELD,
    ];
    static NAMES: LazyLock<BTreeSet<&str>> = LazyLock::new(|| Registry::default().names().chain(OF_BINDER).collect());
    NAMES.contains(name)
        || !name.contains(char::is_alphanumeric)
        || super::is_any_aggregate(name)
        || super::window::WindowFunction::named(name).is_some()
}
