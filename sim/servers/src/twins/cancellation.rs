//! Cancels a statement at a drawn moment. Wherever that finds it, it must end soon.

use std::time::Duration;

use futures_util::future::join3;
use madsim::time::sleep;
use serde::{Deserialize, Serialize};
use sim_core::verdict::Verdict;
use sql_programs::{Answers, Error, Server, Step};

use super::costs::Work;
use super::host::Host;
use crate::mixed::{Cause, Failure};
use crate::sql::Connection;

/// A job takes a step at each access to the store, and looks for a cancellation about once in a thousand rows.
const MOST_STEPS: u64 = 4_096;

/// The time in which all nodes hear of a handover.
const HANDOVER_BEGINS: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Cancellation {
    /// The time since the statement was sent.
    pub after_ms: u16,
    /// Whether the lead begins to move just before the statement.
    pub during_handover: bool,
}

impl Cancellation {
    /// Plays the step. Also returns whether the cancellation has found its statement.
    pub async fn play(
        self,
        host: &Host,
        server: &mut Server<Host>,
        step: &Step,
    ) -> Result<(Result<Answers, Error>, bool), Verdict> {
        let world = &host.world;
        let pid: u32 = server.pid(step.session).parse().expect("a process id is a number");
        let sql = format!("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = {pid} AND state = 'active'");
        let open = async {
            let mut operator = Connection::open(world, &host.gateways[step.session]).await?;
            // A handover holds back only new transactions, and waits for those with locks.
            operator.query("BEGIN; SELECT pg_advisory_xact_lock(-1)").await?;
            Ok::<_, Failure>(operator)
        };
        let operator = open.await;
        let moves_lead = self.during_handover && world.members().len() > 1;
        let head_start = if moves_lead { HANDOVER_BEGINS } else { Duration::ZERO };
        let transfer = async {
            if moves_lead {
                world.causes.note_fault(Cause::Outage);
                world.record.count_fault("transfer");
                drop(world.remote(&host.gateways[step.session]).transfer(None).await);
            }
        };
        let cancel = async {
            sleep(head_start + Duration::from_millis(self.after_ms.into())).await;
            // Under faults, an operator can fail like any client. Then nothing is demanded.
            let mut operator = operator.ok()?;
            let work = (operator.query(&sql).await.ok()? == ["t"]).then(|| world.costs.work(pid));
            drop(operator.query("ROLLBACK").await);
            work
        };
        let play = async {
            sleep(head_start).await;
            server.play(step).await
        };
        let (answers, before, ()) = join3(play, cancel, transfer).await;
        let Some(before) = before else { return Ok((answers, false)) };
        let Work { jobs, steps } = world.costs.work(pid).since(before);
        world.record.note(format!("the statement was cancelled, and has taken {steps} further steps"));
        world.record.compared("cancellations", 1);
        let reply = answers.as_ref().ok().and_then(|answers| answers[step.session].reply());
        let has_succeeded = reply.is_some_and(|reply| reply.error.is_none());
        // It may have been about to end, but then it needs no further job.
        if steps > MOST_STEPS || has_succeeded && jobs > 0 {
            let message = format!("after its cancellation, a statement has taken {steps} further steps: {}", step.text);
            let anomaly = if has_succeeded { "ignored" } else { "late" };
            return Err(world.violation(Verdict::Liveness, "cancellations", anomaly, message));
        }
        Ok((answers, true))
    }
}
