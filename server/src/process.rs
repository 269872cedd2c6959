//! The life of a server's process, on any [`Runtime`] and any disk.
//!
//! 1. [`Process::open`] reads the directory. If that is empty, it creates a node, or asks a cluster for an id.
//! 2. [`Process::run`] serves clients, peers and operators.
//! 3. When it is told to end, a leader hands over. Then the clients are told, and the node closes its store.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use engine::disk::AnyDisk;
use engine::disk::Disk;
use engine::plugin::Plugins;
use engine::raft::NodeId;
use engine_postgres::Orphans;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::sync::{Semaphore, oneshot};

use crate::cluster::{self, Addresses, Cluster, Network, Order, Reception};
use crate::directory::Place;
use crate::failure::Error;
use crate::gate::{Gate, Seat};
use crate::host::{Ending, Host, TICK};
use crate::hub::{Hub, Message};
use crate::job::Job;
use crate::limits::Shares;
use crate::link::Link;
use crate::observe::MetricsPort;
use crate::observer::Observer;
use crate::orphans;
use crate::passwords::FirstPassword;
use crate::runtime::{self, Listener, Runtime};
use crate::settings::SharedSettings;

/// How long the server waits for its clients to take their last message.
const FAREWELL: Duration = Duration::from_secs(2);

/// A node that is open, and does not run yet.
pub struct Process<O = ()> {
    host: Box<Host<O>>,
    hub: Hub,
    reception: Reception,
    gate: Gate,
    password: FirstPassword,
    /// The nodes that have left the cluster.
    departures: UnboundedReceiver<NodeId>,
}

/// Where a process takes connections.
#[derive(Default)]
#[non_exhaustive]
pub struct Listeners {
    pub clients: Vec<Box<dyn Listener>>,
    /// For other nodes, and for operators.
    pub peers: Vec<Box<dyn Listener>>,
}

impl Process {
    /// Opens the node on a disk. `sql` and `peer` are the addresses that its listeners are bound to.
    pub async fn open(
        runtime: Arc<dyn Runtime>,
        disk: AnyDisk,
        settings: SharedSettings,
        sql: SocketAddr,
        peer: Option<SocketAddr>,
        plugins: &Plugins,
    ) -> Result<Self, Error> {
        Self::open_observed(runtime, disk, settings, sql, peer, plugins, ()).await
    }
}

impl<O: Observer> Process<O> {
    /// Like [`Process::open`], with an observer of the node's turns.
    pub async fn open_observed(
        runtime: Arc<dyn Runtime>,
        disk: AnyDisk,
        settings: SharedSettings,
        sql: SocketAddr,
        peer: Option<SocketAddr>,
        plugins: &Plugins,
        observer: O,
    ) -> Result<Self, Error> {
        let fixed = settings.get();
        let addresses = Addresses::of(&fixed, sql, peer)?;
        let (gate, password) = (Gate::new(settings.clone())?, FirstPassword::read(&fixed)?);
        let network = Network::new(Arc::clone(&runtime), gate.tls());
        let place = Place { disk: disk.clone(), path: fixed.data.clone() };
        let description = match (place.is_in_use()?, &addresses) {
            (false, Some(own)) if !fixed.join.is_empty() => {
                place.require_no_log()?;
                place.enroll(cluster::enroll(&network, &fixed, &own.peer).await?)?
            }
            (false, Some(_)) => cluster::found_unconfirmed(&place, &*runtime)?,
            (false, None) => place.create()?,
            (true, _) => place.raise_format()?,
        };
        if let Some(own) = &addresses {
            cluster::require_original(&place, &description, &own.peer, &network).await?;
        }
        let description = place.allow(fixed.compression.unwrap_or_default(), description)?;
        if addresses.is_some() {
            crate::space::wait_for_room(&disk, &*runtime).await?;
        }
        place.begin_joining(&description, runtime.random()?)?;
        let (hub, messages) = Hub::new(description.id.get(), runtime, settings)?;
        let (departed, departures) = mpsc::unbounded_channel();
        let start = |addresses| Cluster::start(place, description.clone(), addresses, &network, &hub, departed);
        let cluster = addresses.map(start).transpose()?;
        let reception = Reception::new(network, cluster.as_ref(), hub.clone());
        let host = Host::open(&disk, &description, cluster, (&hub, messages), true, plugins, observer)?;
        let gate = gate.within(Shares::new(disk.open_file_limit(), host.engine()));
        Ok(Self { host: Box::new(host), hub, reception, gate, password, departures })
    }

    pub fn metrics_port(&self) -> MetricsPort {
        MetricsPort { hub: self.hub.clone(), seats: self.gate.shares.metrics }
    }

