//! A client and its connection. It sends messages in pieces, is the host of the connection, and compares the answers.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Waker};

use bytes::{Buf as _, Bytes, BytesMut};
use engine::sql::Output;
use engine_postgres::message::{Backend, Bind, ColumnDescription, Fields, Frontend, Greeting, Sasl, Status};
use engine_postgres::monitor::Monitor;
use engine_postgres::{Admission, Canceller, Connection, Effect, Embedded, Guard, Patience, Response};
use sim_core::event::{Outcome, What};
use sim_core::in_words;
use sim_core::machine::Machine;

use super::maintenance::Maintenance;
use super::node::SingleNode;
use super::said::{Said, Wrong, shown};
use super::scene::Store;
use super::sent::Sent;
use super::transcript::{self, Expected, Sends, alternatives, sorted};
use super::witness::{self, Exchange};
use super::{CHECKER, SPLIT};
use sim_hardware::draw::{Dice, below, chance};

/// What a login is bound to. The bytes of a simulated connection are not really encrypted.
pub const CERTIFICATE_HASH: &[u8] = b"the certificate";
/// With it, a client can cancel the work of its session.
const SECRET: i32 = 0;

/// How statements without parameters are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// As one message Query.
    Simple,
    /// As Parse, Bind and Execute for each, and then one Sync.
    Extended,
}

/// What answers the calls of a connection.
pub enum Host {
    Embedded(Box<Embedded<Store>>, Maintenance),
    Node(Rc<RefCell<SingleNode>>),
}

pub struct Client {
    machine: Rc<Machine>,
    id: u64,
    connection: Connection,
    host: Host,
    /// What the host has answered, and the connection has not awaited yet.
    parts: VecDeque<Output>,
    response: Option<Response>,
    /// `None` until the connection has a session.
    canceller: Option<Canceller>,
    cuts: Dice,
    split_ppm: u32,
    /// What the server has sent, and the client has not decoded yet.
    received: BytesMut,
    has_ended: bool,
    /// The last thing that the client has said, and the bytes of the answer. Few are ever shown, so they are no texts.
    exchange: (Sent, BytesMut),
    /// The settings that the server has reported.
    pub settings: BTreeMap<String, String>,
    /// The last description of rows.
    pub columns: Vec<ColumnDescription>,
    /// The last error.
    pub error: Option<Fields>,
}

impl Client {
    pub fn new(machine: Rc<Machine>, host: Host, id: u64, cuts: Dice, split_ppm: u32) -> Self {
        Self {
            machine,
            id,
            connection: Connection::remote(),
            host,
            parts: VecDeque::new(),
            response: None,
            canceller: None,
            cuts,
            split_ppm,
            received: BytesMut::new(),
            has_ended: false,
            exchange: (Sent::Words("nothing"), BytesMut::new()),
            settings: BTreeMap::new(),
            columns: Vec::new(),
            error: None,
        }
    }

    /// The same client on a new connection, on which it must log in.
    pub fn guarded(self, guard: Guard) -> Self {
        Self { connection: Connection::guarded(guard), ..self }
    }

    /// Asks for TLS, which the server must grant.
    pub fn encrypt(&mut self) -> Result<(), Wrong> {
        let mut bytes = BytesMut::new();
        Greeting::Tls.encode(&mut bytes);
        self.send(&bytes);
        let letter = self.received.split();
        self.check(letter[..] == *b"S", || "the letter S".into())
    }

