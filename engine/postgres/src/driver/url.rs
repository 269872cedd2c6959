//! Splits `postgres://user:password@host:port,host:port/dbname?name=value&…` into parameters. No error quotes the password.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

/// PostgreSQL's, so that a URL means the same to all programs.
const DEFAULT_PORT: u16 = 5432;

/// What follows the scheme, if the text is a URL.
pub fn after_scheme(text: &str) -> Option<&str> {
    text.strip_prefix("postgres://").or_else(|| text.strip_prefix("postgresql://"))
}

/// Reads what follows the scheme. Its query may have the `known` names. Several hosts or ports are separated by commas.
pub fn parameters<'a>(text: &'a str, known: &[&str]) -> Result<BTreeMap<&'a str, String>, String> {
    let (text, query) = text.split_once('?').unwrap_or((text, ""));
    let (authority, database) = text.split_once('/').unwrap_or((text, ""));
    // The rest of a password would be taken for a host, and shown in errors.
    let is_cut = !authority.contains('@')
        && (database.contains('@') || query.split('=').next().is_some_and(|name| name.contains('@')));
    if is_cut {
        return Err("a user or password must have %2F for / and %3F for ?".into());
    }
    let (login, servers) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = servers.split(',').map(host_and_port).collect::<Result<_, _>>()?;
    let (hosts, ports) = (hosts.join(","), ports.join(","));
    let mut parts =
        vec![("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').ok_or("a parameter after ? is not of the form name=value")?;
        if !known.contains(&name) {
            return Err(format!("the parameter {name:?} is not supported: use {}", known.join(", ")));
        }
        parts.push((name, value));
    }
    let decode = |(name, value)| {
        let value = percent_decode_str(value).decode_utf8().ok().filter(|value| !value.contains('\0'));
        Ok((name, value.ok_or_else(|| format!("{name} is not UTF-8, or has a zero byte"))?.into_owned()))
    };
    parts.into_iter().filter(|(_, value)| !value.is_empty()).map(decode).collect()
}

fn host_and_port(server: &str) -> Result<(&str, &str), &'static str> {
    let Some(bracketed) = server.strip_prefix('[') else { return Ok(server.rsplit_once(':').unwrap_or((server, ""))) };
    let parts = bracketed.split_once("]:").or_else(|| Some((bracketed.strip_suffix(']')?, "")));
    parts.ok_or("an IPv6 address is not of the form [ADDRESS]:PORT")
}

/// An empty text means the usual port.
pub fn port(text: &str) -> Result<u16, &'static str> {
    if text.is_empty() { Ok(DEFAULT_PORT) } else { text.parse().map_err(|_| "a port is no number up to 65535") }
}
