//! `--on postgres`: the cluster of one installed PostgreSQL under a scenario file of SQL.
//!
//! It is what a user could write as the file of a cluster, with two differences. The file's setup is a part of the node's, so it runs
//! once for all seeds. And the only faults are those of the [story](sim_clients::Story): a race needs no crash.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, ensure};
use scenarios::file::export::row_holds;
use scenarios::file::{ClientFaults, IsolationLevel, ScenarioFile, parse_duration};
use sim_clients::{OwnServer, Promise, Story};
use sim_core::System;
use sim_core::command::{Choices, Flag};
use sim_core::file::table;
use sim_core::sweep::Options;
use sim_supervisor::cluster::{Names, ZeroTails};

use crate::cluster::{Client, Cluster, DURATIONS_US, Node, Ready};
use crate::faults::Kind;
use crate::site;
use crate::system::{Overrides, Programs};

pub(crate) const NAME: &str = "postgres";
pub(crate) const PORT: u16 = 5432;

const ROW_HOLD: &str = "ROW_HOLD";

const INSTALL: &str = "For example: apt install postgresql, or: conda install -c conda-forge postgresql";

/// Debian and Red Hat keep the server's programs out of `PATH`. The newest of these versions is taken.
const VERSIONS: std::ops::RangeInclusive<u32> = 12..=20;

/// Small buffers and files keep the start of a seed short. A trace has no log of statements, because its history has them.
const SETTINGS: &str = "listen_addresses = '0.0.0.0'
unix_socket_directories = ''
shared_buffers = 8MB
min_wal_size = 2MB
max_wal_size = 4MB
wal_init_zero = off
autovacuum = off
max_logical_replication_workers = 0
jit = off
track_commit_timestamp = on
log_error_verbosity = terse
log_min_error_statement = panic";

/// Whether a scenario file has commands, which run nowhere else.
pub(crate) fn is_needed(content: &[u8]) -> bool {
    table::top_keys(content).iter().any(|key| key == "worker" || key == "migrate")
}

pub(crate) fn overrides(name: &str, choices: &Choices) -> anyhow::Result<Overrides> {
    let file = sim_clients::read_scenario_for_server(name.as_ref())?;
    let mut server = OwnServer::default();
    server.isolation = choices.parse(Flag::Isolation, str::parse)?;
    server.clients = choices.count(Flag::Clients, scenarios::MAX_CLIENTS)?;
    server.ops = choices.count(Flag::Ops, 100_000_u32)?.map(|ops| ops as usize);
    server.duration_us = choices.parse(Flag::Duration, |text| parse_duration(text, DURATIONS_US))?;
    let is_sized = server.clients.is_some() || server.ops.is_some() || server.duration_us.is_some();
    ensure!(
        !is_sized || file.workers().is_empty(),
        "--clients, --ops and --duration are for scripts: {name} has workers"
    );
    let faults = choices.faults()?.map(|selection| ClientFaults::of(&selection, !file.workers().is_empty()));
    overrides_of(file, server, faults.transpose().context("--faults does not fit --on postgres")?)
}

/// The options of another sweep, for a scenario file on the installed PostgreSQL at this level.
pub fn on_postgres<S: System>(
    file: &Arc<ScenarioFile>,
    isolation: IsolationLevel,
    like: Options<S>,
) -> anyhow::Result<Options<impl System + use<S>>> {
    let mut server = OwnServer::default();
    server.isolation = Some(isolation);
    let overrides = overrides_of(Arc::clone(file), server, None)?;
    let Options { seeds, shard, jobs, time_limit, failures, corpus, recheck, progress, .. } = like;
    Ok(Options::<Programs> { seeds, shard, jobs, time_limit, overrides, failures, corpus, recheck, progress })
}

