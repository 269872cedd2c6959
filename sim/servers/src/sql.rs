//! A client of PostgreSQL's protocol that sends one statement at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::BytesMut;
use engine::sql::Error;
use engine_postgres::driver::{Reply, TextResult, encode, startup};
use engine_postgres::message::{Backend, Bind, CancelKey, Frontend, Status, Target};
use futures_util::future::LocalBoxFuture;
use server::hosting::Socket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::machines::{Machine, World};
use super::overdue::Peer;
use crate::mixed::{Client, Failure, PATIENCE, Request};

/// The bytes in one message of COPY. They end in the middle of a row.
const COPY_PIECE: usize = 5_000;

pub struct Connection<'w> {
    world: &'w World,
    peer: Peer,
    socket: Socket,
    input: BytesMut,
    /// Whether a whole request was sent, and its answer has not ended.
    awaits_answer: bool,
    /// The name of each prepared statement, by its text.
    prepared: BTreeMap<String, String>,
    /// The payloads of the notifications so far.
    pub notifications: Vec<String>,
    pub cancel_key: Option<CancelKey>,
    pub is_in_transaction: bool,
    /// How long it waits for an answer.
    pub patience: Duration,
}

impl<'w> Connection<'w> {
    pub async fn open(world: &'w World, machine: &Machine) -> Result<Self, Failure> {
        Self::open_with(world, machine, &[]).await
    }

    pub async fn open_with(world: &'w World, machine: &Machine, settings: &[(&str, String)]) -> Result<Self, Failure> {
        let peer = Peer::of(machine);
        let connect = world.runtime.connect(&machine.sql_address().to_string());
        let socket = world.runtime.timeout(PATIENCE, connect).await.and_then(Result::ok).ok_or(Failure::Lost)?;
        let mut connection = Self {
            world,
            peer,
            socket,
            input: BytesMut::new(),
            awaits_answer: false,
            prepared: BTreeMap::new(),
            notifications: Vec::new(),
            cancel_key: None,
            is_in_transaction: false,
            patience: PATIENCE,
        };
        let mut all = vec![("user", "orrery")];
        all.extend(settings.iter().map(|(name, value)| (*name, value.as_str())));
        connection.exchange(&startup(&all)).await.map(|_| connection)
    }

    pub fn into_socket(self) -> Socket {
        assert!(self.input.is_empty(), "the server says nothing unasked after a login");
        self.socket
    }

    /// Returns the first value of each row.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>, Failure> {
        let results = self.request(Request::Query(sql)).await?;
        let rows = results.into_iter().flat_map(|result| result.rows);
        Ok(rows.map(|mut row| row.swap_remove(0).unwrap_or_default()).collect())
    }

    pub async fn request(&mut self, request: Request<'_>) -> Result<Vec<TextResult>, Failure> {
        let query = |sql: &str| Frontend::Query(sql.to_owned().into());
        let messages = match request {
            Request::Query(sql) => vec![query(sql)],
            Request::Prepared(sql, parameters) => vec![
                Frontend::Bind(Bind {
                    portal: String::new(),
                    statement: self.prepare(sql).await?,
                    param_formats: Vec::new(),
                    params: parameters.iter().map(|value| Some(value.to_string().into())).collect(),
                    result_formats: Vec::new(),
                }),
                Frontend::Describe(Target::Portal(String::new())),
                Frontend::Execute { portal: String::new(), max_rows: 0 },
                Frontend::Sync,
            ],
            // A server that has refused the statement must skip the data.
            Request::Copy(sql, data) => {
                let pieces = data.as_bytes().chunks(COPY_PIECE).map(|piece| Frontend::CopyData(piece.to_vec().into()));
                [query(sql)].into_iter().chain(pieces).chain([Frontend::CopyDone]).collect()
            }
        };
        self.exchange(&encode(&messages)).await
    }

    /// Returns the name of the statement.
    async fn prepare(&mut self, sql: &str) -> Result<String, Failure> {
        if !self.prepared.contains_key(sql) {
            let name = format!("s{}", self.prepared.len());
            let parse = Frontend::Parse { name: name.clone(), sql: sql.to_owned().into(), oids: Vec::new() };
            self.exchange(&encode(&[Frontend::Close(Target::Statement(name.clone())), parse, Frontend::Sync])).await?;
            self.prepared.insert(sql.to_owned(), name);
        }
        Ok(self.prepared[sql].clone())
    }

    async fn exchange(&mut self, message: &[u8]) -> Result<Vec<TextResult>, Failure> {
        let (runtime, patience) = (&self.world.runtime, self.patience);
        let exchange = async {
            self.socket.write_all(message).await.and(self.socket.flush().await).map_err(|_| Failure::Lost)?;
            self.awaits_answer = true;
            let answer = self.answer().await;
            self.awaits_answer = false;
            answer
        };
        runtime.timeout(patience, exchange).await.unwrap_or(Err(Failure::Lost))
    }

    async fn answer(&mut self) -> Result<Vec<TextResult>, Failure> {
        let mut reply = Reply::of_texts();
        while !reply.is_whole() {
            reply.take(self.receive().await?).expect("the server follows the protocol");
        }
        self.cancel_key = self.cancel_key.or(reply.key);
        self.is_in_transaction = reply.status.is_some_and(|status| status != Status::Idle);
        let is_fatal = reply.is_fatal;
        reply.into_texts().map_err(|Error { state, message, .. }| Failure::Error { state, message, is_fatal })
    }

    /// Waits for the next message. A notification is noted too.
    pub async fn receive(&mut self) -> Result<Backend, Failure> {
        let message = next_message(&mut self.socket, &mut self.input).await.ok_or(Failure::Lost)?;
        if let Backend::Notification { payload, .. } = &message {
            self.notifications.push(payload.clone());
        }
        Ok(message)
    }
}

/// `None` if the connection has ended.
pub(super) async fn next_message(socket: &mut Socket, input: &mut BytesMut) -> Option<Backend> {
    loop {
        if let Some(message) = Backend::decode(input).expect("a server sends valid messages") {
            return Some(message);
        }
        input.reserve(4_096);
        if !matches!(socket.read_buf(input).await, Ok(1..)) {
            return None;
        }
    }
}

impl Client for Connection<'_> {
    fn send<'a>(&'a mut self, request: Request<'a>) -> LocalBoxFuture<'a, Result<TextResult, Failure>> {
        Box::pin(async move { Ok(self.request(request).await?.pop().expect("a statement has a result or an error")) })
    }

    fn notifications(&self) -> &[String] {
        &self.notifications
    }

    fn give_up(self: Box<Self>, request: Request<'_>) {
        if self.awaits_answer && self.world.is_disturbed.get() && self.world.below(2) == 0 {
            self.world.await_answer(request.to_string(), self.peer, self.socket, self.input);
        }
    }
}
