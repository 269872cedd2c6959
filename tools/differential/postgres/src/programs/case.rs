//! A difference with its circumstances, and the questions that [rules](super::rules) ask about it.

use super::pair::Played;
use sql_programs::{Answer, Kind, Reply, Report, SESSIONS, raised};

/// The errors that depend on the rows, and so on the order in which a statement handles them.
pub const OF_ROWS: &str = "21|22|23|27|54001|55000|P0001|42501 row-level";

/// How the notice of a handler begins. The SQLSTATE follows, and the next notice has the message of the error.
const CAUGHT: &str = "dp caught ";

const MAY_WRITE: &str = "INSERT |UPDATE |DELETE |MERGE |poke(|CALL |listed(";

pub struct Case<'a> {
    /// The program so far. The difference came with the last step.
    pub steps: &'a [Played],
    pub session: usize,
    pub kind: &'a Kind,
    /// Of Orrery and of PostgreSQL.
    pub answers: [&'a Answer; 2],
    /// If only Orrery waits: the mode and the target of that lock, as in `pg_locks`.
    pub lock: &'a str,
}

/// Whether an answer fits `success`, `error`, `*`, or a SQLSTATE that may be followed by a part of the message.
fn fits(answer: &Answer, pattern: &str) -> bool {
    let (code, words) = pattern.split_once(' ').unwrap_or((pattern, ""));
    match (code, answer.reply().map(|reply| &reply.error)) {
        ("*", _) | ("success", Some(None)) | ("error", Some(Some(_))) => true,
        (_, Some(Some(error))) => error.code.starts_with(code) && error.message.contains(words),
        _ => false,
    }
}

