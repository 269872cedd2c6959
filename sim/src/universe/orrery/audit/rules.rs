//! The rules of Raft and of linearizable reads that each message and each commit must follow.

use std::collections::{BTreeMap, BTreeSet};

use engine::node::protocol::{Body, Reply, ReplyBody, Request};
use engine::raft::{Append, Entry, Envelope, Index, Message, NodeId, Term};
use engine::sql::{self, Kind, Output};

use super::elections::who_miscounts;
use super::reign::Reign;
use super::{Mistake, Place, places};

/// A request: the client, and the request's number.
type Asked = (u64, u64);

/// What was true when a read position was asked for.
#[derive(Clone, Copy, Default)]
struct Asking {
    /// The virtual time in nanoseconds.
    at: u64,
    /// The highest index that any node knew to be committed.
    committed: Index,
    /// The leader's last round of heartbeats, if no majority had answered it yet. It began before the question, so it
    /// cannot confirm the answer.
    under_way: Option<u64>,
    /// The client's number of the transaction. 0 if another node asks.
    transaction: u64,
}

/// What is known of a node.
#[derive(Default)]
struct Member {
    term: Term,
    /// By index - 1: the term of the entry.
    log: Vec<Term>,
    commit: Index,
    /// What the node has heard as a leader, in its last term as one.
    reign: Reign,
    /// The requests that need a read position, and the situation when each first arrived. `None` once it is answered.
    requests: BTreeMap<Asked, Option<Asking>>,
    /// By node and token: the read positions that others have asked this node for, and the situation when each first
    /// arrived.
    questions: BTreeMap<(NodeId, u64), Asking>,
    /// By request: the read position that the leader has given for it.
    positions: BTreeMap<Asked, Index>,
    /// By token: the requests that wait for the read position.
    waiting: BTreeMap<u64, Vec<Asked>>,
}

/// What the nodes of a cluster have said, and what that allows them to do.
pub struct Rules {
    /// By node id. Nobody has id 0.
    members: Vec<Member>,
    /// By candidate and term: the term and the index of the last entry in its log.
    candidates: BTreeMap<(NodeId, Term), (Term, Index)>,
    /// By client and number: the transactions that were tried again.
    retried: BTreeSet<(u64, u64)>,
    quorum: usize,
    has_locks: bool,
}

impl Rules {
    pub fn new(nodes: u8, has_locks: bool) -> Self {
        Self {
            members: (0..=nodes).map(|_| Member::default()).collect(),
            candidates: BTreeMap::new(),
            retried: BTreeSet::new(),
            quorum: usize::from(nodes) / 2 + 1,
            has_locks,
        }
    }

    fn member(&mut self, id: NodeId) -> &mut Member {
        &mut self.members[usize::from(id)]
    }

    /// The members change. From now on, only the monitor knows what a quorum is.
    pub fn stop_counting(&mut self) {
        self.quorum = 1;
    }

    /// A node has started with this log.
    pub fn starts(&mut self, id: NodeId, log: &[Entry]) {
        *self.member(id) = Member { log: log.iter().map(|entry| entry.term).collect(), ..Member::default() };
    }

    /// A node has stored entries. They replace what its log had at these indexes and after them.
    pub fn stores(&mut self, id: NodeId, entries: &[Entry]) {
        let log = &mut self.member(id).log;
        if let Some(first) = entries.first() {
            log.truncate(first.index as usize - 1);
        }
        log.extend(entries.iter().map(|entry| entry.term));
    }

    /// A node asks its leader for a read position. `requests` will read there.
    pub fn asks_for(&mut self, id: NodeId, token: u64, requests: &[Asked]) {
        self.member(id).waiting.insert(token, requests.to_vec());
    }

    /// The requests that read at the position that a node has asked for with this token.
    pub fn waiting(&self, id: NodeId, token: u64) -> &[Asked] {
        self.members[usize::from(id)].waiting.get(&token).map_or(&[], Vec::as_slice)
    }

