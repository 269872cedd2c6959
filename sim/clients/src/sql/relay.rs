//! Stands between the workers of an application and PostgreSQL. It does for their statements what [`scripts`](super::scripts) does
//! for its own: holds them back, cuts connections at commits, has workers struck there, prints them, and has the invariants checked.
//!
//! Each worker has a [port](port_of) of its own, which tells whose connection it is. Each connection has a thread for each direction.
//! The bytes pass unchanged, except that encryption is declined and the login gets the isolation level of the file.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use engine_postgres::message::{Backend, Frontend, Greeting, Status};
use scenarios::Failure;
use scenarios::file::interleaving::{Origin, Reply, Statement};

use super::commits::{Ended, Transaction};
use super::cuts::Forecast;
use super::story::{Cut, Progress, Story};
use super::tap::{Answered, Tap};
use super::watcher::{Watcher, lock};
use crate::history::Event;
use crate::phases::{Job, Stop, in_threads, session_thread};

/// The port of the worker with this number, on the host of the clients.
pub fn port_of(worker: u32) -> u16 {
    6_000 + worker as u16
}

/// The connections of worker 3 are the clients 3, 103, 203 and so on of the history.
const CONNECTION_STEP: usize = 100;

struct Worker<'a> {
    progress: Mutex<Progress<'a>>,
    /// How many [parts](Origin::part) have begun.
    parts: AtomicU32,
}

/// Serves for ever. It returns only if it cannot listen.
pub(super) fn serve(job: &Job, story: &Story, watcher: &Watcher<'_>) -> Result<(), Stop> {
    let listen = |number: u32| -> io::Result<()> {
        let turn = &story.turns[number as usize];
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port_of(turn.session)))?;
        let worker = &Worker { progress: Mutex::new(Progress::of(turn)), parts: AtomicU32::new(0) };
        std::thread::scope(|scope| {
            for id in (turn.session..).step_by(CONNECTION_STEP) {
                let program = listener.accept()?.0;
                // A program whose connection fails says so itself.
                session_thread().spawn_scoped(scope, move || _ = relay(job, watcher, worker, program, id))?;
            }
            Ok(())
        })
    };
    let results = in_threads(story.turns.len() as u32, listen)?;
    results.into_iter().collect::<Result<(), _>>().map_err(|error| Stop::Mistake(format!("the relay fails: {error}")))
}

fn relay(job: &Job, watcher: &Watcher<'_>, worker: &Worker<'_>, program: TcpStream, id: u32) -> io::Result<()> {
    let mut received = BytesMut::new();
    let mut greeting = loop {
        match Greeting::decode(&mut received).map_err(io::Error::other)? {
            None => receive(&program, &mut received)?,
            Some(Greeting::Tls | Greeting::Gssapi) => (&program).write_all(b"N")?,
            Some(greeting) => break greeting,
        }
    };
    if let (Greeting::Startup { settings, .. }, Some(level)) = (&mut greeting, job.client.imposed_isolation()) {
        // PostgreSQL applies the options from first to last, so the program's own choice still holds.
        let level = level.in_sql().replace(' ', "\\ ");
        settings
            .entry("options".into())
            .or_default()
            .insert_str(0, &format!("-c default_transaction_isolation={level} "));
    }
    let (server, mut bytes) = (TcpStream::connect((job.nodes[0], job.client.port()))?, BytesMut::new());
    greeting.encode(&mut bytes);
    (&server).write_all(&bytes)?;
    let state = State {
        tap: Tap::new(),
        forecast: Forecast::default(),
        transaction: Transaction::default(),
        part: None,
        running: None,
    };
    let event = Event { process: id, node: 1, function: "sql", key: None, is_final: false };
    let connection = Connection { watcher, worker, event, program, server, state: Mutex::new(state) };
    std::thread::scope(|scope| {
        session_thread().spawn_scoped(scope, || connection.close_after(connection.pass_answers()))?;
        connection.close_after(connection.pass_requests(received))
    })
}

struct Connection<'a, 'job, 'story> {
    watcher: &'a Watcher<'job>,
    worker: &'a Worker<'story>,
    event: Event<'static>,
    program: TcpStream,
    server: TcpStream,
    state: Mutex<State>,
}

struct State {
    tap: Tap,
    forecast: Forecast,
    transaction: Transaction,
    /// `None` after a commit, until the next statement.
    part: Option<u32>,
    running: Option<Running>,
}

struct Running {
    statement: Statement,
    /// Whether the program must not get the answer.
    is_cut: bool,
    at_answer: Option<Cut>,
}

