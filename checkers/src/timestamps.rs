//! Timestamps: a time stands for one state of the database, for ever and on every node.
//!
//! A database that answers `AS OF SYSTEM TIME` maps times to commit positions. Clocks of nodes differ, so no client knows
//! which position is right for a time. But two answers for one time must be equal, and a later time must not stand for an
//! earlier position. Otherwise a backup that several nodes take at one time would mix two states.
//!
//! If nodes report the times of their commits, more can be checked: these times must not decrease along the log, and a
//! time stands for the last position whose time is not later.

use crate::{OperationRef, Verdict, Violation};

/// The time of the last commit at or before a position, as a node reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// A commit position.
    pub position: u64,
    /// In the unit of [`Resolved::time`].
    pub time: u64,
}

/// The answer to one read of the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// The time that the client asked for, in any unit.
    pub time: u64,
    /// The commit position that it stood for.
    pub position: u64,
    /// Who asked, for the evidence.
    pub client: u64,
    /// When the client got the answer, in nanoseconds.
    pub at: u64,
}

/// Checks that equal times have equal positions, that positions do not decrease with time, and that both fit the times
/// of the commits. `stamps` may be incomplete, and can come from several nodes.
pub fn check(answers: &[Resolved], stamps: &[Stamp]) -> Verdict {
    match check_answers(answers).and_then(|()| check_stamps(answers, stamps)) {
        Ok(()) => Verdict::Pass { comparisons: answers.len() as u64 },
        Err(violation) => Verdict::Fail(violation),
    }
}

fn violation(anomaly: &str, message: String, answers: &[&Resolved]) -> Violation {
    Violation {
        checker: "timestamps",
        anomaly: anomaly.into(),
        message,
        evidence: answers.iter().copied().map(describe).collect(),
        at: answers.iter().map(|answer| answer.at).max(),
        operations: answers.iter().map(|&&Resolved { client, at, .. }| OperationRef::Call { client, at }).collect(),
    }
}

fn describe(Resolved { time, position, client, at }: &Resolved) -> String {
    format!("client {client} read time {time} at position {position}, {at} ns")
}

fn check_stamps(answers: &[Resolved], stamps: &[Stamp]) -> Result<(), Violation> {
    let mut stamps = stamps.to_vec();
    stamps.sort_unstable();
    stamps.dedup();
    for [one, other] in stamps.array_windows() {
        if one.position == other.position || one.time > other.time {
            let message = format!(
                "the commit at position {} has the time {}, and that at position {} has {}",
                one.position, one.time, other.position, other.time
            );
            return Err(violation("commit-times-disagree", message, &[]));
        }
    }
    for answer in answers {
        let next = stamps.partition_point(|stamp| stamp.position <= answer.position);
        let too_late = next.checked_sub(1).map(|last| stamps[last]).filter(|last| last.time > answer.time);
        let missed = stamps.get(next).copied().filter(|next| next.time <= answer.time);
        let (anomaly, Stamp { position, time }) = match (too_late, missed) {
            (Some(stamp), _) => ("later-commit-included", stamp),
            (None, Some(stamp)) => ("commit-missed", stamp),
            (None, None) => continue,
        };
        let message = format!(
            "time {} stood for position {}, but the commit at position {position} has the time {time}",
            answer.time, answer.position
        );
        return Err(violation(anomaly, message, &[answer]));
    }
    Ok(())
}

fn check_answers(answers: &[Resolved]) -> Result<(), Violation> {
    let mut answers = answers.to_vec();
    answers.sort_by_key(|answer| (answer.time, answer.position, answer.at));
    for [one, other] in answers.array_windows() {
        let (anomaly, message) = if one.time == other.time && one.position != other.position {
            let message = format!("time {} stood for position {} and for {}", one.time, one.position, other.position);
            ("unstable-time", message)
        } else if one.position > other.position {
            let message = format!(
                "time {} stood for position {}, and the later time {} for the earlier position {}",
                one.time, one.position, other.time, other.position
            );
            ("time-runs-backwards", message)
        } else {
            continue;
        };
        return Err(violation(anomaly, message, &[one, other]));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn anomaly(answers: &[(u64, u64)]) -> Option<String> {
        judge(answers, &[])
    }

    /// Each stamp is a position with its time.
    fn judge(answers: &[(u64, u64)], stamps: &[(u64, u64)]) -> Option<String> {
        let resolved =
            |(at, &(time, position)): (usize, &(u64, u64))| Resolved { time, position, client: 1, at: at as u64 };
        let answers: Vec<Resolved> = answers.iter().enumerate().map(resolved).collect();
        let stamps: Vec<Stamp> = stamps.iter().map(|&(position, time)| Stamp { position, time }).collect();
        check(&answers, &stamps).violation().map(|violation| violation.anomaly.clone())
    }

    #[test]
    fn a_time_stands_for_one_position() {
        assert_eq!(anomaly(&[(5, 10), (3, 10), (5, 10), (9, 12)]), None);
        assert_eq!(anomaly(&[(5, 10), (9, 12), (5, 11)]).as_deref(), Some("unstable-time"));
        assert_eq!(anomaly(&[(5, 10), (6, 9)]).as_deref(), Some("time-runs-backwards"));
        assert_eq!(check(&[], &[]), Verdict::Pass { comparisons: 0 });
    }

    #[test]
    fn a_time_stands_for_the_last_commit_that_is_not_later() {
        let log = [(3, 10), (4, 10), (6, 12), (4, 10)];
        // Nobody has reported the time of position 5.
        for answer in [(10, 4), (10, 5), (11, 4), (12, 6), (99, 6), (99, 7), (9, 2)] {
            assert_eq!(judge(&[answer], &log), None, "{answer:?}");
        }
        for answer in [(9, 3), (11, 6)] {
            assert_eq!(judge(&[answer], &log).as_deref(), Some("later-commit-included"), "{answer:?}");
        }
        for answer in [(10, 3), (12, 5)] {
            assert_eq!(judge(&[answer], &log).as_deref(), Some("commit-missed"), "{answer:?}");
        }
        assert_eq!(judge(&[], &[(3, 10), (4, 9)]).as_deref(), Some("commit-times-disagree"));
        assert_eq!(judge(&[], &[(3, 10), (3, 11)]).as_deref(), Some("commit-times-disagree"));
    }
}
