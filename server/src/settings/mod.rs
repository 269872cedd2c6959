//! The settings of a server.
//!
//! Each setting is one entry of the list below. Its name is a field of [`Settings`], a key of the TOML file, a flag, a variable
//! of the environment and a name in SQL. Its comment is the text of `--help`, and its `form` reads and shows its values.
//!
//! `sources` decides which value counts, `shared` changes values while the server runs, and `store` applies those of the storage.

mod error;
mod file;
mod form;
mod sessions;
mod shared;
mod sources;
mod store;
#[cfg(test)]
mod tests;

use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use engine::disk::SyncMode;
use engine::storage::{Compaction, Compression, Engine, Replacement};

pub use self::error::Error;
pub use self::form::Shape;
use self::form::{
    Address, Choice, Count, Deliberate, Engines, Form, HostAndPort, List, Optional, PageSize, Path, Size, Switch, Time,
    Timeout,
};
pub use self::shared::SharedSettings;
pub use self::sources::{CONFIG_VARIABLE, Origin, Sources};
pub use self::store::{Mismatch, parse_engine, parse_page_size, require_engine};

/// When a new value of a setting takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// When the server starts. SQL cannot set it, because a wrong value would keep the server from starting.
    Fixed,
    /// When the server starts.
    Restart,
    /// At once. So its users ask [`SharedSettings::get`] each time.
    Reload,
}

/// What there is to know about a setting, apart from its value.
#[derive(Debug)]
pub struct Definition {
    pub name: &'static str,
    pub change: Change,
    about: &'static str,
    /// What stands for a value in `--help`.
    pub placeholder: fn() -> &'static str,
    /// Completes "it must be".
    pub allowed: fn() -> String,
    /// Takes a value as text. `None` if it is not allowed.
    pub set: fn(&mut Settings, &OsStr) -> Option<()>,
    pub show: fn(&Settings) -> String,
    pub shape: fn() -> Shape,
    /// Gives the first settings the value of the second ones.
    copy: fn(&mut Settings, &Settings),
}

impl Definition {
    pub fn about(&self) -> &'static str {
        self.about.trim_start()
    }
}

