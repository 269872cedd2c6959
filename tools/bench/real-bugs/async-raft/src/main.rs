//! A server around the library async-raft, which has no program of its own. It replicates one set, in memory.
//!
//! It speaks as much of the protocol of Redis as the workload `set` needs. Peers use the same port, with the commands APPEND,
//! SNAPSHOT and VOTE. A node's id is its address as a number, and the variables `ADDRESS` and `ADDRESSES` name the nodes.

#![expect(clippy::disallowed_types, reason = "this is a real server")]

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use async_raft::async_trait::async_trait;
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteRequest, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use async_raft::{Config, NodeId, Raft, RaftNetwork};
use memstore::{ClientRequest, ClientResponse, MemStore};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{from_str, to_string};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

const PORT: u16 = 6379;
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

type Connection = BufReader<TcpStream>;

fn encode<T: AsRef<str>>(words: &[T]) -> String {
    let strings = words.iter().map(T::as_ref).map(|word| format!("${}\r\n{word}\r\n", word.len()));
    std::iter::once(format!("*{}\r\n", words.len())).chain(strings).collect()
}

/// Reads an array of strings without line breaks.
async fn receive(connection: &mut Connection) -> Result<Vec<String>> {
    let mut lines = connection.lines();
    let header = lines.next_line().await?.context("the connection has ended")?;
    let mut words = Vec::new();
    for _ in 0..header.strip_prefix('*').with_context(|| header.clone())?.parse()? {
        let _length = lines.next_line().await?;
        words.push(lines.next_line().await?.context("the connection has ended")?);
    }
    Ok(words)
}

#[derive(Default)]
struct Peers {
    /// A call that is cancelled drops its connection, so no other call gets its answer.
    idle: Mutex<Vec<(NodeId, Connection)>>,
}

impl Peers {
    async fn call<T: DeserializeOwned>(&self, peer: NodeId, command: &str, request: impl Serialize) -> Result<T> {
        let request = encode(&[command, &to_string(&request)?]);
        let idle = self.idle.lock().expect("no call panics").extract_if(.., |(id, _)| *id == peer).next();
        let exchange = async {
            let mut connection = match idle {
                Some((_, connection)) => connection,
                None => BufReader::new(TcpStream::connect((Ipv4Addr::from_bits(peer.try_into()?), PORT)).await?),
            };
            connection.write_all(request.as_bytes()).await?;
            let answer = receive(&mut connection).await?;
            self.idle.lock().expect("no call panics").push((peer, connection));
            Ok(from_str(&answer.concat())?)
        };
        tokio::time::timeout(PEER_TIMEOUT, exchange).await?
    }
}

#[async_trait]
impl RaftNetwork<ClientRequest> for Peers {
    async fn append_entries(
        &self,
        peer: NodeId,
        request: AppendEntriesRequest<ClientRequest>,
    ) -> Result<AppendEntriesResponse> {
        self.call(peer, "APPEND", request).await
    }

    async fn install_snapshot(&self, peer: NodeId, request: InstallSnapshotRequest) -> Result<InstallSnapshotResponse> {
        self.call(peer, "SNAPSHOT", request).await
    }

    async fn vote(&self, peer: NodeId, request: VoteRequest) -> Result<VoteResponse> {
        self.call(peer, "VOTE", request).await
    }
}

#[derive(Clone)]
struct Server {
    raft: Raft<ClientRequest, ClientResponse, Peers, MemStore>,
    /// It has a status for each of its clients. Their names are the elements of the set.
    store: Arc<MemStore>,
}

impl Server {
    async fn serve(self, mut connection: Connection) -> Result<()> {
        loop {
            let command = receive(&mut connection).await?;
            let reply = match self.answer(&command.iter().map(String::as_str).collect::<Vec<_>>()).await {
                Ok(words) => encode(&words),
                Err(error) => format!("-ERR {error}\r\n"),
            };
            connection.write_all(reply.as_bytes()).await?;
        }
    }

    async fn answer(&self, command: &[&str]) -> Result<Vec<String>> {
        Ok(match *command {
            ["APPEND", request] => vec![to_string(&self.raft.append_entries(from_str(request)?).await?)?],
            ["SNAPSHOT", request] => vec![to_string(&self.raft.install_snapshot(from_str(request)?).await?)?],
            ["VOTE", request] => vec![to_string(&self.raft.vote(from_str(request)?).await?)?],
            ["ROLE"] => vec![if self.raft.metrics().borrow().state.is_leader() { "master" } else { "slave" }.into()],
            // The client's first write only asks whether the cluster is up.
            ["SET", _, _] => self.raft.client_read().await.map(|()| Vec::new())?,
            ["SADD", _, element] => {
                let request = ClientRequest { client: element.into(), serial: 0, status: String::new() };
                self.raft.client_write(ClientWriteRequest::new(request)).await?;
                Vec::new()
            }
            ["SMEMBERS", _] => {
                self.raft.client_read().await?;
                self.store.get_state_machine().await.client_status.keys().cloned().collect()
            }
            _ => bail!("unknown command"),
        })
    }
}

#[tokio::main(flavor = "current_thread")]
#[expect(clippy::disallowed_methods, reason = "the supervisor names the nodes in variables")]
async fn main() -> Result<()> {
    let id_of = |address: &str| anyhow::Ok(NodeId::from(address.parse::<Ipv4Addr>()?.to_bits()));
    let address = std::env::var("ADDRESS").context("set ADDRESS")?;
    let members = std::env::var("ADDRESSES").context("set ADDRESSES")?.split(' ').map(id_of).collect::<Result<_>>()?;
    let id = id_of(&address)?;
    let store = Arc::new(MemStore::new(id));
    let raft = Raft::new(id, Arc::new(Config::build("set".into()).validate()?), Arc::default(), Arc::clone(&store));
    raft.initialize(members).await?;
    let (server, listener) = (Server { raft, store }, TcpListener::bind((address, PORT)).await?);
    loop {
        tokio::spawn(server.clone().serve(BufReader::new(listener.accept().await?.0)));
    }
}
