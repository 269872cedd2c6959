//! What an operator does to the members of a cluster: transfers, removals, joins that fail, and upgrades.

use std::time::Duration;

use super::{Cluster, Halt, PATIENCE, POLL, State, Status, directory};
use sim_core::host::WallClock;

impl Cluster {
    /// Gives the lead to a node of a settled cluster.
    pub fn transfer(&mut self, number: usize) -> Result<(), Halt> {
        self.act(&format!("transfer the lead to node-{number}"))?;
        let id = self.id_of(number);
        self.order("transfer", number, id, |status| status.leader == Some(id))
    }

    /// Repeats a command about the node `id` until it succeeds, or until the status shows that it has. An election can come
    /// between.
    fn order(&mut self, command: &str, via: usize, id: u8, is_done: impl Fn(Status) -> bool) -> Result<(), Halt> {
        let clock = WallClock::start();
        while let Err(why) = self.operate(&[command, &directory(via), &id.to_string()])? {
            self.log(&format!("`orrery {command}` has failed: {why}"))?;
            self.check_processes()?;
            if self.status(via)?.is_ok_and(&is_done) {
                break;
            }
            if clock.elapsed() > PATIENCE {
                return Err(self.blame(
                    via,
                    command,
                    &format!("has refused `orrery {command}` for {PATIENCE:?}: {why}"),
                ));
            }
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    fn id_of(&self, number: usize) -> u8 {
        self.nodes[&number].id.expect("the cluster has settled")
    }

    /// Removes a node of a settled cluster, waits for its end unless it is down, and deletes its data.
    pub fn remove(&mut self, number: usize) -> Result<(), Halt> {
        self.act(&format!("remove node-{number}"))?;
        let (id, state) = (self.id_of(number), std::mem::replace(&mut self.node(number).state, State::Down));
        self.order("remove", self.running()[0], id, |status| status.members.iter().all(|member| member.id != id))?;
        if let State::Running(process) = state {
            self.await_end(number, process, "its removal")?;
        }
        self.nodes.remove(&number);
        self.publish_addresses();
        Ok(std::fs::remove_dir_all(self.folder.join(directory(number)))?)
    }

    /// Starts a new node, and kills it for good after `life`. If it has a small disk, that has at most `room` free bytes, so
    /// the node may also end by itself.
    pub fn fail_join(&mut self, room: Option<u64>, life: Duration) -> Result<(), Halt> {
        let number = self.prepare_node()?;
        if let (Some(room), Some(_)) = (room, self.limits.disk_size) {
            self.fill_disks(&[number], room)?;
        }
        self.launch(number)?;
        std::thread::sleep(life);
        drop(self.take(number));
        self.abandoned = self.nodes.remove(&number);
        self.act(&format!("abandon node-{number}"))?;
        let data = self.folder.join(directory(number));
        if data.exists() {
            std::fs::remove_dir_all(data)?;
        }
        Ok(())
    }

    /// Removes the member that a failed join has left, if the status of the node `via` has one.
    pub(super) fn remove_abandoned(&mut self, via: usize, status: &Status) -> Result<(), Halt> {
        let is_stranger = |id: &u8| self.nodes.values().all(|node| node.id.is_some_and(|known| known != *id));
        let stranger = status.members.iter().map(|member| member.id).find(is_stranger);
        if let (Some(id), Some(_)) = (stranger, &self.abandoned) {
            self.log(&format!("remove the id {id} of the abandoned node"))?;
            self.order("remove", via, id, |status| status.members.iter().all(|member| member.id != id))?;
            self.abandoned = None;
        }
        Ok(())
    }

    /// The numbers of the nodes that still have the old program.
    pub fn outdated(&self) -> Vec<usize> {
        self.nodes.iter().filter(|(_, node)| node.old_program.is_some()).map(|(&number, _)| number).collect()
    }

    /// Ends a node cleanly. The healing starts it with the current program.
    pub fn upgrade(&mut self, number: usize) -> Result<(), Halt> {
        self.terminate(number)?;
        self.node(number).old_program = None;
        self.act(&format!("upgrade node-{number}"))
    }
}
