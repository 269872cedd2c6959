//! The faults that a user writes: when, what, and to which node.
//!
//! ```toml
//! on = "commit 3"
//! crash = "leader"
//! for = "1s"
//! ```

use std::collections::BTreeSet;

use sim_core::directed::Strike;

use crate::faults::{Aim, Fault, FaultKind, HOUR_US, Partition, Side, Target, When};
use crate::scenario::Scenario;
use crate::validate::{MAX_CLIENTS, MAX_NODES};
use sim_core::file::table::{self, Item, Table};
use sim_core::file::{Flaw, Mistake, quoted};

/// What a fault can do to a node.
struct Action {
    key: &'static str,
    about: &'static str,
    /// The most that `for` can say, which is also its default. `None` if the fault happens in one moment.
    longest_us: Option<u64>,
    /// Gets the node and the duration.
    make: fn(u8, u64) -> FaultKind,
}

const ON_NODE: [Action; 14] = [
    Action {
        key: "crash",
        about: "the process is killed",
        longest_us: Some(HOUR_US),
        make: |node, down_us| FaultKind::CrashLoop { node, times: 1, up_us: 1, down_us, power_loss: false },
    },
    Action {
        key: "power_off",
        about: "the machine loses power, and with it what was not synced",
        longest_us: Some(HOUR_US),
        make: |node, down_us| FaultKind::CrashLoop { node, times: 1, up_us: 1, down_us, power_loss: true },
    },
    Action {
        key: "restart",
        about: "a node that is down starts",
        longest_us: None,
        make: |node, _| FaultKind::Restart { node },
    },
    Action {
        key: "shut_down",
        about: "the node shuts down cleanly, and starts again",
        longest_us: None,
        make: |node, _| FaultKind::ShutDown { node },
    },
    Action {
        key: "pause",
        about: "the node freezes",
        longest_us: Some(HOUR_US),
        make: |node, for_us| FaultKind::Pause { node, for_us },
    },
    Action {
        key: "isolate",
        about: "the node is cut off from the other nodes, but not from clients",
        longest_us: Some(HOUR_US),
        make: |node, for_us| FaultKind::Partition { shape: Partition::Isolate { node, clients: false }, for_us },
    },
    Action {
        key: "unplug",
        about: "the node is cut off from all nodes and clients",
        longest_us: Some(HOUR_US),
        make: |node, for_us| FaultKind::Partition { shape: Partition::Isolate { node, clients: true }, for_us },
    },
    Action {
        key: "hand_over",
        about: "the leader hands over to this node, or to another one if this node leads",
        longest_us: None,
        make: |node, _| FaultKind::HandOver { node },
    },
    Action {
        key: "stall_disk",
        about: "all operations of the disk hang, for at most 20 s",
        // The end of all faults does not end an operation that hangs already, and the cluster must recover within 30 s.
        longest_us: Some(20_000_000),
        make: |node, for_us| FaultKind::DiskStall { node, for_us },
    },
    Action {
        key: "fill_disk",
        about: "the disk has no space",
        longest_us: Some(HOUR_US),
        make: |node, for_us| FaultKind::DiskFull { node, free: 0, for_us },
    },
    Action {
        key: "fail_disk",
        about: "all writes and syncs of the disk fail",
        longest_us: Some(HOUR_US),
        make: |node, for_us| FaultKind::DiskErrors {
            node,
            for_us,
            read_ppm: 0,
            write_ppm: 1_000_000,
            sync_ppm: 1_000_000,
        },
    },
    Action {
        key: "damage_log",
        about: "bits flip in the middle of the log, which the node finds at its next start",
        longest_us: None,
        make: |node, _| FaultKind::Rot { node, file: Target::Log, permille: 500 },
    },
    Action {
        key: "damage_store",
        about: "bits flip in the middle of the store",
        longest_us: None,
        make: |node, _| FaultKind::Rot { node, file: Target::Store, permille: 500 },
    },
    Action {
        key: "wipe",
        about: "the node stops, and starts with an empty disk",
        longest_us: Some(HOUR_US),
        make: |node, down_us| FaultKind::Wipe { node, down_us },
    },
];

/// The actions that take something else than a node, with an example.
const OTHERS: [(&str, &str, &str); 3] = [
    ("partition", "[[1, 2], [3]]", "two groups of nodes cannot reach each other"),
    ("disconnect", "\"client 1\"", "the link between the client and its gateway is cut"),
    ("heal", "true", "all partitions end"),
];

