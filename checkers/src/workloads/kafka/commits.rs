//! Committed offsets: `list-committed-offsets` returns an offset that was committed, and does not go back.
//!
//! A system may keep the highest commit or the latest one. So a listed offset has gone back only if a higher commit
//! began after all commits of the listed offset had ended, and was acknowledged before the listing began. Many clients
//! also commit with every poll, without an operation of its own, so an offset that the polls have reached needs no
//! commit.

use std::collections::BTreeMap;

use super::log::Logs;
use super::steps::Call;
use crate::workloads::findings::{Findings, Stop};
use crate::workloads::{Anomaly, Operation};

/// The commits of one log that have not failed.
#[derive(Default)]
struct Commits<'a> {
    /// For each offset, when the last of its commits ended.
    ended: BTreeMap<i64, u64>,
    /// The acknowledged commits by completion. Each began after those before it; the others are left out.
    acknowledged: Vec<(i64, &'a Operation)>,
}

pub(super) fn check<'a>(calls: &'a [Call<'a>], logs: &Logs<'a>, findings: &mut Findings<'_>) -> Result<(), Stop> {
    let commits = commits(calls, findings)?;
    let none = Commits::default();
    for call in calls.iter().filter(|call| call.operation.name == "list-committed-offsets") {
        let listing = call.operation;
        let mut listed: BTreeMap<&str, Option<i64>> = call.keys.iter().map(|key| (&**key, None)).collect();
        listed.extend(call.offsets.iter().map(|&(key, offset)| (key, Some(offset))));
        for (key, offset) in listed {
            findings.spend(1)?;
            let commits = commits.get(key).unwrap_or(&none);
            let ended = offset.and_then(|offset| commits.ended.get(&offset).copied());
            // A log without commits may be listed at 0, and Kafka commits the offset after the last polled one.
            let polled = logs.get(key).and_then(|log| log.highest_polled);
            let reached = polled.map_or(0, |(highest, _)| highest.saturating_add(1));
            let before = commits.acknowledged.partition_point(|(_, commit)| commit.complete < listing.invoke);
            match (offset, commits.acknowledged[..before].last()) {
                (Some(offset), _) if ended.is_none() && offset > reached => findings.add(Anomaly::Unexpected, || {
                    (format!("offset {offset} of log {key} is listed, but nobody committed it"), [listing])
                }),
                (_, Some(&(higher, commit))) if offset < Some(higher) && ended < Some(commit.invoke) => {
                    findings.add(Anomaly::LostCommit, || {
                        let listed = offset.map_or_else(|| "no offset".into(), |offset| format!("offset {offset}"));
                        (format!("{listed} of log {key} is listed after {higher} was committed"), [commit, listing])
                    });
                }
                _ => {}
            }
            findings.compared += usize::from(offset.is_some() || before > 0);
        }
    }
    Ok(())
}

fn commits<'a>(calls: &'a [Call<'a>], findings: &mut Findings<'_>) -> Result<BTreeMap<&'a str, Commits<'a>>, Stop> {
    let is_commit = |call: &&Call<'_>| call.operation.name == "commit-offsets" && !call.operation.has_failed();
    let mut calls: Vec<&Call<'_>> = calls.iter().filter(is_commit).collect();
    calls.sort_by_key(|call| call.operation.complete);
    let mut logs: BTreeMap<&str, Commits<'_>> = BTreeMap::new();
    for &Call { operation, ref offsets, .. } in calls {
        for &(key, offset) in offsets {
            findings.spend(1)?;
            let commits = logs.entry(key).or_default();
            commits.ended.insert(offset, operation.complete);
            if operation.is_ok() && commits.acknowledged.last().is_none_or(|(_, last)| last.invoke < operation.invoke) {
                commits.acknowledged.push((offset, operation));
            }
        }
    }
    Ok(logs)
}
