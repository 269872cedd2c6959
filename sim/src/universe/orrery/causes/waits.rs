//! Says which requests hang, and what each one waits for.

use engine::node::Wait;
use engine::node::protocol::ClientId;

use super::{Causes, Process};

impl Causes {
    /// One line for each request that a running node has not answered, the oldest first.
    pub fn waits(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for ((id, _), Process { gateway, .. }) in &self.processes {
            for (&client, session) in &gateway.sessions {
                let Some((statement, wait)) = session.statement.as_ref().and_then(|it| Some((it, it.wait?))) else {
                    continue;
                };
                let (ms, what) = (gateway.ms_since(statement.since), self.awaited(client, wait));
                lines.push((
                    ms,
                    format!("client {client} has waited on node {id} for {ms} ms for {what}: {}", statement.sql),
                ));
            }
        }
        lines.sort_by_key(|(ms, _)| std::cmp::Reverse(*ms));
        lines.into_iter().map(|(_, line)| line).collect()
    }

    fn awaited(&self, client: ClientId, wait: Wait) -> String {
        match wait {
            Wait::ReadIndex => "a read index from the leader".to_owned(),
            Wait::Entry(index) => format!("its snapshot, which needs entry {index} to be applied there"),
            Wait::Time(time) => format!("the log to pass the time {time}"),
            Wait::Job => "its job".to_owned(),
            Wait::Vacuum => "its VACUUM or CHECKPOINT".to_owned(),
            Wait::Locks => self.awaited_lock(client),
            Wait::Sequence => "the log to reserve values of a sequence".to_owned(),
            Wait::Commit(transaction) => format!("the log to decide the commit of its transaction {transaction}"),
            Wait::Forgotten => "nothing".to_owned(),
        }
    }

    fn awaited_lock(&self, client: ClientId) -> String {
        let blockers = self.processes.values().flat_map(|process| process.table.blockers(client));
        let blockers =
            blockers.map(|(other, holds)| format!("client {other} {}", if holds { "holds" } else { "wants" }));
        match blockers.collect::<Vec<_>>().join(" and ") {
            nobody if nobody.is_empty() => "the answer of the lock table, where nobody is in its way".to_owned(),
            others => format!("a lock that {others}"),
        }
    }
}
