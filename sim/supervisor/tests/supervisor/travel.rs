//! A run does not depend on where its files are, or on who plays it.

use std::fs;

use crate::Place;

#[test]
#[ignore = "needs the supervisor's rights"]
fn paths_limits_and_dates_do_not_change_a_run() {
    let place = Place::new();
    let [one, other] = [("a", "x y z", "true"), ("b/longer", "z y x", "umask 002; ulimit -n 512; ulimit -Ss 4096")].map(
        |(folder, names, limits)| {
            place.run(
                0,
                &format!(
                    r"{limits}; mkdir -p {folder}; cd {folder}; mkdir work tools; cd work; touch {names}
                    printf '#!/bin/sh\necho $0\n' >../tools/tool; chmod +x ../tools/tool; sleep 0.01
                    PATH=/{folder}:$PWD/../tools:$PATH sim exec --read .. -- sh -ec \
                        'tool; env; ls -liU --full-time . ../tools; id; ulimit -a; cat /proc/self/limits /proc/self/mounts'"
                ),
            )
        },
    );
    assert_eq!(one, other);
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_conda_prefix_gets_a_fixed_path_and_follows_edits() {
    let place = Place::new();
    place.run(0, "mkdir -p env/bin env/conda-meta");
    let record = r#"{"paths_data": {"paths": [{"_path": "bin/tool", "sha256": "1", "sha256_in_prefix": "2"}]}}"#;
    fs::write(place.path("env/conda-meta/tool.json"), record).unwrap();
    for word in ["old", "new"] {
        place.run(0, &format!("printf '#!/bin/sh\necho %s/env/{word}' $(pwd -P) >env/bin/tool; chmod +x env/bin/tool"));
        place.expect(0, "TMPDIR=$PWD PATH=env/bin sim exec -- tool", &format!("/run/sim/conda1/{word}\n"));
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn python_finds_its_virtual_environment() {
    let place = Place::new();
    place.run(0, "mkdir -p env/bin; ln -s /usr/bin/python3 env/bin; echo home = /usr/bin >env/pyvenv.cfg");
    for python in ["python3", "env python3"] {
        let line = format!("PATH=env/bin:$PATH sim exec -- {python} -c 'import sys; print(sys.prefix)'");
        place.expect(0, &line, "/run/sim/program1/");
    }
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn a_directory_can_be_emptied_while_it_is_listed() {
    let program = "import os
for n in range(300): os.mkdir(f'db/{n:0200}')
for entry in os.scandir('db'): os.rmdir(entry)
assert not os.listdir('db')";
    Place::new().run(0, &format!("sim exec --data db -- python3 -Sc \"{program}\""));
}
