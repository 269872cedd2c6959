//! LISTEN and NOTIFY. Three clients take turns, within and outside of transactions. After each statement, each client must have
//! heard exactly what has committed for its channels, unless it has a transaction open.

use std::collections::BTreeSet;

use engine_postgres::message::Status;

use crate::systems::sessions::client::{Client, batch};
use crate::systems::sessions::said::{Said, Wrong};
use crate::systems::sessions::scene::Scene;

const CHANNELS: [&str; 2] = ["a", "b"];
/// So few that a transaction often repeats one.
const PAYLOADS: [&str; 3] = ["", "x", "y"];

/// Ways to send the payload `#` on the channel `$`. The table `@` has a trigger that notifies.
const SENDERS: [&str; 5] = [
    "NOTIFY $, '#'",
    "SELECT pg_notify('$', '#')",
    "SELECT count(pg_notify('$', '#')) FROM generate_series(1, 3)",
    "INSERT INTO @ VALUES ('$', '#')",
    "DO 'BEGIN NOTIFY $, ''#''; BEGIN PERFORM pg_notify(''$'', ''undone''); RAISE ''no''; \
     EXCEPTION WHEN others THEN NULL; END; END'",
];

/// It notifies before it fails.
const FAILING: &str = "SELECT pg_notify('$', 'failed'), 1 / (2 - n) FROM generate_series(1, 2) AS n";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Act {
    Listen(&'static str),
    Unlisten(Option<&'static str>),
    Notify(&'static str, &'static str),
}

struct Peer {
    client: Client,
    status: Status,
    channels: BTreeSet<&'static str>,
    /// What has committed for its channels, and what it has yet to hear.
    unheard: Vec<(&'static str, &'static str)>,
    /// What its transaction has done, and how much of that before its savepoint.
    acts: Vec<Act>,
    savepoint: Option<usize>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let table = format!("news{}", scene.id);
    let mut peers = Vec::new();
    for channel in ["a", "a", "b"] {
        let mut client = scene.connect(&[])?;
        client.set_up(&format!("LISTEN {channel}"))?;
        let (unheard, acts) = Default::default();
        peers.push(Peer { client, status: Status::Idle, channels: [channel].into(), unheard, acts, savepoint: None });
    }
    peers[0].client.set_up(&format!(
        "CREATE TABLE {table} (channel text, payload text);
         CREATE FUNCTION {table}_tell() RETURNS trigger LANGUAGE plpgsql
             AS 'BEGIN PERFORM pg_notify(NEW.channel, NEW.payload); RETURN NEW; END';
         CREATE TRIGGER tell AFTER INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION {table}_tell()"
    ))?;
    for _ in 0..2 * u32::from(steps) {
        // The first client speaks most, so that its transactions get long.
        let speaker = scene.choose(&[0, 0, 0, 1, 2]);
        let (channel, payload) = (scene.choose(&CHANNELS), scene.choose(&PAYLOADS));
        let template = peers[speaker].draw(scene, channel, payload);
        if peers[speaker].status == Status::Idle {
            commit(&mut peers, speaker);
        }
        let sql = template.replace('@', &table).replace('$', channel).replace('#', payload);
        let peer = &mut peers[speaker];
        let mut answer = peer.client.ask(&batch(scene.style(), &[&sql]));
        answer.retain(|said| !matches!(said, Said::Row(_) | Said::Tag(_)));
        let error = (template == FAILING).then(|| Said::error("22012"));
        let expected: Vec<Said> = error.into_iter().chain(peer.due()).chain([Said::Ready(peer.status)]).collect();
        peer.client.compare(&answer, &expected)?;
        for peer in &mut peers {
            let (heard, due) = (peer.client.listen(), peer.due());
            peer.client.compare(&heard, &due)?;
        }
    }
    peers.into_iter().try_for_each(|peer| peer.client.hang_up())
}

impl Peer {
    /// Chooses a statement, and follows it in the model.
    fn draw(&mut self, scene: &mut Scene, channel: &'static str, payload: &'static str) -> &'static str {
        let (choice, is_open) = (scene.below(16), self.status != Status::Idle);
        let (sql, act) = match (choice, self.status) {
            (0..=3, Status::Idle) => {
                self.status = Status::Open;
                return "BEGIN";
            }
            (0 | 1, Status::Open) => return self.end("COMMIT"),
            (2, Status::Open) => {
                self.savepoint = Some(self.acts.len());
                return "SAVEPOINT s";
            }
            (3 | 4, Status::Open) | (..12, Status::Failed) if let Some(kept) = self.savepoint => {
                self.acts.truncate(kept);
                self.status = Status::Open;
                return "ROLLBACK TO s";
            }
            (3, Status::Open) | (_, Status::Failed) => {
                self.acts.clear();
                return self.end(if self.status == Status::Failed && scene.one_in(2) { "COMMIT" } else { "ROLLBACK" });
            }
            (5, _) => {
                self.status = if is_open { Status::Failed } else { Status::Idle };
                return FAILING;
            }
            (6 | 7, _) => ("LISTEN $", Act::Listen(channel)),
            (8, _) if scene.one_in(3) => ("UNLISTEN *", Act::Unlisten(None)),
            (8, _) => ("UNLISTEN $", Act::Unlisten(Some(channel))),
            _ => (scene.choose(&SENDERS), Act::Notify(channel, payload)),
        };
        self.acts.push(act);
        sql
    }

    fn end(&mut self, sql: &'static str) -> &'static str {
        (self.status, self.savepoint) = (Status::Idle, None);
        sql
    }

    /// The notifications that it must get now.
    fn due(&mut self) -> Vec<Said> {
        let count = if self.status == Status::Idle { self.unheard.len() } else { 0 };
        self.unheard.drain(..count).map(|(channel, payload)| Said::Notified(channel.into(), payload.into())).collect()
    }
}

/// A transaction changes its channels first, and then sends each of its notifications once.
fn commit(peers: &mut [Peer], speaker: usize) {
    let Peer { channels, unheard, acts, .. } = &mut peers[speaker];
    let mut sent = Vec::new();
    for act in acts.drain(..) {
        match act {
            Act::Listen(channel) => channels.extend([channel]),
            Act::Unlisten(which) => channels.retain(|channel| which.is_some_and(|which| which != *channel)),
            Act::Notify(channel, payload) if sent.contains(&(channel, payload)) => {}
            Act::Notify(channel, payload) => sent.push((channel, payload)),
        }
    }
    unheard.retain(|(channel, _)| channels.contains(channel));
    for Peer { channels, unheard, .. } in peers {
        unheard.extend(sent.iter().filter(|(channel, _)| channels.contains(channel)));
    }
}