/// What a `[[fault]]` can do: each key with the form of its value, and what happens.
pub fn actions() -> impl Iterator<Item = (String, &'static str)> {
    let on_node = ON_NODE.iter().map(|action| (format!("{} = NODE", action.key), action.about));
    on_node.chain(OTHERS.iter().map(|(key, example, about)| (format!("{key} = {example}"), *about)))
}

fn action_keys() -> Vec<&'static str> {
    ON_NODE.iter().map(|action| action.key).chain(OTHERS.iter().map(|(key, ..)| *key)).collect()
}

pub(super) fn keys() -> Vec<&'static str> {
    [vec!["at", "on", "after", "for"], action_keys()].concat()
}

/// What the file says of its cluster, so that a fault cannot name more.
pub(super) struct Bounds {
    pub nodes: Option<u8>,
    pub clients: Option<u32>,
    pub duration_us: Option<u64>,
}

/// Reads a fault for a scenario from one line with the keys of a `[[fault]]`, like `at = "2s", crash = "leader"`. `origin` names
/// the line in a mistake.
pub fn parse_fault(origin: &str, line: &str, scenario: &Scenario) -> Result<Fault, Mistake> {
    let clients = scenario.clients.iter().map(|client| client.id).max();
    let bounds = Bounds { nodes: Some(scenario.nodes), clients, duration_us: None };
    table::read_line(origin, line, |item| read(&item.table(&keys())?, &bounds))
}

/// Whether a line for [`parse_fault`] is one that the core must read.
pub fn is_directed_line(line: &str) -> bool {
    table::read_line("", line, |item| Ok(is_directed(item))).unwrap_or(false)
}

/// What a fault of a directed test does to the cluster.
pub fn injected(Strike { action, node, for_us, .. }: Strike) -> FaultKind {
    let action = ON_NODE.iter().find(|own| own.key == action.key()).expect("the cluster has each action");
    (action.make)(node, for_us.min(action.longest_us.unwrap_or(0)))
}

/// Whether a `[[fault]]` waits for a probe, or hits the node that has passed one. The core reads such a fault.
pub(super) fn is_directed(item: Item<'_>) -> bool {
    let is_of_probe = |it: &Item<'_>| it.key == "on" && it.entries().is_ok() || it.text() == Ok("that node");
    item.entries().is_ok_and(|entries| entries.iter().any(is_of_probe))
}

pub(super) fn read(table: &Table<'_>, bounds: &Bounds) -> Result<Fault, Flaw> {
    let moment = table.one_of("fault", &["at", "on"])?;
    let when = match moment.key {
        "at" => When::Time { us: moment.duration(0..=bounds.duration_us.unwrap_or(HOUR_US))? },
        _ => event(moment, bounds)?,
    };
    let item = table.one_of("fault", &action_keys())?;
    let action = ON_NODE.iter().find(|action| action.key == item.key);
    let longest_us = action.map_or((item.key != "heal").then_some(HOUR_US), |action| action.longest_us);
    let for_us = table.get("for", |lasting| match longest_us {
        Some(longest_us) => lasting.duration(1..=longest_us),
        None => Err(lasting.flaw(format!("`{}` happens in one moment", item.key), "remove `for`")),
    })?;
    let for_us = for_us.or(longest_us).unwrap_or(0);
    let kind = match (action, item.key) {
        (Some(action), _) => match victim(item, bounds)? {
            Victim::Node(node) => (action.make)(node, for_us),
            Victim::Aimed(aim) => FaultKind::Aimed { aim, fault: Box::new((action.make)(Aim::STAND_IN, for_us)) },
        },
        (None, "partition") => FaultKind::Partition { shape: halves(item, bounds)?, for_us },
        (None, "disconnect") => {
            let client = client(item, bounds)?;
            let shape = Partition::ClientSide { clients: [client].into(), nodes: [Aim::STAND_IN].into() };
            FaultKind::Aimed { aim: Aim::Gateway { client }, fault: Box::new(FaultKind::Partition { shape, for_us }) }
        }
        (None, _) if item.value.get_ref().as_bool() == Some(true) => FaultKind::Heal,
        (None, _) => return Err(item.flaw("`heal` can only be true", "write heal = true")),
    };
    let kind = match table.get("after", |item| item.duration(0..=HOUR_US))? {
        Some(after_us) => FaultKind::Delayed { after_us, fault: Box::new(kind) },
        None => kind,
    };
    Ok(Fault { when, kind })
}

