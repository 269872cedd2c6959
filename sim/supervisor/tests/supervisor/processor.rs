use crate::Place;

const COMPILE: &str = "cc -O1 -Wall -Wextra -Werror -pthread";

const PROCESSOR: &str = "\
cpuid 0 128 0 0
xgetbv 7
generated 128
glibc 32768 16777216
vector 0 3584
signal 10 10, frame 3568
constant 90f3a20f
rdpid 0, upper bits ffffffffffff 0, valid 1
random ";

#[test]
#[ignore = "needs the supervisor's rights, and a C compiler"]
fn programs_see_the_fixed_processor_and_random_numbers_of_the_seed() {
    let place = Place::new();
    for flags in ["", "-static -s -fno-asynchronous-unwind-tables"] {
        place.run(0, &format!("{COMPILE} {flags} processor.c"));
        let [first, second] = [1, 2].map(|seed| place.run(0, &format!("sim exec --seed {seed} --twice -- ./a.out")));
        assert!(first.starts_with(PROCESSOR), "{flags}\n{first}");
        assert_ne!(first[PROCESSOR.len()..].lines().next(), second[PROCESSOR.len()..].lines().next());
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and a C compiler"]
fn a_loop_that_waits_lets_others_run_and_one_that_computes_does_not() {
    let place = Place::new();
    place.run(0, &format!("{COMPILE} spin.c -o spin"));
    for way in ["load", "exchange", "guarded", "count", "pause", "rdtsc", "signal"] {
        place.run(0, &format!("sim exec --twice --film film -- ./spin {way} && grep -q spins film"));
    }
    place.expect(0, "sim exec --twice -- ./spin bounded", "50000000 laps");
    for flags in ["", "--duration 1s"] {
        place.expect(6, &format!("sim exec {flags} -- ./spin endless"), "thread 2 (spin) makes no system call");
    }
}
