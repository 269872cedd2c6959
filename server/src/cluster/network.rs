//! Opens connections between nodes, and those of operators, up to the end of their greetings.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::frame::{self, Greeting, Hello};
use super::orders::{Answer, Order};
use super::{Cluster, Event};
use crate::failure::Error;
use crate::hub::{Hub, Message};
use crate::limits::port::{self, Newcomer};
use crate::renewal::SharedTls;
use crate::runtime::{Listener, Origin, Runtime, Socket};
use crate::settings::Settings;

/// The time for a connection and its greetings.
const HANDSHAKE: Duration = Duration::from_secs(2);

/// The time that an operator waits for an answer. A node gives up earlier.
const ANSWER: Duration = Duration::from_secs(40);

/// The addresses that a node announces.
pub struct Addresses {
    pub peer: String,
    pub sql: String,
}

impl Addresses {
    /// `sql` and `peer` are those that the node has bound. `None` if it does not listen for peers.
    pub fn of(settings: &Settings, sql: SocketAddr, peer: Option<SocketAddr>) -> Result<Option<Self>, Error> {
        let peer = match (peer, &settings.peer_advertise) {
            (None, Some(_)) => return Err(Error::NeedsPeerListen("--peer-advertise")),
            (None, None) if !settings.join.is_empty() => return Err(Error::NeedsPeerListen("--join")),
            (None, None) => return Ok(None),
            (Some(_), Some(advertised)) => advertised.clone(),
            (Some(bound), None) if bound.ip().is_unspecified() => return Err(Error::NeedsPeerAdvertise(bound)),
            (Some(bound), None) => bound.to_string(),
        };
        let sql = match peer.rsplit_once(':') {
            Some((host, _)) if sql.ip().is_unspecified() => format!("{host}:{}", sql.port()),
            _ => sql.to_string(),
        };
        Ok(Some(Self { peer, sql }))
    }
}

#[derive(Clone)]
pub struct Network {
    pub runtime: Arc<dyn Runtime>,
    /// With this, both ends of each TCP connection must have a certificate.
    tls: Option<SharedTls>,
}

impl Network {
    pub fn new(runtime: Arc<dyn Runtime>, tls: Option<SharedTls>) -> Self {
        Self { runtime, tls }
    }

    /// Every connection to a peer port begins here.
    pub async fn dial(&self, address: &str) -> io::Result<Socket> {
        let socket = self.in_time(HANDSHAKE, self.runtime.connect(address)).await?;
        let Some(tls) = &self.tls else { return Ok(socket) };
        Ok(Box::new(self.in_time(HANDSHAKE, tls.get().dial_peer(socket)).await?))
    }

    /// Connects to a node, as the node `own`.
    pub async fn meet(&self, address: &str, own: Hello) -> io::Result<(Hello, Socket)> {
        let mut socket = self.dial(address).await?;
        let greet = async {
            frame::greet(&mut socket, &Greeting::Node(own)).await?;
            frame::read(&mut socket).await
        };
        Ok((self.in_time(HANDSHAKE, greet).await?, socket))
    }

    /// Gives an order on a new connection.
    pub async fn order(&self, socket: &mut Socket, order: Order) -> io::Result<Answer> {
        self.exchange(socket, &Greeting::Operator(order)).await
    }

    /// Sends a greeting that gets one answer.
    pub(super) async fn exchange(&self, socket: &mut Socket, greeting: &Greeting) -> io::Result<Answer> {
        let ask = async {
            frame::greet(socket, greeting).await?;
            frame::read_answer(socket).await
        };
        self.in_time(ANSWER, ask).await
    }

    /// Dials a node, and gives it an order.
    pub async fn ask(&self, address: &str, order: Order) -> io::Result<Answer> {
        self.order(&mut self.dial(address).await?, order).await
    }

    async fn in_time<T>(&self, limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        self.runtime.timeout(limit, work).await.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
    }
}

/// Takes the connections of other nodes and of operators.
#[derive(Clone)]
pub struct Reception {
    network: Network,
    /// `None` if the node takes only operators.
    hello: Option<Hello>,
    hub: Hub,
}

impl Reception {
    pub fn new(network: Network, cluster: Option<&Cluster>, hub: Hub) -> Self {
        Self { network, hello: cluster.map(Cluster::hello), hub }
    }

    pub async fn listen(self, listener: Box<dyn Listener>, seats: usize) {
        let serve = |socket, origin, newcomer| {
            let reception = self.clone();
            async move {
                match reception.receive(socket, origin, newcomer).await {
                    Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                        tracing::warn!(?origin, %error, "refused a connection to the peer port");
                    }
                    Err(error) => tracing::debug!(?origin, %error, "lost a connection to the peer port"),
                    Ok(()) => {}
                }
            }
        };
        port::listen(listener, seats, self.hub.clone(), serve).await;
    }

    async fn shake_hands(&self, mut socket: Socket, origin: Origin) -> io::Result<(Greeting, Socket)> {
        if let Some(tls) = self.network.tls.as_ref().filter(|_| origin != Origin::Unix) {
            socket = Box::new(self.network.in_time(HANDSHAKE, tls.get().accept_peer(socket)).await?);
        }
        let greeting = self.network.in_time(HANDSHAKE, frame::read_greeting(&mut socket)).await?;
        Ok((greeting, socket))
    }

    /// Every connection that a peer port or the control socket has accepted begins here.
    async fn receive(&self, socket: Socket, origin: Origin, newcomer: Newcomer) -> io::Result<()> {
        let handshake = newcomer.introduce(self.shake_hands(socket, origin)).await;
        let (greeting, mut socket) = handshake.ok_or_else(|| io::Error::other("too many connections are new"))??;
        match (greeting, &self.hello) {
            (Greeting::Operator(order), _) => {
                let answer = self.hub.order(order).await;
                self.network.in_time(HANDSHAKE, frame::write(&mut socket, &answer)).await
            }
            (Greeting::ResetPassword(password), _) => {
                let refusal = Box::pin(crate::passwords::reset(password, origin, &self.hub)).await.err();
                let answer = refusal.map_or(Answer::Done, Answer::Refused);
                self.network.in_time(HANDSHAKE, frame::write(&mut socket, &answer)).await
            }
            (Greeting::Backup { allows_stale }, _) => {
                super::backup::send_if_plain(&mut socket, &self.hub, allows_stale).await
            }
            (Greeting::BackupToEncrypt { allows_stale }, _) => {
                super::backup::send(&mut socket, &self.hub, allows_stale).await
            }
            (Greeting::Node(hello), Some(own)) if origin != Origin::Unix => {
                self.network.in_time(HANDSHAKE, frame::write(&mut socket, own)).await?;
                self.hub.send(Message::Peer(Event::Accepted { hello, socket }));
                Ok(())
            }
            (Greeting::Node(_), _) => Err(io::Error::new(io::ErrorKind::InvalidData, "this socket is for operators")),
        }
    }
}
