use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use syscalls::Sysno;

use crate::Place;

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn each_imitated_call_acts_like_the_kernel_s() {
    let (place, native) = (Place::new(), Place::new());
    let numbers: BTreeMap<_, _> = Sysno::iter().map(|call| (call.name(), call.id())).collect();
    let program = format!("python3 calls.py '{}'", serde_json::to_string(&numbers).unwrap());
    let expected = native.run(0, &format!("mkdir db; ulimit -c 0; {program}"));
    for seed in 0..effort::scaled(60) {
        let found = place.run(0, &format!("sim exec --seed {seed} --twice --film film --data db -- {program}"));
        assert_eq!(found.split("PASS seed").next().unwrap(), expected, "seed {seed}");
    }
    let (film, calls) = (fs::read_to_string(place.path("film")).unwrap(), place.run(0, "sim exec --calls"));
    let film = film + &crate::comparison::calls_of_threads();
    let film = film + &crate::disk::calls_of_files(&serde_json::to_string(&numbers).unwrap());
    let imitated = calls.lines().filter_map(|line| line.strip_prefix("imitated\t"));
    // These two never return, so the film has only the ends of their threads.
    assert_eq!(
        imitated.filter(|call| !film.contains(&format!(" {call}("))).collect::<Vec<_>>(),
        ["exit", "exit_group"]
    );
    // A recording is compared with the real directory, so this fails if the mirror gets one of the calls wrong.
    place.expect(5, &format!("sim crash --data db --check true --images 5 -- {program}"), "notices no lost write");
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_seed_decides_all_and_diff_names_the_first_other_call() {
    let place = Place::new();
    let script = "sh -c 'sleep 300; date; od -N8 /dev/urandom; cat /proc/self/stat /proc/meminfo; stat /tmp; mktemp'";
    let [a, b, c] = [(1, "a"), (1, "b"), (2, "c")]
        .map(|(seed, film)| place.run(0, &format!("sim exec --seed {seed} --film {film} -- {script}")));
    assert!(a.starts_with("Wed Jan  1 00:05:00 UTC 2025\n"), "{a}");
    assert_eq!(a, b);
    assert_ne!(a.lines().nth(1), c.lines().nth(1));
    place.expect(0, "sim diff a b", "the same");
    place.expect(4, "sim diff a c", "then the runs differ");
    place.expect(2, "sim diff a race.py", "race.py is no film");
}

#[test]
fn films_of_format_1_are_read() {
    let place = Place::new();
    let film = "orrery calls 1\n1 0.000001 thread 2 close(3) = 0\n2 0.000002 thread 2 close(3) = EBADF\n";
    fs::write(place.path("a"), film).unwrap();
    fs::write(place.path("b"), format!("\u{feff}{}", film.replace('\n', "\r\n").replace("EBADF", "0"))).unwrap();
    place.expect(4, "sim diff a b", "\n- 2 0.000002 thread 2 close(3) = EBADF\n+ 2 0.000002 thread 2 close(3) = 0\n");
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn seeds_find_a_race() {
    let runs = Place::new().run(1, "sim exec --seeds 0..60 --json -- python3 -S race.py 2>/dev/null");
    let verdicts =
        runs.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()["verdict"].to_string());
    assert_eq!(Vec::from_iter(verdicts.collect::<BTreeSet<_>>()), ["\"fail\"", "\"pass\""]);
    assert!(runs.contains("the balance is -100"));
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn the_limits_of_the_supervisor_are_no_bugs_of_the_program() {
    let place = Place::new();
    place.expect(6, "sim exec -- python3 -c 'import os; os.chroot(\".\")'", "the system call chroot");
    place.expect(6, "sim exec --spin-limit 10ms -- sh -c 'while :; do :; done'", "thread 2 (sh) makes no system call");
    place.expect(6, "sim exec -- sh -c 'mkfifo /tmp/f; cat /tmp/f'", "openat where it waits in the kernel");
    place.expect(3, "sim exec -- python3 -c 'import os; os.read(os.pipe()[0], 1)'", "wait for ever: thread 2 read(3)");
    place.expect(3, "sim exec -- sleep 601", "time=600.000s");
    place.expect(0, "sim exec --duration 5s -- sleep 601", "time=5.000s");
    place.expect(2, "sim exec -- no-such-program", "cannot run no-such-program");
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_run_reaches_no_file_and_no_server_outside() {
    let (place, other) = (Place::new(), Place::new());
    let outside = other.0.path().display();
    place.expect(0, "sim exec -- sh -c 'echo new >race.py; rm log.py; cat race.py'", "new\n");
    place.expect(1, &format!("sim exec --read {outside} -- rm {outside}/log.py"), "Read-only file system");
    place.run(0, &format!("diff -r . {outside}"));

    let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let _unix = std::os::unix::net::UnixListener::bind(other.path("socket")).unwrap();
    let port = tcp.local_addr().unwrap().port();
    for connect in
        [format!("socket().connect(('127.0.0.1', {port}))"), format!("socket(AF_UNIX).connect('{outside}/socket')")]
    {
        let program = format!("python3 -c \"from socket import *; {connect}\"");
        place.run(0, &program);
        place.expect(1, &format!("sim exec --read {outside} -- {program}"), "Connection refused");
    }
}

#[test]
#[ignore = "needs the supervisor's rights, Redis and PostgreSQL"]
fn servers_repeat() {
    let place = Place::new();
    for (script, seeds) in [("redis.sh write", effort::scaled(100)), ("postgres.sh", effort::scaled(40))] {
        place.expect(
            0,
            &format!("sim exec --seeds 0..{seeds} --twice --data db -- ./{script}"),
            &format!("passed={seeds}"),
        );
    }
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn no_clock_or_counter_of_the_kernel_leaks() {
    let place = Place::new();
    place.run(0, "cc -Wall -Wextra -Werror -pthread leaks.c -o leaks");
    let [first, second] = [(); 2].map(|()| place.run(0, "sim exec -- ./leaks"));
    assert_eq!(first, second);
    assert!(first.contains("the parent has waited") && first.contains("stamp 173568960"), "{first}");
}
