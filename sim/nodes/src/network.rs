//! A network on which a packet takes one round, unless a rule of a fault says otherwise.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use engine::node::Signal;
use engine::node::protocol::{Message, Reply, Request};
use engine::raft;

use super::choose;
use super::machine::ROUND_MS;
use sim_hardware::draw::{Dice, MILLION, below, chance};

/// The address of all clients. That of a node is its id.
pub const CLIENTS: u8 = 0;

#[derive(Clone)]
pub struct Packet {
    pub from: u8,
    pub to: u8,
    pub content: Content,
}

#[derive(Clone)]
pub enum Content {
    Message(Message),
    Signal(Signal),
    Request(Request),
    Reply(Arc<Reply>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    Elections,
    Appends,
    Acknowledgements,
    Reads,
    Commands,
    Snapshots,
    Reports,
    Clients,
}

/// The packets that a rule is for.
#[derive(Clone, Copy, Debug)]
pub enum Scope {
    /// Those between the nodes whose bits are set and the other nodes.
    Across(u8),
    /// Those to the peers of a node.
    From(u8),
    /// Those from the peers of a node.
    To(u8),
    Between(u8, u8),
    About(Topic),
    /// Those of one topic to a node.
    AboutTo(Topic, u8),
    All,
}

#[derive(Clone, Copy, Debug)]
pub enum Effect {
    Lose,
    /// The packet arrives when the rule ends.
    Hold,
    Delay,
    /// Each packet takes so many more rounds, so their order stays.
    Lag(u64),
    /// A copy of the packet arrives later.
    Repeat,
}

#[derive(Clone, Copy, Debug)]
pub struct Rule {
    pub scope: Scope,
    pub effect: Effect,
    pub ppm: u32,
    pub until: u64,
}

#[derive(Default)]
pub struct Network {
    pub rules: Vec<Rule>,
    next: Vec<Packet>,
    /// By the round of their arrival.
    late: BTreeMap<u64, Vec<Packet>>,
}

impl Content {
    fn topic(&self) -> Topic {
        use raft::Message as Raft;
        match self {
            Self::Message(Message::Raft(envelope)) => match envelope.message {
                Raft::Append(_) | Raft::Commit { .. } => Topic::Appends,
                Raft::AppendAccepted { .. } | Raft::AppendRejected { .. } => Topic::Acknowledgements,
                Raft::ReadIndex { .. } | Raft::ReadIndexResponse { .. } => Topic::Reads,
                Raft::Compacted { .. } => Topic::Snapshots,
                _ => Topic::Elections,
            },
            Self::Message(Message::Propose { .. } | Message::Locks(_)) => Topic::Commands,
            Self::Message(Message::Snapshot(_)) => Topic::Snapshots,
            Self::Message(Message::Version { .. } | Message::Readers { .. }) | Self::Signal(_) => Topic::Reports,
            Self::Request(_) | Self::Reply(_) => Topic::Clients,
        }
    }
}

impl Scope {
    fn covers(self, &Packet { from, to, ref content }: &Packet) -> bool {
        match self {
            Self::All => true,
            Self::About(topic) => content.topic() == topic,
            Self::AboutTo(topic, node) => to == node && content.topic() == topic,
            _ if from == CLIENTS || to == CLIENTS => false,
            Self::Across(nodes) => (nodes >> from) & 1 != (nodes >> to) & 1,
            Self::From(node) => from == node,
            Self::To(node) => to == node,
            Self::Between(one, other) => [(one, other), (other, one)].contains(&(from, to)),
        }
    }
}

impl Rule {
    pub fn partition(node: u8, other: u8, until: u64, dice: &mut Dice) -> Self {
        let alone = Scope::Across(1 << node);
        let pair = Scope::Across((1 << node) | (1 << other));
        let scope =
            choose(dice, &[alone, alone, alone, pair, Scope::From(node), Scope::To(node), Scope::Between(node, other)]);
        Self { scope, effect: choose(dice, &[Effect::Lose, Effect::Lose, Effect::Hold]), ppm: MILLION, until }
    }

    pub fn slow_link(node: u8, until: u64, dice: &mut Dice) -> Self {
        // Under this scope, a node gets read indexes and locks before it has their entries.
        let appends = Scope::AboutTo(Topic::Appends, node);
        let scope = choose(dice, &[appends, appends, Scope::From(node), Scope::To(node), Scope::Across(1 << node)]);
        Self { scope, effect: Effect::Lag(2 + below(dice, 12)), ppm: MILLION, until }
    }

