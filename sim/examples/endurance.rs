//! A long run of five nodes without faults, and then a sixth node that joins a large store.
//!
//! `cargo run --release -p sim --example endurance -- [COMMITS] [MIB]`
//!
//! It uses the simulated disks and network, but no universe: the checkers of a universe keep the whole history.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a report, with the memory of its process")]

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use engine::disk::AnyDisk;
use engine::node::protocol::{Body, Reply, ReplyBody, Request, next_transaction};
use engine::node::{self, Config, GatewayOptions, Input, Node, Ready, Tuning};
use engine::raft::{self, Plan, Role};
use engine::sql::types::Value;
use engine::storage::{AnyStorage, BTree, BTreeOptions};
use scenarios::streams::stream;
use sim::hardware::disk::{DiskOptions, SimDisk};
use sim::hardware::network::{Address, Network, NetworkOptions};
use sim::universe::Packet;

const TICK_NS: u64 = 10_000_000;
const CLIENTS: u32 = 50;
const MIB: f64 = (1 << 20) as f64;
const UPDATE: &str = "INSERT INTO t VALUES ($1 % 10000, repeat('x', 100)) ON CONFLICT (k) DO UPDATE SET v = excluded.v";
const GROW: &str = "INSERT INTO t VALUES ($1 + 10000, repeat('x', 1024))";

struct Host {
    node: Node,
    disk: SimDisk,
    inbox: Vec<Input>,
    busy_until_ns: u64,
}

#[derive(Default)]
struct Client {
    connection: u64,
    request: u64,
    sent_ns: u64,
    transaction: u64,
    position: u64,
}

struct Cluster {
    hosts: BTreeMap<u8, Host>,
    clients: BTreeMap<u32, Client>,
    network: Network<Packet>,
    now_ns: u64,
    /// What each client repeats. Empty at the end.
    statement: &'static str,
    latencies_ns: Vec<u64>,
}

impl Cluster {
    fn start(&mut self, id: u8) -> Result<()> {
        let disk = SimDisk::new(DiskOptions::default(), stream(1, "disk", id.into()));
        if id <= 5 { node::format(&disk) } else { node::format_joining(&disk, 1) }?;
        let config = Config {
            peers: (1..=5).filter(|&peer| peer != id).collect(),
            raft: raft::Options::default(),
            gateway: GatewayOptions::native(),
            retention: Some(10_000),
            tuning: Tuning { log_margin: Some(1 << 20), outcome_retention: Some(10_000), ..Tuning::passive() },
            ..Config::new(id)
        };
        let options = || BTreeOptions { log_bytes: 4 << 20, ..BTreeOptions::default() };
        let node = Node::open(config, AnyDisk::local(disk.clone()), id.into(), &mut |disk, _| {
            BTree::open(disk.clone(), "store", options()).map(AnyStorage::BTree)
        })?;
        self.hosts.insert(id, Host { node, disk, inbox: Vec::new(), busy_until_ns: 0 });
        Ok(())
    }

    fn send(&mut self, id: u32, body: Body) {
        let client = self.clients.entry(id).or_default();
        (client.request, client.sent_ns) = (client.request + 1, self.now_ns);
        let request = Request { client: id.into(), connection: client.connection, request: client.request, body };
        self.network.send(
            self.now_ns,
            Address::Client(id),
            Address::Node(id as u8 % 5 + 1),
            0,
            Packet::Request(request),
        );
    }

    fn answer(&mut self, id: u32, reply: &Reply) -> Result<()> {
        let client = self.clients.entry(id).or_default();
        match &reply.body {
            ReplyBody::Connected(connection) => client.connection = *connection,
            ReplyBody::Executed { committed: Some(position), .. } => {
                client.position = *position;
                self.latencies_ns.push(self.now_ns - client.sent_ns);
            }
            ReplyBody::Redirected(routes) => client.position = routes.position,
            other => bail!("client {id} got {other:?}"),
        }
        client.transaction = next_transaction(client.transaction, client.position);
        // No two clients write the same row.
        let (transaction, key) = (client.transaction, client.request * u64::from(CLIENTS) + u64::from(id));
        let sql = self.statement;
        if sql.is_empty() {
            return Ok(());
        }
        let params = sql.contains("$1").then_some(Value::Integer(key as i64)).into_iter().collect();
        self.send(id, Body::Execute { sql: sql.into(), params, transaction, begun: false, retry: false });
        Ok(())
    }

    /// Advances to the next event.
    fn step(&mut self) -> Result<()> {
        let tick_ns = (self.now_ns / TICK_NS + 1) * TICK_NS;
        let waiting = self.hosts.values().filter(|host| !host.inbox.is_empty()).map(|host| host.busy_until_ns);
        self.now_ns = waiting.chain(self.network.next_due()).fold(tick_ns, u64::min);
        while let Some((delivery, _)) = self.network.pop_due(self.now_ns) {
            let (id, input) = match (delivery.to, delivery.message) {
                (Address::Node(id), Packet::Peer(message)) => (id, Input::Peer(message)),
                (Address::Node(id), Packet::Request(request)) => (id, Input::Client(request)),
                (Address::Client(id), Packet::Reply(reply)) => {
                    self.answer(id, &reply)?;
                    continue;
                }
                (to, packet) => bail!("{to} got {packet:?}"),
            };
            self.hosts.get_mut(&id).context("no such node")?.inbox.push(input);
        }
        for host in self.hosts.values_mut() {
            host.inbox.extend((self.now_ns == tick_ns).then_some(Input::Tick));
            if !host.inbox.is_empty() && host.busy_until_ns <= self.now_ns {
                host.turn(self.now_ns, &mut self.network)?;
            }
        }
        Ok(())
    }

