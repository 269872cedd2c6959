//! Prints a summary as JUnit XML, which most CI systems can read.
//!
//! The sweep is one test suite. It has a test case for the whole sweep, one for each kind of scenario, and one for each
//! failure, with its evidence and the commands that replay it. The case of a scenario stands for its universes that
//! have passed, and is skipped if there is none. What was not tested is an `error`, and only what is broken is a `failure`.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::Failure;
use super::figures::Figures;
use crate::verdict::Verdict;

/// The status of a case whose run has not passed.
pub(crate) fn status_of(outcome: &Verdict) -> TestCaseStatus {
    TestCaseStatus::non_success(if outcome.is_broken() { NonSuccessKind::Failure } else { NonSuccessKind::Error })
}

/// The whole file.
pub(crate) fn xml(suite: TestSuite) -> Result<String, quick_junit::SerializeError> {
    let mut report = Report::new("sim");
    report.add_test_suite(suite);
    // The library removes control characters. XML 1.0 forbids these two as well.
    Ok(report.to_string()?.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}"))
}

impl Figures<'_> {
    pub(super) fn junit(&self, partial: bool) -> Result<String, quick_junit::SerializeError> {
        let mut suite = TestSuite::new("sweep");
        suite.set_time(Duration::from_micros(self.wall_us));
        suite.add_property(("seeds", self.swept().as_str()));
        suite.add_property(("revision", self.revisions().into_iter().collect::<Vec<_>>().join(",").as_str()));
        suite.add_property(("digest", self.digest));
        suite.add_test_case(self.as_a_whole(partial));
        for (scenario, universes) in self.scenarios {
            let failed = self.failures.iter().filter(|failure| failure.scenario == *scenario).count();
            let status = if *universes > failed as u64 { TestCaseStatus::success() } else { TestCaseStatus::skipped() };
            let mut case = TestCase::new(scenario.as_str(), status);
            case.set_classname("sweep");
            case.set_system_out(format!("{universes} universes, {failed} failed"));
            suite.add_test_case(case);
        }
        suite.add_test_cases(self.failures.iter().map(|failure| self.failed(failure)));
        xml(suite)
    }

    /// Returns the test case of the whole sweep. It fails if the sweep has problems, such as missing shards.
    fn as_a_whole(&self, partial: bool) -> TestCase {
        let problems = self.problems(partial);
        let mut status = TestCaseStatus::success();
        if !problems.is_empty() {
            status = TestCaseStatus::non_success(NonSuccessKind::Error);
            status.set_type("sweep").set_message(problems.join("; "));
        }
        let mut case = TestCase::new("universes", status);
        case.set_classname("sweep");
        case.set_system_out(self.table(partial));
        case
    }

    fn failed(&self, failure: &Failure) -> TestCase {
        let Failure { seed, scenario, outcome, .. } = failure;
        let mut status = status_of(outcome);
        status.set_type(outcome.signature());
        status.set_message(outcome.finding().map_or("", |finding| finding.message.as_str()));
        status.set_description(self.details(failure));
        let mut case = TestCase::new(format!("seed {seed}"), status);
        case.set_classname(format!("sweep.{scenario}"));
        case
    }

    /// Describes a failure in several lines: verdict, evidence, and the commands that replay it.
    pub(super) fn details(&self, failure: &Failure) -> String {
        let mut lines = vec![failure.outcome.line_at(failure.seed, &failure.revision)];
        if let Some(finding) = failure.outcome.finding() {
            lines.push(finding.message.clone());
            lines.extend(finding.evidence.iter().map(|line| format!("  {line}")));
        }
        lines.push(format!("replay: {}", failure.replay()));
        if !failure.guided
            && let Some(options) = (self.options)(failure)
        {
            let command = failure.command(&options);
            lines.push(format!("or, at revision {}: {command}", failure.revision));
        }
        lines.join("\n")
    }
}
