//! Turns a scenario into a plan of the supervisor: gives each host its address, and each command its variables.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use sim_clients::Phase;
use sim_supervisor::cluster::{self as supervised, Lifetime, Plan, Readiness};
use sim_supervisor::view::{PATH, WORKING_DIRECTORY};

use crate::cli::CLIENT_COMMAND;
use crate::cluster::{Client, Cluster, Node, Ready, Upgrade, name, shell};
use crate::scenario::Scenario;
use crate::site::Paths;
use crate::{invariants, postgres, workers};

/// The names of the clients that run before and after the faults.
pub(crate) const FIRST_CLIENT: &str = "the first client";
pub(crate) const FINAL_CLIENT: &str = "the final client";

/// All clients share a host, so they can hand over files in its `/tmp`.
const CLIENT_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 2, 1);

/// Whether a plan sets this variable for some command.
pub(crate) fn sets(variable: &str) -> bool {
    matches!(variable.as_bytes(), [b'N', b'1'..=b'9'])
        || ["PATH", "ADDRESSES", "NODE", "ADDRESS", "DATA", "CLIENT", "SEED", "DURATION_MS"].contains(&variable)
}

pub(crate) fn sets_in_upgrade(variable: &str) -> bool {
    variable == "PROGRAM" || sets(variable)
}

/// The plan of the setups. Only it has their input, which can be large.
pub(crate) fn of_setups(cluster: &Cluster, paths: &Paths) -> Plan {
    let mut plan = of_nodes(cluster, paths);
    if let Some(file) = cluster.file_on_postgres() {
        let node = &mut plan.nodes[0];
        node.setup_input = postgres::setup_script(file);
        node.setup_title = Some(format!("set up PostgreSQL for {}", file.path()));
        node.environment.extend(file.environment().clone());
        node.environment.extend(postgres::variables(Ipv4Addr::LOCALHOST, postgres::PORT));
    }
    plan
}

/// The part of a plan that is the same for all seeds.
fn of_nodes(cluster: &Cluster, paths: &Paths) -> Plan {
    let nodes = cluster.nodes.iter().enumerate().map(|(place, it)| node(place, it, paths));
    let mut plan = Plan::new(paths.folder.clone(), nodes.collect());
    if cluster.file_on_postgres().is_some() {
        plan.nodes[0].setup = Some(["/bin/sh", "-eus"].map(String::from).into());
    }
    for (node, Upgrade { old, new }) in plan.nodes.iter_mut().zip(cluster.upgrade.iter().cycle()) {
        node.environment.insert("PROGRAM".into(), old.clone());
        node.upgraded_environment.insert("PROGRAM".into(), new.clone());
    }
    let addresses: Vec<String> = plan.nodes.iter().map(|node| node.address.to_string()).collect();
    plan.environment.extend(cluster.environment.clone());
    plan.environment.extend(variables([("PATH", PATH.into()), ("ADDRESSES", addresses.join(" "))]));
    plan.environment.extend((1..).zip(addresses).map(|(number, address)| (format!("N{number}"), address)));
    plan.shown.clone_from(&paths.shown);
    plan.search.clone_from(&paths.search);
    plan.programs = cluster.programs.iter().filter(|name| !name.contains('/')).cloned().collect();
    plan.names = cluster.names;
    plan.zero_tails = cluster.zero_tails;
    plan.start_limit = Duration::from_micros(cluster.patience_us);
    plan.recovery_limit = plan.start_limit;
    plan
}

