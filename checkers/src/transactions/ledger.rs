//! Keeps what is certain while a history is judged, so that a time limit loses nothing that was decided before it.
//!
//! A history is judged several times, under assumptions about commit positions and unknown outcomes. Only findings that
//! do not depend on these assumptions enter the ledger.

use super::levels::gravity;
use super::{Anomaly, Finding, Judgement, Level};

pub(super) struct Ledger<'a> {
    certain: Judgement,
    /// Is told of every change.
    listener: &'a mut dyn FnMut(&Judgement),
}

impl<'a> Ledger<'a> {
    pub(super) fn new(levels: &[Level], listener: &'a mut dyn FnMut(&Judgement)) -> Self {
        Self { certain: Judgement::out_of_time(levels), listener }
    }

    /// Records that a level holds, and with it all that it implies.
    pub(super) fn holds(&mut self, level: Level) {
        for (_, finding) in self.certain.findings.iter_mut().filter(|(weaker, _)| level.implies(**weaker)) {
            *finding = Finding::Holds;
        }
        (self.listener)(&self.certain);
    }

    /// Records those of the anomalies that are new.
    pub(super) fn anomalies(&mut self, anomalies: &[Anomaly]) {
        let new: Vec<Anomaly> = anomalies.iter().filter(|one| !self.certain.anomalies.contains(one)).cloned().collect();
        if !new.is_empty() {
            self.certain.anomalies.extend(new);
            self.certain.anomalies.sort_by_key(gravity);
            self.certain.point();
            (self.listener)(&self.certain);
        }
    }

    pub(super) fn into_judgement(self) -> Judgement {
        self.certain
    }
}
