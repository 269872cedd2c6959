//! The command `show`, which tells each part of an explanation as soon as it is known.

use crate::trace::Trace;
use crate::verdict::Verdict;
use crate::{System, suspects};

/// Says what a trace has recorded, because to play it again can take long.
pub(super) fn announce<S: System>(trace: &Trace<S>) {
    if !trace.outcome.is_pass() {
        eprintln!("recorded: {}", trace.outcome.line_at(S::seed(&trace.scenario), &trace.revision));
    }
}

/// Writes the first paragraph of a subject's text, which has the finding. Then it ranks the suspects, and writes them and the rest.
pub(super) fn tell<S: System>(
    scenario: &S::Scenario,
    (text, outcome): (String, Verdict),
    write: &mut dyn FnMut(&str) -> anyhow::Result<()>,
) -> anyhow::Result<Verdict> {
    let (finding, rest) = text.split_at(text.find("\n\n").map_or(text.len(), |end| end + 1));
    write(finding)?;
    let suspects = suspects::section::<S>(scenario, &outcome);
    if !suspects.is_empty() {
        write(&format!("\n{suspects}"))?;
    }
    write(rest)?;
    Ok(outcome)
}
