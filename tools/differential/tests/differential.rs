//! Judges a few thousand queries in every test run.

use differential::render::{Dialect, script};
use differential::run::{Run, run};

#[test]
fn all_judges_agree() {
    let (tally, found, _) = run(&Run { queries: 2_000, seed: 1, jobs: 1, most: 1, case: None }, &|_| {}).unwrap();
    if let Some(found) = found.first() {
        let script = script(&found.small, Dialect::Engine).into_iter().map(|step| step.sql + ";");
        panic!("{}\n{}", script.collect::<Vec<_>>().join("\n"), found.mismatch);
    }
    assert!(tally.with_rows > tally.queries / 3, "only {} of {} queries gave rows", tally.with_rows, tally.queries);
    // Few cases are reopened, so a short run may have none.
    let rare = ["reopen"];
    let missing: Vec<_> = tally.missing().into_iter().filter(|kind| !rare.contains(kind)).collect();
    assert!(missing.is_empty(), "never covered: {missing:?}");
}

#[test]
fn a_write_that_runs_out_of_steps_changes_nothing_in_the_reopened_database() {
    let (tally, found, _) =
        run(&Run { queries: 1, seed: 9701, jobs: 1, most: 1, case: Some(14_094) }, &|_| {}).unwrap();
    assert!(found.is_empty(), "{}", found[0].mismatch);
    assert!(
        tally.judges.contains_key("reopen") && tally.errors.contains_key("57014"),
        "the seed draws another case now"
    );
}

/// PostgreSQL 15 and SQLite 3.40 accept this case's ON CONFLICT DO UPDATE, as the engine does.
#[test]
fn an_upsert_may_keep_a_key_that_its_own_row_refers_to() {
    let (tally, found, _) =
        run(&Run { queries: 1, seed: 10_002, jobs: 1, most: 1, case: Some(4_720) }, &|_| {}).unwrap();
    assert!(found.is_empty(), "{}", found[0].mismatch);
    assert!(tally.excused.contains_key("a key of its own"), "the seed draws another case now");
}
