//! Functions that signal to others: to the sessions that listen, and to the server.

use super::{Argument, Caller, Code, Output, Scalar, functions};
use crate::error::Failure;
use crate::settings::signals::Signal;
use crate::types::{DataType, Value};

/// A NULL counts as an empty text.
pub(super) static NOTIFY: &[Scalar] =
    &[Scalar::of("pg_notify", &[Argument::TEXT; 2], None, Output::Is(DataType::Text), Code::Caller(notify))
        .with_nulls()
        .volatile()
        .notifies()];

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "pg_listening_channels" Rows[caller]() -> Text, stable =
        caller.inputs()?.inbox.channels().into_iter().map(|name| Ok(name.into()));
    "pg_reload_conf"[caller]() -> Boolean, volatile = reload(caller)?;
};

fn notify(caller: Caller<'_>, args: &[&Value]) -> Result<Value, Failure> {
    let text = |position: usize| if let Value::Text(text) = args[position] { &**text } else { "" };
    let mut writer = caller.txn()?.writer();
    Signal::notify(text(0), text(1))?.add(writer.as_mut().map(|writer| &mut **writer as _))?;
    // PostgreSQL shows the type `void` as an empty text.
    Ok("".into())
}

fn reload(caller: Caller<'_>) -> Result<bool, Failure> {
    caller.catalog()?.require_superuser("pg_reload_conf")?;
    let variables = caller.variables()?;
    for notice in variables.server("pg_reload_conf")?.reload()? {
        variables.notice(notice);
    }
    Ok(true)
}
