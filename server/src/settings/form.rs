//! The forms of values: how a setting is read from text, and shown. Units are those of PostgreSQL.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use engine::storage::Engine;

/// How a flag takes its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    One,
    /// The flag alone means on.
    Switch,
    /// The flag can be repeated.
    List,
}

pub(super) trait Form {
    type Value;

    /// `None` if the text is not allowed.
    fn parse(&self, text: &str) -> Option<Self::Value>;
    /// A text that [`Form::parse`] reads as this value.
    fn show(&self, value: &Self::Value) -> String;
    /// Completes "it must be".
    fn allowed(&self) -> String;
    /// What stands for a value in `--help`.
    fn placeholder(&self) -> &'static str;

    /// Like [`Form::parse`]. Only a path need not be UTF-8.
    fn parse_os(&self, text: &OsStr) -> Option<Self::Value> {
        self.parse(text.to_str()?)
    }

    fn shape(&self) -> Shape {
        Shape::One
    }
}

/// Units with their factors, the largest first.
struct Units(&'static [(&'static str, u64)]);

const BYTES: Units = Units(&[("TB", 1 << 40), ("GB", 1 << 30), ("MB", 1 << 20), ("kB", 1 << 10), ("B", 1)]);
const MILLISECONDS: Units = Units(&[("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1)]);

impl Units {
    /// A number without a unit has the smallest one.
    fn parse(&self, text: &str) -> Option<u64> {
        let (digits, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
        // `KiB` and the like mean the same.
        let unit = unit.trim_start().replace("iB", "B");
        let known = self.0.iter().find(|(name, _)| name.eq_ignore_ascii_case(&unit));
        let factor = if unit.is_empty() { 1 } else { known?.1 };
        digits.parse::<u64>().ok()?.checked_mul(factor)
    }

    fn show(&self, amount: u64) -> String {
        match self.0.iter().find(|(_, factor)| amount > 0 && amount.is_multiple_of(*factor)) {
            Some((name, factor)) => format!("{}{name}", amount / factor),
            None => amount.to_string(),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Path;

impl Form for Path {
    type Value = PathBuf;

    fn parse(&self, text: &str) -> Option<PathBuf> {
        self.parse_os(text.as_ref())
    }

    fn parse_os(&self, text: &OsStr) -> Option<PathBuf> {
        (!text.is_empty()).then(|| text.into())
    }

    fn show(&self, path: &PathBuf) -> String {
        path.display().to_string()
    }

    fn allowed(&self) -> String {
        "a path".into()
    }

    fn placeholder(&self) -> &'static str {
        "PATH"
    }
}

/// An address to listen on.
pub(super) struct Address;

impl Form for Address {
    type Value = SocketAddr;

    fn parse(&self, text: &str) -> Option<SocketAddr> {
        text.parse().ok().or_else(|| {
            let (host, port) = text.rsplit_once(':')?;
            let port = port.parse().ok()?;
            Some(SocketAddr::new(resolve(host)?, port))
        })
    }

    fn show(&self, address: &SocketAddr) -> String {
        address.to_string()
    }

    fn allowed(&self) -> String {
        "an IP address, a known host name or *, with a port, such as 127.0.0.1:5433".into()
    }

    fn placeholder(&self) -> &'static str {
        "ADDRESS:PORT"
    }
}

/// One address of a host, of IPv4 if it has one. Settings are parsed again and again, so the first answer is kept: a name server
/// that fails later must neither hold up the node, nor make a setting invalid.
fn resolve(host: &str) -> Option<IpAddr> {
    static KNOWN: Mutex<BTreeMap<String, IpAddr>> = Mutex::new(BTreeMap::new());
    let known = || KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let earlier = known().get(host).copied();
    match host {
        "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
        "*" => Some(Ipv4Addr::UNSPECIFIED.into()),
        // The system would complete a mistyped address such as 10.1.2.
        _ if !host.contains(char::is_alphabetic) => None,
        _ => earlier.or_else(|| {
            let found = (host, 0).to_socket_addrs().ok()?.min_by_key(SocketAddr::is_ipv6)?;
            Some(*known().entry(host.into()).or_insert(found.ip()))
        }),
    }
}

/// An address to dial. Its name is resolved each time.
pub(super) struct HostAndPort;

impl Form for HostAndPort {
    type Value = String;

    fn parse(&self, text: &str) -> Option<String> {
        let (host, port) = text.rsplit_once(':')?;
        let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        let has_host = is_name || text.parse::<SocketAddr>().is_ok();
        (has_host && port.parse::<u16>().ok()? > 0).then(|| text.into())
    }

    fn show(&self, address: &String) -> String {
        address.clone()
    }

    fn allowed(&self) -> String {
        "a host with a port, such as db1:7001".into()
    }

    fn placeholder(&self) -> &'static str {
        "HOST:PORT"
    }
}

pub(super) struct Switch;

impl Form for Switch {
    type Value = bool;

    fn parse(&self, text: &str) -> Option<bool> {
        match text.to_ascii_lowercase().as_str() {
            "on" | "true" | "yes" | "1" => Some(true),
            "off" | "false" | "no" | "0" => Some(false),
            _ => None,
        }
    }

    fn show(&self, is_on: &bool) -> String {
        if *is_on { "on" } else { "off" }.into()
    }

    fn allowed(&self) -> String {
        "on or off".into()
    }

    fn placeholder(&self) -> &'static str {
        "on|off"
    }

    fn shape(&self) -> Shape {
        Shape::Switch
    }
}

/// A number from the first to the second.
pub(super) struct Count(pub usize, pub usize);

impl Form for Count {
    type Value = usize;

    fn parse(&self, text: &str) -> Option<usize> {
        text.parse().ok().filter(|count| (self.0..=self.1).contains(count))
    }

    fn show(&self, count: &usize) -> String {
        count.to_string()
    }

    fn allowed(&self) -> String {
        format!("a number from {} to {}", self.0, self.1)
    }

    fn placeholder(&self) -> &'static str {
        "NUMBER"
    }
}

/// A number of bytes from the first to the second.
pub(super) struct Size(pub u64, pub u64);

impl Form for Size {
    type Value = usize;

    fn parse(&self, text: &str) -> Option<usize> {
        BYTES.parse(text).filter(|bytes| (self.0..=self.1).contains(bytes))?.try_into().ok()
    }

    fn show(&self, bytes: &usize) -> String {
        BYTES.show(*bytes as u64)
    }

    fn allowed(&self) -> String {
        format!("a size from {} to {}, in B, kB, MB, GB or TB", BYTES.show(self.0), BYTES.show(self.1))
    }

    fn placeholder(&self) -> &'static str {
        "SIZE"
    }
}

pub(super) struct PageSize;

impl Form for PageSize {
    type Value = usize;

    fn parse(&self, text: &str) -> Option<usize> {
        Size(512, 32 << 10).parse(text).filter(|bytes| bytes.is_power_of_two())
    }

    fn show(&self, bytes: &usize) -> String {
        BYTES.show(*bytes as u64)
    }

    fn allowed(&self) -> String {
        "a power of two from 512B to 32kB".into()
    }

    fn placeholder(&self) -> &'static str {
        "SIZE"
    }
}

