//! The settings of a plugin's engine. The engine declares them, so a wrong name or value is refused before any file is touched.

use std::collections::BTreeMap;

use super::{EngineName, PluginEngine};

/// A setting that an engine declares with [`PluginEngine::with_settings`].
#[derive(Clone, Copy, Debug)]
pub struct EngineSetting {
    name: &'static str,
    allowed: &'static str,
    is_allowed: fn(&str) -> bool,
}

impl EngineSetting {
    /// `allowed` describes the values that `is_allowed` accepts. It completes "it must be".
    pub const fn new(name: &'static str, allowed: &'static str, is_allowed: fn(&str) -> bool) -> Self {
        Self { name, allowed, is_allowed }
    }
}

/// An engine, with values that it allows for some of its settings.
#[derive(Clone, Debug)]
pub struct EngineSettings {
    pub(super) engine: PluginEngine,
    values: BTreeMap<&'static str, String>,
}

/// Why an engine refuses a setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EngineSettingError {
    #[error("the engine {engine} has no setting {name:?}; it has {known}")]
    Unknown { engine: EngineName, name: String, known: String },
    #[error("{name} cannot be {value:?}; it must be {allowed}")]
    NotAllowed { name: &'static str, value: String, allowed: &'static str },
    #[error("{0} is given twice; leave one out")]
    Repeated(&'static str),
}

impl EngineSettings {
    /// Without any value.
    pub fn new(engine: PluginEngine) -> Self {
        Self { engine, values: BTreeMap::new() }
    }

    /// Adds the value of a setting.
    pub fn with(mut self, name: &str, value: &str) -> Result<Self, EngineSettingError> {
        let declared = self.engine.settings;
        let Some(&EngineSetting { name, allowed, is_allowed }) = declared.iter().find(|setting| setting.name == name)
        else {
            let names: Vec<_> = declared.iter().map(|setting| setting.name).collect();
            let known = if names.is_empty() { "none".into() } else { names.join(", ") };
            return Err(EngineSettingError::Unknown { engine: self.engine.name(), name: name.into(), known });
        };
        if !is_allowed(value) {
            return Err(EngineSettingError::NotAllowed { name, value: value.into(), allowed });
        }
        if self.values.insert(name, value.into()).is_some() {
            return Err(EngineSettingError::Repeated(name));
        }
        Ok(self)
    }

    /// The value of a setting. `None` asks for the engine's default.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }
}
