//! Proves the judges: a small right system passes each workload, and each mistake in it is found.

mod faults;
mod nodes;
mod storage;
mod tutorial;

#[track_caller]
fn assert_found(failure: Option<sim_kit::Failure>, signature: &str) {
    let failure = failure.expect("all seeds have passed");
    assert!(failure.signature.starts_with(signature), "{failure}");
}