    /// A node's commit index is now `commit`.
    pub fn commits(&mut self, id: NodeId, term: Term, leads: bool, commit: Index) -> Option<Mistake> {
        let quorum = self.quorum;
        let member = self.member(id);
        let before = std::mem::replace(&mut member.commit, commit);
        member.term = term;
        if !leads {
            return self.follows(id, term, before, commit);
        }
        // A new leader. What it knew to be committed before is not its own decision.
        if member.reign.term != term {
            member.reign = Reign { term, commit, ..Reign::default() };
            return None;
        }
        if commit <= member.reign.commit {
            return None;
        }
        member.reign.commit = commit;
        let reign = &member.reign;
        let of = member.log.get(commit as usize - 1).copied().unwrap_or(0);
        // Figure 8 of the Raft paper: an entry of an earlier term can be replaced even if a majority has stored it.
        if of != term {
            let text = format!(
                "commits entry {commit} of term {of} by counting copies, as the leader of term {term}: until an entry \
                 of term {term} is committed behind it, a later leader can replace it"
            );
            return Some(Mistake { text, place: places::ADVANCE_COMMIT });
        }
        let stored: Vec<String> =
            reign.stored.iter().filter(|(_, index)| **index >= commit).map(|(peer, _)| format!("n{peer}")).collect();
        // The leader itself has stored it too.
        if stored.len() + 1 >= quorum {
            return None;
        }
        let who = if stored.is_empty() { "nobody else".to_string() } else { format!("only {}", stored.join(" and ")) };
        let mut text = format!(
            "commits entry {commit} as the leader of term {term}, though {who} has acknowledged it as a voter, and a \
             majority is {quorum}"
        );
        if reign.recovering.is_empty() {
            return Some(Mistake { text, place: who_miscounts(places::ADVANCE_COMMIT) });
        }
        text.push_str(&reign.without_votes());
        Some(Mistake { text, place: places::ANSWER })
    }

    /// A follower may only commit entries that its log shares with the leader's.
    fn follows(&self, id: NodeId, term: Term, before: Index, commit: Index) -> Option<Mistake> {
        let follower = &self.members[usize::from(id)];
        // The leader may already be in a later term. Then its log says nothing about this one.
        let (leader, of) =
            (0..).zip(&self.members).find(|(_, member)| member.reign.term == term && member.term == term)?;
        let at = |member: &Member, index: Index| member.log.get(index as usize - 1).copied();
        let index = (before + 1..=commit).find(|index| at(follower, *index) != at(of, *index))?;
        let entry = |member| at(member, index).map_or("nothing".to_string(), |term| format!("an entry of term {term}"));
        let text = format!(
            "commits entry {index} of its log, which is {}, though n{leader}, the leader of term {term}, has {} there: \
             behind the last entry that the leader has compared, the logs may differ",
            entry(follower),
            entry(of)
        );
        Some(Mistake { text, place: places::APPEND })
    }

    /// A node sends a message. `words` is its content in words.
    pub fn sends(&mut self, now: u64, envelope: &Envelope, words: &str) -> Option<Mistake> {
        let Envelope { from, to, term, message } = envelope;
        match message {
            Message::SuccessorVote { last_index, last_term } | Message::Vote { last_index, last_term } => {
                self.candidates.insert((*from, *term), (*last_term, *last_index));
            }
            Message::VoteGranted => return self.votes(*from, *to, *term),
            Message::HandOver(Append { round, .. }) | Message::Append(Append { round, .. }) => {
                self.member(*from).reign.rounds.entry(*round).or_insert(now);
            }
            Message::AppendAccepted { matched, .. } => return self.acknowledges(*from, *to, *term, *matched),
            Message::ReadIndexResponse { token, index } => {
                let asked = self.members[usize::from(*from)].questions.get(&(*to, *token)).copied().unwrap_or_default();
                let (why, place) = self.doubts(*from, asked, *index)?;
                return Some(Mistake { text: format!("lets n{to} {words}{why}"), place });
            }
            _ => {}
        }
        None
    }