impl Case<'_> {
    /// Whether the answers of Orrery and PostgreSQL fit these patterns, see [`fits`]. Alternatives stand between `|`.
    pub fn is(&self, orrery: &str, postgres: &str) -> bool {
        self.answers
            .iter()
            .zip([orrery, postgres])
            .all(|(answer, patterns)| patterns.split('|').any(|pattern| fits(answer, pattern)))
    }

    /// Whether other rows in a table can explain the difference.
    pub fn is_about_rows(&self) -> bool {
        matches!(self.kind, Kind::Results | Kind::RaisedNotices | Kind::Notifications | Kind::Leftovers)
            || self.is(OF_ROWS, "success")
            || self.is("success", OF_ROWS)
    }

    pub fn replies(&self) -> Option<[&Reply; 2]> {
        Some([self.answers[0].reply()?, self.answers[1].reply()?])
    }

    /// The steps that a session has really sent, each with its position, from the last to the first.
    fn sent(&self, session: usize) -> impl Iterator<Item = (usize, &str)> {
        let is_skipped = move |at: usize| at > 0 && self.steps[at - 1].sides[1][session] == Answer::Waits;
        let own = self
            .steps
            .iter()
            .enumerate()
            .rev()
            .filter(move |(at, played)| played.step.session == session && !is_skipped(*at));
        own.map(move |(at, played)| (at, self.prepared_before(at, session).unwrap_or(&played.step.text)))
    }

    /// If the step at this position is an EXECUTE: the statement that it runs.
    fn prepared_before(&self, at: usize, session: usize) -> Option<&str> {
        let earlier = self.steps[..at].iter().rev().filter(|played| played.step.session == session);
        let mut prepared = earlier.filter_map(|played| played.step.text.strip_prefix("PREPARE r AS "));
        (self.steps[at].step.text == "EXECUTE r").then(|| prepared.next())?
    }

    /// Whether something holds for this case, or did for an earlier statement that has written. Both servers may have given that one the
    /// same answer, and have written other rows.
    pub fn now_or_at_a_write(&self, holds: impl Fn(&Case<'_>) -> bool) -> bool {
        let mut earlier = (1..self.steps.len()).flat_map(|count| {
            let steps = &self.steps[..count];
            steps[count - 1].answers().map(move |(session, answers)| Case { steps, session, answers, ..*self })
        });
        holds(self)
            || earlier.any(|case| case.is("success", "success") && case.statement_has(MAY_WRITE) && holds(&case))
    }

    /// The statement that has got the different answers.
    pub fn statement(&self) -> &str {
        self.sent(self.session).next().map_or("", |(_, text)| text)
    }

    pub fn statement_has(&self, words: &str) -> bool {
        has(self.statement(), words)
    }

    /// Whether Orrery has returned more rows or tags than PostgreSQL. To have prepared a statement does not count.
    pub fn has_run_further(&self) -> bool {
        let is_result = |line: &&String| !line.starts_with(char::is_lowercase) && *line != "PREPARE";
        let results = |reply: &Reply| reply.results.iter().filter(is_result).count();
        self.replies().is_some_and(|[ours, theirs]| results(ours) > results(theirs))
    }

    /// Whether the session has set no role, as far as its steps tell.
    pub fn is_superuser(&self) -> bool {
        let last = self.sent(self.session).find(|(_, text)| has(text, "SET ROLE|SET LOCAL ROLE"));
        last.is_none_or(|(_, text)| text == "RESET ROLE")
    }

    pub fn has_waited(&self) -> bool {
        self.sent(self.session).next().is_some_and(|(at, _)| at + 1 < self.steps.len())
    }

    /// Whether a handler of PL/pgSQL has caught an error whose code begins like this, on either server.
    pub fn has_caught(&self, code: &str) -> bool {
        let mut notices = self.answers.iter().filter_map(|answer| answer.reply()).flat_map(raised);
        notices.any(|notice| notice.strip_prefix(CAUGHT).is_some_and(|caught| caught.starts_with(code)))
    }

    /// If the notices begin to differ where a handler has caught an error: the answers that the statement would have got without handlers.
    pub fn without_handlers(&self) -> Option<[Answer; 2]> {
        let replies = self.replies()?;
        let equal = raised(replies[0]).zip(raised(replies[1])).take_while(|(ours, theirs)| ours == theirs).count();
        let errors = replies.map(|reply| {
            let (at, notice) =
                reply.notices.iter().enumerate().filter(|(_, notice)| notice.message.starts_with("dp ")).nth(equal)?;
            let (code, message) =
                (notice.message.strip_prefix(CAUGHT)?.to_owned(), reply.notices.get(at + 1)?.message.clone());
            Some(Report { code, message, ..Report::default() })
        });
        errors.iter().any(Option::is_some).then(|| {
            errors.map(|error| {
                let results = if error.is_none() { vec!["DO".to_owned()] } else { Vec::new() };
                Answer::Replied(Reply { results, error, ..Reply::default() })
            })
        })
    }

    pub fn another_session_waits(&self) -> bool {
        let last = self.steps.last().expect("a step was played");
        last.answers().any(|(session, answers)| session != self.session && answers == [&Answer::Waits; 2])
    }

    /// Whether another session has waited before the last step, too.
    pub fn another_session_has_waited(&self) -> bool {
        let before = self.steps.iter().rev().nth(1);
        before.is_some_and(|before| self.others().any(|session| before.sides[1][session] == Answer::Waits))
    }

    /// Whether steps have one of the words of each stage, one after the other.
    pub fn has_in_order(&self, stages: &[&str]) -> bool {
        let mut steps = self.steps.iter();
        stages.iter().all(|words| steps.any(|played| has(&played.step.text, words)))
    }

    pub fn program_has(&self, words: &str) -> bool {
        self.has_step(words, words)
    }

    /// Whether one step has both one of these words and one of those.
    pub fn has_step(&self, these: &str, those: &str) -> bool {
        self.steps.iter().any(|played| has(&played.step.text, these) && has(&played.step.text, those))
    }

    /// The state of the session's transaction before the statement, see [`Reply::status`].
    pub fn status_before(&self) -> char {
        let earlier = self.steps[..self.steps.len() - 1].iter().rev();
        earlier
            .filter_map(|played| played.sides[1][self.session].reply())
            .map(|reply| reply.status)
            .next()
            .unwrap_or('I')
    }

    /// The position of the first step after the last transaction of a session has ended.
    fn start_of_transaction(&self, session: usize) -> usize {
        let is_idle = |played: &Played| played.sides[1][session].reply().is_some_and(|reply| reply.status == 'I');
        let end = self.steps[..self.steps.len() - 1].iter().rposition(is_idle).map_or(0, |at| at + 1);
        self.sent(session).map(|(at, _)| at).filter(|&at| at >= end).last().unwrap_or(self.steps.len())
    }

    /// Whether another session has one of these words in a transaction that overlaps the present one.
    pub fn concurrent_has(&self, words: &str) -> bool {
        let start = self.start_of_transaction(self.session);
        self.others().any(|other| {
            let is_idle = |played: &Played| played.sides[1][other].reply().is_some_and(|reply| reply.status == 'I');
            let first = self.steps[..start].iter().rposition(is_idle).map_or(0, |at| at + 1);
            self.sent(other).any(|(at, text)| at >= first && has(text, words))
        })
    }

    fn others(&self) -> impl Iterator<Item = usize> {
        (0..SESSIONS).filter(|&session| session != self.session)
    }

    /// Whether the present transaction of a session has a statement with one of these words, as PostgreSQL sees it.
    fn transaction_of_has(&self, session: usize, words: &str) -> bool {
        let start = self.start_of_transaction(session);
        self.sent(session).any(|(at, text)| at >= start && has(text, words))
    }

    pub fn transaction_has(&self, words: &str) -> bool {
        self.transaction_of_has(self.session, words)
    }

    /// Like [`Case::transaction_has`], without the present statement.
    pub fn earlier_statement_has(&self, words: &str) -> bool {
        let start = self.start_of_transaction(self.session);
        self.sent(self.session).skip(1).any(|(at, text)| at >= start && has(text, words))
    }

    pub fn other_transaction_has(&self, words: &str) -> bool {
        self.others().any(|session| self.transaction_of_has(session, words))
    }
}

fn has(text: &str, words: &str) -> bool {
    words.split('|').any(|word| text.contains(word))
}
