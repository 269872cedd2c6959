//! Runs the setup of an application once, on a single node in memory, and keeps that node's files.
//!
//! Each node of each universe starts with these files, as if the cluster had committed the setup long ago. The SQL goes through
//! PostgreSQL's protocol, so a dump with COPY runs as it does in psql.

use std::ops::Bound::Unbounded;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::{Bytes, BytesMut};
use engine::disk::{AnyDisk, Disk as _, File as _, MemDisk};
use engine::mvcc::Store;
use engine::node::{self, Config, Freshness, GatewayOptions, Input, Node, Ready};
use engine::raft::{self, Role};
use engine::sql::client::{Scanner, begins_with, is_empty, takes_data};
use engine::sql::executor::Settings;
use engine::sql::{self, Options};
use engine::storage::{AnyStorage, Batch, Memory, Storage};
use engine_postgres::driver::{Reply, encode};
use engine_postgres::message::{Backend, Frontend, Status};
use engine_postgres::{Admission, Connection, Effect, Response};

use super::{Application, START_MS};
use crate::file::places::{first_word, flaw_of_sql};
use crate::{Replacement, StorageOptions};
use sim_core::file::{Flaw, Mistake, Source};

/// The most steps of one statement. A step is a row that an operator looks at.
const MAX_STEPS: u64 = 20_000_000;

/// The most data, in MiB. Each node of each running universe has a copy.
const MAX_MIB: u64 = 64;

/// With more bytes in its log, a setup is large.
const LARGE: usize = 128 << 10;

/// No client of a universe has this id.
const CLIENT: u64 = 9_000;

const TREE: StorageOptions = StorageOptions::BTree {
    page_size: Application::PAGE_SIZE,
    pages: 1 << 16,
    replacement: Replacement::Clock,
    log_bytes: 1 << 30,
};

const SOUND: &str = "a node on a disk in memory does not fail";

pub(super) struct Image {
    /// By their paths.
    pub files: Vec<(String, Vec<u8>)>,
    /// The content of the store.
    pub store: Memory,
    /// The index and the term of the last entry.
    pub end: (u64, u64),
    /// If so, the log begins after that entry.
    pub is_large: bool,
}

pub(super) fn run(sources: &[Source]) -> Result<Image, Mistake> {
    let mut host = Host::start();
    for source in sources {
        host.run_script(&source.text).and_then(|()| host.check_schemas()).map_err(|flaw| source.mistake(flaw))?;
    }
    // The simulator keeps its own tables there.
    host.execute("CREATE SCHEMA sim", "").expect("the name is free");
    Ok(host.finish())
}

/// A node, and one client that has it to itself.
struct Host {
    disk: AnyDisk,
    node: Node,
    connection: Connection,
    received: BytesMut,
    status: Status,
}

impl Host {
    fn start() -> Self {
        let (disk, of_server) = (AnyDisk::local(MemDisk::new()), GatewayOptions::default());
        node::format(&disk).expect(SOUND);
        let settings = Settings { steps: MAX_STEPS, memory: of_server.most.memory, ..of_server.statements.settings };
        let gateway = GatewayOptions {
            steps_at_once: u64::MAX,
            commit_part_bytes: usize::MAX,
            statements: Options { settings, ..of_server.statements },
            most: Settings { steps: MAX_STEPS, ..of_server.most },
            ..of_server
        };
        let config = Config {
            raft: raft::Options::default(),
            gateway: GatewayOptions { resend_ticks: 10, tick_ms: 10, ..gateway },
            flush_every: u64::MAX,
            retention: None,
            history: None,
            tuning: node::Tuning::passive(),
            ..Config::new(1)
        };
        let node =
            Node::open(config, disk.clone(), 0, &mut |disk, freshness| TREE.open(disk.clone(), "store", freshness));
        let (node, connection) = (node.expect(SOUND), Connection::local());
        let mut host = Self { disk, node, connection, received: BytesMut::new(), status: Status::Idle };
        host.node.tell_clocks(START_MS, 0);
        while host.node.raft().role() != Role::Leader {
            host.node.step(Input::Tick).expect(SOUND);
            host.turn();
        }
        host.serve();
        host.received.clear();
        host
    }

