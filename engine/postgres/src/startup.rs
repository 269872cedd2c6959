//! The start of a connection: requests for encryption, the protocol's version, the login, and the client's settings.

use std::collections::BTreeMap;

use engine::sql::SqlState;

use crate::client::quoted;
use crate::failure::Failure;
use crate::guard::{Encryption, Guard, Patience};
use crate::login;
use crate::message::{Backend, CancelKey, Greeting};
use crate::report::Report;
use crate::session::Session;
use crate::wire::Wire;

/// What a client has opened the connection for.
pub enum Opening {
    Session(SessionRequest),
    /// To cancel what another connection does.
    Cancel(CancelKey),
    /// The client has left.
    Nothing,
}

pub struct SessionRequest {
    pub settings: BTreeMap<String, String>,
    /// What identifies the encrypted channel, if the client can bind its login to that.
    channel_binding: Option<Vec<u8>>,
}

pub async fn open(wire: &mut Wire, guard: Option<&Guard>) -> Result<Opening, Failure> {
    wire.set_patience(Patience::Login);
    let offers_tls = guard.is_some_and(|guard| guard.encryption != Encryption::Refused);
    let (mut is_encrypted, mut channel_binding) = (false, None);
    while let Some(greeting) = wire.receive_greeting().await? {
        match greeting {
            Greeting::Tls if offers_tls && !is_encrypted => {
                channel_binding = wire.encrypt().await?;
                is_encrypted = true;
            }
            Greeting::Tls | Greeting::Gssapi => wire.refuse_encryption(),
            Greeting::Cancel(key) => return Ok(Opening::Cancel(key)),
            Greeting::Startup { minor, settings } => {
                guard.map_or(Ok(()), |guard| guard.check(is_encrypted)).map_err(Failure::End)?;
                let settings = negotiate(wire, minor, settings)?;
                return Ok(Opening::Session(SessionRequest { settings, channel_binding }));
            }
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

/// Lets the client log in, applies its settings, and tells it those of the server.
pub async fn introduce(
    wire: &mut Wire,
    session: &mut Session,
    SessionRequest { settings, channel_binding }: &SessionRequest,
    guard: Option<&Guard>,
) -> Result<(), Failure> {
    let user = settings.get("user").map_or("", String::as_str);
    let mut ticket = None;
    if let Some(guard) = guard {
        ticket = Some(login::authenticate(wire, session, guard, user, channel_binding.as_deref()).await?);
        wire.max_message_size = guard.max_message_size;
        if let Some(timeout) = guard.idle_in_transaction_timeout {
            set(session, "idle_in_transaction_session_timeout", &timeout.as_millis().to_string()).await?;
        }
    }
    wire.set_patience(Patience::Unlimited);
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
    // This comes last, because it makes the settings so far the initial ones, and checks that the user may have the role among
    // them.
    match ticket {
        Some(ticket) => ticket.log_in(session).await?,
        None => set(session, "login", user).await?,
    }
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
    // A connection does not start with other settings than its client wants.
    session.run_or_end(&sql, &[]).await.map(drop)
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