/// A duration of at least so many milliseconds.
pub(super) struct Time(pub u64);

/// So that a duration can be added to any instant.
const MAX_MILLISECONDS: u64 = 365 * 86_400_000;

impl Form for Time {
    type Value = Duration;

    fn parse(&self, text: &str) -> Option<Duration> {
        MILLISECONDS.parse(text).filter(|time| (self.0..=MAX_MILLISECONDS).contains(time)).map(Duration::from_millis)
    }

    fn show(&self, time: &Duration) -> String {
        MILLISECONDS.show(time.as_millis() as u64)
    }

    fn allowed(&self) -> String {
        let (least, most) = (MILLISECONDS.show(self.0), MILLISECONDS.show(MAX_MILLISECONDS));
        format!("a time from {least} to {most}, in ms, s, min, h or d")
    }

    fn placeholder(&self) -> &'static str {
        "TIME"
    }
}

/// A time limit. As in PostgreSQL, 0 means none.
pub(super) struct Timeout;

impl Form for Timeout {
    type Value = Option<Duration>;

    fn parse(&self, text: &str) -> Option<Self::Value> {
        Some(Optional(Time(0)).parse(text)?.filter(|time| !time.is_zero()))
    }

    fn show(&self, time: &Self::Value) -> String {
        Time(0).show(&time.unwrap_or_default())
    }

    fn allowed(&self) -> String {
        format!("{}; 0 is no limit", Time(0).allowed())
    }

