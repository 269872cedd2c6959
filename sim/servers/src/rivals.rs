//! The trials of operators who give orders at the same time. Each order is legal alone.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;

use super::machines::{Machine, World};
use super::network::elapsed;
use super::run::settle;
use super::trials::{Broken, require};

pub(super) async fn transfers(world: &World) -> Result<(), Broken> {
    let leader = world.settled_leader().await?;
    let begun = elapsed();
    let transfer_to = async |machine: Rc<Machine>| {
        let is_done = world.remote(&world.any_member()).transfer(machine.id.get()).await.is_ok();
        require(!is_done || machine.led_at.get() >= Some(begun), || {
            format!("the transfer to n{} was reported as done, but that has not led", machine.number)
        })
    };
    let followers = world.members().into_iter().filter(|member| member.number != leader.number);
    join_all(followers.take(2).map(transfer_to)).await.into_iter().collect()
}

pub(super) async fn removals(world: &Rc<World>) -> Result<(), Broken> {
    let remove = async |machine: Rc<Machine>| {
        let id = machine.id.get().expect("a member has an id");
        machine.health.may_leave.set(true);
        // The node that is asked may leave before it has answered.
        let is_done = world.remote(&world.any_member()).remove(id).await.is_ok();
        world.removed.borrow_mut().extend(is_done.then_some(id));
    };
    let answered =
        world.runtime.timeout(Duration::from_secs(20), join_all(world.members().into_iter().map(remove))).await;
    require(answered.is_some(), || "a removal is neither carried out nor refused".into())?;
    require(!world.members().is_empty(), || "all members have left".into())?;
    // A cluster has not settled while a member is about to leave.
    Ok(settle(world).await?)
}