    /// Checks a read position that a leader has given for a request. Returns what is wrong with it, and which function
    /// should have prevented that.
    fn doubts(&self, leader: NodeId, asked: Asking, position: Index) -> Option<(String, Place)> {
        let reign = &self.members[usize::from(leader)].reign;
        // The leader confirms itself.
        let confirmed = reign.confirmations(&reign.answered, asked.at) + 1;
        if confirmed < self.quorum {
            if asked.under_way.is_some_and(|round| reign.has_answered(round) + 1 >= self.quorum) {
                let why = ", though the round of heartbeats that confirmed its leadership had begun before the request \
                           came: the request must wait for the next round";
                return Some((why.to_string(), places::STEP_READ_INDEX));
            }
            let mut why = ", though no majority has confirmed its leadership since the request came".to_string();
            // If the answers of recovering nodes make the difference, the mistake was to count them.
            if confirmed + reign.confirmations(&reign.recovering, asked.at) < self.quorum {
                return Some((why, who_miscounts(places::CONFIRM_ROUND)));
            }
            why.push_str(&reign.without_votes());
            return Some((why, places::ANSWER));
        }
        (position < asked.committed).then(|| {
            let why = format!(
                ", though entry {} was committed before the request arrived: a new leader does not know that until it \
                 has committed an entry of its own term",
                asked.committed
            );
            (why, places::START_ROUND)
        })
    }

    /// The situation of a read position that is asked for now.
    fn asking(&self, now: u64) -> Asking {
        let committed = self.members.iter().map(|member| member.commit).max().unwrap_or(0);
        Asking { at: now, committed, under_way: None, transaction: 0 }
    }

    /// The last round of a leader's heartbeats, if no majority has answered it yet.
    fn under_way(&self, leader: NodeId) -> Option<u64> {
        let reign = &self.members[usize::from(leader)].reign;
        let (last, _) = reign.rounds.last_key_value()?;
        // Round 0 is for no reads.
        (*last > 0 && reign.has_answered(*last) + 1 < self.quorum).then_some(*last)
    }

    /// A node may vote only for a candidate whose log is at least as new as its own.
    fn votes(&self, from: NodeId, to: NodeId, term: Term) -> Option<Mistake> {
        let Member { log, term: now, .. } = &self.members[usize::from(from)];
        let own = (log.last().copied().unwrap_or(0), log.len() as Index);
        let candidate = *self.candidates.get(&(to, term))?;
        // Entries that the new leader of this term has sent since do not matter for the vote.
        (candidate < own && own.0 < term && *now == term).then(|| {
            let text = format!(
                "votes for n{to} in term {term}, though its own log is newer: it ends with entry {} of term {}, and \
                 the candidate's with entry {} of term {}",
                own.1, own.0, candidate.1, candidate.0
            );
            Mistake { text, place: places::UP_TO_DATE }
        })
    }

    /// A follower may acknowledge only entries that equal the leader's.
    fn acknowledges(&self, from: NodeId, to: NodeId, term: Term, matched: Index) -> Option<Mistake> {
        let (follower, leader) = (&self.members[usize::from(from)], &self.members[usize::from(to)]);
        // Logs can change in a later term, which says nothing about an answer of this one.
        if matched == 0 || follower.term != term || leader.term != term || leader.reign.term != term {
            return None;
        }
        let at = |member: &Member| member.log.get(matched as usize - 1).copied();
        (at(follower) != at(leader)).then(|| {
            let text = format!(
                "acknowledges to n{to}, the leader of term {term}, a log that is equal up to entry {matched}, but its \
                 entry {matched} differs"
            );
            Mistake { text, place: places::APPEND }
        })
    }