    fn placeholder(&self) -> &'static str {
        "TIME"
    }
}

/// One of some words.
pub(super) struct Choice<T: 'static>(pub &'static [(&'static str, T)]);

impl<T: Copy + PartialEq> Form for Choice<T> {
    type Value = T;

    fn parse(&self, text: &str) -> Option<T> {
        self.0.iter().find(|(word, _)| word.eq_ignore_ascii_case(text)).map(|(_, value)| *value)
    }

    fn show(&self, value: &T) -> String {
        self.0.iter().find(|(_, other)| other == value).expect("each value has a word").0.into()
    }

    fn allowed(&self) -> String {
        let words: Vec<_> = self.0.iter().map(|(word, _)| *word).collect();
        let (last, others) = words.split_last().expect("there is a choice");
        format!("{} or {last}", others.join(", "))
    }

    fn placeholder(&self) -> &'static str {
        "WORD"
    }
}

/// The name of a storage engine. Only the start of the server shows whether a plugin has it.
pub(super) struct Engines;

impl Form for Engines {
    type Value = Engine;

    fn parse(&self, text: &str) -> Option<Engine> {
        Engine::named(&text.to_ascii_lowercase())
    }

    fn show(&self, engine: &Engine) -> String {
        engine.to_string()
    }

    fn allowed(&self) -> String {
        let names: Vec<_> = Engine::BUILT_IN.iter().map(Engine::to_string).collect();
        format!("{} or the engine of a plugin", names.join(", "))
    }

    fn placeholder(&self) -> &'static str {
        "WORD"
    }
}

/// A setting of a plugin's engine. Only the start of the server shows whether the engine has it.
pub(super) struct NameAndValue;

impl Form for NameAndValue {
    type Value = (String, String);

    fn parse(&self, text: &str) -> Option<Self::Value> {
        text.split_once('=').map(|(name, value)| (name.trim().into(), value.trim().into()))
    }

    fn show(&self, (name, value): &Self::Value) -> String {
        format!("{name}={value}")
    }

    fn allowed(&self) -> String {
        "NAME=VALUE".into()
    }

    fn placeholder(&self) -> &'static str {
        "NAME=VALUE"
    }
}

/// A value, or none: an empty text, `off`, or PostgreSQL's `-1`.
pub(super) struct Optional<F>(pub F);

impl<F: Form> Form for Optional<F> {
    type Value = Option<F::Value>;

    fn parse(&self, text: &str) -> Option<Self::Value> {
        if matches!(text, "" | "off" | "-1") { Some(None) } else { self.0.parse(text).map(Some) }
    }

    fn show(&self, value: &Self::Value) -> String {
        value.as_ref().map_or_else(|| "off".into(), |value| self.0.show(value))
    }

    fn allowed(&self) -> String {
        format!("{}; or off", self.0.allowed())
    }

    fn placeholder(&self) -> &'static str {
        self.0.placeholder()
    }
}

/// A value, or `off`. An empty text is refused: it can be an unset variable of a script, which must not turn a protection off.
pub(super) struct Deliberate<F>(pub F);

impl<F: Form + Copy> Form for Deliberate<F> {
    type Value = Option<F::Value>;

    fn parse(&self, text: &str) -> Option<Self::Value> {
        if text.trim().is_empty() { None } else { Optional(self.0).parse(text) }
    }

    fn show(&self, value: &Self::Value) -> String {
        Optional(self.0).show(value)
    }

    fn allowed(&self) -> String {
        Optional(self.0).allowed()
    }

    fn placeholder(&self) -> &'static str {
        self.0.placeholder()
    }
}

/// Values with commas between them.
pub(super) struct List<F>(pub F);

impl<F: Form> Form for List<F> {
    type Value = Vec<F::Value>;

    fn parse(&self, text: &str) -> Option<Self::Value> {
        text.split_terminator(',').map(|item| self.0.parse(item.trim())).collect()
    }

    fn show(&self, values: &Self::Value) -> String {
        values.iter().map(|value| self.0.show(value)).collect::<Vec<_>>().join(",")
    }

    fn allowed(&self) -> String {
        format!("{}, or several with commas between them", self.0.allowed())
    }

    fn placeholder(&self) -> &'static str {
        self.0.placeholder()
    }

    fn shape(&self) -> Shape {
        Shape::List
    }
}
