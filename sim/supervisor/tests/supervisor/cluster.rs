//! Each fault of a cluster, shown by a function of `programs/node.py`. Times are virtual seconds since the clients started.

use std::collections::BTreeSet;
use std::time::Duration;

use sim_supervisor::cluster::{
    Action, Branch, Client, CommandLine, DiskCall, DiskFailure, Ending, EventKind, Exit, Fault, FaultKind, Line, Names,
    Node, Outcome, Plan, Readiness,
};

use crate::Place;

const ALWAYS: u32 = 1_000_000;
const KILL: FaultKind = FaultKind::Kill { node: 0, before: None, skip: 0 };
const POWER_LOSS: FaultKind = FaultKind::PowerLoss { node: 0, before: None, skip: 0 };

pub fn python(function: &str) -> CommandLine {
    ["/usr/bin/python3", "-SI", "node.py", function].map(String::from).into()
}

pub fn shell(script: &str) -> CommandLine {
    ["sh", "-ec", script].map(String::from).into()
}

pub fn node(number: u8, start: CommandLine) -> Node {
    let data = format!("/run/data/{number}");
    let mut node =
        Node::new(format!("n{number}"), [127, 0, 1, number].into(), (&data).into(), start, Readiness::Port(7));
    node.environment.insert("DATA".into(), data);
    node
}

fn client(command: CommandLine) -> Client {
    Client::new("client".into(), [127, 0, 2, 1].into(), command)
}

fn fault(from: f64, to: f64, kind: FaultKind) -> Fault {
    Fault { at: Duration::from_secs_f64(from), duration: Duration::from_secs_f64(to - from), kind }
}

/// The fault lasts from second 1 to second 3 of 4.
pub fn plan(server: &str, user: Option<&str>, kind: FaultKind) -> Plan {
    let mut plan =
        Plan::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs").into(), vec![node(1, python(server))]);
    plan.clients.extend(user.map(python).map(client));
    plan.duration = Duration::from_secs(4);
    plan.faults.push(fault(1.0, 3.0, kind));
    plan
}

#[track_caller]
pub fn run(code: i32, plans: &[&Plan]) -> String {
    let place = Place(tempfile::tempdir().unwrap());
    let plans: String = plans.iter().map(|plan| serde_json::to_string(plan).unwrap()).collect();
    std::fs::write(place.path("plans"), plans).unwrap();
    place.run(code, "sim play <plans")
}

pub fn outcome(plan: &Plan) -> Outcome {
    serde_json::from_str(&run(0, &[plan])).unwrap()
}

#[track_caller]
pub fn play(plan: &Plan) -> Outcome {
    let outcome = outcome(plan);
    assert_eq!(outcome.ending, Ending::Completed, "{outcome:#?}");
    outcome
}

fn seeds(mut plan: Plan) -> impl Iterator<Item = Outcome> {
    (0..20).map(move |seed| {
        plan.seed = seed;
        play(&plan)
    })
}

fn seconds(outcome: &Outcome, time: Duration) -> f64 {
    let origin = outcome.events.iter().find(|event| event.kind == EventKind::ClientsStarted).unwrap();
    time.as_secs_f64() - origin.time.as_secs_f64()
}

/// The lines with a prefix, without it.
fn texts<'a>(lines: &'a [Line], prefix: &str) -> Vec<&'a str> {
    lines.iter().filter_map(|line| line.text.strip_prefix(prefix)).collect()
}

/// Each line after its whole second.
pub fn timed(outcome: &Outcome, lines: &[Line]) -> Vec<String> {
    lines.iter().map(|line| format!("{} {}", seconds(outcome, line.time) as u64, line.text)).collect()
}

fn seen(user: &str, kind: FaultKind) -> Vec<String> {
    let outcome = play(&plan("echo", Some(user), kind));
    timed(&outcome, &outcome.clients[0].output)
}