impl Connection<'_, '_, '_> {
    fn pass_requests(&self, mut received: BytesMut) -> io::Result<()> {
        loop {
            let mut bytes = BytesMut::new();
            while let Some(mut message) = next_message(&mut received) {
                bytes.extend_from_slice(&message);
                let (mut state, is_call) = (lock(&self.state), message[0] == b'F');
                let is_due = match Frontend::decode(&mut message, usize::MAX) {
                    Ok(Some(message)) => state.tap.send(message),
                    // The server decides what any other message means.
                    _ => is_call && state.tap.complete_request(),
                };
                let Some(sql) = state.tap.current().filter(|_| is_due) else { continue };
                let commits = state.forecast.follow(&sql);
                drop(state);
                let (hold_us, cut) = lock(&self.worker.progress).count(commits);
                std::thread::sleep(Duration::from_micros(hold_us));
                let (after, before) = (cut.filter(|cut| cut.is_after), cut.filter(|cut| !cut.is_after));
                self.give_cue(before);
                // The worker has already sent the statement, so here it waits in its place.
                let pause = before.and_then(|cut| cut.blow).filter(|blow| !blow.is_kill);
                std::thread::sleep(Duration::from_micros(pause.map_or(0, |pause| pause.for_us)));
                self.begin(&mut lock(&self.state), &sql, cut.is_some_and(|cut| cut.ends_connection()), after);
                if before.is_some_and(|cut| cut.ends_connection()) {
                    return Ok(());
                }
            }
            (&self.server).write_all(&bytes)?;
            receive(&self.program, &mut received)?;
        }
    }

    fn pass_answers(&self) -> io::Result<()> {
        let mut received = BytesMut::new();
        loop {
            receive(&self.server, &mut received)?;
            let mut bytes = BytesMut::new();
            while let Some(mut message) = next_message(&mut received) {
                let mut state = lock(&self.state);
                let is_cut = state.running.as_ref().is_some_and(|running| running.is_cut);
                bytes.extend_from_slice(if is_cut { &[] } else { &message });
                let decoded = Backend::decode(&mut message).ok().flatten();
                let Some(answered) = decoded.and_then(|message| state.tap.receive(message)) else { continue };
                self.give_cue(state.running.as_ref().and_then(|running| running.at_answer));
                let ended = self.end(&mut state, Some(answered));
                // A request that was sent early is neither held nor cut.
                if let Some(sql) = state.tap.current().filter(|_| !is_cut) {
                    state.forecast.follow(&sql);
                    self.begin(&mut state, &sql, false, None);
                }
                drop(state);
                if let Some((statement, ended)) = ended
                    && self.watcher.check(Some(&statement), ended)
                {
                    lock(&self.state).part.take_if(|part| *part == statement.origin.part);
                }
                if is_cut {
                    return Ok(());
                }
            }
            (&self.program).write_all(&bytes)?;
        }
    }

    fn give_cue(&self, cut: Option<Cut>) {
        if let Some(cue) = cut.and_then(|cut| cut.cue(self.event.process % CONNECTION_STEP as u32)) {
            commands::output::say_aside(&(cue + "\n"));
        }
    }

    fn begin(&self, state: &mut State, sql: &str, is_cut: bool, at_answer: Option<Cut>) {
        let (turn, mut origin) = (lock(&self.worker.progress).turn, Origin::default());
        (origin.client, origin.serial, origin.is_worker) = (turn.session.into(), turn.call.serial, true);
        origin.name.clone_from(&turn.call.name);
        origin.part = *state.part.get_or_insert_with(|| self.worker.parts.fetch_add(1, Ordering::Relaxed));
        let statement = Statement::new(origin, self.event.process.into(), sql, self.watcher.now_ns());
        self.watcher.begin(&self.event, &statement, state.tap.process);
        state.running = Some(Running { statement, is_cut, at_answer });
    }

    /// Ends the running statement, with or without the server's answer.
    fn end(&self, state: &mut State, answered: Option<Answered>) -> Option<(Statement, Ended)> {
        let Running { mut statement, is_cut, .. } = state.running.take()?;
        let lost = || (Err(Failure::Unknown { reason: "the connection is lost".to_owned() }), false);
        let answer = answered.map_or_else(lost, |it| (it.result.map_err(Failure::Failed), it.status != Status::Idle));
        let ended = state.transaction.follow(&answer.0, answer.1);
        let (result, is_in_transaction) = if is_cut { lost() } else { answer };
        statement.reply = Some(Reply::new(self.watcher.now_ns(), &result, is_in_transaction));
        let has_committed = matches!(ended, Ended::Committed | Ended::Written);
        statement.unseen_commit_ns = (is_cut && has_committed).then(|| self.watcher.now_ns());
        self.watcher.end(&self.event, &mut statement);
        if !is_in_transaction {
            state.forecast = Forecast::default();
        }
        state.part.take_if(|_| ended == Ended::Written);
        Some((statement, ended))
    }

    /// When one direction ends, the other one does too.
    fn close_after(&self, result: io::Result<()>) -> io::Result<()> {
        self.end(&mut lock(&self.state), None);
        // A socket that its peer has closed refuses this, and needs it no more.
        _ = [&self.program, &self.server].map(|socket| socket.shutdown(Shutdown::Both));
        result
    }
}

/// Waits for more bytes. The end of the stream is an error.
fn receive(mut socket: &TcpStream, received: &mut BytesMut) -> io::Result<()> {
    let mut buffer = [0; 16 << 10];
    match socket.read(&mut buffer)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        length => {
            received.extend_from_slice(&buffer[..length]);
            Ok(())
        }
    }
}

/// Takes the first message, if it is whole: a letter, a length that counts itself, and the fields.
fn next_message(received: &mut BytesMut) -> Option<BytesMut> {
    let length = 1 + u32::from_be_bytes(*received.get(1..)?.first_chunk()?).max(4) as usize;
    (received.len() >= length).then(|| received.split_to(length))
}
