//! A round in which garbage collection passes the snapshot of a single statement while it waits for a lock.
//! The statement must not fail, but run again at a new snapshot.

use engine::node::protocol::ClientId;

use super::super::schema::{CHILD, K, PARENT};
use super::super::statement::{KEYS, Range};
use super::super::transaction::Level;
use super::Round;
use super::cluster::RETENTION;
use super::command::{Command, FOR_UPDATE, Kind, Wait};
use crate::said::Wrong;

const TURNS_PER_WAIT: usize = 12;

impl Round<'_> {
    pub fn outwait_snapshots(&mut self, turns: usize) -> Result<(), Wrong> {
        let [holder, waiter, bystander] = [(); 3].map(|()| {
            let session = self.connect();
            self.sessions.entry(session.client).or_insert(session).client
        });
        self.with_session(bystander, |round, session| round.set_up(session, "CREATE TABLE filler (n int)"));
        for _ in 0..turns / TURNS_PER_WAIT {
            self.send_and_audit(holder, Command::Begin(Level::ReadCommitted))?;
            for range in [PARENT, CHILD].map(|table| Range::whole(table, K, false)) {
                self.send_and_audit(
                    holder,
                    Command::LockRows { range, limit: KEYS, mode: FOR_UPDATE, wait: Wait::Block },
                )?;
            }
            let kind = self.scene.choose(&[Kind::Data, Kind::Increment, Kind::LockRows]);
            let command = Command::draw(self.scene, kind, None, &[]);
            self.send_and_audit(waiter, command)?;
            if self.sessions[&waiter].pending.is_some() {
                for _ in 0..2 * RETENTION {
                    self.with_session(bystander, |round, session| {
                        round.set_up(session, "INSERT INTO filler VALUES (0)");
                    });
                }
                self.tick(1)?;
            }
            self.send_and_audit(holder, Command::Rollback)?;
        }
        Ok(())
    }

    fn send_and_audit(&mut self, client: ClientId, command: Command) -> Result<(), Wrong> {
        self.send(client, command);
        self.settle()?;
        self.audit()
    }
}