fn overrides_of(file: Arc<ScenarioFile>, server: OwnServer, chosen: Option<ClientFaults>) -> anyhow::Result<Overrides> {
    let ClientFaults { reset, kill, pause } = chosen.unwrap_or(file.client_faults());
    let kinds = [(reset, Kind::Reset), (kill, Kind::Kill), (pause, Kind::Pause)];
    let faults: BTreeSet<Kind> = kinds.into_iter().filter_map(|(is_on, kind)| is_on.then_some(kind)).collect();
    let mut options = format!(" --scenario {} --on {NAME}", shlex::try_quote(file.path())?);
    let flags = [
        ("isolation", server.isolation.map(|level| level.to_string().replace(' ', "-"))),
        ("clients", server.clients.map(|count| count.to_string())),
        ("ops", server.ops.map(|count| count.to_string())),
        ("duration", server.duration_us.map(|us| format!("{}s", us as f64 / 1e6))),
        ("faults", chosen.map(|_| Kind::list(&faults))),
    ];
    for (flag, value) in flags {
        value.iter().try_for_each(|value| write!(options, " --{flag} {value}"))?;
    }
    let (path, folder) = (file.path().to_owned(), site::folder_of(Path::new(file.path()))?);
    let client =
        sim_clients::Client::of_file(file, server).with_context(|| format!("{path} cannot run on PostgreSQL"))?;
    let places = |version| [format!("/usr/lib/postgresql/{version}/bin"), format!("/usr/pgsql-{version}/bin")];
    let node = Node {
        data: None,
        setup: None,
        start: format!("exec postgres -D $DATA -c sim.row_hold=${ROW_HOLD}"),
        ready: Ready::Port(PORT),
        exits: Vec::new(),
        maintenance: Vec::new(),
    };
    let cluster = Cluster {
        file: path,
        folder,
        programs: ["postgres", "initdb", "pg_ctl", "psql"].map(String::from).into(),
        path: VERSIONS.rev().flat_map(places).collect(),
        install: Some(INSTALL.into()),
        environment: BTreeMap::new(),
        nodes: vec![node],
        client: Client::BuiltIn(Box::new(client)),
        promise: Promise::Invariants,
        faults,
        reach: Vec::new(),
        upgrade: None,
        failover: None,
        leader: None,
        cues: Vec::new(),
        rare: Vec::new(),
        names: Names::Ordered,
        zero_tails: ZeroTails::On,
        duration_us: *DURATIONS_US.start(),
        patience_us: 120_000_000,
    };
    Overrides::of(cluster, options)
}

/// The variable that tells the server for how long a statement is held between its rows.
pub(crate) fn row_hold(story: &Story) -> (String, String) {
    (ROW_HOLD.into(), if story.holds_rows { "4ms" } else { "0" }.into())
}

/// The variables with which programs find the database at this address.
pub(crate) fn variables(host: Ipv4Addr, port: u16) -> BTreeMap<String, String> {
    let pairs = [
        ("DATABASE_URL", format!("postgres://postgres@{host}:{port}/postgres")),
        ("PGHOST", host.to_string()),
        ("PGPORT", port.to_string()),
        ("PGUSER", "postgres".into()),
        ("PGDATABASE", "postgres".into()),
        // A run gives all files one date, so Python distrusts its compiled modules. The migration leaves new ones here.
        ("PYTHONPYCACHEPREFIX", "/run/data/n1/pycache".into()),
    ];
    pairs.map(|(name, value)| (name.to_owned(), value)).into()
}

/// For the standard input of a shell. Each run copies the disk, so the templates of new databases are removed in the end.
pub(crate) fn setup_script(file: &ScenarioFile) -> String {
    let (commands, row_holds) = (file.setup_commands(), row_holds("current_setting('sim.row_hold')::interval", 0.001));
    format!(
        "initdb --no-sync --auth trust --username postgres --wal-segsize 1 --encoding UTF8 --locale C.UTF-8 $DATA >/dev/null
cat >>$DATA/postgresql.conf <<END\n{SETTINGS}\nEND
echo 'host all all all trust' >>$DATA/pg_hba.conf
pg_ctl start -D $DATA -l /tmp/log -o '-c fsync=off' </dev/null >/dev/null || {{ cat /tmp/log; exit 1; }}
scratch=$(mktemp -d)
{commands}
psql -Xq -v ON_ERROR_STOP=1 <<'END'
{row_holds}
END
templates=$(psql -XAtc 'SELECT oid FROM pg_database WHERE datistemplate' </dev/null)
pg_ctl stop -D $DATA </dev/null >/dev/null
for oid in $templates; do rm -r $DATA/base/$oid; done
"
    )
}
