//! Compares the linearizability checker with brute force and stateright's tester, for every pruning. The argument is
//! the number of small random histories, by default a million.

#[path = "../tests/checkers/linearizability/histories.rs"]
mod histories;
#[path = "../tests/checkers/linearizability/soundness.rs"]
mod soundness;

#[expect(clippy::print_stdout, reason = "a program that says what it found")]
fn main() {
    let count = std::env::args().nth(1).and_then(|count| count.parse().ok()).unwrap_or(1_000_000);
    let mut tally = soundness::Tally::default();
    for seed in 0..count {
        soundness::compare(seed, true, &mut tally);
    }
    println!("no mismatch: {tally:?}");
}