    pub fn sasl(&mut self, message: &Sasl) -> Vec<Said> {
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes);
        self.send(&bytes);
        self.answer(&bytes, Sent::Bytes(bytes.clone().freeze()))
    }

    pub fn patience(&self) -> Patience {
        self.connection.patience()
    }

    /// Says nothing until the server's patience, which must be `expected`, is over.
    pub fn time_out(&mut self, expected: Patience) -> Result<Vec<Said>, Wrong> {
        transcript::spoil("lets time pass");
        self.check(self.patience() == expected, || in_words!("the patience {expected:?}"))?;
        self.connection.time_out();
        self.serve();
        Ok(self.answer(&[], Sent::Words("nothing for too long")))
    }

    /// Shows the connection to a monitor. It notices a signal when its client next says something.
    pub fn monitored(self, monitor: &Monitor) -> Self {
        Self { connection: self.connection.monitored(monitor.clone(), None, |_, _| {}), ..self }
    }

    /// Lets the host parse long texts, as a server does.
    pub fn parsing_apart(self) -> Self {
        Self { connection: self.connection.parsing_apart(), ..self }
    }

    /// Runs statements that must succeed.
    pub fn set_up(&mut self, sql: &str) -> Result<(), Wrong> {
        let answer = self.ask(&[query(sql)]);
        self.judge(Expected::Success.admits(&answer), || vec![Expected::Success])
    }

    /// Sends one statement. `answer` is what must come before the state of the transaction.
    pub fn run(&mut self, style: Style, sql: &str, answer: &[Said], status: Status) -> Result<(), Wrong> {
        self.expect(&batch(style, &[sql]), &[answer, &[Said::Ready(status)]].concat())
    }

    pub fn expect(&mut self, messages: &[Frontend], expected: &[Said]) -> Result<(), Wrong> {
        let answer = self.ask(messages);
        self.judge(answer == expected, || vec![Expected::Exactly(shown(expected))])
    }

    pub fn greet(&mut self, greeting: &Greeting, expected: &[Said]) -> Result<(), Wrong> {
        let bytes = self.send_greeting(greeting);
        // The refusal of an encryption is one letter, and no message.
        if matches!(greeting, Greeting::Tls | Greeting::Gssapi) {
            self.check(self.received[..] == *b"N", || "the letter N".into())?;
            self.received.advance(1);
        }
        let answer = self.answer(&bytes, Sent::Greeting(greeting.clone()));
        self.compare(&answer, expected)
    }

    /// Sends a startup message.
    pub fn start(&mut self, greeting: &Greeting) -> Vec<Said> {
        let bytes = self.send_greeting(greeting);
        self.answer(&bytes, Sent::Greeting(greeting.clone()))
    }

    fn send_greeting(&mut self, greeting: &Greeting) -> BytesMut {
        match greeting {
            Greeting::Startup { minor: 0, settings } => {
                transcript::note_sent(self.id, || Sends::Startup(settings.clone()));
            }
            _ => transcript::spoil("negotiates its protocol"),
        }
        let mut bytes = BytesMut::new();
        greeting.encode(&mut bytes);
        self.send(&bytes);
        bytes
    }

    pub fn ask(&mut self, messages: &[Frontend]) -> Vec<Said> {
        transcript::note_sent(self.id, || Sends::of(messages));
        let bytes = encode(messages);
        self.send(&bytes);
        self.answer(&bytes, Sent::Messages(messages.to_vec()))
    }

    /// Sends bytes that need not be messages.
    pub fn babble(&mut self, bytes: &[u8]) -> Vec<Said> {
        transcript::spoil("sends bytes that are no messages");
        self.send(bytes);
        self.answer(bytes, Sent::Bytes(Bytes::copy_from_slice(bytes)))
    }

    /// What the server says unasked. As in a server, the connection goes on only if it wants to be woken.
    pub fn listen(&mut self) -> Vec<Said> {
        transcript::note_sent(self.id, || Sends::Nothing);
        if pin!(self.connection.notified()).poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            self.exchange = (Sent::Words("nothing"), BytesMut::new());
            transcript::note_received(self.id, &[]);
            return Vec::new();
        }
        self.serve();
        self.answer(&[], Sent::Words("nothing"))
    }

    /// Asks to cancel the work of the session, and returns whether that has an effect.
    pub fn cancel(&self, knows_secret: bool) -> bool {
        transcript::spoil("cancels a statement");
        self.machine.record(format!(
            "client {} cancels with the {} secret",
            self.id,
            if knows_secret { "right" } else { "wrong" }
        ));
        self.canceller
            .as_ref()
            .is_some_and(|canceller| canceller.cancel(if knows_secret { SECRET } else { SECRET + 1 }))
    }

    /// Closes the connection without a word.
    pub fn hang_up(mut self) -> Result<(), Wrong> {
        let answer = self.close();
        self.compare(&answer, &[Said::End])
    }

    pub fn close(&mut self) -> Vec<Said> {
        transcript::note_sent(self.id, || Sends::HangUp);
        self.connection.close();
        self.serve();
        self.answer(&[], Sent::Words("nothing, and hangs up"))
    }

    /// Lets the server end the connection.
    pub fn shut_down(&mut self) -> Vec<Said> {
        transcript::spoil("stops the server");
        self.connection.shut_down("the server stops");
        self.serve();
        self.answer(&[], Sent::Words("nothing, and the server stops"))
    }

    pub fn compare(&self, answer: &[Said], expected: &[Said]) -> Result<(), Wrong> {
        // The caller may have sorted the rows of the real answer, or left something out.
        transcript::note_expected(self.id, answer == expected, |real| {
            let is_whole = sorted(real.to_vec()) == sorted(answer.to_vec());
            is_whole.then(|| Expected::InAnyOrder(shown(&sorted(expected.to_vec())))).into_iter().collect()
        });
        self.check(answer == expected, || shown(expected))
    }

    /// Like [`Self::check`], if a transcript can list all right answers.
    pub fn judge(&self, is_right: bool, expected: impl Fn() -> Vec<Expected>) -> Result<(), Wrong> {
        transcript::note_expected(self.id, is_right, |_| expected());
        self.check(is_right, || alternatives(&expected()))
    }

    /// Checks a field of the last error, which is named by its letter.
    pub fn check_field(&self, letter: u8, is_right: impl Fn(&str) -> bool, expected: &str) -> Result<(), Wrong> {
        let field = self.error.as_ref().and_then(|error| error.get(letter));
        self.check(field.is_some_and(is_right), || {
            in_words!("{expected} in the field {}, not {field:?}", letter as char)
        })
    }

    /// Counts a comparison of the last answer with what is `expected`.
    pub fn check(&self, is_right: bool, expected: impl FnOnce() -> String) -> Result<(), Wrong> {
        self.machine.compared(CHECKER, 1);
        if is_right {
            return Ok(());
        }
        let [sent, answer] = self.shown_exchange();
        let mut evidence =
            vec![format!("sent:     {sent}"), format!("answer:   {answer}"), format!("expected: {}", expected())];
        evidence
            .extend(self.error.as_ref().and_then(|error| error.get(b'M')).map(|text| format!("last error: {text}")));
        Err(Wrong { message: format!("client {} gets another answer than the model has", self.id), evidence })
    }

    fn send(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let mut length = bytes.len();
            if length > 1 && chance(&mut self.cuts, self.split_ppm) {
                self.machine.count_fault(SPLIT);
                length = 1 + below(&mut self.cuts, length as u64 - 1) as usize;
            }
            self.connection.receive(bytes.split_off(..length).expect("a piece is within the bytes"));
            self.serve();
        }
    }

    /// Does what the connection asks for, until it waits for the client or has ended.
    fn serve(&mut self) {
        while !self.has_ended {
            match self.connection.next_effect() {
                Effect::Read => return,
                Effect::Write(bytes) => self.received.extend_from_slice(&bytes),
                Effect::Admit => {
                    let numbers = match &self.host {
                        Host::Embedded(..) => Arc::new(AtomicU64::new(1)),
                        Host::Node(node) => Arc::clone(&node.borrow().numbers),
                    };
                    self.canceller =
                        Some(self.connection.admit(Admission { client: self.id, numbers, secret: SECRET }));
                }
                Effect::Call(call) => {
                    self.response = Some(match &mut self.host {
                        Host::Embedded(session, maintenance) => {
                            maintenance.run_by_chance(&self.machine, &mut self.cuts);
                            session.answer(call).expect("the disk has no faults")
                        }
                        Host::Node(node) => node.borrow_mut().answer(call, &mut self.parts),
                    });
                }
                Effect::Encrypt => self.connection.encrypted(Some(CERTIFICATE_HASH.into())),
                // Each call is answered at once, so nothing runs that could be cancelled.
                Effect::Cancel | Effect::CancelOther(_) => {}
                Effect::RefuseParts => self.parts.clear(),
                Effect::Leave(request) => {
                    if let Host::Node(node) = &self.host {
                        node.borrow_mut().leave(request);
                    }
                }
                Effect::Await if let Some(parsing) = self.connection.take_parsing() => parsing.run(),
                Effect::Await if let Some(part) = self.parts.pop_front() => self.connection.receive_part(part),
                Effect::Await => {
                    let response = self.response.take().expect("a connection awaits only the answer to a call");
                    self.connection.receive_response(response);
                }
                Effect::End(_) => self.has_ended = true,
            }
        }
    }

    /// Decodes all that the server has sent since the client has said `sent`, as these `bytes`.
    fn answer(&mut self, bytes: &[u8], sent: Sent) -> Vec<Said> {
        self.exchange = (sent, self.received.clone());
        let mut answer = Vec::new();
        while let Some(message) = Backend::decode(&mut self.received).expect("the server sends valid messages") {
            match &message {
                Backend::ParameterStatus { name, value } => drop(self.settings.insert(name.clone(), value.clone())),
                Backend::RowDescription(columns) => self.columns.clone_from(columns),
                Backend::NoData => self.columns.clear(),
                Backend::Error(fields) => self.error = Some(fields.clone()),
                _ => {}
            }
            Said::add(message, &mut answer);
        }
        assert!(self.received.is_empty(), "the server sends whole messages before it waits");
        answer.extend(self.has_ended.then_some(Said::End));
        transcript::note_received(self.id, &answer);
        witness::note(|| Exchange { client: self.id, sent: Bytes::copy_from_slice(bytes), answer: answer.clone() });
        self.machine.record_lazily(&[bytes, &self.exchange.1], &|| {
            let ([sent, got], client) = (self.shown_exchange(), self.id as u32);
            let has_failed = answer.iter().any(|said| matches!(said, Said::Error(_) | Said::Fatal(_)));
            let outcome = if has_failed { Outcome::Failed } else { Outcome::Ok };
            vec![What::answer(client, outcome, format!("sends {sent} → {got}"))]
        });
        answer
    }

    fn shown_exchange(&self) -> [String; 2] {
        let mut bytes = self.exchange.1.clone();
        let messages = std::iter::from_fn(|| Backend::decode(&mut bytes).ok()?);
        let answer: Vec<Said> = messages.filter_map(Said::of).chain(self.has_ended.then_some(Said::End)).collect();
        [self.exchange.0.to_string(), shown(&answer)]
    }
}

