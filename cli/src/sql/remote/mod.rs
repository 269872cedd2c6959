//! The shell's connection to a server, which may be Orrery or PostgreSQL. It yields the same events as the files do.

mod login;
mod tls;
pub mod url;

use std::borrow::Cow;

use anyhow::{Context, anyhow, bail, ensure};
use bytes::{BufMut, Bytes, BytesMut};
use engine_postgres::driver::encode;
use engine_postgres::message::{Backend, Frontend, Status};
use server::Event;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::runtime::{Builder, Runtime};

use super::Database;
use url::Url;

/// How many bytes are read at once, and how many of COPY are collected for one message.
const BUFFER: usize = 64 << 10;
/// A letter and a length.
const HEADER: usize = 5;

pub struct Remote {
    wire: Wire,
    /// Data of COPY that was not sent yet.
    data: BytesMut,
    runtime: Runtime,
}

impl Remote {
    pub fn connect(url: Url) -> anyhow::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(Self { wire: runtime.block_on(login::connect(url))?, data: BytesMut::new(), runtime })
    }

    fn send(&mut self, message: Frontend) -> anyhow::Result<()> {
        self.runtime.block_on(self.wire.send(&encode(&[message])))
    }

    fn send_data(&mut self) -> anyhow::Result<()> {
        let data = self.data.split().freeze();
        data.chunks(BUFFER).try_for_each(|piece| self.send(Frontend::CopyData(data.slice_ref(piece))))
    }
}

impl Database for Remote {
    fn in_transaction(&self) -> bool {
        self.wire.in_transaction
    }

    fn query(&mut self, sql: &[u8]) -> anyhow::Result<()> {
        ensure!(!sql.contains(&0), "a statement contains a zero byte");
        self.send(Frontend::Query(Bytes::copy_from_slice(sql)))
    }

    fn copy(&mut self, data: &[u8]) -> anyhow::Result<()> {
        self.data.put_slice(data);
        if self.data.len() >= BUFFER { self.send_data() } else { Ok(()) }
    }

    fn end_copy(&mut self) -> anyhow::Result<()> {
        self.send_data()?;
        self.send(Frontend::CopyDone)
    }

    fn event(&mut self) -> anyhow::Result<Option<Event>> {
        self.runtime.block_on(self.wire.event())
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        // A server that is gone needs no farewell.
        let _ = self.send(Frontend::Terminate);
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

struct Wire {
    stream: Box<dyn Stream>,
    input: BytesMut,
    /// The session's `client_encoding`. A script can change it, but the shell prints UTF-8.
    encoding: String,
    in_transaction: bool,
}

impl Wire {
    fn new(stream: Box<dyn Stream>) -> Self {
        Self { stream, input: BytesMut::new(), encoding: "UTF8".into(), in_transaction: false }
    }

    async fn send(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        let (mut reader, mut writer) = tokio::io::split(&mut self.stream);
        let write = async { writer.write_all(bytes).await.and(writer.flush().await).is_ok() };
        // Without reading, both sides could wait for room: a trigger can send a notice for each row of COPY.
        let read = async { while let Ok(1..) = reader.read_buf(&mut self.input).await {} };
        let is_sent = tokio::select! {
            biased;
            is_sent = write => is_sent,
            () = read => false,
        };
        if is_sent {
            return Ok(());
        }
        // The server's last message may say why it has left.
        loop {
            self.event().await?;
        }
    }

    /// The next part of an answer; `None` at its end.
    async fn event(&mut self) -> anyhow::Result<Option<Event>> {
        loop {
            let frame = self.frame(i32::MAX as usize).await?;
            let message = self.decode(frame)?;
            match &message {
                Backend::ReadyForQuery(status) => {
                    self.in_transaction = *status != Status::Idle;
                    return Ok(None);
                }
                Backend::ParameterStatus { name, value } if name == "client_encoding" => {
                    self.encoding.clone_from(value);
                }
                Backend::Error(fields) if fields.is_fatal() => return Err(fatal(&message)),
                _ => {}
            }
            if let Some(event) = Event::of(message)? {
                return Ok(Some(event));
            }
        }
    }

    /// The bytes of the next message, which may have a length of `most`.
    async fn frame(&mut self, most: usize) -> anyhow::Result<BytesMut> {
        loop {
            if let Some([_, length @ ..]) = self.input.first_chunk::<HEADER>() {
                let length = u32::from_be_bytes(*length) as usize;
                ensure!((4..=most).contains(&length), "the server does not answer in PostgreSQL's protocol");
                if self.input.len() > length {
                    return Ok(self.input.split_to(1 + length));
                }
            }
            self.input.reserve(BUFFER);
            // Not the cause of the error, because the shell takes a broken pipe for the end of its output.
            match self.stream.read_buf(&mut self.input).await {
                Ok(0) => bail!("the server has closed the connection"),
                Ok(_) => {}
                Err(error) => bail!("the connection to the server is lost: {error}"),
            }
        }
    }

    fn decode(&self, mut frame: BytesMut) -> anyhow::Result<Backend> {
        if self.encoding != "UTF8" {
            let unreadable = || format!("cannot show an answer in the encoding {}", self.encoding);
            let body = self.body_in_utf8(frame[0], &frame[HEADER..]).with_context(unreadable)?;
            frame.truncate(1);
            frame.put_u32(body.len() as u32 + 4);
            frame.put_slice(&body);
        }
        Backend::decode(&mut frame)?.context("a frame is a whole message")
    }

    /// Converts the texts in the fields of a message. The data of COPY stays as it is, since it can have its own encoding.
    fn body_in_utf8(&self, letter: u8, mut body: &[u8]) -> Option<Vec<u8>> {
        /// What follows the name in the description of a column, with the name's zero byte.
        const AFTER_NAME: usize = 19;
        let convert = |text| engine_postgres::to_utf8(&self.encoding, text);
        let mut converted = match letter {
            b'E' | b'N' => return convert(body).map(Cow::into_owned),
            b'T' | b'D' => body.split_off(..2)?.to_vec(),
            _ => return Some(body.to_vec()),
        };
        while !body.is_empty() {
            if letter == b'T' {
                let length = body.iter().position(|&byte| byte == 0)?;
                converted.put_slice(&convert(body.split_off(..length)?)?);
                converted.put_slice(body.split_off(..AFTER_NAME)?);
            } else if let Ok(length) = usize::try_from(i32::from_be_bytes(*body.split_off(..4)?.first_chunk()?)) {
                let value = convert(body.split_off(..length)?)?;
                converted.put_u32(value.len() as u32);
                converted.put_slice(&value);
            } else {
                // NULL
                converted.put_i32(-1);
            }
        }
        Some(converted)
    }
}

/// The error for a message after which the connection cannot go on.
fn fatal(message: &Backend) -> anyhow::Error {
    let Backend::Error(fields) = message else { return anyhow!("the server has sent an unexpected message") };
    let parts: Vec<_> = [b'M', b'D', b'H'].into_iter().filter_map(|letter| fields.get(letter)).collect();
    anyhow!(parts.join("; "))
}
