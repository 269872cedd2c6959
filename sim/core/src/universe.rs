//! A scenario without the types of its system, so that one sweep can play the universes of several systems.

use std::path::Path;

use commands::files;

use crate::report::Report;
use crate::trace::Trace;
use crate::verdict::Verdict;
use crate::{Purpose, System};

pub struct Universe(Box<dyn Erased>);

impl Universe {
    pub fn of<S: System>(scenario: S::Scenario) -> Self {
        Self(Box::new(Typed::<S>(scenario)))
    }

    pub fn play(&self) -> Report {
        self.0.play()
    }

    /// Saves the trace of a run that has ended with this digest and this verdict.
    pub(crate) fn save(&self, digest: String, outcome: Verdict, path: &Path) -> Result<(), files::Error> {
        files::write(path, &self.0.trace(digest, outcome))
    }
}

trait Erased {
    fn play(&self) -> Report;

    fn trace(&self, digest: String, outcome: Verdict) -> Vec<u8>;
}

struct Typed<S: System>(S::Scenario);

impl<S: System> Erased for Typed<S> {
    fn play(&self) -> Report {
        S::play(&self.0, Purpose::Verdict).report.without_remarks()
    }

    fn trace(&self, digest: String, outcome: Verdict) -> Vec<u8> {
        Trace::<S>::new(self.0.clone(), digest, outcome).json()
    }
}
