//! Prints summaries for GitHub Actions: as workflow commands, which show failures on the page of a run, and as a job
//! summary.

use std::fmt::Write as _;

use html_escape::encode_text;

use super::figures::Figures;

/// GitHub accepts job summaries of up to 1 MiB. Failures that would exceed this length are only counted.
const LONGEST: usize = 900_000;

impl Figures<'_> {
    pub(super) fn github_commands(&self, partial: bool) -> String {
        let mut commands = String::new();
        let mut error = |title: &str, message: &str| {
            let _ = writeln!(commands, "::error title={}::{}", property(title), data(message));
        };
        for problem in self.problems(partial) {
            error("sweep", &problem);
        }
        for failure in self.failures {
            let title = format!("{} seed={}", failure.outcome.signature(), failure.seed);
            error(&title, &self.details(failure));
        }
        commands
    }

    /// What follows the number of failures, like `, 2 tested too little`.
    pub(super) fn untested(&self) -> String {
        match self.failures.len() as u64 - self.broken() {
            0 => String::new(),
            count => format!(", {} tested too little", crate::report::number(count)),
        }
    }

    pub(super) fn github_summary(&self, partial: bool) -> String {
        let (failed, played) = (self.failures.len(), self.played);
        let passed = self.exit_code(partial) == 0;
        let sign = if passed { "✅" } else { "❌" };
        let mut text =
            format!("### {sign} Sweep: {} of {played} universes failed{}\n\n", self.broken(), self.untested());
        for problem in self.problems(partial) {
            let _ = writeln!(text, "**{}**\n", encode_text(&problem));
        }
        let _ = writeln!(
            text,
            "<pre>\n{}{}\n</pre>\n",
            encode_text(&self.table(partial)),
            encode_text(&self.line(partial))
        );
        for (place, failure) in self.failures.iter().enumerate() {
            let (title, account) = (failure.outcome.signature(), self.details(failure));
            let (title, account) = (encode_text(&title), encode_text(&account));
            let seed = failure.seed;
            let block = format!(
                "<details><summary>seed {seed}: {title}</summary>\n\n<pre>\n{account}\n</pre>\n\n</details>\n\n"
            );
            if text.len() + block.len() > LONGEST {
                let _ = writeln!(text, "... and {} more failures.", failed - place);
                break;
            }
            text.push_str(&block);
        }
        text
    }
}

/// Escapes the message of a workflow command.
pub(crate) fn data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a property of a workflow command.
pub(crate) fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}
