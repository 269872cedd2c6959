//! Kills, restarts and pauses clients.
//!
//! Only a client that knows their protocol can tell a telling moment, such as that between a commit and its answer. So a [`Blow`] waits
//! for a line that such a client prints, and strikes before any other thread runs.

use super::hosts::Role;
use super::phases::Cluster;
use super::{Blow, EventKind};
use crate::tracer::Result;

impl Cluster<'_> {
    /// For a line of any client.
    pub fn strike_clients(&mut self, line: &str) -> Result<()> {
        for (client, own) in self.plan.all_clients().enumerate() {
            let role = Role::Client(client);
            let Some(&Blow { is_kill, duration, .. }) = own.blows.iter().find(|blow| blow.cue == line) else {
                continue;
            };
            let Some(&job) = self.hosts.jobs.get(&role) else { continue };
            self.record(EventKind::ClientStruck { client, is_kill, duration });
            if is_kill {
                self.stop(role)?;
                self.restarts.insert(client, self.time() + duration);
            } else {
                self.hosts.tracer.hold_job(job, duration);
            }
        }
        Ok(())
    }

    pub fn restart_clients(&mut self) -> Result<()> {
        for (client, due) in self.restarts.clone() {
            if self.poll_time(due) {
                self.restarts.remove(&client);
                self.hosts.start(Role::Client(client), &self.plan.client(client).command)?;
                self.record(EventKind::ClientRestarted { client });
            }
        }
        Ok(())
    }
}