    /// A rule under which the leader stays, and most requests go through.
    pub fn lasting(effect: Effect, dice: &mut Dice) -> Self {
        let commands = (Scope::About(Topic::Commands), 400_000);
        let (scope, ppm) =
            choose(dice, &[commands, commands, (Scope::About(Topic::Clients), 150_000), (Scope::All, 80_000)]);
        Self { scope, effect, ppm, until: u64::MAX }
    }

    pub fn draw(effect: Effect, node: u8, until: u64, dice: &mut Dice) -> Self {
        use Topic::{Acknowledgements, Appends, Clients, Commands, Elections, Reads, Reports, Snapshots};
        let topics =
            [Elections, Appends, Acknowledgements, Reads, Commands, Commands, Commands, Snapshots, Reports, Clients];
        let scope = if chance(dice, 300_000) { Scope::Across(1 << node) } else { Scope::About(choose(dice, &topics)) };
        Self { scope, effect, ppm: choose(dice, &[300_000, 700_000, MILLION]), until }
    }
}

/// Like `40 % of the packets about commands arrive twice`.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ppm {
            MILLION => f.write_str("all packets"),
            ppm => write!(f, "{} % of the packets", ppm / 10_000),
        }?;
        let name = |topic: Topic| format!("{topic:?}").to_lowercase();
        match self.scope {
            Scope::Across(nodes) => {
                let inside: Vec<String> =
                    (1..8).filter(|id| (nodes >> id) & 1 == 1).map(|id| format!("n{id}")).collect();
                write!(f, " between {} and the other nodes", inside.join(", "))
            }
            Scope::From(node) => write!(f, " from n{node} to its peers"),
            Scope::To(node) => write!(f, " to n{node} from its peers"),
            Scope::Between(one, other) => write!(f, " between n{one} and n{other}"),
            Scope::About(topic) => write!(f, " about {}", name(topic)),
            Scope::AboutTo(topic, node) => write!(f, " to n{node} about {}", name(topic)),
            Scope::All => Ok(()),
        }?;
        match self.effect {
            Effect::Lose => f.write_str(" are lost"),
            Effect::Hold => f.write_str(" wait until that ends"),
            Effect::Delay => f.write_str(" are late, and out of order"),
            Effect::Lag(rounds) => write!(f, " take {} ms longer", rounds * ROUND_MS),
            Effect::Repeat => f.write_str(" arrive twice"),
        }
    }
}

impl Network {
    pub fn send(&mut self, packet: Packet) {
        self.next.push(packet);
    }

    /// Takes the packets that arrive in a round. Rules apply only here, so a fault also hits the turn at which it has aimed.
    pub fn arrivals(&mut self, round: u64, dice: &mut Dice) -> Vec<Packet> {
        self.rules.retain(|rule| round < rule.until);
        let mut packets = std::mem::take(&mut self.next);
        packets.retain(|packet| {
            let Some(rule) = self.rules.iter().find(|rule| rule.scope.covers(packet) && chance(dice, rule.ppm)) else {
                return true;
            };
            let arrival = match rule.effect {
                Effect::Lose => return false,
                Effect::Hold => rule.until,
                Effect::Delay => round + 1 + below(dice, 16),
                Effect::Lag(rounds) => round + rounds,
                Effect::Repeat => {
                    let longest = choose(dice, &[4, 30, 200, 800]);
                    round + below(dice, longest)
                }
            };
            self.late.entry(arrival).or_default().push(packet.clone());
            matches!(rule.effect, Effect::Repeat)
        });
        packets.extend(self.late.remove(&round).unwrap_or_default());
        packets
    }

    /// Whether a message about a chunk of a snapshot, other than the first, is on its way to this node.
    pub fn has_later_chunk_for(&self, id: u8) -> bool {
        self.next.iter().any(|packet| {
            packet.to == id
                && matches!(&packet.content, Content::Message(Message::Snapshot(message)) if message.number > 0)
        })
    }

    /// Lets all late packets arrive in the next round.
    pub fn flush(&mut self) {
        self.next.extend(std::mem::take(&mut self.late).into_values().flatten());
    }
}
