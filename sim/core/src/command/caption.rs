//! What the page of a run says about the trace from which it was played.

use crate::System;
use crate::trace::Trace;
use crate::verdict::Verdict;

#[derive(Clone, Debug)]
pub struct Caption {
    /// The command that plays the run again.
    pub replay: String,
    /// The signature of the trace's verdict, and the revision that has written it.
    recorded: Option<(String, String)>,
}

impl Caption {
    /// For a run that comes from no trace.
    pub fn new(replay: &str) -> Self {
        Self { replay: replay.into(), recorded: None }
    }

    pub(crate) fn of<S: System>(trace: &Trace<S>, replay: &str) -> Self {
        Self { recorded: Some((trace.outcome.signature(), trace.revision.clone())), ..Self::new(replay) }
    }

    /// A sentence, if the run has ended with another verdict than the trace has recorded.
    pub fn change(&self, outcome: &Verdict) -> Option<String> {
        let (signature, revision) =
            self.recorded.as_ref().filter(|(signature, _)| *signature != outcome.signature())?;
        let advice = if outcome.is_broken() { "" } else { " Only `verify` can tell whether it is repaired." };
        Some(format!("At revision {revision}, the verdict of this trace was {signature}.{advice}"))
    }
}