    /// A message has arrived at a node that is up.
    pub fn hears(&mut self, now: u64, Envelope { from, to, term, message }: &Envelope) {
        let asking = Asking { under_way: self.under_way(*to), ..self.asking(now) };
        let member = self.member(*to);
        let leads = member.reign.term == *term;
        match message {
            Message::AppendAccepted { matched, round, recovering } if leads => {
                if recovering.is_none() {
                    let stored = member.reign.stored.entry(*from).or_default();
                    *stored = (*matched).max(*stored);
                }
                member.reign.answers(*from, *round, recovering.is_some());
            }
            Message::AppendRejected { round, recovering, .. } if leads => {
                member.reign.answers(*from, *round, recovering.is_some());
            }
            Message::ReadIndex { token } => {
                member.questions.entry((*from, *token)).or_insert(asking);
            }
            Message::ReadIndexResponse { token, index } => {
                for request in member.waiting.get(token).into_iter().flatten() {
                    // The network can deliver the question twice. Then the leader answers twice, and each answer is
                    // enough.
                    let position = member.positions.entry(*request).or_insert(*index);
                    *position = (*index).min(*position);
                }
            }
            _ => {}
        }
    }

    /// A client's request has arrived.
    pub fn is_asked(&mut self, now: u64, id: NodeId, Request { client, request, body, .. }: &Request) {
        if let Body::Execute { sql, begun, transaction, retry, .. } = body
            && needs_read_position(sql, *begun)
        {
            let asking = Asking { transaction: *transaction, ..self.asking(now) };
            if *retry {
                self.retried.insert((*client, *transaction));
            }
            self.member(id).requests.entry((*client, *request)).or_insert(Some(asking));
        }
    }

    /// A node answers a client. `name` is the name of the transaction.
    pub fn replies(&mut self, id: NodeId, Reply { client, request, body }: &Reply, name: &str) -> Option<Mistake> {
        let member = &mut self.members[usize::from(id)];
        // If a request arrives twice, the node repeats its answer, which is checked only once.
        let asked = member.requests.get_mut(&(*client, *request))?.take()?;
        let position = member.positions.remove(&(*client, *request));
        let ReplyBody::Executed { snapshot: Some(snapshot), committed, output } = body else { return None };
        // If a write was tried again, the answer can be that of another attempt. And since it has read, the leader may
        // have changed.
        let is_retried = self.retried.contains(&(*client, asked.transaction));
        let is_unclear = committed.is_some() && (is_retried || position.is_none());
        // With locks, BEGIN asks for no position: the first query takes the snapshot.
        let is_deferred = self.has_locks && matches!(output, Output::Begin) && position.is_none();
        if matches!(output, Output::Commit) || is_unclear || is_deferred {
            return None;
        }
        match position {
            Some(position) if *snapshot < position => {
                // The gateway does not show the position that it holds. So the mistake is in one of two functions, and
                // the place is the one that calls the other.
                let text = format!(
                    "reads at {snapshot} for {name}, though the leader has confirmed position {position}: either \
                     `advance` hands the gateway an earlier position, or the gateway's `run_reads` does not wait until \
                     the replica has applied it"
                );
                Some(Mistake { text, place: places::ADVANCE })
            }
            Some(_) => None,
            None => {
                let (why, place) = self.doubts(id, asked, *snapshot)?;
                Some(Mistake { text: format!("reads at {snapshot} for {name}{why}"), place })
            }
        }
    }
}

/// Reads of the past need no read position. Within a transaction, all statements read at the position of its BEGIN.
fn needs_read_position(text: &str, has_begun: bool) -> bool {
    let Ok(statement) = sql::parse(text) else { return !has_begun };
    match statement.kind() {
        Kind::Begin { as_of, .. } => as_of.is_none(),
        _ => !has_begun && statement.as_of().is_none(),
    }
}

#[cfg(test)]
mod tests {
    use engine::raft::Payload;

    use super::*;

    /// A cluster of five nodes, in which n1 leads term 3.
    fn cluster() -> Rules {
        let mut rules = Rules::new(5, false);
        for id in 1..=5 {
            rules.stores(id, &entries(1, &[1, 1]));
            assert_eq!(rules.commits(id, 3, id == 1, 0), None);
        }
        rules
    }

