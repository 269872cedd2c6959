//! Reads the scenario file of a cluster. Each mistake is reported with its place.

use std::collections::BTreeSet;
use std::error::Error as _;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use scenarios::file::{Mistake, environment, quoted};
use sim_clients::{Judge, Options};
use sim_core::file::Flaw;
use sim_core::file::table::{self, Item, Table};

use sim_supervisor::cluster::{Names, ZeroTails};

use crate::cluster::{Client, Cluster, DURATIONS_US, Failover, MAX_CLIENTS, MAX_NODES, Node, Ready, Upgrade};
use crate::faults::{Kind, NAMES};
use crate::plan;

const REQUIRED: [&str; 4] = ["programs", "promise", "node", "client"];
const OPTIONAL: [&str; 14] = [
    "reach",
    "upgrade",
    "install",
    "path",
    "environment",
    "duration",
    "patience",
    "faults",
    "names",
    "zero_tails",
    "failover",
    "leader",
    "cues",
    "rare",
];

/// The keys of the two kinds of clients.
const OF_BUILT_IN: [&str; 12] = [
    "protocol",
    "workload",
    "port",
    "sessions",
    "rate",
    "timeout",
    "reads",
    "isolation",
    "user",
    "password",
    "database",
    "scenario",
];
const OF_OWN: [&str; 5] = ["command", "count", "before", "after", "model"];

/// Whether a scenario file describes a cluster of programs. One key is not enough: `node` may be a misspelt `nodes`.
pub(crate) fn is_cluster(content: &[u8]) -> bool {
    table::top_keys(content).iter().filter(|key| REQUIRED.contains(&key.as_str())).count() > 1
}

pub(crate) fn read(file: &str, folder: &Path, content: &[u8]) -> Result<Cluster, Mistake> {
    table::read(file, content, &[&REQUIRED[..], &OPTIONAL].concat(), |top| {
        let promise = top.one_of("file", &["promise"])?;
        let client = client(top.one_of("file", &["client"])?, promise, folder)?;
        let nodes = nodes(top.one_of("file", &["node"])?, &client)?;
        let failover = top.get("failover", |item| failover(item, nodes.len()))?;
        let upgrade = top.get("upgrade", |item| upgrade(item, &nodes))?;
        let is_taken = if upgrade.is_some() { plan::sets_in_upgrade } else { plan::sets };
        let described = [(Kind::Failover, failover.is_some()), (Kind::Upgrade, upgrade.is_some())];
        let faults = top.get("faults", |item| faults(item, described))?;
        let mut programs = texts(top.one_of("file", &["programs"])?)?;
        for program in upgrade.iter().flat_map(|upgrade| [&upgrade.new, &upgrade.old]) {
            programs.extend((!programs.contains(program)).then(|| program.clone()));
        }
        let cluster = Cluster {
            reach: top.get("reach", texts)?.unwrap_or_default(),
            upgrade,
            rare: top.get("rare", texts)?.unwrap_or_default(),
            file: file.to_owned(),
            folder: folder.to_owned(),
            programs,
            path: top.get("path", texts)?.unwrap_or_default(),
            install: top.get("install", text)?,
            environment: top.get("environment", |item| environment(item, is_taken))?.unwrap_or_default(),
            faults: faults.unwrap_or_else(|| default_faults(described)),
            leader: top.get("leader", part_of_line)?,
            cues: top.get("cues", |item| item.list().into_iter().map(part_of_line).collect())?.unwrap_or_default(),
            names: top.get("names", names)?.unwrap_or(Names::Ordered),
            zero_tails: top.get("zero_tails", zero_tails)?.unwrap_or(ZeroTails::On),
            duration_us: top.get("duration", |item| item.duration(DURATIONS_US))?.unwrap_or(5_000_000),
            patience_us: top.get("patience", |item| item.duration(DURATIONS_US))?.unwrap_or(60_000_000),
            promise: word(promise)?,
            nodes,
            client,
            failover,
        };
        top.get("rare", |list| list.list().into_iter().try_for_each(|item| check_rare(item, &cluster)))?;
        Ok(cluster)
    })
}

