//! Job queues: each job is delivered once, or is still there in the end.
//!
//! A job is a row with a key of its own. The transaction that writes the row enqueues the job, and the one that deletes
//! the row delivers it. If the outcome of either is unknown, the job may be there or not, but it still has one delivery
//! at most. The order of deliveries is not judged.

use std::collections::BTreeMap;

use crate::history::{Micro, Outcome, Transaction};
use crate::{Verdict, Violation};

/// What happened to a job.
#[derive(Default)]
struct Job<'a> {
    enqueued: Vec<&'a Transaction>,
    taken: Vec<&'a Transaction>,
    /// Whether it is known to be there in the end.
    remains: bool,
}

/// Compares the deliveries with what was enqueued. `remaining` has the jobs that are there after all clients have
/// stopped. `None` if they could not be read; then lost jobs are not found.
pub fn check(transactions: &[Transaction], remaining: Option<&BTreeMap<u64, i64>>) -> Verdict {
    let mut jobs: BTreeMap<u64, Job<'_>> = BTreeMap::new();
    for transaction in transactions {
        for micro in &transaction.operations {
            if let Micro::Write { key, value } = micro {
                let job = jobs.entry(*key).or_default();
                if value.is_some() { &mut job.enqueued } else { &mut job.taken }.push(transaction);
            }
        }
    }
    for key in remaining.into_iter().flat_map(BTreeMap::keys) {
        // If no transaction has written the job, it gets its entry here.
        jobs.entry(*key).or_default().remains = true;
    }
    let mut comparisons = 0;
    for (key, job) in &jobs {
        if let Some((anomaly, what)) = job.anomaly(remaining.is_some()) {
            let (anomaly, message) = (anomaly.into(), format!("job {key} {what}"));
            let evidence = job.evidence();
            let operations = job.enqueued.iter().chain(&job.taken).map(|transaction| transaction.reference()).collect();
            return Verdict::Fail(Violation { checker: "queue", anomaly, message, evidence, at: None, operations });
        }
        comparisons += job.deliveries() + u64::from(remaining.is_some());
    }
    Verdict::Pass { comparisons }
}

impl Job<'_> {
    fn deliveries(&self) -> u64 {
        self.taken.iter().filter(|transaction| transaction.outcome == Outcome::Ok).count() as u64
    }

    /// Returns the name of what is wrong with the job, and a description. `known` says whether the remaining jobs are
    /// known.
    fn anomaly(&self, known: bool) -> Option<(&'static str, &'static str)> {
        let failed = |transaction: &&Transaction| transaction.outcome == Outcome::Failed;
        let acknowledged = self.enqueued.iter().any(|transaction| transaction.outcome == Outcome::Ok);
        let seen = self.deliveries() + u64::from(self.remains);
        if seen > 0 && self.enqueued.iter().all(failed) {
            Some(("invented-job", "exists, but nobody enqueued it"))
        } else if seen > 1 && self.remains {
            Some(("duplicate-delivery", "is still there after its delivery"))
        } else if seen > 1 {
            Some(("duplicate-delivery", "was delivered more than once"))
        } else if seen == 0 && known && acknowledged && self.taken.iter().all(failed) {
            Some(("lost-job", "is gone, but nobody took it"))
        } else {
            None
        }
    }

    fn evidence(&self) -> Vec<String> {
        let line = |did: &str, transaction: &Transaction| {
            let Transaction { id, client, outcome, .. } = transaction;
            format!("T{id} of client {client} {did} it: {}", format!("{outcome:?}").to_lowercase())
        };
        let enqueued = self.enqueued.iter().map(|transaction| line("enqueued", transaction));
        enqueued.chain(self.taken.iter().map(|transaction| line("took", transaction))).collect()
    }
}

#[cfg(test)]
mod tests {
    use Outcome::{Failed, Ok, Unknown};

    use super::*;

    /// Judges one job that was enqueued and taken with these outcomes.
    fn judge(enqueued: &[Outcome], taken: &[Outcome], remains: Option<bool>) -> Verdict {
        let writes =
            enqueued.iter().map(|outcome| (outcome, Some(7))).chain(taken.iter().map(|outcome| (outcome, None)));
        let transactions = (1..).zip(writes).map(|(id, (&outcome, value))| Transaction {
            id,
            client: id,
            invoke: id * 10,
            complete: Some(id * 10 + 5),
            outcome,
            snapshot: None,
            commit: None,
            historic: false,
            initial: false,
            operations: vec![Micro::Write { key: 7, value }],
        });
        let remaining = remains.map(|there| there.then_some((7, 7)).into_iter().collect());
        check(&transactions.collect::<Vec<_>>(), remaining.as_ref())
    }

    #[track_caller]
    fn illegal(verdict: &Verdict, anomaly: &str) {
        assert_eq!(verdict.violation().map(|violation| violation.anomaly.as_str()), Some(anomaly), "{verdict:?}");
    }

    #[test]
    fn a_job_is_delivered_once_or_remains() {
        assert_eq!(judge(&[Ok], &[Ok], Some(false)), Verdict::Pass { comparisons: 2 });
        assert_eq!(judge(&[Ok], &[], Some(true)), Verdict::Pass { comparisons: 1 });
        assert!(judge(&[Ok], &[Failed, Ok, Failed], Some(false)).is_pass());
        assert!(judge(&[Failed], &[], Some(false)).is_pass());

        illegal(&judge(&[Ok], &[Ok, Ok], Some(false)), "duplicate-delivery");
        illegal(&judge(&[Ok], &[Ok], Some(true)), "duplicate-delivery");
        illegal(&judge(&[Ok], &[], Some(false)), "lost-job");
        illegal(&judge(&[Ok], &[Failed], Some(false)), "lost-job");
        illegal(&judge(&[], &[Ok], Some(false)), "invented-job");
        illegal(&judge(&[], &[], Some(true)), "invented-job");
        illegal(&judge(&[Failed], &[Ok], Some(false)), "invented-job");
    }

    #[test]
    fn unknown_outcomes_excuse_both_states_and_no_more() {
        for remains in [false, true] {
            assert!(judge(&[Unknown], &[], Some(remains)).is_pass());
            assert!(judge(&[Ok], &[Unknown], Some(remains)).is_pass());
        }
        assert!(judge(&[Unknown], &[Unknown, Ok], Some(false)).is_pass());
        illegal(&judge(&[Unknown], &[Ok, Ok], Some(false)), "duplicate-delivery");
        illegal(&judge(&[Unknown], &[Unknown, Ok], Some(true)), "duplicate-delivery");
    }

    #[test]
    fn without_a_look_at_the_end_no_job_is_lost() {
        assert_eq!(judge(&[Ok], &[], None), Verdict::Pass { comparisons: 0 });
        illegal(&judge(&[Ok], &[Ok, Ok], None), "duplicate-delivery");
        illegal(&judge(&[], &[Ok], None), "invented-job");
    }

    #[test]
    fn the_evidence_names_all_who_touched_the_job() {
        let verdict = judge(&[Ok], &[Unknown, Ok, Ok], Some(false));
        let evidence = &verdict.violation().unwrap().evidence;
        assert_eq!(evidence.len(), 4);
        assert_eq!(evidence[1], "T2 of client 2 took it: unknown");
    }
}
