//! A dialogue as data: what its clients send, and what they must get.
//!
//! A seed draws another dialogue as soon as its generator changes, and its trace would then pass without testing anything. So shrinking
//! ends by writing the small dialogue down. Such a *transcript* is played without the generator and its model, can be edited by hand,
//! and becomes a [script for psql](psql).
//!
//! Some dialogues have no transcript, because they do more than send messages: they cancel a statement, let time pass, or call a layer
//! of the engine directly.

mod expected;
pub mod psql;
mod recorder;

use std::collections::BTreeMap;

use bytes::BytesMut;
use engine_postgres::message::{Frontend, Greeting};
use serde::{Deserialize, Serialize};
use sim_core::machine::Invalid;
use sim_core::shrink::Shrinker;
use sim_core::verdict::Verdict;
use sim_hardware::draw::{Dice, Draw as _};
use sim_harness::knobs;

pub use self::expected::{Expected, alternatives, sorted};
pub use self::recorder::{begin, note, note_expected, note_received, note_sent, spoil, transcribe};
use crate::client::{Client, encode, query};
use crate::dialogues::direct::Knobs;
use crate::said::{Said, shown};
use crate::scene::{Place, Scene};
use crate::{CHECKER, Scenario, Sessions, Topic};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Line {
    /// The later connections go there.
    Move(Place),
    /// These knobs get other values.
    Knobs(knobs::Knobs),
    /// The embedded database gets a worker for parallel queries.
    Worker,
    Exchange(Exchange),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exchange {
    pub client: u64,
    pub sends: Sends,
    /// The answer must be one of these. Without any, each answer is right.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gets: Vec<Expected>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Sends {
    /// It opens a connection with these settings.
    Startup(BTreeMap<String, String>),
    /// One message Query.
    Sql(String),
    /// Any other messages. Each character stands for one byte.
    Messages(String),
    /// It only listens.
    Nothing,
    HangUp,
}

impl Sends {
    pub fn of(messages: &[Frontend]) -> Self {
        match messages {
            [Frontend::Query(sql)] if let Ok(sql) = str::from_utf8(sql) => Self::Sql(sql.to_owned()),
            _ => Self::Messages(encode(messages).iter().copied().map(char::from).collect()),
        }
    }

    /// `None` if these are no whole messages of a session.
    fn messages(&self) -> Option<Vec<Frontend>> {
        let text = match self {
            Self::Sql(sql) => return (!sql.contains('\0')).then(|| vec![query(sql)]),
            Self::Messages(text) => text,
            Self::Startup(settings)
                if settings
                    .iter()
                    .any(|(name, value)| name.is_empty() || [name, value].iter().any(|it| it.contains('\0'))) =>
            {
                return None;
            }
            Self::Startup(_) | Self::Nothing | Self::HangUp => return Some(Vec::new()),
        };
        let mut bytes: BytesMut = text.chars().map(|letter| u8::try_from(letter).ok()).collect::<Option<_>>()?;
        let mut messages = Vec::new();
        while !bytes.is_empty() {
            messages.push(Frontend::decode(&mut bytes, usize::MAX).ok()??);
        }
        Some(messages)
    }
}

pub fn validate(lines: &[Line]) -> Result<(), Invalid> {
    let mut open = std::collections::BTreeSet::new();
    for (place, line) in lines.iter().enumerate() {
        let invalid = |reason: &str| Err(Invalid { field: format!("transcript[{place}]"), reason: reason.into() });
        match line {
            Line::Knobs(values) => knobs::validate(values)?,
            Line::Move(Place::Node { part_rows: 0, .. }) => return invalid("a part needs at least one row"),
            Line::Move(_) | Line::Worker => {}
            Line::Exchange(Exchange { sends, .. }) if sends.messages().is_none() => {
                return invalid("it sends no whole messages of PostgreSQL's protocol");
            }
            Line::Exchange(Exchange { client, sends: Sends::Startup(_), .. }) => _ = open.insert(client),
            Line::Exchange(Exchange { client, .. }) if !open.contains(client) => {
                return invalid("its client has no connection: let it send `startup` first");
            }
            Line::Exchange(Exchange { client, sends, .. }) => {
                open.retain(|it| *it != client || *sends != Sends::HangUp);
            }
        }
    }
    Ok(())
}

/// Holds a valid transcript, up to the first wrong answer.
pub fn hold(scene: &mut Scene, topic: Topic, lines: &[Line]) -> Result<(), Verdict> {
    let _knobs = Knobs::all_as_they_are();
    let mut clients: BTreeMap<u64, Client> = BTreeMap::new();
    for line in lines {
        let Exchange { client: id, sends, gets } = match line {
            Line::Exchange(exchange) => exchange,
            Line::Move(place) => {
                scene.move_to(*place);
                if let Some(node) = scene.node.as_ref().filter(|_| lines.contains(&Line::Worker)) {
                    node.borrow_mut().worker_turns = Some(Dice::of([scene.cuts.draw(), 0, 0, 0]));
                }
                continue;
            }
            Line::Knobs(values) => {
                for (name, value) in values {
                    knobs::named(name).expect("it is valid").set(*value);
                }
                continue;
            }
            Line::Worker => {
                scene.allow_worker();
                continue;
            }
        };
        if matches!(sends, Sends::Startup(_)) {
            clients.insert(*id, scene.dial_as(*id));
        }
        let client = clients.get_mut(id).expect("the client has a connection");
        let answer = match sends {
            Sends::Startup(settings) => client.start(&Greeting::Startup { minor: 0, settings: settings.clone() }),
            Sends::Nothing => client.listen(),
            Sends::HangUp => client.close(),
            Sends::Sql(_) | Sends::Messages(_) => client.ask(&sends.messages().expect("it is valid")),
        };
        judge(scene, topic, client, &answer, gets)?;
    }
    Ok(())
}

fn judge(scene: &Scene, topic: Topic, client: &Client, answer: &[Said], gets: &[Expected]) -> Result<(), Verdict> {
    let is_right = gets.is_empty() || gets.iter().any(|expected| expected.admits(answer));
    let Err(wrong) = client.judge(is_right, || gets.to_vec()) else { return Ok(()) };
    Err(if let [Expected::Recorded(_)] = gets {
        let message = format!(
            "the dialogue goes another way than when it was written down, which may be right: it gets {}",
            shown(answer)
        );
        Verdict::Vacuous(scene.machine.finding("vacuity", "other-dialogue", message, wrong.evidence))
    } else {
        Verdict::Safety(scene.machine.finding(CHECKER, topic.name(), wrong.message, wrong.evidence))
    })
}

/// The same scenario, in which the generator draws the last dialogue again.
pub fn erased(scenario: &Scenario) -> Scenario {
    with(scenario, None)
}

fn with(scenario: &Scenario, transcript: Option<Vec<Line>>) -> Scenario {
    let mut scenario = scenario.clone();
    if let Some(last) = scenario.lives.iter_mut().flat_map(|life| &mut life.operations).last() {
        last.transcript = transcript;
    }
    scenario
}

/// The last pass of shrinking. It is adopted only if the transcript fails as its dialogue does.
pub fn write_down(shrinker: &mut Shrinker<'_, Sessions>) {
    let is_drawn = shrinker.best().operations().last().is_some_and(|last| last.transcript.is_none());
    if is_drawn
        && shrinker.may_play()
        && !shrinker.out_of_time()
        && let Ok(lines) = transcribe(shrinker.best()).0
    {
        shrinker.adopt(vec![with(shrinker.best(), Some(lines))]);
    }
}