/// An entry is `name: type = default, form, change;`.
macro_rules! settings {
    ($($(#[doc = $about:literal])+ $name:ident: $type:ty = $default:expr, $form:expr, $change:ident;)*) => {
        /// The values of all settings. Sizes are in bytes.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Settings {
            $($(#[doc = $about])+ pub $name: $type,)*
        }

        impl Default for Settings {
            fn default() -> Self {
                Self { $($name: $default,)* }
            }
        }

        /// All settings, in the order of `--help`.
        pub const DEFINITIONS: &[Definition] = &[$(Definition {
            name: stringify!($name),
            change: Change::$change,
            about: concat!($($about),+),
            placeholder: || $form.placeholder(),
            allowed: || $form.allowed(),
            set: |settings, text| $form.parse_os(text).map(|value| settings.$name = value),
            show: |settings| $form.show(&settings.$name),
            shape: || $form.shape(),
            copy: |to, from| to.$name.clone_from(&from.$name),
        },)*];
    };
}

settings! {
    /// The directory of the database. It is created if it is missing.
    data: PathBuf = PathBuf::new(), Path, Fixed;
    /// Where to listen for clients. Port 0 is any free port.
    listen: SocketAddr = (Ipv4Addr::LOCALHOST, 5433).into(), Address, Fixed;

    /// Where to listen for other nodes. Without it, no node can join.
    peer_listen: Option<SocketAddr> = None, Optional(Address), Fixed;
    /// The address that other nodes dial, if it is not the one that this node listens on.
    peer_advertise: Option<String> = None, Optional(HostAndPort), Fixed;
    /// Peer addresses of the cluster that a new node joins. A member dials them only while it has no connection.
    join: Vec<String> = Vec::new(), List(HostAndPort), Fixed;
    /// The id of a lost member that a new node replaces. A member at the address of the new node is replaced without it.
    replace: Option<usize> = None, Optional(Count(1, 255)), Fixed;
    /// How many bytes can wait for a peer that reads slowly. Further messages are dropped, and sent again later.
    peer_queue_size: usize = 8 << 20, Size(64 << 10, 1 << 32), Restart;
    /// A larger commit goes through the log in parts of this size. The links between the nodes should carry one in 100 ms.
    commit_part_size: usize = engine::node::GatewayOptions::default().commit_part_bytes, Size(1 << 10, 8 << 20), Restart;

    /// The directory of a Unix socket for clients.
    unix_socket_directory: Option<PathBuf> = None, Optional(Path), Fixed;
    /// A directory with ca.crt, node.crt and node.key. It turns on TLS for clients, and mutual TLS for peers.
    certificates: Option<PathBuf> = None, Optional(Path), Fixed;
    /// A file with the password that the superuser gets at the start, unless it has one.
    initial_password_file: Option<PathBuf> = None, Optional(Path), Fixed;
    /// A file with the key that encrypts the directory. Only a new directory can become encrypted.
    key_file: Option<PathBuf> = None, Deliberate(Path), Fixed;
    /// Whether clients on TCP must use TLS.
    require_tls: bool = false, Switch, Reload;
    /// The most connections of clients that this node has at once.
    max_connections: usize = 1000, Count(1, 1 << 20), Reload;
    /// The largest message that a client may send.
    max_message_size: usize = 1 << 30, Size(1 << 10, 1 << 30), Reload;
    /// The time that a client has to log in.
    authentication_timeout: Duration = Duration::from_mins(1), Time(1), Reload;
    /// Ends a session whose open transaction has waited so long for its client.
    idle_in_transaction_session_timeout: Option<Duration> = None, Timeout, Reload;
    /// The memory for the sorts, joins and groups of a statement, until its session sets another limit.
    default_work_mem: usize = 256 << 20, Size(64 << 10, 1 << 30), Restart;
    /// The memory for all sessions together. Without it, they get a third of what the caches leave of the machine or container.
    max_client_memory: Option<usize> = None, Optional(Size(4 << 20, 1 << 50)), Reload;
    /// The memory for the writes and locks of a transaction. A larger one moves its writes to the disk, and locks whole tables.
    transaction_memory: usize = 24 << 20, Size(1 << 20, 24 << 20), Restart;

    /// Where to serve metrics, health and readiness over HTTP.
    metrics_listen: Option<SocketAddr> = None, Optional(Address), Fixed;
    /// The format of the log on standard error.
    log_format: LogFormat = LogFormat::Text, LOG_FORMATS, Restart;
    /// The least severe events that are logged.
    log_level: LogLevel = LogLevel::Warn, LOG_LEVELS, Reload;
    /// Logs the statements that take at least so long.
    log_min_duration_statement: Option<Duration> = None, Optional(Time(0)), Reload;
    /// The file of the audit log.
    audit_log: Option<PathBuf> = None, Deliberate(Path), Fixed;
    /// Which statements the audit log records.
    audit_statements: AuditStatements = AuditStatements::Ddl, AUDIT_STATEMENTS, Reload;

    /// The storage engine. Without it, a new directory gets btree, and an existing one keeps its own.
    engine: Option<Engine> = None, Optional(Engines), Fixed;
    /// Settings for the storage engine of a plugin.
    engine_settings: Vec<(String, String)> = Vec::new(), List(form::NameAndValue), Fixed;
    /// The size of the pages of a B+ tree. Without it, a new directory gets 4kB, and an existing one keeps its own.
    page_size: Option<usize> = None, Optional(PageSize), Fixed;
    /// The memory for the pages of a B+ tree, or the blocks of an LSM tree.
    pool_size: usize = 64 << 20, Size(128 << 10, 1 << 40), Restart;
    /// Which page leaves a full pool.
    pool_replacement: Replacement = Replacement::Clock, REPLACEMENTS, Restart;
    /// A B+ tree begins a checkpoint when its log has this size.
    checkpoint_size: usize = 256 << 20, Size(64 << 10, 1 << 40), Restart;
    /// A store that has changed begins a checkpoint after this time, however short its log is.
    checkpoint_interval: Option<Duration> = Some(Duration::from_mins(5)), Optional(Time(100)), Reload;
    /// An LSM tree writes its newest changes as a table when they have this size.
    memtable_size: usize = 16 << 20, Size(64 << 10, 1 << 30), Restart;
    /// How an LSM tree merges its tables. With tiered, writes cost less, and reads and space cost more.
    compaction: Compaction = Compaction::Leveled, COMPACTIONS, Restart;
    /// The percentage of garbage at which the engine bitcask or lsm rewrites all its data. Without it, 50 and two thirds.
    compaction_threshold: Option<usize> = None, Optional(Count(10, 95)), Restart;
    /// How new data is compressed, in a tree, the Raft log and snapshots. With auto, only an LSM tree compresses.
    compression: Option<Compression> = None, COMPRESSIONS, Restart;
    /// Whether a B+ tree keeps new wide rows in a table heap instead of its leaves.
    heap: bool = false, Switch, Restart;
    /// The store is made durable after this many entries of the Raft log. A restart applies at most so many again.
    flush_entries: usize = 1_000, Count(1, 1_000_000), Restart;
    /// How much of the Raft log stays for nodes that lag. The log is compacted at twice this size.
    raft_log_size: usize = 4 << 20, Size(64 << 10, 1 << 36), Restart;
    /// How files are made durable. With off, a power failure can destroy the database.
    sync: SyncMode = SyncMode::Full, SYNC_MODES, Fixed;
    /// How many of the latest log positions stay readable for AS OF SYSTEM TIME.
    retention: usize = 100_000, Count(10, 1_000_000_000), Restart;
    /// For how long the past stays readable, if the other limits allow it.
    retention_time: Option<Duration> = None, Optional(Time(1)), Restart;
    /// The past is given up when it takes more than so many times the bytes of the live data.
    retention_ratio: usize = 2, Count(0, 1_000_000), Restart;
    /// The past may take so many bytes, however little data is live.
    retention_size: usize = 64 << 20, Size(0, 1 << 50), Restart;
    /// For how long a transaction or query keeps its snapshot beyond the retention. After that it can fail with 72000.
    old_snapshot_threshold: Duration = Duration::from_hours(1), Time(0), Restart;
    /// The pause between two rounds in which a node renews the statistics of tables that have changed.
    analyze_interval: Option<Duration> = Some(Duration::from_secs(10)), Optional(Time(100)), Restart;
    /// Writes that would make the data larger fail with 53100. DELETE, DROP and VACUUM still work.
    max_data_size: Option<usize> = None, Optional(Size(64 << 10, 1 << 50)), Reload;
    /// The node treats its disk as full when the files in its directory have this size, with all logs and temporary files.
    max_directory_size: Option<usize> = None, Optional(Size(16 << 20, 1 << 50)), Restart;
    /// The memory for the results of queries, which serve again until their tables change.
    result_cache_size: Option<usize> = None, Optional(Size(64 << 10, 1 << 40)), Reload;
    /// The node builds the indexes that the advisor recommends, until the database has so many of them.
    max_automatic_indexes: usize = 0, Count(0, 1_000), Reload;
}

impl Settings {
    /// Fails if the values do not fit together.
    fn check(&self) -> Result<(), Error> {
        let ignores = |engine| self.engine == Some(engine) && self.first_ignored_by(engine).is_some();
        let rules = [
            (self.data.as_os_str().is_empty(), "no directory is given: use --data, ORRERY_DATA, or data in the file"),
            (self.replace.is_some() && self.join.is_empty(), "replace needs the setting join"),
            (self.require_tls && self.certificates.is_none(), "require_tls needs the setting certificates"),
            (
                self.sync == SyncMode::Off && self.peer_listen.is_some(),
                "sync cannot be off with peer_listen: a node that forgets its promises can damage its whole cluster",
            ),
            (
                ignores(Engine::BitCask),
                "the settings of pages, the pool, checkpoints, the heap, the memtable and compaction are not for the \
                 engine bitcask",
            ),
            (ignores(Engine::BTree), "compaction_threshold, memtable_size and compaction are not for the engine btree"),
            (ignores(Engine::Lsm), "page_size, pool_replacement, checkpoint_size and heap are not for the engine lsm"),
            (
                self.engine.is_some_and(|engine| matches!(engine, Engine::Plugin(_)) && ignores(engine)),
                "the settings of pages, the pool, checkpoints, the heap, the memtable and compaction are not for the \
                 engine of a plugin",
            ),
        ];
        rules.into_iter().find(|(is_broken, _)| *is_broken).map_or(Ok(()), |(_, rule)| Err(Error::Contradiction(rule)))
    }
}

/// How a line of the log looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogFormat {
    Text,
    Json,
}

/// How severe an event of the log is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

/// Which statements the audit log records. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AuditStatements {
    None,
    /// Those that change the schema, roles or privileges.
    Ddl,
    /// Those that change rows.
    Mod,
    All,
}

const LOG_FORMATS: Choice<LogFormat> = Choice(&[("text", LogFormat::Text), ("json", LogFormat::Json)]);
const LOG_LEVELS: Choice<LogLevel> = Choice(&[
    ("error", LogLevel::Error),
    ("warn", LogLevel::Warn),
    ("info", LogLevel::Info),
    ("debug", LogLevel::Debug),
    ("trace", LogLevel::Trace),
]);
const AUDIT_STATEMENTS: Choice<AuditStatements> = Choice(&[
    ("none", AuditStatements::None),
    ("ddl", AuditStatements::Ddl),
    ("mod", AuditStatements::Mod),
    ("all", AuditStatements::All),
]);
const COMPACTIONS: Choice<Compaction> = Choice(&[("leveled", Compaction::Leveled), ("tiered", Compaction::Tiered)]);
const COMPRESSIONS: Choice<Option<Compression>> =
    Choice(&[("auto", None), ("lz4", Some(Compression::Lz4)), ("none", Some(Compression::None))]);
const REPLACEMENTS: Choice<Replacement> = Choice(&[
    ("clock", Replacement::Clock),
    ("lru", Replacement::Lru),
    ("lru2", Replacement::Lru2),
    ("arc", Replacement::Arc),
]);
const SYNC_MODES: Choice<SyncMode> =
    Choice(&[("full", SyncMode::Full), ("data", SyncMode::Data), ("off", SyncMode::Off)]);
