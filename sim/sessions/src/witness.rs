//! Lets PostgreSQL check the models of the dialogues.
//!
//! A model that shares a mistake with the engine passes every sweep. So a dialogue is held with Orrery, whose answers the model accepts,
//! and its messages are then sent to a real PostgreSQL, which must answer alike. Each tolerated difference is one of the [`RULES`].

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};
use engine_postgres::message::Backend;

use crate::said::{Said, shown};
use crate::transcript::sorted;
use crate::{Dialogue, Topic};

/// What one client has sent at once, and the answer.
#[derive(Clone)]
pub(crate) struct Exchange {
    pub client: u64,
    pub sent: Bytes,
    pub answer: Vec<Said>,
}

thread_local! {
    /// `Some` while a dialogue is transcribed.
    static TRANSCRIPT: RefCell<Option<Vec<Exchange>>> = const { RefCell::new(None) };
}

pub(crate) fn note(exchange: impl FnOnce() -> Exchange) {
    TRANSCRIPT.with_borrow_mut(|transcript| transcript.as_mut().map(|transcript| transcript.push(exchange())));
}

fn transcribe(topic: Topic, seed: u32, steps: u8) -> Vec<Exchange> {
    let mut scenario = crate::draw(&sim_harness::Source::of_seed(0), &sim_harness::Overrides::default());
    scenario.lives.truncate(1);
    scenario.lives[0].operations = vec![Dialogue { topic, seed, steps, turns: None, transcript: None }];
    (scenario.options.split_ppm, scenario.options.maintenance_ppm) = (0, None);
    let (sender, receiver) = std::sync::mpsc::channel();
    let hold = async move |machine: Rc<_>, scenario| {
        TRANSCRIPT.set(Some(Vec::new()));
        crate::run(&machine, scenario)?;
        sender.send(TRANSCRIPT.take()).expect("the caller waits");
        Ok(())
    };
    sim_core::machine::play(crate::SUBJECT, &scenario, sim_core::Purpose::Verdict, hold);
    receiver.recv().ok().flatten().expect("the model accepts Orrery's answers")
}

/// Gives PostgreSQL the extensions and the defaults of Orrery.
pub const PRELUDE: &str =
    "CREATE EXTENSION citext; ALTER ROLE ALL SET TimeZone = 'UTC'; ALTER ROLE ALL SET search_path = public";

/// What PostgreSQL has said to one dialogue.
#[derive(Debug, Default)]
pub struct Testimony {
    /// The answers that were equal.
    pub confirmed: u64,
    /// The name of the rule for each tolerated difference.
    pub tolerated: Vec<&'static str>,
    /// The difference without a rule that has ended the dialogue, after the exchanges that have led to it.
    pub mismatch: Option<String>,
}

/// Holds a dialogue. `connect` opens a connection to PostgreSQL, whose reads time out. That must trust all users, have the superuser
/// `orrery`, and have a new database with this name, in which [`PRELUDE`] has run.
pub fn testify<S: Read + Write>(
    (topic, seed, steps): (Topic, u32, u8),
    database: &str,
    connect: impl Fn() -> io::Result<S>,
) -> io::Result<Testimony> {
    let (mut testimony, mut sockets, mut story) = (Testimony::default(), BTreeMap::new(), Vec::new());
    for Exchange { client, mut sent, answer } in transcribe(topic, seed, steps) {
        // Only a startup message begins with its length.
        if sent.first() == Some(&0) {
            sockets.insert(client, connect()?);
            sent = for_database(&sent, database);
        }
        if sent.is_empty() && answer == [Said::End] {
            sockets.remove(&client);
            continue;
        }
        let Some(socket) = sockets.get_mut(&client) else { continue };
        socket.write_all(&sent)?;
        let (ours, (theirs, error)) = (sorted(answer.clone()), receive(socket, &answer)?);
        let text = sent.escape_ascii().to_string();
        story.push(format!("client {client}: {text}"));
        if ours == theirs {
            testimony.confirmed += 1;
            continue;
        }
        let rule = RULES.iter().find(|rule| {
            (rule.applies)(&Case { text: &text, story: &story, ours: &ours, theirs: &theirs, error: &error })
        });
        testimony.tolerated.extend(rule.map(|rule| rule.name));
        if rule.is_none() {
            story.push(format!("model:      {}\nPostgreSQL: {} {error}", shown(&ours), shown(&theirs)));
            testimony.mismatch = Some(story.join("\n"));
        }
        if rule.is_none_or(|rule| rule.ends) {
            break;
        }
    }
    Ok(testimony)
}

/// Names the database in a startup message. Orrery's own setting becomes a custom one, and no statement waits for long.
fn for_database(startup: &[u8], database: &str) -> Bytes {
    let settings =
        String::from_utf8_lossy(&startup[8..startup.len() - 1]).replace("implicit_locks", "orrery.implicit_locks");
    let settings = format!("{settings}database\0{database}\0lock_timeout\0100\0\0");
    let mut message = BytesMut::new();
    message.put_u32(8 + settings.len() as u32);
    message.put_slice(&startup[4..8]);
    message.put_slice(settings.as_bytes());
    message.freeze()
}

