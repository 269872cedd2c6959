//! Compares what one step has done to one session on two servers: the *subject*, and the *judge*, whose answer counts as right.
//!
//! The wording of errors and of a server's own notices is free. Their codes are not, and neither is the text that a program raises.

use std::fmt;

use super::server::Answer;
use super::wire::Reply;

/// How two answers differ. Mismatches of one kind often have one cause.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Endless,
    NeedlessWait,
    MissingWait,
    /// The codes of the subject and the judge, of which one can be a success.
    Errors([Option<String>; 2]),
    Results,
    RaisedNotices,
    OwnNotices,
    Notifications,
    TransactionStatus,
    /// The answers are equal, but the statement has left other values of sequences, or other advisory locks.
    Leftovers,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Endless => "a statement does not end",
            Self::NeedlessWait => "a needless wait",
            Self::MissingWait => "a missing wait",
            Self::Errors(codes) => {
                let [subject, judge] = codes.each_ref().map(|code| code.as_deref().unwrap_or("success"));
                return write!(f, "{subject} instead of {judge}");
            }
            Self::Results => "other results",
            Self::RaisedNotices => "other notices of the program",
            Self::OwnNotices => "other notices of the server",
            Self::Leftovers => "other values of sequences, or other advisory locks",
            Self::Notifications => "other notifications",
            Self::TransactionStatus => "another state of the transaction",
        })
    }
}

/// All differences between the answers of the subject and the judge, the gravest first.
pub fn differences([subject, judge]: [&Answer; 2]) -> Vec<Kind> {
    match (subject, judge) {
        (Answer::Replied(subject), Answer::Replied(judge)) => of_replies(subject, judge),
        (Answer::Endless, _) | (_, Answer::Endless) => vec![Kind::Endless],
        (Answer::Waits, Answer::Replied(_)) => vec![Kind::NeedlessWait],
        (Answer::Replied(_), Answer::Waits) => vec![Kind::MissingWait],
        (Answer::Idle, Answer::Idle) | (Answer::Waits, Answer::Waits) => Vec::new(),
        (Answer::Idle, _) | (_, Answer::Idle) => unreachable!("a program ends once only one server waits"),
    }
}

fn of_replies(subject: &Reply, judge: &Reply) -> Vec<Kind> {
    if subject.code() != judge.code() {
        return vec![Kind::Errors([subject, judge].map(|reply| reply.code().map(str::to_owned)))];
    }
    let aspects = [
        (Kind::Results, subject.results != judge.results),
        (Kind::TransactionStatus, subject.status != judge.status),
        (Kind::RaisedNotices, !raised(subject).eq(raised(judge))),
        (Kind::Notifications, subject.notifications != judge.notifications),
        (Kind::OwnNotices, !own(subject).eq(own(judge))),
    ];
    aspects.into_iter().filter_map(|(kind, differs)| differs.then_some(kind)).collect()
}

/// The notices of RAISE. Programs begin their text with `dp`.
pub fn raised(reply: &Reply) -> impl Iterator<Item = &str> {
    reply.notices.iter().map(|notice| notice.message.as_str()).filter(|message| message.starts_with("dp "))
}

/// The severity and the code of each other notice.
pub fn own(reply: &Reply) -> impl Iterator<Item = [&str; 2]> {
    let notices = reply.notices.iter().filter(|notice| !notice.message.starts_with("dp "));
    notices.map(|notice| [notice.severity.as_str(), notice.code.as_str()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Report;

    fn report(code: &str, message: &str) -> Report {
        Report { severity: "NOTICE".to_owned(), code: code.to_owned(), message: message.to_owned(), more: Vec::new() }
    }

    #[test]
    fn each_part_of_a_reply_counts_but_the_wording_of_the_server() {
        let right = Reply {
            results: vec!["SELECT 0".to_owned()],
            error: Some(report("23505", "duplicate")),
            notices: vec![report("00000", "dp 1"), report("00000", "skipping")],
            notifications: vec!["dp 1".to_owned()],
            status: 'I',
        };
        let after = |change: fn(&mut Reply)| {
            let mut wrong = right.clone();
            change(&mut wrong);
            differences([&Answer::Replied(wrong), &Answer::Replied(right.clone())])
        };
        assert_eq!(after(|reply| reply.error = Some(report("23505", "twice"))), []);
        assert_eq!(after(|reply| reply.notices[1] = report("00000", "skipped")), []);
        assert_eq!(after(|reply| reply.error = None), [Kind::Errors([None, Some("23505".to_owned())])]);
        assert_eq!(after(|reply| reply.results.clear()), [Kind::Results]);
        assert_eq!(after(|reply| reply.status = 'T'), [Kind::TransactionStatus]);
        assert_eq!(after(|reply| reply.notices[0] = report("00000", "dp 2")), [Kind::RaisedNotices]);
        assert_eq!(after(|reply| reply.notices[1] = report("01000", "skipping")), [Kind::OwnNotices]);
        assert_eq!(after(|reply| reply.notifications.clear()), [Kind::Notifications]);
        assert_eq!(differences([&Answer::Replied(right), &Answer::Waits]), [Kind::MissingWait]);
        assert_eq!(differences([&Answer::Endless, &Answer::Endless]), [Kind::Endless]);
    }
}