    fn entries(first: Index, terms: &[Term]) -> Vec<Entry> {
        (first..).zip(terms).map(|(index, term)| Entry { index, term: *term, payload: Payload::Empty }).collect()
    }

    /// A message of term 3.
    fn envelope(from: NodeId, to: NodeId, message: Message) -> Envelope {
        Envelope { from, to, term: 3, message }
    }

    fn accepted(matched: Index, round: u64, recovering: bool) -> Message {
        Message::AppendAccepted { matched, round, recovering: recovering.then(|| 7.try_into().unwrap()) }
    }

    fn place(mistake: Option<Mistake>) -> Option<Place> {
        mistake.map(|mistake| mistake.place)
    }

    #[test]
    fn a_leader_commits_what_a_majority_of_voters_stores_of_its_own_term() {
        let commits = |answers: &[(NodeId, Index, bool)], commit| {
            let mut rules = cluster();
            rules.stores(1, &entries(3, &[3, 3]));
            for (from, matched, recovering) in answers {
                rules.hears(0, &envelope(*from, 1, accepted(*matched, 0, *recovering)));
            }
            place(rules.commits(1, 3, true, commit))
        };
        assert_eq!(commits(&[(2, 4, false), (3, 3, false)], 3), None);
        assert_eq!(commits(&[(2, 4, false), (3, 3, false)], 4), Some(places::ADVANCE_COMMIT));
        assert_eq!(commits(&[(2, 4, false), (3, 4, true)], 4), Some(places::ANSWER));
        assert_eq!(commits(&[(2, 2, false), (3, 2, false)], 2), Some(places::ADVANCE_COMMIT), "of term 1");
    }

    #[test]
    fn a_follower_acknowledges_and_commits_what_its_leader_has() {
        let mut rules = cluster();
        rules.stores(1, &entries(3, &[3, 3]));
        rules.stores(2, &entries(3, &[2]));
        rules.stores(3, &entries(3, &[3]));
        let mut acknowledges =
            |from, matched| place(rules.sends(0, &envelope(from, 1, accepted(matched, 0, false)), ""));
        assert_eq!((acknowledges(2, 2), acknowledges(3, 3)), (None, None));
        assert_eq!(acknowledges(2, 3), Some(places::APPEND));
        assert_eq!((place(rules.commits(2, 3, false, 2)), place(rules.commits(3, 3, false, 3))), (None, None));
        let mistake = rules.commits(2, 3, false, 3).unwrap();
        assert!(mistake.place == places::APPEND && mistake.text.contains("an entry of term 2"), "{mistake:?}");
    }

    #[test]
    fn a_vote_goes_to_a_log_that_is_no_older() {
        let mut rules = cluster();
        rules.stores(2, &entries(3, &[2]));
        let mut votes = |candidate: (Term, Index)| {
            let (last_term, last_index) = candidate;
            rules.sends(0, &envelope(4, 2, Message::Vote { last_index, last_term }), "");
            place(rules.sends(0, &envelope(2, 4, Message::VoteGranted), ""))
        };
        assert_eq!((votes((2, 3)), votes((2, 4))), (None, None));
        // The log is longer, but its last term is older.
        assert_eq!(votes((1, 9)), Some(places::UP_TO_DATE));
    }

    #[test]
    fn a_read_position_is_confirmed_by_a_majority_since_it_was_asked_for() {
        let answers = |voters: &[NodeId], round_began: u64| {
            let mut rules = cluster();
            let append = Append { prev_index: 0, prev_term: 0, entries: Vec::new(), commit: 0, round: 1, matched: 0 };
            rules.hears(10, &envelope(5, 1, Message::ReadIndex { token: 8 }));
            rules.sends(round_began, &envelope(1, 2, Message::Append(append)), "");
            for voter in voters {
                rules.hears(20, &envelope(*voter, 1, accepted(0, 1, false)));
            }
            place(rules.sends(30, &envelope(1, 5, Message::ReadIndexResponse { token: 8, index: 2 }), ""))
        };
        assert_eq!(answers(&[2, 3], 11), None);
        assert_eq!(answers(&[2], 11), Some(places::CONFIRM_ROUND));
        assert_eq!(answers(&[2, 3], 9), Some(places::CONFIRM_ROUND), "the round began before");
    }

