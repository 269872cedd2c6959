//! Plugins: code that a program links in, and that adds SQL functions and storage engines.
//!
//! ```
//! use engine::Database;
//! use engine::database::DatabaseOptions;
//! use engine::plugin::{Plugin, Plugins, Registrar, StartError};
//! use engine::sql::functions::{Argument, Scalar};
//! use engine::sql::types::{DataType, Value};
//! use engine::storage::Engine;
//!
//! static IS_ODD: Scalar = Scalar::new("is_odd", &[Argument::INTEGER], DataType::Boolean, |args| {
//!     Ok(Value::Boolean(matches!(args, [Value::Integer(number)] if number % 2 != 0)))
//! });
//!
//! struct Parity;
//!
//! impl Plugin for Parity {
//!     fn name(&self) -> &'static str {
//!         "parity"
//!     }
//!
//!     fn version(&self) -> &'static str {
//!         "1.0.0"
//!     }
//!
//!     fn start(&mut self, registrar: &mut Registrar) -> Result<(), StartError> {
//!         registrar.add_function(&IS_ODD);
//!         Ok(())
//!     }
//! }
//!
//! let plugins = Plugins::start(vec![Box::new(Parity)])?;
//! # let place = tempfile::tempdir()?;
//! # let path = place.path();
//! let database = Database::open_with_plugins(path, Engine::BTree, DatabaseOptions::default(), plugins)?;
//! database.session().execute("SELECT is_odd(7)")?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Plugins start in the order of their list. Whatever uses them holds a clone of [`Plugins`], and drops it after its store. So
//! they shut down once, after the last store has closed, and in reverse order:
//!
//! ```text
//! start a, start b, open the store … close the store, shut down b, shut down a
//! start a, start b fails, shut down a
//! ```
//!
//! Plugins are linked in and not loaded, because a loaded library would escape the simulator.

#[cfg(test)]
mod tests;

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use crate::sql::functions::{PluginFacts, Registry, Scalar};
use crate::storage::{Engine, EngineName, PluginEngine};

/// Why a plugin cannot start, in its own words.
pub type StartError = Box<dyn std::error::Error + Send + Sync>;

/// A part of a program that extends the database.
pub trait Plugin: Send + Sync {
    /// No two plugins of a program have the same name.
    fn name(&self) -> &'static str;
    /// For people. The system table `orrery_plugins` shows it.
    fn version(&self) -> &'static str;
    /// Runs once, before a store is opened. If it fails, [`Plugin::shutdown`] is not called.
    fn start(&mut self, registrar: &mut Registrar) -> Result<(), StartError>;
    /// Runs once after a successful start, when no store or statement uses the plugin any more.
    fn shutdown(&mut self) {}
}

/// Takes what a plugin adds. The names are checked when [`Plugin::start`] has returned.
#[derive(Default)]
pub struct Registrar {
    functions: Vec<&'static Scalar>,
    engines: Vec<PluginEngine>,
}

impl Registrar {
    /// Adds a function that SQL can call. Equal arguments must give equal results, on every node and in every version of the
    /// plugin, because indexes keep the results. Only other functions of this plugin may have its name.
    pub fn add_function(&mut self, function: &'static Scalar) {
        self.functions.push(function);
    }

    /// Adds a storage engine, with a name that no other one has.
    pub fn add_engine(&mut self, engine: PluginEngine) {
        self.engines.push(engine);
    }
}

/// Why the plugins of a program have not started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Two plugins have this name.
    #[error("two plugins have the name {0}: leave one out")]
    SameName(&'static str),
    /// [`Plugin::start`] has failed.
    #[error("the plugin {plugin} cannot start: {reason}")]
    Start {
        /// The name of the plugin.
        plugin: &'static str,
        /// What it has returned.
        reason: StartError,
    },
    /// The name of a function is in use.
    #[error("the plugin {plugin} cannot add the function {function}, which {owner} has already: rename it")]
    FunctionTaken {
        /// The plugin that came second.
        plugin: &'static str,
        /// The name.
        function: &'static str,
        /// Who has it.
        owner: Owner,
    },
    /// SQL could not call a function without quotes.
    #[error(
        "the plugin {plugin} cannot add the function {function:?}: use lower-case letters, digits and underscores, and no \
         digit first"
    )]
    FunctionName {
        /// The name of the plugin.
        plugin: &'static str,
        /// The name that is refused.
        function: &'static str,
    },
    /// The name of a storage engine is in use.
    #[error("the plugin {plugin} cannot add the storage engine {engine}, which {owner} has already: rename it")]
    EngineTaken {
        /// The plugin that came second.
        plugin: &'static str,
        /// The name.
        engine: EngineName,
        /// Who has it.
        owner: Owner,
    },
}

