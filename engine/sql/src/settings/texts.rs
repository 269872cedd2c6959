//! Settings whose values are kept as texts: those of applications, which have a dot in their names, and those that drivers
//! and dumps set for PostgreSQL. Most of the latter have no effect, and a notice says so. A value that would change
//! results is refused instead.

use std::sync::Arc;

use super::{Setting, Values, Variables, invalid};
use crate::error::Error;
use crate::error::notice::{Notice, Severity};
use crate::types::special::SearchConfig;
use crate::types::time::IntervalStyle;
use crate::types::{BytesStyle, DataType, Style, Value};

/// Names and initial values.
const HONOURED: [(&str, &str); 6] = [
    // Only the server converts texts.
    ("client_encoding", "UTF8"),
    ("check_function_bodies", "on"),
    ("client_min_messages", "notice"),
    ("default_text_search_config", "pg_catalog.english"),
    ("bytea_output", "hex"),
    ("intervalstyle", "postgres"),
];

const ABOUT: [&str; HONOURED.len()] = [
    "The encoding of texts.",
    "Whether CREATE FUNCTION checks the body.",
    "With warning or error, the client gets no notices.",
    "The language of text search, where a call names none.",
    "How bytes are written: hex or escape.",
    "How intervals are written: postgres, postgres_verbose, sql_standard or iso_8601.",
];

const IGNORED: &[(&str, &str)] = &[
    ("array_nulls", "on"),
    ("deadlock_timeout", "0"),
    ("default_table_access_method", "heap"),
    ("default_tablespace", ""),
    ("default_toast_compression", "pglz"),
    ("default_transaction_deferrable", "off"),
    ("default_with_oids", "false"),
    ("enable_bitmapscan", "on"),
    ("escape_string_warning", "off"),
    ("idle_session_timeout", "0"),
    ("jit", "off"),
    ("lc_messages", "C"),
    ("lc_monetary", "C"),
    ("lc_numeric", "C"),
    ("lc_time", "C"),
    ("log_statement", "none"),
    ("maintenance_work_mem", "64MB"),
    ("plan_cache_mode", "auto"),
    ("random_page_cost", "4"),
    ("session_replication_role", "origin"),
    ("synchronize_seqscans", "off"),
    ("synchronous_commit", "on"),
    ("transaction_timeout", "0"),
    ("transform_null_equals", "off"),
    ("xmloption", "content"),
];

/// The names of the encodings that the server converts, in lower case and without punctuation.
const ENCODINGS: &[&str] = &["utf8", "unicode", "sqlascii", "latin1", "iso88591", "win1252", "windows1252"];

fn initial(list: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    list.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
}

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    HONOURED.iter().chain(IGNORED).map(|(name, _)| *name)
}

/// The names and descriptions of those that have an effect.
pub(super) fn honoured() -> impl Iterator<Item = (&'static str, &'static str)> {
    names().zip(ABOUT)
}

/// The value that a setting without an effect keeps, unless it is this one.
pub(super) fn holds_instead(name: &str, value: &str) -> Option<&'static str> {
    initial(IGNORED, name).filter(|holds| !holds.eq_ignore_ascii_case(value))
}

pub(super) fn is_one(name: &str) -> bool {
    name.contains('.') || names().any(|known| known == name)
}

impl Values {
    pub(super) fn set_text(&mut self, name: &str, value: Option<&str>) -> Result<(), Error> {
        let value = value.or(initial(&HONOURED, name)).unwrap_or_default();
        if name == "client_min_messages" && Severity::of_setting(value).is_none() {
            return Err(invalid(name, value, "it must be debug, log, notice, warning or error"));
        }
        let value = checked(name, value)?;
        Arc::make_mut(self.texts.get_or_insert_default()).insert(name.into(), value);
        Ok(())
    }
}

