//! Opens a connection to a server: the socket, TLS, the startup message, and SCRAM.

use std::io::{self, IsTerminal};

use anyhow::{Context, bail};
use bytes::BytesMut;
use engine_postgres::driver::{Login, LoginError, LoginStep};
use engine_postgres::message::Greeting;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;

use super::url::{Address, SslMode, Url};
use super::{Stream, Wire, fatal, tls};

/// The longest message before a session begins. A longer one comes from something that is no database.
const MAX_MESSAGE: usize = 64 << 10;

/// Connects to the first server that takes the user. Asks a person for the password if one is missing.
pub async fn connect(mut url: Url) -> anyhow::Result<Wire> {
    let tls = tls::connector(&url)?;
    let mut failures = Vec::new();
    for address in std::mem::take(&mut url.addresses) {
        let mut wire = attempt(&address, &url, tls.as_ref()).await;
        let has_person = io::stderr().is_terminal();
        let lacks_password = |error: &anyhow::Error| matches!(error.downcast_ref(), Some(LoginError::NoPassword));
        // The first connection is closed by now, so no timeout of the server hurries the person.
        if has_person && wire.as_ref().is_err_and(lacks_password) {
            let terminal = console::Term::stderr();
            terminal.write_str(&format!("Password for user {}: ", url.user()))?;
            url.password = Some(terminal.read_secure_line()?);
            wire = attempt(&address, &url, tls.as_ref()).await;
        }
        match wire {
            Ok(wire) => return Ok(wire),
            Err(error) => failures.push(format!("cannot connect to {address}: {error:#}")),
        }
    }
    bail!(failures.join("\n"))
}

async fn attempt(address: &Address, url: &Url, tls: Option<&TlsConnector>) -> anyhow::Result<Wire> {
    let log_in = async {
        let mut wire = Wire::new(open(address, url.ssl_mode, tls).await?);
        wire.send(&encoded(&Greeting::Startup { minor: 0, settings: url.settings.clone() })).await?;
        authenticate(&mut wire, url).await?;
        while wire.event().await?.is_some() {}
        Ok(wire)
    };
    let Some(timeout) = url.timeout else { return log_in.await };
    let late = || format!("no answer within {} s, the connect_timeout", timeout.as_secs());
    tokio::time::timeout(timeout, log_in).await.ok().with_context(late)?
}

async fn open(address: &Address, mode: SslMode, tls: Option<&TlsConnector>) -> anyhow::Result<Box<dyn Stream>> {
    let (host, port) = match address {
        Address::Tcp { host, port } => (host.as_str(), *port),
        // Its bytes never leave the machine, so libpq uses no TLS either.
        Address::Socket(path) => return Ok(Box::new(UnixStream::connect(path).await?)),
    };
    let mut stream = TcpStream::connect((host, port)).await?;
    server::hosting::keep_alive(&stream);
    stream.set_nodelay(true)?;
    let Some(tls) = tls else { return Ok(Box::new(stream)) };
    stream.write_all(&encoded(&Greeting::Tls)).await?;
    // One byte only: whatever follows it must pass through TLS.
    match stream.read_u8().await.context("the server does not answer in PostgreSQL's protocol")? {
        b'S' => Ok(Box::new(tls.connect(ServerName::try_from(host.to_owned())?, stream).await.context("TLS fails")?)),
        b'N' if mode == SslMode::Prefer => Ok(Box::new(stream)),
        b'N' => bail!("the server has no TLS, but the sslmode requires it"),
        _ => bail!("the server does not answer in PostgreSQL's protocol"),
    }
}

async fn authenticate(wire: &mut Wire, url: &Url) -> anyhow::Result<()> {
    let mut login = Login::new(url.user(), url.password.as_deref());
    loop {
        let mut frame = wire.frame(MAX_MESSAGE).await?;
        if frame[0] != b'R' {
            return Err(fatal(&wire.decode(frame)?));
        }
        match login.take(&mut frame)? {
            LoginStep::Receive => unreachable!("a frame is a whole message"),
            LoginStep::Send(answer) => wire.send(&answer).await?,
            LoginStep::Done => return Ok(()),
        }
    }
}

fn encoded(greeting: &Greeting) -> BytesMut {
    let mut bytes = BytesMut::new();
    greeting.encode(&mut bytes);
    bytes
}
