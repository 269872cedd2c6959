//! Where a server is, and who connects to it.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use percent_encoding::percent_decode_str;

const DEFAULT_PORT: u16 = 5432;

/// It has no `Debug`, so that its password reaches no log.
#[derive(Clone)]
#[non_exhaustive]
pub struct Address {
    pub host: String,
    pub port: u16,
    pub user: String,
    pub password: Option<String>,
    pub database: String,
}

impl Address {
    pub fn new(address: SocketAddr, user: &str, database: &str) -> Self {
        let (user, database) = (user.to_owned(), database.to_owned());
        Self { host: address.ip().to_string(), port: address.port(), user, password: None, database }
    }
}

/// An error never repeats the user or the password.
impl FromStr for Address {
    type Err = String;

    fn from_str(url: &str) -> Result<Self, String> {
        let form = |what: &str| format!("{what}: write postgres://USER[:PASSWORD]@HOST[:PORT][/DATABASE]");
        let decode = |text| match percent_decode_str(text).decode_utf8() {
            Ok(text) if !text.contains('\0') => Ok(text.into_owned()),
            _ => Err(form("the URL has an escape that is no text")),
        };
        let rest = url.strip_prefix("postgres://").or(url.strip_prefix("postgresql://"));
        let rest = rest.ok_or_else(|| form("this is no URL of PostgreSQL"))?;
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        for parameter in query.split_terminator('&') {
            match parameter.split_once('=').unwrap_or((parameter, "")) {
                ("sslmode", "disable" | "allow" | "prefer") => {}
                ("sslmode", _) => return Err("TLS is not supported: leave out sslmode, or use a tunnel".to_owned()),
                (name, _) => return Err(format!("the parameter {name} is not supported: leave it out")),
            }
        }
        let (server, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = match server.rsplit_once(':').filter(|_| !server.ends_with(']')) {
            Some((host, port)) => (host, port.parse().map_err(|_| form("the port is no number up to 65535"))?),
            None => (server, DEFAULT_PORT),
        };
        let (user, password) = login.split_once(':').map_or((login, None), |(user, password)| (user, Some(password)));
        if user.is_empty() || host.is_empty() || host.contains(',') {
            return Err(form("the URL needs a user and one host"));
        }
        Ok(Self {
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            user: decode(user)?,
            password: password.map(decode).transpose()?,
            database: decode(if database.is_empty() { user } else { database })?,
        })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read_or_refused_without_their_password() {
        let parts = |url: &str| url.parse().map(|it: Address| (it.to_string(), it.user, it.password, it.database));
        let full = ("[::1]:7".into(), "ann".into(), Some("p@ss/".into()), "shop".into());
        assert_eq!(parts("postgresql://ann:p%40ss%2F@[::1]:7/shop?sslmode=disable"), Ok(full));
        assert_eq!(parts("postgres://ann@db"), Ok(("db:5432".into(), "ann".into(), None, "ann".into())));
        for (url, words) in [
            ("mysql://ann:secret@db", "no URL"),
            ("postgres://db/shop", "needs a user"),
            ("postgres://ann:secret@db:99999", "port"),
            ("postgres://ann:secret@db?sslmode=require", "TLS"),
            ("postgres://ann@db?password=secret", "parameter password"),
            ("postgres://ann:secret%00@db", "escape"),
        ] {
            let error = parts(url).unwrap_err();
            assert!(error.contains(words) && !error.contains("secret"), "{error}");
        }
    }
}
