//! A pass has tested something, and a failure is the server's own.

use crate::Place;

const RUN: &str = "--scenario db.toml --seed 3 --faults";

/// Three writes and a read, which need no server.
const HISTORY: &str = r#"
say() { printf '{"type":"%s","process":1,"f":"%s","value":%s}\n' "$@"; sleep 0.001; }
add() { for value in 1 2 3; do say invoke add $value; say ok add $value; done; }
look() { say invoke read null; say ok read [1,2,3]; }
for step; do $step; done
"#;

fn scripted(node: &str, client: &str) -> Place {
    let place = Place::with(&format!(
        "programs = 'sh'\npromise = 'durable'\nduration = '1s'\n[[node]]\nready = 'true'\n{node}\n[client]\n{client}"
    ));
    place.write("history", HISTORY);
    place
}

/// The server runs these commands in its first life, shortly before the faults end.
fn ending_with(commands: &str, keys: &str) -> Place {
    scripted(
        &format!("{keys}\nstart = '''if mkdir once; then sleep 1.24; {commands}; fi; sleep 99'''"),
        "command = 'sh history add'\nafter = 'sleep 1; sh history look'",
    )
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn faults_of_the_disk_need_data_on_it() {
    let beside = "--pidfile $DATA/pid --logfile $DATA/log --appendonly yes --appendfsync";
    for (code, options, faults, part) in [
        (5, &*format!("{beside} no --loglevel debug"), "power-loss", "data-outside-disk"),
        (5, &format!("{beside} always --loglevel debug"), "slow-disk", "data-outside-disk"),
        (5, "--pidfile $DATA/pid --logfile $DATA/log", "slow-disk", "no-data-on-disk"),
        (0, "", "partition", "PASS"),
        (0, "--dir $DATA --appendonly yes --appendfsync always --loglevel debug >>log", "power-loss", "PASS"),
    ] {
        let place = Place::with(&format!(
            "programs = 'redis-server'\npromise = 'durable'\nduration = '1s'\n\
             client = {{ protocol = 'redis', workload = 'set', sessions = 2, timeout = '200ms' }}\n\
             [[node]]\nstart = 'redis-server --protected-mode no {options}'"
        ));
        place.expect(code, &format!("{RUN} {faults}"), part);
    }
}

#[test]
#[ignore = "needs user namespaces and ptrace"]
fn a_client_has_to_meet_a_fault() {
    for (code, client, faults, part) in [
        (5, "command = 'sh history add look'", "kill", "no-read-after-fault"),
        (5, "command = 'sleep 2; sh history add look'", "kill", "no-call-before-fault"),
        (0, "command = 'sh history add look'", "none", "PASS"),
        (0, "command = 'sh history add'\nafter = 'sh history look'", "kill", "PASS"),
    ] {
        scripted("start = 'sleep 99'", client).expect(code, &format!("{RUN} {faults}"), part);
    }
}

#[test]
#[ignore = "needs Perl, user namespaces and ptrace"]
fn an_exit_needs_a_cause() {
    for (code, commands, keys, faults, part) in [
        (7, "exit 1", "", "none", "panic/server/exit"),
        (7, "exit 0", "exits = [1]", "slow-network", "panic/server/exit"),
        (0, "exit 1", "exits = [1]", "none", "exit of a server"),
        (0, "exit 1", "", "pause", "exit of a server"),
        (7, "echo Exception in thread main; exit 1", "", "pause", "panic/server/crash"),
        (6, "perl -e 'syscall(425, 1, 0); exit 1'", "", "none", "refused io_uring_setup"),
        (7, "perl -e 'syscall(425, 1, 0)'; exit 1", "", "none", "refused io_uring_setup"),
    ] {
        ending_with(commands, keys).expect(code, &format!("{RUN} {faults}"), part);
    }
}

#[test]
#[ignore = "needs Perl, user namespaces and ptrace"]
fn a_run_that_gives_up_and_differs_tells_both() {
    let place = ending_with("readlink /proc/self/fd/1; perl -e 'chroot q(.)'", "");
    let text = place.run(4, &format!("{RUN} none --twice"));
    assert!(text.contains("the system call chroot") && text.contains("then the runs differ"), "{text}");
}