    fn run_script(&mut self, text: &str) -> Result<(), Flaw> {
        let mut rest = 0;
        while let Some(Statement { at, sql, data }) = next_statement(text, &mut rest)? {
            self.execute(sql, data).map_err(|(error, within)| match within {
                Some(within) => {
                    let Flaw { message, suggestion, .. } = flaw_of_sql(at, sql, &error);
                    Flaw::new(at + within, message, suggestion)
                }
                None => flaw_of_sql(at, sql, &error),
            })?;
            if self.node.machine().store().storage().status().size >> 20 >= MAX_MIB {
                let message = format!("with this statement, the setup has more than {MAX_MIB} MiB of data");
                return Err(Flaw::new(at, message, "load fewer rows: transactions meet more often on small tables"));
            }
        }
        match self.status {
            // A dump changes the search path, which must not hold for the next file.
            Status::Idle => self.execute("DISCARD ALL", "").map_err(|(error, _)| flaw_of_sql(0, text, &error)),
            _ => Err(Flaw::new(text.trim_end().len(), "the setup ends within a transaction", "add COMMIT")),
        }
    }

    /// Checks that the simulator can still make its schema.
    fn check_schemas(&mut self) -> Result<(), Flaw> {
        self.execute("BEGIN; CREATE SCHEMA sim; ROLLBACK", "").map_err(|(error, _)| {
            let message = format!("after this setup, the simulator cannot make its schema `sim`: {}", error.message);
            Flaw::new(0, message, "the name is reserved, so choose another")
        })
    }

    /// Runs a statement, and gives it the data that it may ask for. An error comes with its byte in the statement, if it has one.
    fn execute(&mut self, sql: &str, data: &str) -> Result<(), (sql::Error, Option<usize>)> {
        let broken = |why: String| (sql::Error::new(sql::SqlState::CONNECTION_FAILURE, why), None);
        if let Some(at) = sql.find('\0') {
            return Err((sql::Error::new(sql::SqlState::SYNTAX_ERROR, "SQL cannot contain a zero byte"), Some(at)));
        }
        self.send(&[Frontend::Query(Bytes::copy_from_slice(sql.as_bytes()))]);
        let mut reply = Reply::of_texts();
        while !reply.is_whole() {
            match Backend::decode(&mut self.received).map_err(|error| broken(error.to_string()))? {
                Some(Backend::CopyIn { .. }) => {
                    self.send(&[Frontend::CopyData(Bytes::copy_from_slice(data.as_bytes())), Frontend::CopyDone]);
                }
                Some(message) => reply.take(message).map_err(broken)?,
                None => return Err(broken("the session has ended".to_owned())),
            }
        }
        self.status = reply.status.unwrap_or(Status::Failed);
        let byte_of = |position: usize| sql.chars().take(position.saturating_sub(1)).map(char::len_utf8).sum();
        reply.error.map_or(Ok(()), |error| Err((error, reply.error_position.map(byte_of))))
    }

    fn send(&mut self, messages: &[Frontend]) {
        self.connection.receive(&encode(messages));
        self.serve();
    }

    /// Does what the connection asks for, until it waits for its client or has ended.
    fn serve(&mut self) {
        loop {
            match self.connection.next_effect() {
                Effect::Read | Effect::End(_) => return,
                Effect::Write(bytes) => self.received.extend(bytes),
                Effect::Admit => {
                    self.connection.admit(Admission {
                        client: CLIENT,
                        numbers: Arc::new(AtomicU64::new(1)),
                        secret: 0,
                    });
                }
                Effect::Call(call) => {
                    call.submit(&mut self.node).expect(SOUND);
                    self.turn();
                }
                Effect::Await => {
                    self.node.step(Input::Tick).expect(SOUND);
                    self.turn();
                }
                Effect::Leave(request) => self.node.step(Input::Client(request)).expect(SOUND),
                // No statement runs apart from this node, so there is nothing to stop.
                Effect::Encrypt => unreachable!("no guard offers encryption"),
                Effect::RefuseParts | Effect::Cancel | Effect::CancelOther(_) => {}
            }
        }
    }

    fn turn(&mut self) {
        let (mut ready, mut more) = (Ready::default(), true);
        while more {
            more = self.node.ready(&mut ready).expect(SOUND);
            for reply in ready.replies.drain(..) {
                self.connection.receive_response(Response::collect(&mut self.node, reply));
            }
        }
    }

    fn finish(mut self) -> Image {
        self.connection.close();
        self.serve();
        self.node.release_sequences().expect(SOUND);
        self.turn();
        let mut store = Memory::new();
        copy(self.node.machine().store().storage(), &mut store);
        let (index, term) = (self.node.machine().applied(), self.node.raft().term());
        self.node.close().expect(SOUND);
        let files = read_files(&self.disk);
        if files.iter().all(|(path, bytes)| !path.starts_with("raft/") || bytes.len() <= LARGE) {
            return Image { files, store, end: (index, term), is_large: false };
        }
        // Each start of a node would read the whole log. So the log is compacted, and the store loses its old versions.
        let mut collected: Store = Store::new(AnyStorage::Memory(store)).expect(SOUND);
        collected.collect(index + 1, index).expect(SOUND);
        let (disk, mut store) = (AnyDisk::local(MemDisk::new()), Memory::new());
        copy(collected.storage(), &mut store);
        let mut tree = TREE.open(disk.clone(), "store", Freshness::Kept).expect(SOUND);
        copy(&store, &mut tree);
        node::rescue(&self.disk, &disk, tree, |_| 0).expect(SOUND);
        Image { files: read_files(&disk), store, end: (index + 1, term), is_large: true }
    }
}