/// Only the calls of a user's own client are unknown before it runs.
fn check_rare(item: Item<'_>, cluster: &Cluster) -> Result<(), Flaw> {
    let Some(client) = cluster.built_in_client() else { return Ok(()) };
    let maintenance = cluster.nodes.iter().flat_map(|node| &node.maintenance);
    let mut known: Vec<&str> = cluster
        .leader
        .iter()
        .chain(&cluster.cues)
        .chain(&cluster.reach)
        .chain(maintenance)
        .map(String::as_str)
        .collect();
    known.extend(client.calls().iter().copied().chain(cluster.failover.as_ref().map(|_| Kind::Failover.name())));
    let name = item.text()?.trim();
    if known.contains(&name) {
        Ok(())
    } else {
        Err(item.unknown("call, cue, command or probe of `reach`", name, known))
    }
}

fn text(item: Item<'_>) -> Result<String, Flaw> {
    match item.text()?.trim() {
        "" => Err(item.needs("a text that is not empty")),
        text if text.contains('\0') => Err(item.needs("a text without the character 0")),
        text => Ok(text.to_owned()),
    }
}

fn texts(item: Item<'_>) -> Result<Vec<String>, Flaw> {
    item.list().into_iter().map(text).collect()
}

fn part_of_line(item: Item<'_>) -> Result<String, Flaw> {
    let text = text(item)?;
    if text.contains('\n') { Err(item.needs("a part of one line of the log")) } else { Ok(text) }
}

/// The table of a line like `[client]`.
fn section<'a>(item: Item<'a>, known: &[&str]) -> Result<Table<'a>, Flaw> {
    item.entries().and_then(|_| item.table(known))
}

/// Points at the key that is wrong, or at the client that lacks it.
fn refused(table: &Table<'_>, promise: Item<'_>, error: &sim_clients::Error) -> Flaw {
    let (key, reason) = match error {
        sim_clients::Error::Option { key, reason } => (*key, reason.clone()),
        _ => ("scenario", error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))),
    };
    let at = if key == "promise" { Some(&promise) } else { table.items.get(key) };
    let message = format!("`{key}` does not fit");
    at.map_or_else(|| Flaw::new(table.at, &message, &reason), |item| item.flaw(&message, &reason))
}

fn word<T: FromStr<Err = String>>(item: Item<'_>) -> Result<T, Flaw> {
    let word = item.text()?;
    word.parse().map_err(|suggestion| item.flaw(format!("`{}` cannot be {}", item.key, quoted(word)), suggestion))
}

fn names(item: Item<'_>) -> Result<Names, Flaw> {
    clap::ValueEnum::from_str(item.text()?, false).map_err(|_| item.needs("\"ordered\" or \"strict\""))
}

fn zero_tails(item: Item<'_>) -> Result<ZeroTails, Flaw> {
    let word = item.text().ok().and_then(|word| clap::ValueEnum::from_str(word, false).ok());
    word.ok_or_else(|| item.needs("\"on\" or \"off\""))
}

fn nodes(list: Item<'_>, client: &Client) -> Result<Vec<Node>, Flaw> {
    let mut nodes = Vec::new();
    for item in list.list() {
        let table = item.table(&["count", "data", "setup", "start", "ready", "exits", "maintenance"])?;
        let count = table.get("count", |item| item.number(1..=MAX_NODES))?.unwrap_or(1);
        let data = |item: Item<'_>| match count {
            1 => text(item),
            _ => Err(item.flaw("several nodes cannot have one directory", "leave `data` out, and use $DATA")),
        };
        let node = Node {
            data: table.get("data", data)?,
            maintenance: table.get("maintenance", texts)?.unwrap_or_default(),
            setup: table.get("setup", text)?,
            exits: table.get("exits", exit_codes)?.unwrap_or_default(),
            start: text(table.one_of("node", &["start"])?)?,
            ready: match client {
                Client::BuiltIn(client) => table.get("ready", ready)?.unwrap_or(Ready::Port(client.port())),
                Client::Own { .. } => ready(table.one_of("node", &["ready"])?)?,
            },
        };
        nodes.extend(std::iter::repeat_n(node, count as usize));
    }
    if !(1..=MAX_NODES as usize).contains(&nodes.len()) {
        return Err(list.flaw(format!("the cluster has {} nodes", nodes.len()), format!("give it 1 to {MAX_NODES}")));
    }
    Ok(nodes)
}

fn exit_codes(list: Item<'_>) -> Result<Vec<u8>, Flaw> {
    list.list().into_iter().map(|item| Ok(item.number(0..=u8::MAX.into())? as u8)).collect()
}