    /// Serves until `end` is done, or until the node has stopped. `start_job` must run a job without holding up the tasks for
    /// long. `ready` gets the node's id when it takes clients, and has a vote in its cluster.
    pub async fn run(
        self,
        listeners: Listeners,
        start_job: impl Fn(Job),
        ready: oneshot::Sender<NodeId>,
        end: impl Future<Output = ()> + Send + 'static,
    ) -> Result<Ending, Error> {
        let Self { host, hub, reception, gate, password, departures } = self;
        if let Some(tls) = gate.tls() {
            hub.spawn_vital("the task that renews the certificates", tls.watch(hub.clone()));
        }
        let (runtime, clients) = (Arc::clone(&hub.runtime), Clients::new(hub.clone(), gate));
        let doors = open_doors(host.is_alone(), listeners, clients.clone(), reception, ready);
        let mut refusal = password.settle_before(doors, host.is_alone(), &hub);
        hub.spawn_vital("the cleanup after other nodes", orphans::drop_after_departures(hub.clone(), departures));
        hub.spawn_vital("the task that ends the server", stop_after(end, clients.clone()));
        let ending = Box::pin(host.run(start_job)).await;
        clients.dismiss().await;
        if hub.settings.get().peer_listen.is_some() {
            // The last messages for peers and operators are still to be written.
            runtime.sleep(TICK).await;
        }
        refusal.try_recv().map_or(ending, Err)
    }
}

async fn open_doors(
    is_alone: bool,
    listeners: Listeners,
    clients: Clients,
    reception: Reception,
    ready: oneshot::Sender<NodeId>,
) {
    let hub = &clients.hub;
    if is_alone {
        orphans::drop_all(hub).await;
    } else {
        // That needs a quorum, which may need this node.
        hub.spawn_vital("the cleanup after a restart", orphans::drop_in_time(hub.clone(), Orphans::OfNode(hub.node())));
    }
    for listener in listeners.peers {
        hub.spawn_vital("a port for peers", reception.clone().listen(listener, clients.gate.shares.operators));
    }
    // A founder may yet learn that its address belongs to another cluster.
    if is_alone && !hub.order(Order::AwaitVote).await.is_done() {
        return;
    }
    for listener in listeners.clients {
        hub.spawn_vital("a port for clients", clients.clone().listen(listener));
    }
    if hub.order(Order::AwaitVote).await.is_done() {
        // Nobody may be waiting any more.
        let _ = ready.send(hub.node());
    }
}

async fn stop_after(end: impl Future<Output = ()>, clients: Clients) {
    end.await;
    if !clients.hub.order(Order::Resign).await.is_done() {
        engine::probe!("a leader stops without a successor");
        tracing::warn!("no other node has taken over the lead");
    }
    clients.dismiss().await;
    clients.hub.send(Message::Stop);
}

fn nonce(runtime: &dyn Runtime) -> Result<[u8; 18], Error> {
    let words = [runtime.random()?, runtime.random()?, runtime.random()?].map(u64::to_le_bytes);
    Ok(*words.as_flattened().first_chunk().expect("three words have 24 bytes"))
}

/// The connections of clients.
#[derive(Clone)]
struct Clients {
    hub: Hub,
    gate: Arc<Gate>,
    /// Has no permits, and is closed when the server ends.
    ending: Arc<Semaphore>,
    /// Each connection has one of its permits.
    open: Arc<Semaphore>,
}

impl Clients {
    const PERMITS: u32 = 1 << 24;

    fn new(hub: Hub, gate: Gate) -> Self {
        Self {
            hub,
            gate: Arc::new(gate),
            ending: Arc::new(Semaphore::new(0)),
            open: Arc::new(Semaphore::new(Self::PERMITS as usize)),
        }
    }

    async fn listen(self, mut listener: Box<dyn Listener>) {
        loop {
            let (socket, origin) = tokio::select! {
                biased;
                _ = self.ending.acquire() => return,
                accepted = runtime::accept(&mut *listener, &*self.hub.runtime) => accepted,
            };
            let (connection, pass) = match nonce(&*self.hub.runtime) {
                Ok(nonce) => self.gate.enter(origin, nonce),
                Err(error) => {
                    tracing::warn!(%error, "cannot serve a client");
                    continue;
                }
            };
            if !matches!(pass.seat, Seat::Regular { .. }) {
                self.hub.observation.count_refusal();
            }
            let has_seat = !matches!(pass.seat, Seat::Missing);
            let link = Link::new(connection, socket, origin, self.hub.clone()).with_pass(pass);
            let work = Box::pin(self.clone().serve(link));
            if has_seat {
                self.hub.runtime.spawn(work);
            } else {
                // A new socket takes the short refusal without waiting for its client.
                work.await;
            }
        }
    }

    /// Serves one connection, until the client leaves or the server ends.
    async fn serve(self, mut link: Link) {
        // There are none left only while the server ends.
        let Ok(_open) = self.open.try_acquire() else { return };
        tokio::select! {
            biased;
            _ = self.ending.acquire() => link.shut_down().await,
            // The client was told of the error.
            _ = link.run() => {
                if let Some(schema) = link.orphaned_schema() {
                    let cleanup = orphans::drop_in_time(self.hub.clone(), Orphans::OfSession(schema));
                    self.hub.spawn_vital("the cleanup after a session", cleanup);
                }
            }
        }
    }

    /// Tells all clients that the server ends, and waits until they have taken that.
    async fn dismiss(&self) {
        if !self.ending.is_closed() {
            self.ending.close();
            self.hub.runtime.timeout(FAREWELL, self.open.acquire_many(Self::PERMITS)).await;
        }
    }
}
