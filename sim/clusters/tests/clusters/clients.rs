//! The built-in clients against real servers. These tests are here because this program is both the supervisor and the client.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::json;
use sim_clients::{Client, Phase, Verdict};
use sim_supervisor::cluster::{self, Ending, Node, Outcome, Plan, Readiness};

use crate::Place;

const PROGRAM: &str = env!("CARGO_BIN_EXE_sim-clusters");
const SERVER: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// With this seed the sessions make their calls at the same moments.
const SEED: u64 = 2;

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn redis_passes_each_workload_although_it_is_killed() {
    for (workload, promise) in
        [("register", "linearizable"), ("list", "strict-serializable"), ("bank", "invariants"), ("set", "linearizable")]
    {
        let place = Place::with(&format!(
            "programs = 'redis-server'\npromise = '{promise}'\nduration = '1s'\nfaults = ['kill']\n\
             client = {{ protocol = 'redis', workload = '{workload}', password = 'a b' }}\n\
             [[node]]\nstart = 'redis-server redis.conf --dir $DATA --appendonly yes --requirepass \"a b\"'"
        ));
        place.expect(0, &format!("--scenario db.toml --seed {SEED}"), "PASS");
    }
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn a_server_that_answers_is_not_blamed_for_silence() {
    let redis = |settings: &str, client: &str| {
        Place::with(&format!(
            "programs = 'redis-server'\nduration = '2s'\n{settings}\nclient = {{ protocol = 'redis', {client} }}\n\
             [[node]]\nstart = 'redis-server --dir $DATA --protected-mode no'"
        ))
    };
    let lost_accounts = redis("promise = 'invariants'\npatience = '4s'", "workload = 'bank', rate = 20");
    lost_accounts.expect(1, &format!("--scenario db.toml --seed {SEED} --faults kill"), "nil-balance");
    let many_keys = redis("promise = 'linearizable'\npatience = '600ms'", "workload = 'register', rate = 1500");
    many_keys.expect(6, "--scenario db.toml --seed 1 --faults none", "needs-more-patience");
}

#[test]
#[ignore = "needs PostgreSQL 15, user namespaces and ptrace"]
fn postgres_shows_the_anomalies_that_its_levels_allow() {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/examples");
    let client = |workload: &str, isolation: &str, promise: &str| {
        let (workload, scenario) = workload.split_once(' ').map_or((workload, None), |(sql, file)| (sql, Some(file)));
        // Write skew is the rarest anomaly. A hundred transactions usually show it, and the rest is a margin.
        let rate = match (workload, isolation) {
            ("list", "snapshot") => 400,
            ("list", _) => 100,
            _ => 40,
        };
        let options = json!({ "protocol": "postgres", "workload": workload, "isolation": isolation, "scenario": scenario, "rate": rate });
        Client::new(serde_json::from_value(options).unwrap(), promise.parse().unwrap(), &examples).unwrap()
    };
    let cases = [
        (client("list", "read_committed", "read-committed"), "pass"),
        (client("list", "snapshot", "snapshot-isolation"), "pass"),
        (client("list", "serializable", "serializable"), "pass"),
        (client("register", "read_committed", "linearizable"), "pass"),
        (client("set", "read_committed", "linearizable"), "pass"),
        (client("bank", "snapshot", "invariants"), "pass"),
        (client("sql lost-update.toml", "read_committed", "invariants"), "no-money-appears-or-disappears"),
        (client("sql retried-payment.repaired.toml", "serializable", "invariants"), "pass"),
    ];
    let histories = on_postgres(cases.iter().map(|(client, _)| client));
    assert_eq!(histories.len(), cases.len());
    for ((client, expected), history) in cases.iter().zip(&histories) {
        assert_eq!(symptom(client, history), *expected, "{client:?}");
    }
    // The first two histories break the promise of the next level.
    assert_ne!(symptom(&cases[1].0, &histories[0]), "pass");
    assert_eq!(symptom(&cases[2].0, &histories[1]), "G2-item");
}

fn symptom(client: &Client, history: &str) -> String {
    match client.judge().check(history.as_bytes()).unwrap().verdict {
        Verdict::Pass => "pass".to_owned(),
        Verdict::Violated(symptom) => symptom.kind,
        other => panic!("{other:?}"),
    }
}

/// Returns the history of each client. They take turns in one run, because `initdb` costs as much as all of them.
fn on_postgres<'a>(clients: impl Iterator<Item = &'a Client>) -> Vec<String> {
    let mut script = Vec::new();
    for client in clients {
        for phase in [Phase::Prepare, Phase::Work, Phase::Final] {
            let arguments = client.arguments(phase, SEED, &[SERVER], Duration::from_secs(1), Duration::from_secs(30));
            let words = [PROGRAM, "cluster-client"].into_iter().chain(arguments.iter().map(String::as_str));
            script.push(shlex::try_join(words).unwrap());
        }
        let reset = "DROP SCHEMA public CASCADE; CREATE SCHEMA public";
        script.push(format!("psql -qX -h {SERVER} -U postgres -c '{reset}'; echo NEXT"));
    }
    let shell = |script: &str| ["sh", "-ec", script].map(String::from).into();
    let start = "initdb -N -A trust -U postgres --wal-segsize 1; echo host all all all trust >>$PGDATA/pg_hba.conf
                 exec postgres -h 0.0.0.0 -k /tmp -B 8MB";
    let node = Node::new("n1".into(), SERVER, "/run/data/n1".into(), shell(start), Readiness::Port(5432));
    let mut plan = Plan::new(env!("CARGO_MANIFEST_DIR").into(), vec![node]);
    plan.environment.insert("PATH".into(), "/usr/lib/postgresql/15/bin:/usr/bin:/bin".into());
    // The run has no faults, so it needs no simulated disk.
    plan.environment.insert("PGDATA".into(), "/tmp/db".into());
    plan.shown.push(PROGRAM.into());
    plan.clients.push(cluster::Client::new("client".into(), [127, 0, 2, 1].into(), shell(&script.join("\n"))));
    let outcome: Outcome = postcard::from_bytes(&ask_worker(&plan, &ask_worker(&plan, &[]))).unwrap();
    assert_eq!(outcome.ending, Ending::Completed, "{:?}", outcome.clients.first().map(|client| &client.errors));
    let lines: Vec<&str> = outcome.clients[0].output.iter().map(|line| line.text.as_str()).collect();
    lines.join("\n").split_terminator("NEXT").map(String::from).collect()
}

/// Returns the disks of a plan, or with these its outcome. The command line would play only one client.
fn ask_worker(plan: &Plan, disks: &[u8]) -> Vec<u8> {
    let mut worker =
        Command::new(PROGRAM).arg("cluster-worker").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    worker.stdin.take().unwrap().write_all(&[&postcard::to_stdvec(&(plan, false)).unwrap(), disks].concat()).unwrap();
    let answer = worker.wait_with_output().unwrap().stdout;
    let (header, rest) = postcard::take_from_bytes::<Result<u64, sim_supervisor::Error>>(&answer).unwrap();
    header.unwrap();
    rest.to_vec()
}