/// Who has a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Owner {
    /// The name is built in.
    Orrery,
    /// The plugin with this name has added it.
    Plugin(&'static str),
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Orrery => f.write_str("Orrery"),
            Self::Plugin(name) => write!(f, "the plugin {name}"),
        }
    }
}

/// The plugins that run; by default none. Clones share them, and they shut down when the last clone is dropped.
#[derive(Clone, Default)]
pub struct Plugins(Option<Arc<Running>>);

#[derive(Default)]
struct Running {
    /// In the order of their starts. Only `drop` uses them, so no panic leaves them half changed for another user.
    plugins: AssertUnwindSafe<Vec<Box<dyn Plugin>>>,
    functions: Registry,
    engines: Vec<PluginEngine>,
}

impl Plugins {
    /// Starts plugins in their order. After an error, those that had started are shut down again.
    pub fn start(plugins: Vec<Box<dyn Plugin>>) -> Result<Self, Error> {
        let names: Vec<&str> = plugins.iter().map(|plugin| plugin.name()).collect();
        if let Some(at) = (0..names.len()).find(|&at| names[..at].contains(&names[at])) {
            return Err(Error::SameName(names[at]));
        }
        let mut running = Running::default();
        plugins.into_iter().try_for_each(|plugin| running.start(plugin))?;
        Ok(Self(Some(Arc::new(running))))
    }

    /// The storage engines of all plugins.
    pub fn engines(&self) -> &[PluginEngine] {
        self.0.as_ref().map_or(&[], |running| &running.engines)
    }

    /// The built-in functions, and those of all plugins.
    pub fn functions(&self) -> Registry {
        self.0.as_ref().map(|running| running.functions.clone()).unwrap_or_default()
    }
}

impl fmt::Debug for Plugins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.functions().plugins().map(|plugin| plugin.name)).finish()
    }
}

impl Running {
    fn start(&mut self, mut plugin: Box<dyn Plugin>) -> Result<(), Error> {
        let (name, version) = (plugin.name(), plugin.version());
        let mut registrar = Registrar::default();
        plugin.start(&mut registrar).map_err(|reason| Error::Start { plugin: name, reason })?;
        // Before the checks, so that the plugin is shut down if they fail.
        self.plugins.push(plugin);
        let mut facts = PluginFacts { name, version, functions: Vec::new(), engines: Vec::new() };
        registrar.functions.into_iter().try_for_each(|function| self.add_function(&mut facts, function))?;
        registrar.engines.into_iter().try_for_each(|engine| self.add_engine(&mut facts, engine))?;
        self.functions.note_plugin(facts);
        tracing::info!(plugin = name, version, "a plugin has started");
        Ok(())
    }

    /// An overload of a name that others have is refused too. A node without the plugin would call their function in its place,
    /// and write wrong entries to an index.
    fn add_function(&mut self, facts: &mut PluginFacts, scalar: &'static Scalar) -> Result<(), Error> {
        let (plugin, function) = (facts.name, scalar.name());
        let is_plain = function.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        if !is_plain || !function.starts_with(|first: char| !first.is_ascii_digit()) {
            return Err(Error::FunctionName { plugin, function });
        }
        let taken = |owner| Error::FunctionTaken { plugin, function, owner };
        if Registry::is_reserved(function) {
            return Err(taken(Owner::Orrery));
        }
        if let Some(other) = self.functions.plugins().find(|other| other.functions.contains(&function)) {
            return Err(taken(Owner::Plugin(other.name)));
        }
        self.functions.add(scalar).map_err(|_same_signature| taken(Owner::Plugin(plugin)))?;
        if !facts.functions.contains(&function) {
            facts.functions.push(function);
        }
        Ok(())
    }

    fn add_engine(&mut self, facts: &mut PluginFacts, added: PluginEngine) -> Result<(), Error> {
        let (plugin, engine) = (facts.name, added.name());
        let taken = |owner| Error::EngineTaken { plugin, engine, owner };
        // `memory` is the name in the status of that store, and `off` leaves a setting without a value.
        if Engine::named(engine.as_str()) != Some(Engine::Plugin(engine)) || matches!(engine.as_str(), "memory" | "off")
        {
            return Err(taken(Owner::Orrery));
        }
        if let Some(other) = self.functions.plugins().chain([&*facts]).find(|other| other.engines.contains(&engine)) {
            return Err(taken(Owner::Plugin(other.name)));
        }
        self.engines.push(added);
        facts.engines.push(engine);
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        while let Some(mut plugin) = self.plugins.pop() {
            plugin.shutdown();
            tracing::info!(plugin = plugin.name(), "a plugin has shut down");
        }
    }
}
