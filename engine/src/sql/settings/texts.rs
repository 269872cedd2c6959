//! Settings whose values are kept as texts: those of applications, which have a dot in their names, and those that drivers
//! and dumps set for PostgreSQL. Most of the latter have no effect, and a notice says so.

use std::sync::Arc;

use super::{Setting, Values, Variables, invalid};
use crate::sql::error::Error;
use crate::sql::notice::{Notice, Severity};

/// Names and initial values.
const HONOURED: [(&str, &str); 4] = [
    // Only the server converts texts.
    ("client_encoding", "UTF8"),
    ("check_function_bodies", "on"),
    ("client_min_messages", "notice"),
    ("default_text_search_config", "pg_catalog.english"),
];

const ABOUT: [&str; HONOURED.len()] = [
    "The encoding of texts.",
    "Whether CREATE FUNCTION checks the body.",
    "With warning or error, the client gets no notices.",
    "The language of text search, where a call names none.",
];

const IGNORED: &[(&str, &str)] = &[
    ("bytea_output", "hex"),
    ("deadlock_timeout", "0"),
    ("default_table_access_method", "heap"),
    ("default_tablespace", ""),
    ("default_toast_compression", "pglz"),
    ("default_transaction_deferrable", "off"),
    ("default_with_oids", "false"),
    ("enable_bitmapscan", "on"),
    ("enable_hashagg", "on"),
    ("enable_hashjoin", "on"),
    ("enable_indexonlyscan", "on"),
    ("enable_indexscan", "on"),
    ("enable_mergejoin", "on"),
    ("enable_nestloop", "on"),
    ("enable_seqscan", "on"),
    ("enable_sort", "on"),
    ("escape_string_warning", "off"),
    ("idle_in_transaction_session_timeout", "0"),
    ("idle_session_timeout", "0"),
    ("intervalstyle", "postgres"),
    ("jit", "off"),
    ("lc_messages", "C"),
    ("lc_monetary", "C"),
    ("lc_numeric", "C"),
    ("lc_time", "C"),
    ("log_statement", "none"),
    ("maintenance_work_mem", "64MB"),
    ("max_parallel_workers_per_gather", "0"),
    ("plan_cache_mode", "auto"),
    ("random_page_cost", "4"),
    ("row_security", "off"),
    ("synchronize_seqscans", "off"),
    ("synchronous_commit", "on"),
    ("transaction_timeout", "0"),
    ("xmloption", "content"),
];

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

pub(super) fn is_one(name: &str) -> bool {
    name.contains('.') || names().any(|known| known == name)
}

impl Values {
    pub(super) fn set_text(&mut self, name: &str, value: Option<&str>) -> Result<(), Error> {
        let value = value.or(initial(&HONOURED, name)).unwrap_or_default();
        if name == "client_min_messages" && Severity::of_setting(value).is_none() {
            return Err(invalid(name, value, "it must be debug, log, notice, warning or error"));
        }
        Arc::make_mut(self.texts.get_or_insert_default()).insert(name.into(), value.into());
        Ok(())
    }
}

impl Variables {
    /// A setting without an effect shows its initial value, because that is what holds.
    pub(in crate::sql) fn text(&self, name: &str) -> Option<&str> {
        let own = || Some(self.values.texts.as_ref()?.get(name)?.as_str());
        initial(IGNORED, name).or_else(own).or_else(|| initial(&HONOURED, name))
    }

    pub(super) fn least_severity(&self) -> Severity {
        self.text("client_min_messages").and_then(Severity::of_setting).expect("SET has checked the value")
    }

    /// Tells the client something, unless it has asked for more severe notices only.
    pub(in crate::sql) fn tell(&self, severity: Severity, text: String) {
        if let Some(inputs) = self.inputs().filter(|_| severity >= self.least_severity()) {
            inputs.notice(Notice { severity, text });
        }
    }

    pub(in crate::sql) fn notice(&self, text: impl Into<String>) {
        self.tell(Severity::Notice, text.into());
    }

    pub(in crate::sql) fn tell_if_ignored(&self, Setting { name, value, .. }: &Setting) {
        if let (Some(name), Some(value)) = (name, value)
            && let Some(holds) = initial(IGNORED, name).filter(|holds| !holds.eq_ignore_ascii_case(value))
        {
            self.notice(format!("the setting {name} has no effect, and stays {holds:?}"));
        }
    }
}
