//! The defaults that a server gives its sessions. The engine knows their names and values, so they are kept as texts.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::sync::Arc;

use engine::sql::SessionDefault;

use super::error::Error;
use super::sources::{Layers, Origin};
use super::{DEFINITIONS, Settings};

/// A setting of both the server and its sessions.
const IDLE_TIMEOUT: &str = "idle_in_transaction_session_timeout";

/// Whether only sessions have a setting.
pub(super) fn is_setting(name: &str) -> bool {
    let is_known = name.contains('.') || SessionDefault::names().any(|known| known == name);
    is_known && DEFINITIONS.iter().all(|definition| definition.name != name)
}

pub(super) fn checked_value(name: &str, value: &OsStr, origin: &Origin) -> Result<String, Error> {
    let value = value.to_str().ok_or_else(|| Error::wrong(origin, format!("{name} is no text"), "it must be UTF-8"))?;
    match SessionDefault::check(name, value, engine::node::GatewayOptions::default().most) {
        Ok(()) => Ok(value.into()),
        Err(error) => {
            Err(Error::wrong(origin, &*error.message, error.hint.as_deref().unwrap_or("give a value that SET takes")))
        }
    }
}

/// There are no `layers` if a program has given the settings.
pub(super) fn defaults(settings: &Settings, layers: Option<&Layers>) -> Arc<[SessionDefault]> {
    let idle_timeout = settings.idle_in_transaction_session_timeout.map(|time| time.as_millis().to_string());
    let mut values: BTreeMap<&str, &str> = layers.into_iter().flat_map(Layers::of_sessions).collect();
    values.extend(idle_timeout.as_deref().map(|value| (IDLE_TIMEOUT, value)));
    let source = |name| layers.map_or("override", |layers| layers.source(name));
    values.into_iter().map(|(name, value)| SessionDefault::new(name, value, source(name))).collect()
}