    #[test]
    fn a_read_waits_for_the_next_round() {
        let answers = |before: &[NodeId], after: &[NodeId]| {
            let mut rules = cluster();
            let append = Append { prev_index: 0, prev_term: 0, entries: Vec::new(), commit: 0, round: 1, matched: 0 };
            rules.sends(9, &envelope(1, 2, Message::Append(append)), "");
            for voter in before {
                rules.hears(10, &envelope(*voter, 1, accepted(0, 1, false)));
            }
            rules.hears(11, &envelope(5, 1, Message::ReadIndex { token: 8 }));
            for voter in after {
                rules.hears(12, &envelope(*voter, 1, accepted(0, 1, false)));
            }
            place(rules.sends(13, &envelope(1, 5, Message::ReadIndexResponse { token: 8, index: 2 }), ""))
        };
        assert_eq!(answers(&[2], &[3]), Some(places::STEP_READ_INDEX));
        // The round was over when the read came, so nothing has confirmed it.
        assert_eq!(answers(&[2, 3], &[]), Some(places::CONFIRM_ROUND));
        assert_eq!(answers(&[2], &[]), Some(places::CONFIRM_ROUND));
    }

    #[test]
    fn a_read_position_covers_what_was_committed_when_it_was_asked_for() {
        let answers = |index: Index, recovering: bool| {
            let mut rules = cluster();
            rules.commits(4, 3, false, 2);
            rules.hears(10, &envelope(5, 1, Message::ReadIndex { token: 8 }));
            let append = Append { prev_index: 0, prev_term: 0, entries: Vec::new(), commit: 0, round: 1, matched: 0 };
            rules.sends(11, &envelope(1, 2, Message::Append(append)), "");
            for voter in [2, 3] {
                rules.hears(20, &envelope(voter, 1, accepted(0, 1, recovering)));
            }
            place(rules.sends(30, &envelope(1, 5, Message::ReadIndexResponse { token: 8, index }), ""))
        };
        assert_eq!((answers(2, false), answers(1, false)), (None, Some(places::START_ROUND)));
        assert_eq!(answers(2, true), Some(places::ANSWER));
    }

    #[test]
    fn a_statement_waits_for_its_read_position() {
        let reads = |snapshot: Index, committed: Option<Index>, is_retried: bool| {
            let mut rules = cluster();
            let request = |request, retry| {
                let (sql, params) = ("SELECT 1".into(), Vec::new());
                let body = Body::Execute { sql, params, transaction: 1, begun: false, retry };
                Request { client: 6, connection: 1, request, body }
            };
            rules.is_asked(5, 2, &request(4, false));
            // Another node gets the next attempt.
            rules.is_asked(6, 3, &request(5, is_retried));
            rules.asks_for(2, 8, &[(6, 4)]);
            // The leader was asked twice.
            for index in [7, 9] {
                rules.hears(20, &envelope(1, 2, Message::ReadIndexResponse { token: 8, index }));
            }
            let output = Output::Select { columns: Vec::new(), rows: Vec::new() };
            let body = ReplyBody::Executed { output, snapshot: Some(snapshot), committed };
            let reply = Reply { client: 6, request: 4, body };
            let mistake = rules.replies(2, &reply, "c6.1");
            rules.is_asked(25, 2, &request(4, false));
            assert_eq!(rules.replies(2, &reply, "c6.1"), None, "the network has delivered the request twice");
            place(mistake)
        };
        assert_eq!(reads(7, None, false), None);
        assert_eq!(reads(6, None, false), Some(places::ADVANCE));
        // A write reads too. If it is tried again, the answer can be that of another attempt.
        assert_eq!(reads(6, Some(8), false), Some(places::ADVANCE));
        assert_eq!((reads(7, Some(8), false), reads(6, Some(8), true)), (None, None));
    }
}
