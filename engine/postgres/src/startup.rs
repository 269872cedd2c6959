//! The start of a connection: requests for encryption, the protocol's version, and the client's settings.

use std::collections::BTreeMap;

use engine::sql::SqlState;

use crate::client::{Statement, quoted};
use crate::failure::Failure;
use crate::message::{Backend, CancelKey, Greeting};
use crate::report::Report;
use crate::session::Session;
use crate::wire::Wire;

/// What a client has opened the connection for.
pub enum Opening {
    /// A session with these settings.
    Session(BTreeMap<String, String>),
    /// To cancel what another connection does.
    Cancel(CancelKey),
    /// The client has left.
    Nothing,
}

pub async fn open(wire: &mut Wire) -> Result<Opening, Failure> {
    while let Some(greeting) = wire.receive_greeting().await? {
        match greeting {
            Greeting::Tls | Greeting::Gssapi => wire.refuse_encryption(),
            Greeting::Cancel(key) => return Ok(Opening::Cancel(key)),
            Greeting::Startup { minor, settings } => return negotiate(wire, minor, settings).map(Opening::Session),
        }
    }
    Ok(Opening::Nothing)
}

/// Offers version 3.0 to a client that asks for a later one, and returns its settings.
fn negotiate(
    wire: &mut Wire,
    minor: u16,
    settings: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, Failure> {
    let (extensions, settings): (BTreeMap<_, _>, _) =
        settings.into_iter().partition(|(name, _)| name.starts_with("_pq_."));
    if minor > 0 || !extensions.is_empty() {
        wire.put(&Backend::NegotiateVersion(extensions.into_keys().collect()))?;
    }
    Ok(settings)
}

/// Applies the client's settings, and tells it those of the server.
pub async fn introduce(
    wire: &mut Wire,
    session: &mut Session,
    settings: &BTreeMap<String, String>,
) -> Result<(), Failure> {
    // A parameter of its own overrides the options.
    let (with_options, single): (Vec<_>, Vec<_>) = settings.iter().partition(|(name, _)| *name == "options");
    for (name, value) in with_options.into_iter().chain(single) {
        match name.to_ascii_lowercase().as_str() {
            // There is one database.
            "user" | "database" => {}
            "replication" if matches!(value.as_str(), "false" | "off" | "no" | "0") => {}
            "replication" => {
                return Err(Failure::End(Report::error(
                    SqlState::FEATURE_NOT_SUPPORTED,
                    "replication is not supported",
                )));
            }
            "options" => {
                for (name, value) in options(value)? {
                    set_option(session, &name, &value).await?;
                }
            }
            name => set_option(session, name, value).await?,
        }
    }
    // Without passwords, everybody is who they say they are. This comes last, because it makes the settings so far the
    // initial ones, and checks that the user may have the role among them.
    set(session, "login", settings.get("user").map_or("", String::as_str)).await?;
    wire.put(&Backend::AuthenticationOk)?;
    wire.encoding = session.encoding;
    let others = [("client_encoding", wire.encoding.name().into()), ("in_hot_standby", "off".into())];
    for (name, value) in others.into_iter().chain(session.take_changes()) {
        wire.put(&Backend::ParameterStatus { name: name.into(), value })?;
    }
    wire.put(&Backend::KeyData(session.cancel_key()))
}

async fn set_option(session: &mut Session, name: &str, value: &str) -> Result<(), Failure> {
    if name == "login" {
        return Err(Failure::End(Report::error(
            SqlState::INVALID_PARAMETER_VALUE,
            "login cannot be an option: it is the user name",
        )));
    }
    set(session, name, value).await
}

async fn set(session: &mut Session, name: &str, value: &str) -> Result<(), Failure> {
    let sql = format!("SET {} TO {}", quoted(name, "\""), quoted(value, "'"));
    let set = async {
        session.run(&Statement::parse(&sql)?, &[], true).await?;
        session.finish().await
    };
    match set.await {
        Ok(()) => Ok(()),
        // A connection does not start with other settings than its client wants.
        Err(Failure::Report(report)) => Err(Failure::End(report.without_position())),
        Err(failure) => Err(failure),
    }
}

/// Reads settings such as `-c work_mem=1MB --optimizer=off`, as libpq passes them on from PGOPTIONS. A backslash makes
/// the next character a part of the word.
fn options(text: &str) -> Result<Vec<(String, String)>, Failure> {
    let mut words = vec![String::new()];
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => words.last_mut().expect("it is never empty").extend(characters.next()),
            character if character.is_whitespace() => words.push(String::new()),
            character => words.last_mut().expect("it is never empty").push(character),
        }
    }
    let mut options = Vec::new();
    let mut words = words.into_iter().filter(|word| !word.is_empty());
    while let Some(word) = words.next() {
        let setting = match word.strip_prefix("-c") {
            Some("") => words.next(),
            Some(setting) => Some(setting.into()),
            None => word.strip_prefix("--").map(Into::into),
        };
        match setting.as_deref().and_then(|setting| setting.split_once('=')) {
            Some((name, value)) => options.push((name.replace('-', "_").to_ascii_lowercase(), value.into())),
            None => {
                return Err(Failure::End(Report::error(
                    SqlState::SYNTAX_ERROR,
                    format!("the option {word:?} is not of the form -c name=value"),
                )));
            }
        }
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_like_those_of_libpq() {
        let read = |text| options(text).map_err(|_| ());
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(
            read(r"-c work_mem=1MB  -cOptimizer=off --application-name=a\ b\\"),
            Ok(vec![pair("work_mem", "1MB"), pair("optimizer", "off"), pair("application_name", r"a b\"),])
        );
        assert_eq!(read(""), Ok(Vec::new()));
        assert_eq!((read("-d"), read("-c"), read("-c a")), (Err(()), Err(()), Err(())));
    }
}