/// Reads an answer that is as long as the expected one, or that ends with as many `ReadyForQuery`. Also returns the text of its error.
fn receive(socket: &mut impl Read, expected: &[Said]) -> io::Result<(Vec<Said>, String)> {
    let readies = |answer: &[Said]| answer.iter().filter(|said| matches!(said, Said::Ready(_))).count();
    let length =
        |answer: &[Said]| answer.iter().filter(|said| !matches!(said, Said::Warning(_) | Said::Row(_))).count();
    let ends_ready = matches!(expected.last(), Some(Said::Ready(_)));
    let (mut answer, mut error, mut received) = (Vec::new(), String::new(), BytesMut::new());
    while readies(&answer) < readies(expected) || !ends_ready && length(&answer) < length(expected) {
        let mut header = [0; 5];
        if socket.read_exact(&mut header).is_err() {
            answer.push(Said::End);
            break;
        }
        received.put_slice(&header);
        received.resize(1 + u32::from_be_bytes([header[1], header[2], header[3], header[4]]) as usize, 0);
        socket.read_exact(&mut received[5..])?;
        let message = Backend::decode(&mut received).ok().flatten().ok_or(io::ErrorKind::InvalidData)?;
        if let Backend::Error(fields) = &message {
            fields.get(b'M').unwrap_or_default().clone_into(&mut error);
        }
        Said::add(message, &mut answer);
    }
    Ok((sorted(answer), error))
}

struct Case<'a> {
    text: &'a str,
    /// All that the clients have sent so far.
    story: &'a [String],
    ours: &'a [Said],
    theirs: &'a [Said],
    /// The text of PostgreSQL's last error.
    error: &'a str,
}

struct Rule {
    name: &'static str,
    /// Whether the servers may have different states afterwards.
    ends: bool,
    applies: fn(&Case<'_>) -> bool,
}

fn state(answer: &[Said]) -> &str {
    answer.iter().find_map(|said| if let Said::Error(state) = said { Some(state.as_str()) } else { None }).unwrap_or("")
}

impl Case<'_> {
    fn has(&self, words: &str) -> bool {
        words.split('|').any(|word| self.text.contains(word))
    }

    fn are_equal_without(&self, is_left_out: impl Fn(&Said) -> bool) -> bool {
        self.ours.iter().filter(|said| !is_left_out(said)).eq(self.theirs.iter().filter(|said| !is_left_out(said)))
    }
}