fn event(item: Item<'_>, bounds: &Bounds) -> Result<When, Flaw> {
    let text = item.text()?.to_lowercase();
    let wrong = || {
        let forms =
            "write \"commit 3\", \"election 2\", \"n1 leads\", \"n1 votes 2\", \"n1 syncs 40\" or { probe = \"...\" }";
        item.flaw(format!("there is no event {}", quoted(&text)), forms)
    };
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let count = match words.pop_if(|word| word.bytes().all(|byte| byte.is_ascii_digit())) {
        Some(count) => count.parse().ok().filter(|&count| count > 0).ok_or_else(wrong)?,
        None => 1,
    };
    let node = |name: &str| check_node(item, name.trim_start_matches('n').parse().map_err(|_| wrong())?, bounds);
    match words[..] {
        ["commit"] => Ok(When::Committed { count }),
        ["election"] => Ok(When::Elected { count }),
        [name, "leads"] => Ok(When::Leads { node: node(name)?, count }),
        [name, "votes"] => Ok(When::Votes { node: node(name)?, count }),
        [name, "syncs"] => Ok(When::Synced { node: node(name)?, count }),
        _ => Err(wrong()),
    }
}

/// A node by its number, or by its part in the cluster.
enum Victim {
    Node(u8),
    Aimed(Aim),
}

fn victim(item: Item<'_>, bounds: &Bounds) -> Result<Victim, Flaw> {
    let Ok(text) = item.text().map(str::to_lowercase) else {
        return check_node(item, item.number(1..=MAX_NODES.into())?, bounds).map(Victim::Node);
    };
    let (words, number) = text.split_at(text.find(|c: char| c.is_ascii_digit()).unwrap_or(text.len()));
    match (words.trim(), number.parse()) {
        ("leader", _) if number.is_empty() => Ok(Victim::Aimed(Aim::Leader)),
        ("follower", _) if number.is_empty() => match bounds.nodes {
            Some(1) => Err(item.flaw("a single node has no follower", "raise `nodes`")),
            _ => Ok(Victim::Aimed(Aim::Follower)),
        },
        ("" | "n" | "node", Ok(node)) => check_node(item, node, bounds).map(Victim::Node),
        ("gateway" | "gateway of client", Ok(id)) => {
            Ok(Victim::Aimed(Aim::Gateway { client: check_client(item, id, bounds)? }))
        }
        _ => Err(item.unknown("node", &text, ["leader", "follower", "gateway of client 1", "n1"])),
    }
}

fn client(item: Item<'_>, bounds: &Bounds) -> Result<u32, Flaw> {
    let id = match item.text() {
        Ok(text) => text.trim_start_matches("client").trim_start_matches(['c', ' ']).parse().ok(),
        Err(_) => item.number(1..=MAX_CLIENTS).ok(),
    };
    check_client(item, id.ok_or_else(|| item.flaw("this is no client", "write it like \"client 1\""))?, bounds)
}

fn halves(item: Item<'_>, bounds: &Bounds) -> Result<Partition, Flaw> {
    let wrong = || item.flaw("a partition needs two groups without a common node", "write it like [[1, 2], [3]]");
    let side = |group: Item<'_>| -> Result<Side, Flaw> {
        let node = |item: Item<'_>| match victim(item, bounds)? {
            Victim::Node(node) => Ok(node),
            Victim::Aimed(_) => Err(item.flaw("a group has only numbers of nodes", "use `isolate` for this node")),
        };
        Ok(Side { nodes: group.list().into_iter().map(node).collect::<Result<_, _>>()?, clients: BTreeSet::new() })
    };
    let [left, right] = item.list()[..] else { return Err(wrong()) };
    let (left, right) = (side(left)?, side(right)?);
    let is_whole = !left.nodes.is_empty() && !right.nodes.is_empty() && left.nodes.is_disjoint(&right.nodes);
    if is_whole { Ok(Partition::Halves { left, right }) } else { Err(wrong()) }
}

fn check_node(item: Item<'_>, node: u32, bounds: &Bounds) -> Result<u8, Flaw> {
    match bounds.nodes.unwrap_or(MAX_NODES) {
        most if (1..=most.into()).contains(&node) => Ok(node as u8),
        most => Err(item.flaw(format!("there is no node {node}"), format!("choose one from 1 to {most}"))),
    }
}

fn check_client(item: Item<'_>, client: u32, bounds: &Bounds) -> Result<u32, Flaw> {
    match bounds.clients.unwrap_or(MAX_CLIENTS) {
        most if (1..=most).contains(&client) => Ok(client),
        most => Err(item.flaw(format!("there is no client {client}"), format!("choose one from 1 to {most}"))),
    }
}
