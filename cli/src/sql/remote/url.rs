//! Reads the URL of a server as libpq does: `postgres://user:password@host:port,host:port/database?name=value&…`.
//!
//! Each part of the URL is a parameter. One in the query replaces it, and a variable of the environment stands in for a missing
//! one. No error quotes the URL, because it may have a password.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use engine_postgres::driver::url;
pub use engine_postgres::driver::url::after_scheme;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The parameters, each with its variable.
const PARAMETERS: [(&str, &str); 10] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("dbname", "PGDATABASE"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("application_name", "PGAPPNAME"),
    ("options", "PGOPTIONS"),
];

pub struct Url {
    /// The first one that can be reached is used.
    pub addresses: Vec<Address>,
    pub password: Option<String>,
    pub ssl_mode: SslMode,
    pub root_certificate: Option<PathBuf>,
    /// For each address; `None` waits for ever.
    pub timeout: Option<Duration>,
    /// The content of the startup message.
    pub settings: BTreeMap<String, String>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Address {
    Tcp { host: String, port: u16 },
    Socket(PathBuf),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SslMode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Url {
    /// Reads what follows the scheme.
    pub fn parse(text: &str, variable: impl Fn(&str) -> Option<String>) -> anyhow::Result<Self> {
        let mut parameters = url::parameters(text, &PARAMETERS.map(|(name, _)| name)).map_err(anyhow::Error::msg)?;
        for (name, variable_name) in PARAMETERS {
            if let Some(value) = variable(variable_name).filter(|value| !value.is_empty()) {
                parameters.entry(name).or_insert(value);
            }
        }
        let mut take = |name| parameters.remove(name);
        let ssl_mode = match take("sslmode").as_deref() {
            Some("disable") => SslMode::Disable,
            Some("prefer") | None => SslMode::Prefer,
            Some("require") => SslMode::Require,
            Some("verify-ca") => SslMode::VerifyCa,
            Some("verify-full") => SslMode::VerifyFull,
            Some(other) => bail!("sslmode is {other:?}: use disable, prefer, require, verify-ca or verify-full"),
        };
        let root_certificate = take("sslrootcert").map(PathBuf::from);
        ensure!(
            ssl_mode < SslMode::VerifyCa || root_certificate.is_some(),
            "this sslmode needs the certificate of an authority: add sslrootcert=FILE"
        );
        let seconds = take("connect_timeout").map(|seconds| seconds.parse()).transpose();
        let timeout = match seconds.context("connect_timeout is no number of seconds")? {
            Some(0) => None,
            seconds => Some(seconds.map_or(DEFAULT_TIMEOUT, Duration::from_secs)),
        };
        let user = take("user").or_else(|| variable("USER")).context("no user is named: write postgres://USER@…")?;
        let settings = [
            ("database", Some(take("dbname").unwrap_or_else(|| user.clone()))),
            ("user", Some(user)),
            ("application_name", Some(take("application_name").unwrap_or_else(|| "orrery sql".into()))),
            ("options", take("options")),
            ("client_encoding", Some("UTF8".into())),
        ];
        let settings = settings.into_iter().filter_map(|(name, value)| Some((name.into(), value?))).collect();
        let addresses = addresses(&take("host").unwrap_or_default(), &take("port").unwrap_or_default())?;
        Ok(Self { addresses, password: take("password"), ssl_mode, root_certificate, timeout, settings })
    }

    pub fn user(&self) -> &str {
        &self.settings["user"]
    }
}

fn addresses(hosts: &str, ports: &str) -> anyhow::Result<Vec<Address>> {
    let (hosts, ports): (Vec<_>, Vec<_>) = (hosts.split(',').collect(), ports.split(',').collect());
    ensure!(
        ports.len() == 1 || ports.len() == hosts.len(),
        "there are {} ports for {} hosts",
        ports.len(),
        hosts.len()
    );
    let address = |(host, port): (&str, &&str)| {
        let port = url::port(port).map_err(anyhow::Error::msg)?;
        Ok(match host {
            "" => Address::Tcp { host: "localhost".into(), port },
            _ if host.starts_with('/') => Address::Socket(PathBuf::from(host).join(format!(".s.PGSQL.{port}"))),
            _ => Address::Tcp { host: host.into(), port },
        })
    };
    hosts.into_iter().zip(ports.iter().cycle()).map(address).collect()
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp { host, port } => write!(f, "{host}, port {port}"),
            Self::Socket(path) => write!(f, "{}", path.display()),
        }
    }
}
