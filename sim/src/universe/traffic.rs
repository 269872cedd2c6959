//! The way of a packet: from the sender through the network to the inbox of a node or the mailbox of a client.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use scenarios::{MessageKind, When};

use super::orrery::Packet;
use super::record::Occurrence;
use super::signal::Signal;
use super::turn::Input;
use super::{Universe, tasks};
use crate::hardware::network::{Address, Delivery, Sent};

/// The newest packet to a client. It replaces one that the client has not taken yet, as if the network had lost that.
#[derive(Default)]
pub struct Mailbox {
    /// Several can arrive at the same moment, before the client looks.
    packets: VecDeque<Packet>,
    signal: Rc<Signal>,
    /// The node to which the client has last sent something.
    pub(super) gateway: Option<u8>,
}

impl Universe {
    pub fn send(&self, from: Address, to: Address, mut packet: Packet) {
        let (kind, term, fingerprint) = (packet.kind(), packet.term(), packet.fingerprint());
        // Described first, because the network takes the packet.
        let text = self.packet_words(from, &packet);
        let mut network = self.network.borrow_mut();
        let before = network.next_due();
        let departure = if self.loses(from, to, kind) { None } else { self.departure_ns(from, to, &mut packet) };
        let sent = departure.map_or(Sent::Lost, |ns| network.send(ns, from, to, kind as u8, packet));
        // The delivering task sleeps until the next arrival, so it must know if that has changed.
        if network.next_due() != before {
            self.sent.notify();
        }
        drop(network);
        self.record(&Occurrence::Sent { from, to, kind, term, fingerprint, sent, text });
        self.film_flight(sent);
        if let (Address::Client(client), Address::Node(node)) = (from, to)
            && let Some(mailbox) = self.mailboxes.borrow_mut().get_mut(&client)
        {
            mailbox.gateway = Some(node);
        }
        if let (Address::Node(id), MessageKind::VoteGranted) = (from, kind) {
            let votes = &self.node(id).votes;
            votes.set(votes.get() + 1);
            self.happened(|when| matches!(when, When::Votes { node, count } if node == id && count <= votes.get()));
        }
    }

    /// Delivers packets when they are due, for as long as the universe lasts.
    pub async fn deliver_packets(self: Rc<Self>) {
        loop {
            self.sent.wait_until(|| self.network.borrow().next_due()).await;
            loop {
                // The borrow must end here, because a delivery can change the partitions (see `note_message`).
                let due = self.network.borrow_mut().pop_due(tasks::now_ns());
                let Some((delivery, blocked)) = due else { break };
                self.film_arrival(&delivery, blocked);
                if blocked.is_some() {
                    continue;
                }
                let Delivery { from, to, message, .. } = delivery;
                self.record(&Occurrence::Arrived { from, to, kind: message.kind() });
                match to {
                    Address::Node(id) => {
                        self.deliver(id, Input::Packet(message));
                        if matches!(from, Address::Node(_)) {
                            self.note_message(id);
                        }
                    }
                    Address::Client(id) => {
                        if let Some(mailbox) = self.mailboxes.borrow_mut().get_mut(&id) {
                            mailbox.packets.push_back(message);
                            mailbox.signal.notify();
                        }
                    }
                }
            }
        }
    }

    /// Puts an input into a node's inbox. It is lost if the node is down.
    pub fn deliver(&self, id: u8, input: Input) {
        let slot = self.node(id);
        if slot.up.get() {
            slot.inbox.borrow_mut().push_back(input);
            slot.signal.notify();
        }
    }

    /// Waits for a packet to a client from which `expected` returns something, until `deadline` in nanoseconds. All
    /// other packets are dropped: they answer earlier requests, or are duplicates.
    pub async fn wait_for<T>(&self, client: u32, deadline: u64, expected: impl Fn(Packet) -> Option<T>) -> Option<T> {
        let signal = Rc::clone(&self.mailboxes.borrow_mut().entry(client).or_default().signal);
        let mut alarm = tasks::Alarm::at(deadline);
        poll_fn(|_| {
            if let Some(mailbox) = self.mailboxes.borrow_mut().get_mut(&client)
                && let Some(found) = mailbox.packets.drain(..).find_map(&expected)
            {
                return Poll::Ready(Some(found));
            }
            signal.wake_me();
            alarm.ring().map(|()| None)
        })
        .await
    }
}
