//! LISTEN and NOTIFY. A client must hear exactly what has committed for its channels, as soon as it is between transactions.

use super::model::{Model, Outcome, Session};
use super::request::Pipeline;
use super::transactions::{Access, Block};
use crate::said::Said;
use crate::scene::Scene;

pub const SETUP: &str = "CREATE TABLE news (channel text, payload text); GRANT ALL ON news TO PUBLIC;
    CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_notify(NEW.channel, NEW.payload); RETURN NEW; END';
    CREATE TRIGGER tell AFTER INSERT ON news FOR EACH ROW EXECUTE FUNCTION tell()";
const CHANNELS: usize = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Notification {
    channel: usize,
    payload: &'static str,
}

#[derive(Clone, Copy)]
pub enum Sender {
    Statement,
    Function,
    Trigger,
}

#[derive(Clone, Copy)]
pub enum Signal {
    Listen(usize),
    Unlisten(Option<usize>),
    Notify(Notification, Sender),
}

#[derive(Clone, Default)]
pub struct Inbox {
    listens: [bool; CHANNELS],
    unheard: Vec<Notification>,
}

impl Signal {
    pub fn draw(scene: &mut Scene) -> Self {
        let channel = scene.below(CHANNELS);
        match scene.below(12) {
            0..3 => Self::Listen(channel),
            3 | 4 => Self::Unlisten((!scene.one_in(3)).then_some(channel)),
            5 => Self::draw_notify(scene, Sender::Trigger),
            6 | 7 => Self::draw_notify(scene, Sender::Function),
            _ => Self::draw_notify(scene, Sender::Statement),
        }
    }

    pub fn draw_notify(scene: &mut Scene, sender: Sender) -> Self {
        Self::Notify(Notification { channel: scene.below(CHANNELS), payload: scene.choose(&["", "x", "y"]) }, sender)
    }

    pub fn sql(self) -> String {
        match self {
            Self::Listen(channel) => format!("LISTEN c{channel}"),
            Self::Unlisten(Some(channel)) => format!("UNLISTEN c{channel}"),
            Self::Unlisten(None) => "UNLISTEN *".into(),
            Self::Notify(Notification { channel, payload }, sender) => match sender {
                Sender::Statement => format!("NOTIFY c{channel}, '{payload}'"),
                Sender::Function => {
                    format!("SELECT count(pg_notify('c{channel}', '{payload}')) FROM generate_series(1, 3)")
                }
                Sender::Trigger => format!("INSERT INTO public.news VALUES ('c{channel}', '{payload}')"),
            },
        }
    }

    pub fn access(self) -> Access {
        match self {
            Self::Listen(_) | Self::Unlisten(_) => Access::Session,
            Self::Notify(_, Sender::Statement) => Access::Notifies,
            Self::Notify(..) => Access::Writes,
        }
    }
}

impl Session {
    pub fn take_due_notifications(&mut self) -> Vec<Said> {
        if self.transaction.block != Block::None || self.pipeline != Pipeline::Synced {
            return Vec::new();
        }
        self.inbox.unheard.drain(..).map(|it| Said::Notified(format!("c{}", it.channel), it.payload.into())).collect()
    }
}

impl Model {
    pub fn signal(&mut self, signal: Signal) -> Outcome<&'static str> {
        self.session.state.signals.push(signal);
        match signal {
            Signal::Listen(_) => Ok("LISTEN"),
            Signal::Unlisten(_) => Ok("UNLISTEN"),
            Signal::Notify(_, Sender::Statement) => Ok("NOTIFY"),
            Signal::Notify(_, Sender::Function) => Ok(self.select([3])),
            Signal::Notify(_, Sender::Trigger) => self.check_writable().map(|()| "INSERT 0 1"),
        }
    }

    /// A transaction changes its channels first, and then sends each of its notifications once.
    pub fn commit_signals(&mut self, signals: &[Signal]) {
        let Inbox { listens, unheard } = &mut self.session.inbox;
        let mut sent = Vec::new();
        for signal in signals {
            match *signal {
                Signal::Listen(channel) => listens[channel] = true,
                Signal::Unlisten(Some(channel)) => listens[channel] = false,
                Signal::Unlisten(None) => listens.fill(false),
                Signal::Notify(notification, _) if sent.contains(&notification) => {}
                Signal::Notify(notification, _) => sent.push(notification),
            }
        }
        unheard.retain(|notification| listens[notification.channel]);
        for Session { inbox, .. } in self.others.iter_mut().chain([&mut self.session]) {
            inbox.unheard.extend(sent.iter().filter(|notification| inbox.listens[notification.channel]));
        }
    }
}
