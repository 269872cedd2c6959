//! Where a server is, and who connects to it.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use engine_postgres::driver::url;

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

    fn from_str(text: &str) -> Result<Self, String> {
        let form = |what: &str| format!("{what}: write postgres://USER[:PASSWORD]@HOST[:PORT][/DATABASE]");
        let rest = url::after_scheme(text).ok_or_else(|| form("this is no URL of PostgreSQL"))?;
        // No parameter that is known here has an @, so a password needs no escapes.
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let escaped = format!("{}@{rest}", login.replace('/', "%2F").replace('?', "%3F"));
        let mut parameters = url::parameters(&escaped, &["sslmode"])?;
        let mut take = |name| parameters.remove(name);
        if !matches!(take("sslmode").as_deref(), None | Some("disable" | "allow" | "prefer")) {
            return Err("TLS is not supported: leave out sslmode, or use a tunnel".to_owned());
        }
        let host = take("host").filter(|host| !host.contains(','));
        let (user, host) = take("user").zip(host).ok_or_else(|| form("the URL needs a user and one host"))?;
        let port = url::port(&take("port").unwrap_or_default()).map_err(form)?;
        let database = take("dbname").unwrap_or_else(|| user.clone());
        Ok(Self { host, port, user, password: take("password"), database })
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
        assert_eq!(parts("postgres://ann:p@s/s?@db").unwrap().2.unwrap(), "p@s/s?");
        for (url, words) in [
            ("mysql://ann:secret@db", "no URL"),
            ("postgres://db/shop", "needs a user"),
            ("postgres://ann:secret@db:99999", "port"),
            ("postgres://ann:secret@db?sslmode=require", "TLS"),
            ("postgres://ann@db?password=secret", "parameter \"password\""),
            ("postgres://ann:secret%00@db", "zero byte"),
        ] {
            let error = parts(url).unwrap_err();
            assert!(error.contains(words) && !error.contains("secret"), "{error}");
        }
    }
}