/// The value as it is kept. RESET gives a setting without an effect the empty text.
fn checked(name: &str, value: &str) -> Result<String, Error> {
    let word = value.to_ascii_lowercase();
    let language = word.split('.').next().unwrap_or_default();
    let is_supported = match name {
        "bytea_output" if BytesStyle::named(&word).is_none() => {
            return Err(invalid(name, value, "it must be hex or escape"));
        }
        "intervalstyle" if IntervalStyle::named(&word).is_none() => {
            return Err(invalid(name, value, "it must be postgres, postgres_verbose, sql_standard or iso_8601"));
        }
        "bytea_output" | "intervalstyle" => return Ok(word),
        "check_function_bodies" => return Ok(if is_on(name, value)? { "on" } else { "off" }.into()),
        "client_encoding" if !ENCODINGS.contains(&&*word.replace(|c: char| !c.is_ascii_alphanumeric(), "")) => {
            return Err(invalid(name, value, "it must be UTF8, LATIN1, WIN1252 or SQL_ASCII"));
        }
        "default_text_search_config" => {
            let config =
                SearchConfig::named(value).map_err(|_| invalid(name, value, "it must be english or simple"))?;
            return Ok(format!("pg_catalog.{}", config.name()));
        }
        "array_nulls" => value.is_empty() || is_on(name, value)?,
        "transform_null_equals" => value.is_empty() || !is_on(name, value)?,
        "session_replication_role" => matches!(&*word, "" | "origin" | "local"),
        "default_with_oids" => matches!(&*word, "" | "false" | "off" | "no" | "0"),
        "lc_monetary" => matches!(language, "" | "c" | "posix"),
        "lc_numeric" | "lc_time" => matches!(language, "" | "c" | "posix" | "en_us"),
        "xmloption" => matches!(&*word, "" | "content"),
        _ => true,
    };
    if is_supported {
        return Ok(value.into());
    }
    let holds = initial(IGNORED, name).unwrap_or_default();
    Err(Error::unsupported(format!("{name} = {value:?}")).with_hint(format!("it is always {holds:?}")))
}

fn is_on(name: &str, value: &str) -> Result<bool, Error> {
    let truth = Value::from(value).cast(DataType::Boolean).map_err(|_| invalid(name, value, "it must be on or off"))?;
    Ok(truth == Value::Boolean(true))
}

impl Variables {
    /// The settings that can change the result of a query that [asks its session nothing](super::Inputs::take_was_asked).
    pub(crate) fn of_results(&self) -> impl serde::Serialize {
        let Values { dialect, zone, lookup, texts, .. } = &self.values;
        (dialect.name(), zone.name(), lookup, texts, self.temporary())
    }

    pub(crate) fn style(&self) -> Style {
        let own = |name: &str| Some(self.values.texts.as_ref()?.get(name)?.as_str());
        Style {
            intervals: own("intervalstyle").and_then(IntervalStyle::named).unwrap_or_default(),
            bytes: own("bytea_output").and_then(BytesStyle::named).unwrap_or_default(),
        }
    }

    /// A setting without an effect shows its initial value, because that is what holds.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        let own = || Some(self.values.texts.as_ref()?.get(name)?.as_str());
        initial(IGNORED, name).or_else(own).or_else(|| initial(&HONOURED, name))
    }

    /// The memory of the settings of which a session can have any number, roughly.
    pub(crate) fn memory(&self) -> usize {
        let texts = self.values.texts.iter().flat_map(|texts| texts.iter());
        texts.map(|(name, value)| 128 + 2 * name.len() + value.len()).sum()
    }

    pub(super) fn least_severity(&self) -> Severity {
        self.text("client_min_messages").and_then(Severity::of_setting).expect("SET has checked the value")
    }

    /// Tells the client something, unless it has asked for more severe notices only.
    #[doc(hidden)]
    pub fn tell(&self, severity: Severity, text: String) {
        if let Some(inputs) = self.inputs().filter(|_| severity >= self.least_severity()) {
            inputs.notice(Notice { severity, text });
        }
    }

    pub(crate) fn notice(&self, text: impl Into<String>) {
        self.tell(Severity::Notice, text.into());
    }

    pub(crate) fn tell_if_ignored(&self, Setting { name, value, .. }: &Setting) {
        if let (Some(name), Some(value)) = (name, value)
            && let Some(holds) = holds_instead(name, value)
        {
            self.notice(format!("the setting {name} has no effect, and stays {holds:?}"));
        }
    }
}
