//! Programs that must print the same under the supervisor as on the real kernel.

use crate::Place;

/// Returns the film of the last run.
fn compare(place: &Place, program: &str) -> String {
    let expected = place.run(0, program);
    for seed in 0..effort::scaled(60) {
        let found = place.run(0, &format!("sim exec --seed {seed} --twice --film film -- {program}"));
        assert_eq!(found.split("PASS seed").next().unwrap(), expected, "seed {seed}");
    }
    std::fs::read_to_string(place.path("film")).unwrap()
}

/// Compares the calls of `threads.c`, and returns their film.
pub fn calls_of_threads() -> String {
    let place = Place::new();
    place.run(0, "cc -Wall -Wextra -Werror -pthread threads.c -o threads");
    compare(&place, "./threads")
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn sockets_within_a_host_act_like_the_kernel_s() {
    compare(&Place::new(), "python3 -SI sockets.py");
}

/// Each program is a line of calls with their results, so a difference shows how it came about.
#[test]
#[ignore = "needs the supervisor's rights"]
fn generated_programs_agree_with_linux() {
    let (place, count) = (Place::new(), effort::scaled(20_000));
    place.run(0, "cc -Wall -Wextra -Werror -pthread generated.c -o generated");
    let expected = place.run(0, &format!("./generated linux 0 {count}"));
    let found = place.run(0, &format!("sim exec --duration 1d -- ./generated supervised 0 {count}"));
    assert_eq!(expected.lines().count() as u64, count);
    let differing = (0..).zip(expected.lines().zip(found.lines())).filter(|(_, (expected, found))| expected != found);
    let mut woken = 0;
    for (number, (_, found)) in differing {
        // The one known difference: Linux drops an ignored SIGCHLD at once, unless the process is traced or catches it. If it is
        // not dropped, it makes an epoll look at its signalfd again, whose readiness a child may have taken from their shared epoll.
        let catching = place.run(0, &format!("./generated catching {number} {}", number + 1));
        assert_eq!(found, catching.trim_end_matches('\n'));
        woken += 1;
    }
    assert!(woken <= count / 1000, "{woken} programs have needed the known difference");
}
