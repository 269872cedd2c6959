//! Reaches a real server over TCP.

use std::io;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use sql_programs::Host;
use tokio::net::TcpStream;
use tokio_postgres::{Config, NoTls, config};

/// PostgreSQL then reads rows in the order of their primary key, as Orrery does. It ends a deadlock or an endless recursion at once, and
/// runs each statement in one process.
const POSTGRES_OPTIONS: &str = "-c enable_seqscan=off -c enable_bitmapscan=off -c enable_hashjoin=off -c enable_mergejoin=off \
    -c jit=off -c deadlock_timeout=1 -c max_stack_depth=500 -c max_parallel_workers_per_gather=0";

pub type Server = sql_programs::Server<Tcp>;

pub struct Tcp {
    address: (String, u16),
    config: Config,
}

impl Tcp {
    pub async fn new(connection: &str) -> Result<Self> {
        let mut config: Config = connection.parse()?;
        let [config::Host::Tcp(host)] = config.get_hosts() else {
            bail!("this needs a connection to one host, by TCP")
        };
        let address = (host.clone(), config.get_ports().first().copied().unwrap_or(5432));
        let version: String = crate::run::connect(connection).await?.query_one("SELECT version()", &[]).await?.get(0);
        let (own, given) = (if version.contains("Orrery") { "" } else { POSTGRES_OPTIONS }, config.get_options());
        config.options(format!("-c search_path=dp {own} {}", given.unwrap_or_default()));
        Ok(Self { address, config })
    }
}

impl Host for Tcp {
    type Socket = TcpStream;

    const FIRST_LOOK: Duration = Duration::from_millis(2);

    async fn connect(&self, _session: usize) -> io::Result<TcpStream> {
        let mut socket = TcpStream::connect(&self.address).await?;
        socket.set_nodelay(true)?;
        drop(self.config.connect_raw(&mut socket, NoTls).await.map_err(io::Error::other)?);
        Ok(socket)
    }

    async fn sleep(duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}

pub async fn connect_both(orrery: &str, postgres: &str) -> Result<[Server; 2]> {
    let connect = async |connection| anyhow::Ok(Server::connect(Tcp::new(connection).await?).await?);
    Ok([
        connect(orrery).await.context("cannot connect to Orrery: check --orrery")?,
        connect(postgres).await.context("cannot connect to PostgreSQL: check --postgres")?,
    ])
}
