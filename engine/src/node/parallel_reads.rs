//! Which short queries run on other threads.
//!
//! A node runs short statements itself, one after the other, so they use one core. To hand a query out as a [`Job`] costs about as much
//! as to read 200 rows. That pays if the query reads more, and if the node has other clients to serve meanwhile.
//!
//! The node must decide before the query runs. So it goes by the work of the statement's last run. A text with new literals has had no
//! run, and then the last query of the session counts. A wrong guess costs only time: the job keeps to the limits of a short
//! statement, and so the client gets the same answer.

use super::gateway::Gateway;
use super::job::{Done, Job};
use super::session::Waiting;

knob! {
    /// The least work of a query that goes to another thread, in rows of a scan.
    LEAST_WORK = "node.parallel_read", 400, at least 0
}

impl Gateway {
    fn hands_out_reads(&self) -> bool {
        self.options.reads_in_parallel && self.options.makes_jobs()
    }

    pub(super) fn is_worth_a_thread(&self, job: &Job) -> bool {
        let work = || job.statement.last_work().unwrap_or_else(|| self.sessions[&job.client].last_query_work);
        let has_other_work = || {
            let mut others = self.sessions.iter().filter(|(client, _)| **client != job.client);
            others.any(|(_, session)| matches!(session.waiting, Waiting::Read(_) | Waiting::Job(_)))
        };
        self.hands_out_reads()
            && work() >= LEAST_WORK.get() as u64
            && job.statement.statement().is_read_only()
            && has_other_work()
    }

    /// Remembers the work of a query that has succeeded.
    pub(super) fn note_work(&mut self, done: &Done) {
        if let Some(inputs) = done.variables.inputs()
            && self.hands_out_reads()
            && done.result.is_ok()
            && done.statement.statement().is_read_only()
        {
            let work = inputs.work_of_run();
            done.statement.note_work(work);
            self.session(done.client).last_query_work = work;
        }
    }
}
