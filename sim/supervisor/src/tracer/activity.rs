//! Tells the owner of the tracer what the programs print and send, so that faults can wait for it.

use super::{HostId, JobId, Notice, Tracer};
use crate::kernel::Tracee;

pub enum Activity {
    Printed {
        job: JobId,
        line: String,
    },
    /// A program has passed one of its own probes.
    Passed {
        host: HostId,
        probe: String,
    },
    /// Bytes have reached a socket of another host.
    Delivered {
        from: HostId,
        to: HostId,
        bytes: usize,
    },
}

impl Tracer {
    pub(super) fn report_lines(&mut self, tracee: Tracee) {
        if self.reports_activity {
            let job = self.threads[&tracee].job;
            let lines = self.job(tracee).output.take_new_lines();
            self.notices.extend(lines.into_iter().map(|line| Notice::Activity(Activity::Printed { job, line })));
        }
    }

    pub(super) fn report_delivery(&mut self, [from, to]: [HostId; 2], bytes: usize) {
        if self.reports_activity && bytes > 0 {
            self.notices.push_back(Notice::Activity(Activity::Delivered { from, to, bytes }));
        }
    }
}