    /// Returns the 99th percentile of the latencies until then, in milliseconds.
    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) -> Result<f64> {
        self.latencies_ns.clear();
        while !is_done(self) {
            self.step()?;
        }
        self.latencies_ns.sort_unstable();
        Ok(self.latencies_ns.get(self.latencies_ns.len() * 99 / 100).map_or(0.0, |&ns| ns as f64 / 1e6))
    }

    fn commit(&mut self, statement: &'static str, count: usize) -> Result<f64> {
        self.statement = statement;
        self.run_until(|cluster| cluster.latencies_ns.len() >= count)
    }
}

impl Host {
    fn turn(&mut self, now_ns: u64, network: &mut Network<Packet>) -> Result<()> {
        self.disk.tell_time_us(now_ns / 1_000);
        self.inbox.drain(..).try_for_each(|input| self.node.step(input))?;
        let (mut ready, mut has_more) = (Ready::default(), true);
        self.busy_until_ns = now_ns;
        while has_more {
            has_more = self.node.ready(&mut ready)?;
            self.busy_until_ns += self.disk.take_busy_us() * 1_000;
            let messages = ready.messages.drain(..).map(|message| (Address::Node(message.to()), Packet::Peer(message)));
            let replies =
                ready.replies.drain(..).map(|reply| (Address::Client(reply.client as u32), Packet::Reply(reply)));
            for (to, packet) in messages.chain(replies) {
                network.send(self.busy_until_ns, Address::Node(self.node.id()), to, 0, packet);
            }
        }
        Ok(())
    }
}

fn resident_mib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    Some(status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse::<u64>().ok()? >> 10)
}

fn main() -> Result<()> {
    let number = |place, default: usize| std::env::args().nth(place).map_or(Ok(default), |text| text.parse());
    let (commits, mib) = (number(1, 1_000_000).context("COMMITS")?, number(2, 64).context("MIB")?);
    let (network, statement) =
        (Network::new(NetworkOptions::default(), 1), "CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)");
    let mut cluster = Cluster {
        hosts: BTreeMap::new(),
        clients: BTreeMap::new(),
        network,
        now_ns: 0,
        statement,
        latencies_ns: Vec::new(),
    };
    (1..=5).try_for_each(|id| cluster.start(id))?;
    cluster.send(0, Body::Connect);
    cluster.run_until(|cluster| cluster.clients[&0].request > 1)?;
    cluster.commit(UPDATE, 1)?;
    (1..CLIENTS).for_each(|id| cluster.send(id, Body::Connect));

    println!("| commits | longest log, entries | fullest disk, MiB | whole process, MiB |\n| --- | --- | --- | --- |");
    let mut normal = 0.0;
    for part in 1..=5 {
        normal = cluster.commit(UPDATE, commits / 5)?;
        let most = |of: fn(&Host) -> u64| cluster.hosts.values().map(of).max().unwrap_or(0);
        let (entries, disk) =
            (most(|host| host.node.raft().persisted_entries().len() as u64), most(|host| host.disk.used()));
        let memory = resident_mib().map_or("?".to_string(), |mib| mib.to_string());
        println!("| {} | {entries} | {:.1} | {memory} |", commits / 5 * part, disk as f64 / MIB);
    }

    cluster.commit(GROW, mib << 10)?;
    let (before, began_ns) = (cluster.commit(UPDATE, 40_000)?, cluster.now_ns);
    cluster.start(6)?;
    let leader =
        cluster.hosts.values_mut().find(|host| host.node.raft().role() == Role::Leader).context("nobody leads")?;
    leader.node.change_members(Plan::of(1..=6))?;
    let has_joined = |cluster: &Cluster| {
        let node = &cluster.hosts[&6].node;
        !node.is_recovering()
            && node.serves_clients()
            && node.raft().are_members_final()
            && node.raft().members().has_voter(6)
    };
    let during = cluster.run_until(|cluster| has_joined(cluster) || cluster.now_ns > began_ns + 60_000_000_000)?;
    ensure!(has_joined(&cluster), "the node has not joined within a minute");
    println!("\nA node joined {mib} MiB in {:.1} s.", (cluster.now_ns - began_ns) as f64 / 1e9);
    println!("p99 latency: {during:.2} ms meanwhile, {before:.2} ms before, and {normal:.2} ms with the small store.");

    cluster.statement = "";
    let end_ns = cluster.now_ns + 5_000_000_000;
    cluster.run_until(|cluster| cluster.now_ns >= end_ns)?;
    let digests =
        cluster.hosts.values().map(|host| host.node.machine().store().digest()).collect::<Result<Vec<_>, _>>()?;
    ensure!(digests.iter().all(|digest| *digest == digests[0]), "the stores differ: {digests:x?}");
    println!("All six stores are equal.");
    Ok(())
}