fn ready(item: Item<'_>) -> Result<Ready, Flaw> {
    let port = port(item).map(Ready::Port);
    port.or_else(|_| text(item).map(Ready::Command)).map_err(|_| item.needs("a port, or a command in quotes"))
}

fn client(item: Item<'_>, promise: Item<'_>, folder: &Path) -> Result<Client, Flaw> {
    let table = section(item, &[&OF_BUILT_IN[..], &OF_OWN].concat())?;
    if table.one_of("client", &["protocol", "command"])?.key == "protocol" {
        let client = sim_clients::Client::new(options(&section(item, &OF_BUILT_IN)?)?, word(promise)?, folder);
        return Ok(Client::BuiltIn(Box::new(client.map_err(|why| refused(&table, promise, &why))?)));
    }
    let table = section(item, &OF_OWN)?;
    let model = table.get("model", text)?;
    Judge::new(word(promise)?, model.as_deref()).map_err(|why| refused(&table, promise, &why))?;
    Ok(Client::Own {
        before: table.get("before", text)?,
        command: text(table.one_of("client", &["command"])?)?,
        count: table.get("count", |item| item.number(1..=MAX_CLIENTS))?.unwrap_or(1),
        after: table.get("after", text)?,
        model,
    })
}

/// The client checks the ranges.
fn options(table: &Table<'_>) -> Result<Options, Flaw> {
    let required = |key| table.one_of("client", &[key]);
    let exact = |key| table.get(key, |item| item.text().map(String::from));
    let number = |key| table.get(key, |item| item.number(0..=u32::MAX).map_err(|_| item.needs("a whole number")));
    let mut options = Options::new(word(required("protocol")?)?, word(required("workload")?)?);
    options.port = table.get("port", port)?;
    options.sessions = number("sessions")?;
    options.rate = number("rate")?;
    options.timeout = table.get("timeout", |item| item.duration(1..=*DURATIONS_US.end()))?.map(Duration::from_micros);
    options.reads = table.get("reads", word)?;
    options.isolation = table.get("isolation", word)?;
    options.user = exact("user")?;
    options.password = exact("password")?;
    options.database = exact("database")?;
    options.scenario = exact("scenario")?.map(Into::into);
    Ok(options)
}

fn port(item: Item<'_>) -> Result<u16, Flaw> {
    Ok(item.number(1..=u16::MAX.into())? as u16)
}

fn failover(item: Item<'_>, nodes: usize) -> Result<Failover, Flaw> {
    let table = section(item, &["lose", "on", "command"])?;
    let node = |key| Ok::<_, Flaw>(table.one_of("failover", &[key])?.number(1..=nodes as u32)? as usize - 1);
    let (lose, on) = (node("lose")?, node("on")?);
    if lose == on {
        return Err(table.items["on"].flaw("a lost node cannot run the command", "name the node that takes over"));
    }
    Ok(Failover { lose, on, command: text(table.one_of("failover", &["command"])?)? })
}

fn upgrade(item: Item<'_>, nodes: &[Node]) -> Result<Upgrade, Flaw> {
    let table = section(item, &["old", "new"])?;
    let program = |key| text(table.one_of("upgrade", &[key])?);
    if !nodes.iter().any(|node| node.start.contains("$PROGRAM") || node.start.contains("${PROGRAM}")) {
        return Err(item.flaw("no node would change its program", "write $PROGRAM for the program in `start`"));
    }
    let (old, new) = (program("old")?, program("new")?);
    if old == new {
        return Err(item.flaw("the old and the new program are the same", "give each its own name or path"));
    }
    Ok(Upgrade { old, new })
}

/// The kinds of faults that need a table of their name, and whether the file has it.
type Described = [(Kind, bool); 2];

fn default_faults(described: Described) -> BTreeSet<Kind> {
    let has_table = |kind: &Kind| described.iter().find(|(own, _)| own == kind).map(|(_, has)| *has);
    Kind::all().filter(|kind| has_table(kind).unwrap_or(!kind.is_destructive())).collect()
}

