//! The beginning and the end of connections: greetings, options, bytes that are no message, and temporary tables.

use engine_postgres::message::{CancelKey, Frontend, Greeting, Status, Target};

use crate::client::{Client, batch, execute, query};
use crate::said::{Said, Wrong};
use crate::scene::{Scene, startup};

const READY: Said = Said::Ready(Status::Idle);

/// Settings with which no session starts, and the SQLSTATE of the refusal.
const REFUSED: [(&str, &str, &str); 6] = [
    ("options", "-d", "42601"),
    ("options", "-c no_such_setting=1", "42704"),
    ("client_encoding", "KLINGON", "22023"),
    ("TimeZone", "Mars/Olympus", "22023"),
    ("login", "orrery", "22023"),
    ("replication", "database", "0A000"),
];

/// An unknown type, a length below its own size, a text without its end, and a Describe of neither a statement nor a portal.
const MALFORMED: [&[u8]; 4] = [b"?\0\0\0\x04", b"Q\0\0\0\x02", b"Q\0\0\0\x05x", b"D\0\0\0\x06X\0"];

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    // Each step is a whole connection.
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        let mut client = scene.dial();
        if scene.one_in(3) {
            client.greet(if scene.one_in(2) { &Greeting::Tls } else { &Greeting::Gssapi }, &[])?;
        }
        let fatal = |state: &str| [Said::Fatal(state.into()), Said::End];
        match scene.below(8) {
            0 => client.greet(&Greeting::Cancel(CancelKey { process: 1, secret: 2 }), &[Said::End])?,
            1 => client.hang_up()?,
            2 | 3 => {
                let (name, value, state) = scene.choose(&REFUSED);
                client.greet(&startup(0, &[(name, value)]), &fatal(state))?;
            }
            4 => {
                let offer = Said::Negotiates(vec!["_pq_.future".into()]);
                client.greet(&startup(2, &[("_pq_.future", "on"), ("replication", "off")]), &[offer, READY])?;
                converse(scene, client)?;
            }
            _ => {
                client.greet(&startup(0, &[("database", "any")]), &[READY])?;
                converse(scene, client)?;
            }
        }
    }
    Ok(())
}

/// Makes a temporary table, and ends the session in some way. The table must end with it.
fn converse(scene: &mut Scene, mut client: Client) -> Result<(), Wrong> {
    client.set_up("CREATE TEMPORARY TABLE scratch (n int); INSERT INTO scratch VALUES (1)")?;
    let (messages, said) = match scene.below(4) {
        0 => (batch(scene.style(), &[" -- nothing"]), Said::Empty),
        1 => (vec![Frontend::Query(b"SELECT '\xff'"[..].into())], Said::error("22021")),
        // After an error, all messages up to the Sync are skipped.
        2 => (vec![execute("missing", 0), query("SELECT 1"), Frontend::Sync], Said::error("34000")),
        _ => {
            let describe = Frontend::Describe(Target::Statement("missing".into()));
            (vec![describe, Frontend::Flush, Frontend::Sync], Said::error("26000"))
        }
    };
    client.expect(&messages, &[said, READY])?;
    if scene.one_in(2) {
        client.set_up("BEGIN; INSERT INTO scratch VALUES (2)")?;
    }
    match scene.below(4) {
        0 => client.expect(&[Frontend::Terminate], &[Said::End])?,
        1 => {
            let answer = client.babble(scene.choose(&MALFORMED));
            client.compare(&answer, &[Said::Fatal("08P01".into()), Said::End])?;
        }
        2 => {
            // The next start of the server drops the table.
            let answer = client.shut_down();
            return client.compare(&answer, &[Said::Fatal("57P01".into()), Said::End]);
        }
        _ => client.hang_up()?,
    }
    let mut other = scene.connect(&[])?;
    let count = "SELECT count(*) FROM pg_catalog.pg_class WHERE relname = 'scratch'";
    other.run(scene.style(), count, &[Said::row([0]), Said::tag("SELECT 1")], Status::Idle)?;
    other.hang_up()
}
