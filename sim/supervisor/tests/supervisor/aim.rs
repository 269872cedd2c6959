//! Aimed faults, congestion, maintenance and priorities. Times are virtual seconds since the clients started.

use std::time::Duration;

use sim_supervisor::cluster::{Aim, Cue, Ending, EventKind, Exit, Fault, FaultKind, Maintenance, Plan, Target};

use crate::Place;
use crate::cluster::{count, node, outcome, plan, play, python, run, shell, timed};

/// From second 1 on, a pause waits for its cue.
fn pause(named: usize, target: Target, cue: Cue) -> FaultKind {
    let mut aim = Aim::default();
    aim.node = named;
    aim.target = target;
    aim.cue = Some(cue);
    aim.timeout = Duration::from_secs(2);
    FaultKind::Aimed { aim, kind: Box::new(FaultKind::Pause { node: named }) }
}

/// At second 1.5, node 1 sends ten bytes to node 0, which prints and returns them.
fn pair(kind: FaultKind) -> Plan {
    let mut plan = plan("echo", None, kind);
    plan.nodes.push(node(2, python("neighbour")));
    plan
}

/// The paused node, and the time.
fn hit(plan: &Plan) -> String {
    let fault = play(plan).faults.remove(0);
    let FaultKind::Pause { node } = fault.kind else { panic!("{fault:?}") };
    format!("{node} at {:.1}", fault.at.as_secs_f64())
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_fault_comes_before_the_answer_to_a_request_or_after_it() {
    for (cue, second) in [(Cue::Request, 3), (Cue::Reply, 1)] {
        let outcome = play(&plan("echo", Some("ping"), pause(0, Target::Named, cue)));
        assert_eq!(timed(&outcome, &outcome.clients[0].output)[1], format!("{second} recv b'0123456789'"));
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_fault_follows_its_cue_to_its_target() {
    assert_eq!(hit(&pair(pause(1, Target::Any, Cue::Line("got".into())))), "0 at 1.5");
    assert_eq!(hit(&pair(pause(1, Target::Named, Cue::Line("got".into())))), "1 at 3.0");
    let mut plan = pair(pause(1, Target::Leader, Cue::Message));
    plan.leader_line = Some("from 127".into());
    assert_eq!(hit(&plan), "0 at 1.5");
    assert!(run(2, &[&pair(pause(2, Target::Named, Cue::Reply))]).contains("it names node 2"));
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_fault_waits_for_the_next_start_of_its_node() {
    let mut plan = plan("echo", None, pause(0, Target::Named, Cue::Start));
    let kind = FaultKind::Kill { node: 0, before: None, skip: 0 };
    plan.faults.push(Fault { at: Duration::from_millis(1_200), duration: Duration::from_millis(500), kind });
    assert_eq!(hit(&plan), "0 at 1.7");
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn congestion_holds_the_bytes_of_a_peer() {
    let outcome = play(&pair(FaultKind::Congestion { node: 0 }));
    assert_eq!(timed(&outcome, &outcome.logs[0])[1], "2 got 0123456789");
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn maintenance_may_fail_or_hang_but_needs_its_program() {
    let at = |millis, script| Maintenance::new(Duration::from_millis(millis), 0, shell(script));
    let mut plan = plan("echo", None, pause(0, Target::Any, Cue::Maintenance));
    plan.maintenance = vec![at(0, "exit 1"), at(1_200, "echo held"), at(2_000, "echo left out"), at(3_500, "sleep 99")];
    let played = play(&plan);
    assert_eq!(timed(&played, &played.logs[0]), ["3 held"]);
    assert_eq!(count(&played, &EventKind::MaintenanceExited { node: 0, exit: Exit::Code(1) }), 1);
    plan.maintenance = vec![at(0, "no-such-tool")];
    assert!(matches!(outcome(&plan).ending, Ending::GaveUp(why) if why.contains("no-such-tool")));
}

/// The parent makes 1,000 calls before its child makes one, which random switches all but never allow. Then it polls without a pause.
#[test]
#[ignore = "needs the supervisor's rights"]
fn priorities_let_a_thread_overtake_but_starve_none() {
    let tests = "[ -e /tmp/done ] && exit 0; ".repeat(1_000);
    let script = format!(": >/tmp/done & {tests} until [ -e /tmp/done ]; do :; done; exit 9");
    Place::new().expect(1, &format!("sim exec --seeds 0..200 --max-failures 1 -- sh -c '{script}'"), "with code 9");
}

/// The child makes 2,000 calls, so without lags it is done long before its parent has slept for 100 ms.
#[test]
#[ignore = "needs the supervisor's rights"]
fn lags_let_a_sleeping_process_overtake_a_busy_one() {
    let tests = "[ -e /tmp/late ] && : >/tmp/seen; ".repeat(2_000);
    let script = format!("({tests}) & sleep 0.1; : >/tmp/late; wait; ! [ -e /tmp/seen ]");
    Place::new().expect(1, &format!("sim exec --seeds 0..200 --max-failures 1 -- sh -c '{script}'"), "with code 1");
}