static RULES: &[Rule] = &[
    // Where a model does not claim to be PostgreSQL's.
    Rule { name: "own-view", ends: false, applies: |case| case.has("pg_locks|EXPLAIN") },
    Rule {
        name: "own-setting",
        ends: false,
        applies: |case| case.error.starts_with("unrecognized configuration") && case.theirs.last() == case.ours.last(),
    },
    Rule {
        name: "own-setting-in-a-transaction",
        ends: true,
        applies: |case| case.error.starts_with("unrecognized configuration"),
    },
    Rule {
        name: "order-of-draws",
        ends: true,
        applies: |case| case.has("nextval") && case.has("tree|nextval(\\'serial"),
    },
    Rule {
        name: "internal-error-of-postgres",
        ends: true,
        applies: |case| case.error == "unsupported portal strategy",
    },
    Rule { name: "own-feature", ends: true, applies: |case| case.has("AS OF SYSTEM TIME|orrery_") },
    Rule {
        name: "second-database",
        ends: true,
        applies: |case| case.has("CREATE TABLE relation") && state(case.theirs) == "42P07",
    },
    Rule {
        name: "refused-by-name",
        ends: true,
        applies: |case| [case.ours, case.theirs].map(state).contains(&"0A000"),
    },
    // Nothing cancels the statements of PostgreSQL, and all its writers take locks.
    Rule { name: "cancelled", ends: true, applies: |case| state(case.ours) == "57014" },
    Rule { name: "writer-without-locks", ends: true, applies: |case| case.error.contains("lock timeout") },
    // The model accepts the error of any row.
    Rule {
        name: "two-faults",
        ends: false,
        applies: |case| {
            let is_of_rows = |answer| ["21", "22", "23"].iter().any(|class| state(answer).starts_with(class));
            is_of_rows(case.ours)
                && is_of_rows(case.theirs)
                && case.are_equal_without(|said| matches!(said, Said::Error(_)))
        },
    },
    // A write without the privilege, in a read-only transaction. Orrery checks privileges first.
    Rule {
        name: "two-refusals",
        ends: false,
        applies: |case| {
            [case.ours, case.theirs].map(state) == ["42501", "25006"]
                && case.are_equal_without(|said| matches!(said, Said::Error(_)))
        },
    },
    // The plan decides for which rows a condition is evaluated.
    Rule {
        name: "rows-of-a-condition",
        ends: true,
        applies: |case| {
            case.has("relation")
                && [case.ours, case.theirs].iter().any(|answer| ["21000", "22012"].contains(&state(answer)))
        },
    },
    // Known differences, which the models share with the engine. An UPDATE checks unique keys when it has changed all rows.
    Rule {
        name: "unique-at-the-end",
        ends: true,
        applies: |case| state(case.theirs) == "23505" && case.has("UPDATE t|AS t SET") && case.has(" + | - "),
    },
    // A rename checks the deferred constraints of its table.
    Rule {
        name: "deferred-until-a-rename",
        ends: true,
        applies: |case| {
            let theirs = state(case.theirs);
            case.has("RENAME") && state(case.ours).starts_with("23") && (theirs.is_empty() || theirs.starts_with("23"))
        },
    },
    Rule {
        name: "lock-that-was-not-held",
        ends: false,
        applies: |case| {
            case.has("pg_advisory_unlock") && case.are_equal_without(|said| matches!(said, Said::Warning(_)))
        },
    },
    // The statements before one Sync are a transaction block in Orrery, and the last one of a query has none.
    Rule {
        name: "set-without-a-block",
        ends: false,
        applies: |case| case.has("SET ") && case.are_equal_without(|said| *said == Said::Warning("25P01".into())),
    },
    // A second BEGIN that cannot set its modes fails in both, and PostgreSQL warns of it first.
    Rule {
        name: "failed-begin-in-a-block",
        ends: false,
        applies: |case| {
            state(case.ours) == "25001"
                && case.has("BEGIN")
                && case.are_equal_without(|said| *said == Said::Warning("25001".into()))
        },
    },
    Rule {
        name: "needs-a-block",
        ends: true,
        applies: |case| {
            [case.ours, case.theirs].map(state).contains(&"25P01")
                && case.has("DECLARE|LOCK|SAVEPOINT|RELEASE|ROLLBACK TO")
        },
    },
    Rule { name: "discard-among-others", ends: true, applies: |case| case.error.starts_with("DISCARD ALL cannot") },
    // Parse and Bind check the syntax, and the execution checks the rest. A cursor reads ahead.
    Rule {
        name: "checked-at-execution",
        ends: true,
        applies: |case| {
            !case.text.starts_with('Q')
                && ["25006", "42P01", "42501"].contains(&state(case.theirs))
                && case.has("P\\x00")
        },
    },
    // In a failed transaction, PostgreSQL still describes a statement that returns no rows. Orrery would have to plan it.
    Rule {
        name: "described-after-an-error",
        ends: true,
        applies: |case| {
            state(case.ours) == "25P02"
                && !case.ours.iter().any(|said| matches!(said, Said::Parameters(_)))
                && case.theirs.iter().any(|said| matches!(said, Said::Parameters(_)))
        },
    },
    Rule {
        name: "cursor-reads-ahead",
        ends: true,
        applies: |case| {
            state(case.ours) == "22012" && (case.has("FETCH|MOVE|WITH HOLD") || case.theirs.contains(&Said::Suspended))
        },
    },
    // An Execute that takes exactly the last rows completes its portal. PostgreSQL notices the end only at the next one.
    Rule {
        name: "portal-knows-its-end",
        ends: true,
        applies: |case| {
            case.theirs.contains(&Said::Suspended)
                && case.ours.len() == case.theirs.len()
                && case
                    .ours
                    .iter()
                    .zip(case.theirs)
                    .all(|pair| pair.0 == pair.1 || matches!(pair, (Said::Tag(_), Said::Suspended)))
        },
    },
    // It returns a row that its own transaction has deleted and inserted again.
    Rule {
        name: "locking-cursor",
        ends: true,
        applies: |case| {
            case.has("FETCH") && case.story.iter().any(|text| text.contains("DECLARE") && text.contains("FOR UPDATE"))
        },
    },
    Rule { name: "cursor-after-its-error", ends: true, applies: |case| case.error.ends_with("cannot be run") },
    // PostgreSQL also delivers what was committed during the transaction that has the LISTEN.
    Rule {
        name: "notifications-before-listen",
        ends: false,
        applies: |case| {
            case.theirs.len() > case.ours.len()
                && case.has("COMMIT")
                && case.are_equal_without(|said| matches!(said, Said::Notified(..)))
        },
    },
    Rule {
        name: "no-scroll",
        ends: true,
        applies: |case| state(case.ours) == "55000" && case.has("BACKWARD|ABSOLUTE|FIRST"),
    },
    Rule {
        name: "result-before-a-failed-commit",
        ends: false,
        applies: |case| {
            state(case.ours) == "23503" && case.are_equal_without(|said| matches!(said, Said::Tag(_) | Said::Row(_)))
        },
    },
    Rule { name: "xml-declaration", ends: false, applies: |case| shown(case.theirs).contains("<?xml version") },
];