pub fn count(outcome: &Outcome, kind: &EventKind) -> usize {
    outcome.events.iter().filter(|event| event.kind == *kind).count()
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_peer_hears_of_a_kill_at_once_and_of_a_power_loss_when_the_node_is_back() {
    assert_eq!(seen("ping", KILL), ["1 send 10", "1 recv b''", "1 again EPIPE"]);
    assert_eq!(seen("dial", KILL), ["1 dial ECONNREFUSED"; 2]);
    assert_eq!(seen("ping", POWER_LOSS), ["1 send 10", "3 recv ECONNRESET", "3 again EPIPE"]);
    assert_eq!(seen("dial", POWER_LOSS), ["1 dial timeout", "3 dial None"]);
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_reset_is_reported_once() {
    assert_eq!(
        seen("ping", FaultKind::Reset { node: 0, ppm: ALWAYS }),
        ["1 send ECONNRESET", "1 recv b''", "1 again EPIPE"]
    );
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_partition_holds_bytes_in_its_direction_and_connects_in_both() {
    for (cut, arrival) in [((0, 1), "1 got 0123456789"), ((1, 0), "3 got 0123456789")] {
        let partition = FaultKind::Partition { cuts: vec![cut] };
        let dialled = play(&plan("echo", Some("dial"), partition.clone()));
        assert_eq!(timed(&dialled, &dialled.clients[0].output), ["1 dial timeout", "3 dial None"]);
        assert_eq!(timed(&dialled, &dialled.logs[0]), ["3 from 127.0.2.1 to 127.0.1.1"]);
        let mut plan = plan("echo", None, partition);
        plan.nodes.push(node(2, python("neighbour")));
        let outcome = play(&plan);
        assert_eq!(timed(&outcome, &outcome.logs[0])[..2], ["0 from 127.0.1.2 to 127.0.1.1", arrival]);
        let expected = ["0 bind EADDRNOTAVAIL", "0 local 127.0.0.1", "1 send 10", "3 recv b'0123456789'", "3 again 1"];
        assert_eq!(timed(&outcome, &outcome.logs[1]), expected);
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_slow_network_splits_bytes_and_keeps_their_order() {
    let slow = FaultKind::SlowNetwork { node: 0, longest: Duration::from_millis(500), split_ppm: ALWAYS };
    let outcome =
        seeds(plan("echo", Some("ping"), slow)).find(|outcome| texts(&outcome.logs[0], "got ").len() > 2).unwrap();
    let answer = &outcome.clients[0].output[1];
    assert_eq!(answer.text, "recv b'0123456789'");
    assert!((1.55..2.6).contains(&seconds(&outcome, answer.time)));
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn datagrams_meet_the_faults_of_the_network() {
    let echoes = |kind| {
        let command = |function| ["/usr/bin/python3", "-SI", "datagrams.py", function].map(String::from).into();
        let mut plan = plan("echo", None, kind);
        plan.nodes[0].start = command("serve");
        plan.clients.push(client(command("count")));
        let lines = play(&plan).clients.remove(0).output;
        let numbers: Vec<u8> = texts(&lines, "echo ").iter().map(|number| number.parse().unwrap()).collect();
        assert_eq!((numbers.first(), numbers.last()), (Some(&0), Some(&199)));
        (numbers, texts(&lines, "refused").len())
    };
    assert_eq!(echoes(FaultKind::Pause { node: 0 }), ((0..200).collect(), 0));
    for (kind, is_refused) in [(FaultKind::Partition { cuts: vec![(0, 1)] }, false), (POWER_LOSS, false), (KILL, true)]
    {
        let (numbers, refusals) = echoes(kind);
        assert!(numbers.is_sorted() && (95..105).contains(&numbers.len()), "{numbers:?}");
        assert_eq!(refusals > 5, is_refused);
    }
    let (numbers, _) =
        echoes(FaultKind::SlowNetwork { node: 0, longest: Duration::from_millis(80), split_ppm: ALWAYS / 4 });
    let distinct = numbers.iter().collect::<BTreeSet<_>>().len();
    assert!(!numbers.is_sorted() && distinct < 200 && distinct < numbers.len(), "{numbers:?}");
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_paused_node_takes_connections_and_then_holds_the_writer_back() {
    assert_eq!(seen("dial", FaultKind::Pause { node: 0 }), ["1 dial None"; 2]);
    let mut plan = plan("sink", Some("flood"), FaultKind::Pause { node: 0 });
    // The end of the shorter pause must not end the longer one.
    plan.faults.push(fault(0.0, 2.0, FaultKind::Pause { node: 0 }));
    let outcome = play(&plan);
    assert_eq!(timed(&outcome, &outcome.clients[0].output), ["3 sent", "3 b'True' b''"]);
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_power_loss_takes_only_what_is_not_synced_and_a_kill_nothing() {
    let killed = play(&plan("journal", None, KILL));
    assert_eq!(texts(&killed.logs[0], "found "), ["0 0 0", "12 12 536870912"]);
    assert_eq!(texts(&killed.logs[0], "booted "), ["True", "False"]);
    assert!(seeds(plan("journal", None, POWER_LOSS)).any(|outcome| {
        assert_eq!(texts(&outcome.logs[0], "booted "), ["True", "True"]);
        let lost = outcome.events.iter().find_map(|event| match &event.kind {
            EventKind::Destroyed { changes, .. } => Some(changes),
            _ => None,
        });
        let lost = lost.unwrap();
        assert!(lost.iter().all(|change| change.starts_with("the write of 512 bytes to lazy")), "{lost:?}");
        assert_eq!(texts(&outcome.logs[0], "found ")[1], format!("12 {} 536870912", 12 - lost.len()));
        !lost.is_empty()
    }));
    let mut strict = plan("journal", None, POWER_LOSS);
    strict.names = Names::Strict;
    assert!(seeds(strict).any(|outcome| !texts(&outcome.logs[0], "names")[1].contains("synced")));
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_crash_can_wait_for_a_call() {
    for (call, skip, sectors) in
        [(DiskCall::Write, 0, "12"), (DiskCall::Sync, 0, "13"), (DiskCall::Sync, 3, "16"), (DiskCall::Name, 0, "22")]
    {
        let outcome = play(&plan("journal", None, FaultKind::Kill { node: 0, before: Some(call), skip }));
        assert_eq!(&texts(&outcome.logs[0], "found ")[1][..2], sectors);
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_slow_call_waits_before_it_takes_effect() {
    for (call, sectors) in [(DiskCall::Write, "12"), (DiskCall::Sync, "13"), (DiskCall::Read, "22")] {
        let slow = FaultKind::SlowDisk { node: 0, calls: vec![call], ppm: ALWAYS, longest: Duration::from_hours(99) };
        let mut plan = plan("journal", None, slow);
        plan.faults.push(fault(2.0, 3.5, KILL));
        assert_eq!(&texts(&play(&plan).logs[0], "found ")[1][..2], sectors);
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn disk_calls_fail_and_only_dropped_pages_are_lost_after_a_later_sync() {
    for (failure, symptom, sectors) in [
        (DiskFailure::Write, "write EIO EIO", "17"),
        (DiskFailure::Full, "write ENOSPC ENOSPC", "17"),
        (DiskFailure::Sync, "sync EIO", "37"),
        (DiskFailure::Drop, "sync EIO", "17"),
    ] {
        let mut plan = plan("journal", None, FaultKind::FailingDisk { node: 0, failure, ppm: ALWAYS });
        plan.faults.push(fault(3.5, 3.6, POWER_LOSS));
        let outcome = play(&plan);
        assert_eq!(texts(&outcome.logs[0], symptom).len(), 20, "{failure:?}");
        assert_eq!(&texts(&outcome.logs[0], "found ")[1][..2], sectors, "{failure:?}");
        assert!(outcome.events.iter().any(|event| matches!(event.kind, EventKind::DiskFailed { node: 0, .. })));
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn the_clocks_of_one_node_jump_and_drift() {
    for (kind, during, after) in [
        (FaultKind::ClockJump { node: 0, millis: -60_000 }, [0, -60], [0, 0]),
        (FaultKind::ClockDrift { node: 0, ppm: 500_000 }, [1, 1], [1, 0]),
        (FaultKind::ClockDrift { node: 0, ppm: -500_000 }, [-1, -1], [-1, 0]),
    ] {
        let mut plan = plan("clocks", None, kind);
        plan.nodes.push(node(2, python("clocks")));
        let outcome = play(&plan);
        // By how many seconds the monotonic clock and the wall clock have gone wrong.
        let errors = |node: usize, before: f64| {
            let log = &outcome.logs[node];
            let offset = |line: &Line, clock| {
                line.text.split(' ').nth(clock).unwrap().parse::<f64>().unwrap() - line.time.as_secs_f64()
            };
            let last = log.iter().rfind(|line| seconds(&outcome, line.time) < before).unwrap();
            [0, 1].map(|clock| (offset(last, clock) - offset(&log[0], clock)).round() as i64)
        };
        assert_eq!([errors(0, 3.0), errors(0, 4.0), errors(1, 3.0)], [during, after, [0, 0]]);
        assert_eq!(count(&outcome, &EventKind::Started { node: 0 }), 1, "{:?}", outcome.logs[0]);
        assert!(outcome.counts.clock_reads > 5 * outcome.counts.calls, "{:?}", outcome.counts);
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_wait_for_a_date_follows_a_jump() {
    let outcome = play(&plan("dates", None, FaultKind::ClockJump { node: 0, millis: 60_000 }));
    assert_eq!(timed(&outcome, &outcome.logs[0]), ["1 awake"; 2]);
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn only_some_threads_starve() {
    let starve = FaultKind::Starve { node: 0, ppm: ALWAYS, longest: Duration::from_millis(500) };
    let mut found = BTreeSet::new();
    assert!(seeds(plan("clocks", None, starve)).any(|outcome| {
        found.insert(outcome.logs[0].len() < 30);
        found.len() == 2
    }));
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_lost_node_stays_away_and_an_action_is_repeated_until_it_succeeds() {
    let then = Action { node: 1, command: shell("if mkdir /tmp/tried; then exit 1; fi 2>&-; cat $DATA/file") };
    let mut plan = plan("echo", None, FaultKind::Loss { node: 0, then: Some(then) });
    plan.nodes.push(node(2, python("echo")));
    plan.nodes[0].setup = Some(shell("printf promoted >$DATA/file"));
    plan.nodes[1].setup = Some(shell("cp /run/data/1/file $DATA"));
    plan.first_client = Some(client(shell("mkdir /tmp/tried")));
    plan.final_client = Some(client(shell("rmdir /tmp/tried")));
    let outcome = play(&plan);
    assert_eq!(timed(&outcome, &outcome.logs[1]), ["3 promoted"]);
    assert_eq!(count(&outcome, &EventKind::ActionExited { fault: 0, exit: Exit::Code(1) }), 1);
    assert_eq!(count(&outcome, &EventKind::Started { node: 0 }), 1);
    assert!(["cp", "rmdir"].iter().all(|name| outcome.programs.iter().any(|path| path.ends_with(name))));
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_server_that_exits_is_started_again() {
    let mut plan = plan("brief", None, KILL);
    plan.faults.clear();
    assert_eq!(count(&play(&plan), &EventKind::Exited { node: 0, exit: Exit::Code(3) }), 3);
}

type Change = fn(&mut Plan);

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn an_ending_says_what_went_wrong() {
    let cases: [(Change, &str); 7] = [
        (|plan| plan.nodes[0].ready = Readiness::Port(8), "before any fault: it does not listen on port 8"),
        (|plan| plan.nodes[0].ready = Readiness::Command(shell("echo busy; sleep 99")), "does not succeed\n    busy"),
        (|plan| plan.nodes[0].start = shell("mkdir $DATA/lock; sleep 99"), "after the faults: it exited with code 1"),
        (|plan| plan.final_client = Some(client(shell("sleep 99"))), "client did not finish in time"),
        (|plan| plan.clients.push(client(shell("exit 4"))), "client exited with code 4"),
        (|plan| plan.clients.push(client(python("spliced"))), "does not support sendfile for datagrams"),
        (
            |plan| plan.faults[0].kind = FaultKind::Action(Action { node: 0, command: shell("sleep 99") }),
            "never succeeded on n1",
        ),
    ];
    for (change, expected) in cases {
        let mut plan = plan("echo", None, KILL);
        plan.nodes[0].ready = Readiness::Command(shell(":"));
        change(&mut plan);
        let ending = outcome(&plan).ending.to_string();
        assert!(ending.contains(expected), "{ending}");
    }
    let mut plan = plan("echo", None, KILL);
    plan.nodes[0].start = vec!["no-such-program".into()];
    assert!(run(2, &[&plan]).contains("cannot find no-such-program"));
    plan.nodes[0].setup = Some(shell("echo broken; exit 5"));
    assert!(run(2, &[&plan]).contains("it exited with code 5\n    broken"));
}

#[test]
fn impossible_plans_are_refused() {
    let cases: [(Change, &str); 8] = [
        (|plan| plan.nodes.clear(), "it needs a node"),
        (|plan| plan.nodes[0].start.clear(), "node n1: a command must name a program"),
        (|plan| plan.nodes[0].data = "db".into(), "must be absolute"),
        (|plan| plan.clients[0].address = plan.nodes[0].address, "n1 has the address 127.0.1.1 already"),
        (|plan| plan.recovery_limit = Duration::MAX, "at most a year"),
        (|plan| plan.faults[0].at = plan.duration, "must begin before"),
        (|plan| plan.faults[0].kind = FaultKind::Pause { node: 1 }, "the fault at 1s: it names node 1"),
        (|plan| plan.faults[0].kind = FaultKind::ClockDrift { node: 0, ppm: i32::MIN }, "can drift by at most"),
    ];
    for (change, expected) in cases {
        let mut plan = plan("echo", Some("ping"), KILL);
        change(&mut plan);
        let error = plan.validate().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn random_bytes_depend_on_the_branch_and_not_on_the_faults_of_others() {
    let mut plan = plan("echo", None, KILL);
    plan.clients.push(client(shell("od -An -N8 /dev/urandom; sleep 3.5; od -An -N8 /dev/urandom")));
    let bytes =
        |plan: &Plan| -> Vec<_> { play(plan).clients.remove(0).output.into_iter().map(|line| line.text).collect() };
    let original = bytes(&plan);
    plan.faults.clear();
    assert_eq!(bytes(&plan), original);
    plan.branch = Some(Branch { at: Duration::from_secs(2), seed: 1 });
    let branched = bytes(&plan);
    assert!(branched[0] == original[0] && branched[1] != original[1]);
}

#[test]
#[ignore = "needs the supervisor's rights, and Redis"]
fn redis_with_a_replica_repeats_under_all_faults() {
    let server = "exec redis-server --port 7 --dir $DATA --protected-mode no --appendonly yes --appendfsync always \
                  --repl-diskless-sync-delay 0";
    let mut plan = plan("echo", None, KILL);
    plan.nodes = vec![node(1, shell(server)), node(2, shell(&format!("{server} --replicaof 127.0.1.1 7")))];
    plan.clients
        .push(client(shell("for _ in 1 2 3 4; do redis-cli -h 127.0.1.1 -p 7 -r 9 -i 0.1 incr a || sleep 1; done")));
    plan.final_client = Some(client(shell(
        "redis-cli -h 127.0.1.1 -p 7 set b done
         until redis-cli -h 127.0.1.2 -p 7 get b | grep done; do sleep 1; done",
    )));
    let (ppm, longest) = (300_000, Duration::from_millis(20));
    let kinds = [
        FaultKind::SlowNetwork { node: 0, longest, split_ppm: ppm },
        FaultKind::SlowDisk { node: 0, calls: vec![DiskCall::Write, DiskCall::Name], ppm, longest },
        FaultKind::ClockJump { node: 0, millis: 5000 },
        FaultKind::ClockDrift { node: 1, ppm: -100_000 },
        FaultKind::Starve { node: 1, ppm, longest },
        FaultKind::FailingDisk { node: 0, failure: DiskFailure::Full, ppm },
        FaultKind::Partition { cuts: vec![(0, 1)] },
        FaultKind::Pause { node: 1 },
        FaultKind::Reset { node: 0, ppm: ALWAYS },
        KILL,
        FaultKind::PowerLoss { node: 1, before: Some(DiskCall::Write), skip: 0 },
    ];
    plan.faults = kinds
        .into_iter()
        .zip(0..)
        .map(|(kind, nth)| fault(0.3 * f64::from(nth), 0.3 * f64::from(nth + 2), kind))
        .collect();
    let first = play(&plan);
    assert_eq!(first, play(&plan));
    plan.seed += 1;
    assert_ne!(first.digest, play(&plan).digest);
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn hidden_housekeeping_does_not_change_a_run() {
    let digest = |is_hidden, waste: &str| {
        let mut plan = plan("journal", Some("wasteful"), KILL);
        plan.clients[0].hides_housekeeping = is_hidden;
        plan.clients[0].environment.insert("WASTE".into(), waste.into());
        play(&plan).digest
    };
    assert_eq!(digest(true, "10"), digest(true, "99"));
    assert_ne!(digest(false, "10"), digest(false, "99"));
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_coarse_timer_delays_each_sleep_of_a_node() {
    let mut plan = plan("journal", None, KILL);
    plan.timer_slack = Duration::from_millis(100);
    assert_eq!(&texts(&play(&plan).logs[0], "found ")[1][..2], "6 ");
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn early_writes_inherited_timeouts_and_half_closed_sockets_are_those_of_tcp() {
    let mut plan = plan("impatient", Some("hasty"), KILL);
    plan.faults.clear();
    assert_eq!(texts(&play(&plan).clients[0].output, ""), ["EINPROGRESS EAGAIN", "4 b'EAGAIN'"]);
}
