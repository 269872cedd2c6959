//! The fuzz targets, one for each test.
//!
//! They share a file, because bolero derives the folder of a corpus from the folder and the module of its test.

use std::path::Path;

use differential::coverage::Tally;
use differential::render::{Dialect, script};
use differential::run::play;
use scenarios::Overrides;
use sim::guided;
use sim::trace::Trace;
use sim::verdict::Verdict;

/// Plays the universe that the bytes define, which must pass. A vacuous universe is no failure, since a fuzzer may find
/// scenarios without any work.
fn plays(bytes: &[u8]) {
    let overrides = Overrides { ops: Some(60), ..Overrides::default() };
    let (scenario, report) = guided::play(bytes, &overrides);
    if !matches!(report.outcome, Verdict::Pass | Verdict::Vacuous(_)) {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fuzz-{}.json", report.digest));
        Trace::new(scenario, report.digest, report.outcome.clone()).save(&path).unwrap();
        panic!("{} | replay: cargo run -p sim -- replay {}", report.outcome.line(report.seed), path.display());
    }
}

/// Whole scenarios: any bytes define a universe, and every universe must pass.
///
/// The fuzzer's corpus, `fuzz/tests/__fuzz__/universe/corpus`, works with `sim sweep --guided --corpus`, and vice
/// versa. A failure is saved as a trace.
#[test]
fn universe() {
    bolero::check!().with_iterations(effort::scaled(60)).for_each(plays);
}

/// Random SQL: any bytes define a schema with rows and statements, and all judges must agree.
#[test]
fn cases() {
    let bytes = bolero::produce::<Vec<u8>>().with().len(0..6_000usize);
    let check = bolero::check!().with_generator(bytes).with_iterations(effort::scaled(30)).with_max_len(8_192);
    // `play` has already shrunk the case, so bolero need not shrink the bytes.
    check.with_shrink_time(std::time::Duration::ZERO).for_each(|bytes| {
        if let Some((small, mismatch)) = play(differential::case_of(bytes), &mut Tally::default()).unwrap() {
            let script: Vec<String> = script(&small, Dialect::Engine).into_iter().map(|step| step.sql + ";").collect();
            panic!("{}\n{mismatch}", script.join("\n"));
        }
    });
}
