//! Single steps of compaction and of membership changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::durable_log::COMPRESSIONS;
use crate::{
    Append, Base, Entry, Envelope, HardState, Index, Log, Members, Message, Opened, Options, Payload, Plan, Raft,
    Recovered, Refused, Role, Term, Timer,
};
use engine_base::disk::{Disk, File, MemDisk};
use engine_storage::Compression;

const STATE: HardState = HardState { term: 2, vote: None, recovering: None };

fn entries(first: Index, last: Index) -> Vec<Entry> {
    (first..=last).map(|index| Entry { index, term: 1, payload: Payload::Empty }).collect()
}

fn base(index: Index, term: Term) -> Entry {
    let members = Some(Arc::new(Members::new([1, 2, 4].into())));
    Entry { index, term, payload: Payload::Base(Arc::new(Base { members, reinstated: BTreeMap::new() })) }
}

fn node(entries: Vec<Entry>) -> Raft {
    Raft::new(1, [2, 3].into(), Options::default(), 0, Recovered { hard_state: STATE, entries })
}

/// The messages to node 2 after one from it.
fn answers(node: &mut Raft, term: Term, message: Message) -> Vec<Message> {
    node.step(Envelope { from: 2, to: 1, term, message }).unwrap();
    node.persisted();
    node.take_messages().into_iter().filter(|envelope| envelope.to == 2).map(|envelope| envelope.message).collect()
}

fn accepted(matched: Index) -> Message {
    Message::AppendAccepted { matched, round: 0, recovering: None }
}

#[test]
fn a_late_append_from_below_the_base_is_no_amnesia() {
    let mut node = node(vec![base(5, 1)]);
    for (last, matched) in [(3, 5), (7, 7)] {
        let append = Append { prev_index: 2, prev_term: 1, entries: entries(3, last), commit: 2, round: 0, matched: 2 };
        assert_eq!(answers(&mut node, 2, Message::Append(append)), [accepted(matched)]);
    }
    assert_eq!(node.term_at(4), None);
}

#[test]
fn a_snapshot_keeps_only_the_entries_that_follow_it() {
    for (term, last) in [(1, 6), (2, 4)] {
        let mut node = node(entries(1, 6));
        assert!(node.restore(base(4, term), 3));
        assert_eq!((node.last_index(), node.commit_index(), node.term()), (last, 4, 3));
        assert_eq!(node.base_at(4), base(4, term));
        assert!(!node.restore(base(3, 1), 3));
    }
}

#[test]
fn a_change_waits_for_a_commit_of_the_term_and_for_the_last_change() {
    let mut node = node(Vec::new());
    node.expire(Timer::Election);
    answers(&mut node, 3, Message::PreVoteGranted);
    answers(&mut node, 3, Message::VoteGranted);
    assert_eq!(node.change_members(Plan::of([1])), Err(Refused::Busy));
    answers(&mut node, 3, accepted(1));
    node.change_members(Plan::of([1])).unwrap();
    node.persisted();
    assert_eq!(node.change_members(Plan::of([2])), Err(Refused::Busy));
    // The joint configuration needs the old voters.
    answers(&mut node, 3, accepted(2));
    assert_eq!((node.commit_index(), node.last_index()), (2, 3));
    answers(&mut node, 3, accepted(3));
    assert!(node.are_members_final());
}

#[test]
fn a_learner_campaigns_if_it_refuses_a_pre_vote() {
    let members = Members { plan: Plan::of([1, 2, 3]), ..Members::new([2, 3].into()) };
    let mut node = node(vec![Entry { index: 1, term: 2, payload: Payload::Members(Arc::new(members)) }]);
    let pre_vote = |last_index, last_term| Message::PreVote { last_index, last_term };
    node.expire(Timer::Election);
    assert_eq!(answers(&mut node, 3, pre_vote(1, 2)), [Message::PreVoteGranted]);
    assert_eq!(answers(&mut node, 3, pre_vote(5, 1)), [pre_vote(1, 2)]);
    for (message, role) in [(Message::PreVoteGranted, Role::PreCandidate), (Message::VoteGranted, Role::Candidate)] {
        answers(&mut node, 3, message.clone());
        assert_eq!(node.role(), role, "its own vote does not count");
        node.step(Envelope { from: 3, to: 1, term: 3, message }).unwrap();
        node.persisted();
    }
    assert_eq!(node.role(), Role::Leader);
}

#[test]
fn damage_to_a_compacted_log_is_noticed_or_harmless() {
    for compression in COMPRESSIONS {
        let disk = MemDisk::new();
        Log::format(disk.clone(), "").unwrap();
        let Opened::Whole(mut log, _) = Log::open(disk.clone(), "").unwrap() else { panic!("the log is new") };
        log.compress(compression);
        log.rewrite(STATE, &base(5, 1), &entries(6, 7)).unwrap();
        assert_eq!(log.size() < log.plain_size(), compression == Compression::Lz4);
        let (file, mut bytes) = (disk.open("log").unwrap(), vec![0; log.size() as usize]);
        drop(log);
        file.read_at(&mut bytes, 0).unwrap();
        let expected = Recovered { hard_state: STATE, entries: [vec![base(5, 1)], entries(6, 7)].concat() };
        let mut whole = 0;
        for (position, byte) in bytes.iter().enumerate() {
            file.write_at(&bytes, 0).unwrap();
            file.write_at(&[!byte], position as u64).unwrap();
            if let Opened::Whole(_, recovered) = Log::open(disk.clone(), "").unwrap() {
                assert_eq!(recovered, expected, "byte {position}");
                whole += 1;
            }
        }
        assert!(whole > 0, "the last record only repeats the first");
    }
}

#[test]
fn a_quorum_does_not_depend_on_the_order_of_the_voters() {
    let members = Members::new((1..=5).collect());
    for first in 0..5 {
        assert_eq!(members.reached(|id| [7, 1, 6, 2, 3][(first + usize::from(id)) % 5]), 3);
    }
}

#[test]
fn a_leader_that_has_handed_over_answers_no_reads() {
    let mut node = node(Vec::new());
    node.expire(Timer::Election);
    for message in [Message::PreVoteGranted, Message::VoteGranted, accepted(1)] {
        answers(&mut node, 3, message);
    }
    node.transfer_leadership(Some(2)).unwrap();
    assert!(node.take_messages().iter().any(|envelope| matches!(envelope.message, Message::HandOver(_))));
    node.read(1);
    assert_eq!(node.take_reads(), []);
}
