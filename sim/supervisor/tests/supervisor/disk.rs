//! The rarer calls that touch files, and what a power loss leaves of them.

use crate::Place;

/// Compares the calls of `files.py` with the real kernel's, and returns their film. `numbers` are those of all calls, as JSON.
pub fn calls_of_files(numbers: &str) -> String {
    let (place, program) = (Place::new(), format!("python3 -SI files.py '{numbers}'"));
    let expected = Place::new().run(0, &format!("mkdir db; {program}"));
    place.expect(0, &format!("sim exec --twice --film film --data db -- {program}"), &expected);
    let of_ext4 = "[4096, -22, -22, -22, 4096, -22, -22, -22]\n0 0 6162000000\n";
    place.expect(0, &format!("sim exec --data db -- {program} device"), of_ext4);
    // The supervisor gives up if its recording differs from the real directory.
    let check = "! grep -q asynchronous || test -s db/copy";
    place.run(0, &format!("sim crash --data db --images 3 --check '{check}' -- {program}"));
    std::fs::read_to_string(place.path("film")).unwrap()
}

#[test]
#[ignore = "needs the supervisor's rights, and a C compiler"]
fn each_call_saves_what_it_promises_and_no_more() {
    let place = Place::new();
    place.run(0, "cc -Wall -Wextra -Werror disk.c -o disk");
    for (way, options, finding) in [
        ("dsync", "--faults disk", None),
        ("dsync-atomic", "", Some("durable only once it has succeeded")),
        ("dsync-discards", "--faults read", Some("a read of file")),
        ("dsync-attribute", "", Some("the change of the attributes of file was lost")),
        ("fsync-attribute", "", None),
        ("map", "", None),
        ("map-half", "", Some("did not cover it")),
        ("aio", "--faults disk", None),
        ("aio-early", "", Some("lost: ")),
    ] {
        let line = format!("sim crash --data db --images 16 {options} --check './disk {way} check' -- ./disk {way}");
        place.expect(finding.is_some().into(), &line, finding.unwrap_or("PASS"));
    }
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn zero_tails_can_be_switched_off() {
    let check = "read -r _ || exit 0; test -s db/log && ! grep -qavx x db/log";
    let program = "sh -c 'echo x >db/log; sync; for i in 1 2 3 4 5 6; do echo $i; echo x >>db/log; done'";
    let search = |option| format!("sim crash --data db --images 15 {option} --check '{check}' -- {program}");
    Place::new().expect(1, &search(""), "left only zeros");
    Place::new().run(0, &search("--zero-tails off"));
}