fn copy(from: &impl Storage, to: &mut impl Storage) {
    let mut pairs = Batch::default();
    for pair in from.scan((Unbounded, Unbounded)) {
        let (key, value) = pair.expect(SOUND);
        pairs.set(key, value);
    }
    to.apply(pairs).expect(SOUND);
}

fn read_files(disk: &AnyDisk) -> Vec<(String, Vec<u8>)> {
    let mut files = Vec::new();
    for directory in ["raft", "store"] {
        for name in disk.list(directory).expect(SOUND) {
            let path = format!("{directory}/{name}");
            let file = disk.open(&path).expect(SOUND);
            let mut bytes = vec![0; file.len().expect(SOUND) as usize];
            file.read_at(&mut bytes, 0).expect(SOUND);
            files.push((path, bytes));
        }
    }
    files
}

/// Checks that a setup can be cut into statements.
pub(super) fn check_commands(source: &Source) -> Result<(), Flaw> {
    let mut rest = 0;
    while next_statement(&source.text, &mut rest)?.is_some() {}
    Ok(())
}

/// A statement of a setup.
pub(super) struct Statement<'a> {
    /// Its first byte in the script.
    pub at: usize,
    pub sql: &'a str,
    /// The rows of a COPY.
    pub data: &'a str,
}

/// Finds the first statement from the byte `rest` on, and moves `rest` behind it.
pub(super) fn next_statement<'a>(text: &'a str, rest: &mut usize) -> Result<Option<Statement<'a>>, Flaw> {
    loop {
        let at = *rest + first_word(&text[*rest..]);
        let tail = &text[at..];
        if tail.starts_with('\\') {
            let line = tail.lines().next().unwrap_or(tail);
            check_command(line, at)?;
            *rest = at + line.len();
            continue;
        }
        let sql = &tail[..statement_length(tail)];
        if sql.is_empty() {
            return Ok(None);
        }
        let after = at + sql.len();
        let (data, length) = if takes_data(sql) { copy_data(&text[after..], after)? } else { ("", 0) };
        *rest = after + length;
        // The text is decoded already.
        if !is_empty(sql) && !begins_with(sql, "SET client_encoding") {
            return Ok(Some(Statement { at, sql, data }));
        }
    }
}

/// The length of the first statement. The scanner gets whole lines, and only as many as it needs.
fn statement_length(text: &str) -> usize {
    let mut scanner = Scanner::default();
    let ends = text.match_indices('\n').map(|(at, _)| at + 1).chain([text.len()]);
    let mut ends = ends
        .filter(|&end| end == text.len() || text[..end - 1].rsplit('\n').next().is_some_and(|line| line.contains(';')));
    ends.find_map(|end| scanner.end(&text.as_bytes()[..end])).unwrap_or(text.len())
}

/// The data of COPY, which begin in the next line and end with `\.`, and how many bytes they take with that end.
/// `text` begins at the byte `at` of its script.
fn copy_data(text: &str, at: usize) -> Result<(&str, usize), Flaw> {
    let start = text.find('\n').map_or(text.len(), |end| end + 1);
    if !is_empty(&text[..start]) {
        return Err(Flaw::new(at, "more SQL follows in the line of COPY", "move it below the data and their \\."));
    }
    let mut end = start;
    for line in text[start..].split_inclusive('\n') {
        if line.trim_end() == "\\." {
            return Ok((&text[start..end], end + line.len()));
        }
        end += line.len();
    }
    Ok((&text[start..], end))
}

/// Of the commands of psql, only those that change no data can stand in a setup.
fn check_command(line: &str, at: usize) -> Result<(), Flaw> {
    let mut words = line.split_whitespace();
    match (words.next().unwrap_or(line), words.next()) {
        ("\\restrict" | "\\unrestrict" | "\\echo" | "\\timing" | "\\encoding", _)
        | ("\\set", Some("ON_ERROR_STOP")) => Ok(()),
        (name, _) => {
            let suggestion = "remove the line: a setup has one database, and `setup_files` lists further files";
            Err(Flaw::new(at, format!("a setup cannot have the command {name} of psql"), suggestion))
        }
    }
}