pub fn encode(messages: &[Frontend]) -> BytesMut {
    let mut bytes = BytesMut::new();
    for message in messages {
        message.encode(&mut bytes);
    }
    bytes
}

pub fn query(sql: &str) -> Frontend {
    Frontend::Query(sql.to_owned().into())
}

pub fn parse(name: &str, sql: &str, oids: &[u32]) -> Frontend {
    Frontend::Parse { name: name.into(), sql: sql.to_owned().into(), oids: oids.into() }
}

/// A Bind without parameters, for results in the text format.
pub fn bind(portal: &str, statement: &str) -> Bind {
    let (portal, statement) = (portal.into(), statement.into());
    Bind { portal, statement, param_formats: Vec::new(), params: Vec::new(), result_formats: Vec::new() }
}

/// `max_rows` is 0 for all rows.
pub fn execute(portal: &str, max_rows: i32) -> Frontend {
    Frontend::Execute { portal: portal.into(), max_rows }
}

/// The messages for statements that are sent at once.
pub fn batch(style: Style, statements: &[&str]) -> Vec<Frontend> {
    let run = |sql: &&str| [parse("", sql, &[]), Frontend::Bind(bind("", "")), execute("", 0)];
    match style {
        Style::Simple => vec![query(&statements.join("; "))],
        Style::Extended => statements.iter().flat_map(run).chain([Frontend::Sync]).collect(),
    }
}