pub(crate) fn of(scenario: &Scenario, paths: &Paths) -> Plan {
    let mut plan = of_nodes(&scenario.cluster, paths);
    plan.seed = scenario.seed;
    plan.duration = scenario.duration();
    plan.latency = Duration::from_micros(scenario.latency_us);
    plan.sync_time = Duration::from_micros(scenario.sync_us);
    plan.timer_slack = Duration::from_micros(scenario.timer_slack_us);
    plan.faults.clone_from(&scenario.faults);
    plan.maintenance.clone_from(&scenario.maintenance);
    plan.leader_line.clone_from(&scenario.cluster.leader);
    plan.has_priorities = scenario.has_priorities;
    let own_story = scenario.cluster.story().filter(|_| scenario.cluster.file_on_postgres().is_some());
    plan.nodes[0].environment.extend(own_story.map(postgres::row_hold));
    // Workers may wait for each other's pauses in turn, and that is no hang.
    let blows = own_story.iter().flat_map(|story| &story.turns).filter_map(|turn| turn.cut?.blow);
    plan.recovery_limit += Duration::from_micros(blows.fold(0, |sum, blow| blow.for_us.saturating_add(sum)));
    let (first, working, last) = match &scenario.cluster.client {
        Client::BuiltIn(client) => {
            let addresses: Vec<Ipv4Addr> = plan.nodes.iter().map(|node| node.address).collect();
            let command = |phase| {
                // The client should give up before the supervisor does, because it can say why.
                let input = client.input(phase, plan.seed, &addresses, plan.duration, plan.recovery_limit / 2);
                (vec![paths.own.display().to_string(), CLIENT_COMMAND.into()], input)
            };
            (
                (!client.has_own_server()).then(|| command(Phase::Prepare)),
                vec![command(Phase::Work)],
                Some(command(Phase::Final)),
            )
        }
        Client::Own { before, command, count, after, .. } => {
            let own = |text: &str| (shell(text), String::new());
            (before.as_deref().map(own), vec![own(command); *count as usize], after.as_deref().map(own))
        }
    };
    let client = |name: String, number: usize, (command, input)| {
        let mut client = supervised::Client::new(name, CLIENT_ADDRESS, command);
        client.input = input;
        client.hides_housekeeping = matches!(scenario.cluster.client, Client::BuiltIn(_));
        client.environment = variables([
            ("CLIENT", number.to_string()),
            ("SEED", scenario.seed.to_string()),
            ("DURATION_MS", (scenario.duration_us / 1_000).to_string()),
        ]);
        client
    };
    plan.first_client = first.map(|command| client(FIRST_CLIENT.into(), 0, command));
    plan.final_client = last.map(|command| client(FINAL_CLIENT.into(), working.len() + 1, command));
    plan.clients = (1..).zip(working).map(|(number, it)| client(format!("client {number}"), number, it)).collect();
    for (turn, command) in workers::of(&scenario.cluster) {
        // The built-in client is their relay.
        plan.clients[0].lifetime = Lifetime::Background;
        plan.clients.push(workers::client(&scenario.cluster, turn, command, &plan.clients[0]));
    }
    plan.judges = invariants::clients(&scenario.cluster, &plan);
    plan
}

fn node(place: usize, Node { data, setup, start, ready, .. }: &Node, paths: &Paths) -> supervised::Node {
    let (name, address) = (name(place), Ipv4Addr::new(127, 0, 1, place as u8 + 1));
    let data = data.clone().unwrap_or_else(|| format!("/run/data/{name}"));
    let fixed_data = Path::new(WORKING_DIRECTORY).join(&data);
    let ready = match ready {
        Ready::Port(port) => Readiness::Port(*port),
        Ready::Command(command) => Readiness::Command(shell(command)),
    };
    let environment = variables([
        ("NODE", name.clone()),
        ("ADDRESS", address.to_string()),
        ("DATA", fixed_data.display().to_string()),
    ]);
    let mut node = supervised::Node::new(name, address, paths.folder.join(data), shell(start), ready);
    node.setup = setup.as_deref().map(shell);
    node.environment = environment;
    node
}

fn variables<const N: usize>(pairs: [(&str, String); N]) -> BTreeMap<String, String> {
    assert!(pairs.iter().all(|(name, _)| sets(name)), "a file must not be able to set these variables");
    pairs.map(|(name, value)| (name.to_owned(), value)).into()
}
