//! The tools on directories that are read-only, or belong to another user.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use crate::support::{orrery, run, text};

const NOBODY: u32 = 65_534;

/// Returns false unless root runs the test.
fn give_away(path: &Path) -> bool {
    path.metadata().unwrap().uid() == 0 && chown(path, Some(NOBODY), Some(NOBODY)).is_ok()
}

fn succeeds(command: &mut Command, place: &Path, line: &str) -> String {
    text(&run(command.current_dir(place).args(line.split(' ')), "CREATE TABLE t AS SELECT 1;"))
}

#[test]
fn tools_that_only_read_need_no_permission_to_write() {
    let place = tempfile::tempdir().unwrap();
    let place = place.path();
    // Root may write to any file, and another user may not be able to reach the program.
    let is_root = give_away(place);
    text(&run(Command::new("cp").arg(orrery().get_program()).arg(place), ""));
    let as_user = |line: &str| {
        let mut command = Command::new(place.join("orrery"));
        if is_root {
            command.uid(NOBODY).gid(NOBODY);
        }
        succeeds(&mut command, place, line);
    };
    as_user("key new key");
    as_user("sql d --key-file key");
    succeeds(&mut Command::new("chmod"), place, "-R a-w d");
    for line in ["inspect d --check", "backup d backup", "convert d converted", "rescue d rescued"] {
        as_user(&format!("{line} --key-file key"));
    }
    succeeds(&mut Command::new("chmod"), place, "-R u+w d");
}

#[test]
fn root_leaves_no_file_of_its_own() {
    let place = tempfile::tempdir().unwrap();
    let home = place.path().join("home");
    fs::create_dir(&home).unwrap();
    if !give_away(&home) {
        return;
    }
    for line in [
        "key new old",
        "key new new",
        "certs certificates",
        "certs certificates",
        "sql d --engine lsm --key-file old",
        "key rotate d --key-file old --new-key-file new",
        "backup d backup --key-file new",
        "restore backup ../restored --key-file new",
        "convert d ../copies/converted --key-file new",
        "rescue d ../rescued --key-file new",
    ] {
        succeeds(&mut orrery(), &home, line);
    }
    assert_eq!(succeeds(&mut Command::new("find"), place.path(), ". -user 0 -o -group 0"), ".\n");
}
