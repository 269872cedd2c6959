//! Formats a [`Review`] for a terminal, as JUnit XML, and for GitHub Actions.

use std::fmt::Write as _;

use html_escape::encode_text;
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};

use super::review::{GroupRow, Review, Status};
use crate::brief::{Detail, UNTESTED, qualifier};
use crate::report::number;
use crate::sweep::github::{data, property};
use crate::sweep::junit;
use crate::sweep::statistics::{Round, percent};
use crate::sweep::text::by_name;

/// How many groups that are no longer seen the short text names.
const CLOSED_GROUPS: usize = 3;

/// Like `3 of 1,000 (0.3 %)`.
pub(super) fn share(part: u64, whole: u64) -> String {
    format!("{} of {} ({})", number(part), number(whole), percent(part as f64 / whole.max(1) as f64, Round::Near))
}

impl Status {
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Known => "known",
            Self::NoLongerSeen => "no longer seen",
        }
    }
}

impl GroupRow {
    fn title(&self) -> String {
        format!("{}: {} {}", self.status.text(), self.id, self.name)
    }

    pub(super) fn message(&self) -> &str {
        self.outcome.finding().map_or("", |finding| &finding.message)
    }

    pub(super) fn frequency(&self) -> String {
        if self.count == 0 { "only in replays".into() } else { share(self.count, self.played) }
    }

    pub(super) fn signature_lines(&self) -> Vec<String> {
        let seed = |signature| self.seeds.get(signature).map(|seed| format!(" (seed {seed})")).unwrap_or_default();
        self.signatures
            .iter()
            .map(|(signature, count)| match count {
                0 => format!("{signature} (in a replay)"),
                _ => format!("{} × {signature}{}", number(*count), seed(signature)),
            })
            .collect()
    }

    fn details(&self, detail: Detail) -> String {
        let mut text = String::new();
        let (first, last) = (&self.first_revision, &self.last_revision);
        detail.row(&mut text, "failed", &format!("{}; first in {first}, last in {last}", self.frequency()), 3);
        if !self.is_open() {
            return text;
        }
        if self.is_broad || self.signatures.len() > 1 {
            detail.row(&mut text, "seen as", &self.signature_lines().join("; "), 3);
        }
        detail.row(&mut text, "example", &format!("seed {}: {}", self.seed, self.message()), 2);
        // A command or a path must stay in one line.
        for (label, value) in
            [("excused", self.excuse.as_ref()), ("replay", Some(&self.replay)), ("report", self.report.as_ref())]
        {
            text.extend(value.map(|value| format!("  {label:<11} {value}\n")));
        }
        text
    }
}

impl Review {
    fn count(&self, status: Status) -> usize {
        self.groups.iter().filter(|group| group.status == status).count()
    }

    fn excused(&self) -> usize {
        self.groups.iter().filter(|group| group.is_open() && group.excuse.is_some()).count()
    }

    pub(super) fn group_counts(&self) -> String {
        let counts = [Status::New, Status::Known, Status::NoLongerSeen]
            .map(|status| format!("{} {}", self.count(status), status.text()));
        format!("{}; {} excused", counts.join(", "), self.excused())
    }

    pub(super) fn verdict(&self) -> &'static str {
        if self.exit_code == 0 { "PASS" } else { "FAIL" }
    }

    pub fn line(&self) -> String {
        let Self { state, played, revision, .. } = self;
        let (new, known, excused) = (self.count(Status::New), self.count(Status::Known), self.excused());
        format!(
            "{} sweep state={state} played={played} rev={revision} new={new} known={known} excused={excused}{}",
            self.verdict(),
            qualifier(self.untested.len())
        )
    }

    pub fn text(&self, detail: Detail) -> String {
        let mut text = String::new();
        let hidden =
            if detail == Detail::Full { 0 } else { self.count(Status::NoLongerSeen).saturating_sub(CLOSED_GROUPS) };
        for group in &self.groups[..self.groups.len() - hidden] {
            let _ = writeln!(text, "{}\n{}", group.title(), group.details(detail));
        }
        let mut row = |lines, label: &str, value: &str| detail.row(&mut text, label, value, lines);
        let [now, of_revision, all] =
            [self.played, self.played_now(), self.revisions.iter().map(|row| row.played).sum()].map(number);
        row(2, "sweep", &self.subject);
        row(1, "seeds", &format!("{now} new, {of_revision} with this revision and these inputs, {all} in all"));
        row(1, "groups", &self.group_counts());
        row(2, "checked", &by_name(&self.checks));
        for (place, line) in self.account.lines().iter().enumerate() {
            row(0, if place == 0 { "account" } else { "" }, line);
        }
        if !self.untested.is_empty() {
            row(2, UNTESTED, &self.untested.join("; "));
        }
        let (silent, rare) = (self.silent_probes(), self.rare.iter().map(|probe| probe.name.as_str()).collect());
        for (label, names) in [("not reached", silent), ("become rare", rare)] {
            if !names.is_empty() {
                row(1, label, &format!("{}: {}", names.len(), names.join(", ")));
            }
        }
        for problem in &self.problems {
            row(8, "problem", problem);
        }
        for warning in &self.warnings {
            row(4, "warning", warning);
        }
        let _ = writeln!(text, "  {:<11} {}", "page", self.page);
        text
    }

    /// Each group is a test case, which is skipped if it has an excuse, and passes once it is no longer seen.
    pub fn junit(&self) -> Result<String, quick_junit::SerializeError> {
        let mut suite = TestSuite::new("sweep");
        suite.add_property(("revision", self.revision.as_str()));
        let error = TestCaseStatus::non_success(NonSuccessKind::Error);
        let mut status = if self.problems.is_empty() { TestCaseStatus::success() } else { error };
        status.set_type("sweep").set_message(self.problems.join("; "));
        let mut whole = TestCase::new("universes", status);
        whole.set_classname("sweep").set_system_out(self.text(Detail::Full));
        suite.add_test_case(whole);
        for group in &self.groups {
            let mut status = match &group.excuse {
                _ if !group.is_open() => TestCaseStatus::success(),
                Some(_) => TestCaseStatus::skipped(),
                None => junit::status_of(&group.outcome),
            };
            status.set_type(group.status.text()).set_description(group.details(Detail::Full));
            status.set_message(group.excuse.as_deref().unwrap_or(group.message()));
            let mut case = TestCase::new(format!("{} {}", group.id, group.name), status);
            case.set_classname("sweep.groups");
            suite.add_test_case(case);
        }
        junit::xml(suite)
    }

    pub fn github_commands(&self) -> String {
        let command = |level: &str, title: &str, message: &str| {
            format!("::{level} title={}::{}\n", property(title), data(message))
        };
        let problems = self.problems.iter().map(|problem| command("error", "sweep", problem));
        let failing = self.groups.iter().filter(|group| group.fails_the_sweep());
        let groups = failing.map(|group| command("error", &group.title(), &group.details(Detail::Full)));
        problems
            .chain(groups)
            .chain(self.warnings.iter().map(|warning| command("warning", "excuse", warning)))
            .collect()
    }

    pub fn github_summary(&self) -> String {
        let sign = if self.exit_code == 0 { "✅" } else { "❌" };
        format!(
            "### {sign} Sweep: {}\n\n<pre>\n{}{}\n</pre>\n\n",
            self.group_counts(),
            encode_text(&self.text(Detail::Brief)),
            encode_text(&self.line())
        )
    }
}