fn faults(list: Item<'_>, described: Described) -> Result<BTreeSet<Kind>, Flaw> {
    let selection = list.faults()?;
    let kinds = selection
        .among_promised(&NAMES, |kind| default_faults(described).contains(&kind))
        .map_err(|error| list.flaw("a cluster of programs cannot play these faults", error.to_string()))?;
    for (kind, has_table) in described {
        let name = kind.name();
        match (kinds.contains(&kind), has_table) {
            (true, false) => {
                return Err(list.flaw(format!("the fault `{name}` is not described"), format!("add a table [{name}]")));
            }
            (false, true) => {
                return Err(
                    list.flaw(format!("the [{name}] would never happen"), format!("add \"{name}\" to this list"))
                );
            }
            _ => {}
        }
    }
    Ok(BTreeSet::from_iter(kinds))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const FILE: &str = "programs = 'db'\npromise = 'linearizable'\n#top\n[[node]]\ncount = 5\nstart = 'db'\n\
                        [client]\nprotocol = 'etcd'\nworkload = 'register'\n";

    pub fn changed(old: &str, new: &str) -> Result<Cluster, Mistake> {
        read("db.toml", Path::new("/"), FILE.replace(old, new).as_bytes())
    }

    #[test]
    fn a_mistake_has_its_line_and_a_remedy() {
        for (old, new, line, part) in [
            ("#top", "duraton = '1s'", 3, "did you mean `duration`?"),
            ("#top", "faults = ['kil']", 3, "did you mean `kill`?"),
            ("#top", "faults = ['failover']", 3, "add a table [failover]"),
            ("#top", "faults = []\nfailover = { lose = 1, on = 2, command = 'x' }", 3, "never happen"),
            ("#top", "failover = { lose = 1, on = 6, command = 'x' }", 3, "from 1 to 5"),
            ("#top", "failover = { lose = 1, on = 1, command = 'x' }", 3, "takes over"),
            ("#top", "faults = ['upgrade']", 3, "add a table [upgrade]"),
            ("#top", "upgrade = { old = 'db1', new = 'db2' }", 3, "write $PROGRAM"),
            ("#top", "environment = { ANTITHESIS_SDK_LOCAL_OUTPUT = 'x' }", 3, "to read the assertions"),
            ("#top", "environment = { N2 = 'x' }", 3, "another name"),
            ("#top", "[[node]]\ncount = 5\nstart = 'x'", 3, "10 nodes"),
            ("count = 5", "duration = '1s'", 5, "move it to the top"),
            ("count = 5", "exits = [256]", 5, "from 0 to 255"),
            ("#top", r#"cues = ["a\nb"]"#, 3, "one line"),
            ("#top", "rare = ['cass']", 3, "did you mean `cas`?"),
            ("count = 5", "maintenance = ['']", 5, "not empty"),
            ("count = 5", "ready = 70000", 5, "a port, or a command"),
            ("count = 5", "count = 2\ndata = 'db'", 6, "use $DATA"),
            ("start = 'db'", "", 4, "add `start`"),
            ("'register'", "'register'\nsesions = 2", 10, "`sesions`"),
            ("'register'", "'register'\ncommand = 'x'", 10, "remove one of the two"),
            ("'register'", "'register'\nrate = 0", 10, "from 1 to"),
            ("'register'", "'bank'", 2, "cannot test linearizable"),
            ("'linearizable'", "'fast'", 2, "fast"),
        ] {
            let mistake = changed(old, new).unwrap_err();
            assert!(mistake.line == line && mistake.to_string().contains(part), "{mistake}");
        }
    }

    #[test]
    fn the_examples_are_short_and_say_how_to_install() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/examples");
        let all = commands::files::list(&folder).unwrap().into_iter().map(|path| commands::files::read(&path).unwrap());
        let examples: Vec<_> = all.filter(|content| is_cluster(content)).collect();
        assert!(examples.len() >= 4);
        for content in examples {
            let (cluster, text) = (read("example", &folder, &content).unwrap(), String::from_utf8(content).unwrap());
            assert!(cluster.install.is_some() && text.lines().count() < 40, "{text}");
        }
    }

    #[test]
    fn a_cluster_is_recognised_in_any_encoding_and_with_mistakes() {
        let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read("db.toml", Path::new("/"), &utf16).unwrap(), changed("#top", "").unwrap());
        assert!(is_cluster(&utf16) && is_cluster(FILE.replace("#top", "broken").as_bytes()));
        assert!(!is_cluster(scenarios::file::EXAMPLE.as_bytes()) && !is_cluster(b"node = 3"));
    }
}
