use crate::Place;

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_missing_sync_is_explained_and_its_image_is_saved() {
    let place = Place::new();
    let search = "sim crash --data db --check './counter.sh check' --images 12";
    place.run(0, "mkdir db; echo 0 >db/counter");
    place.expect(
        1,
        &format!("{search} --save found -- ./counter.sh write"),
        "the rename of new to counter survived, but the write of 2 bytes to new at 0 was lost, and no sync of that file",
    );
    assert_eq!(place.run(0, "ls db; cat db/counter"), "counter\n0\n");
    place.run(0, &format!("{search} --allow corrupt -- ./counter.sh write"));
    place.run(0, &format!("{search} --names strict -- ./counter.sh write sync"));
    place.run(11, "rm -r db; mv found/1-corrupt/data db; ./counter.sh check <found/1-corrupt/lines");
}

#[test]
#[ignore = "needs the supervisor's rights, and Python"]
fn each_fault_finds_its_mistake_and_no_other() {
    let place = Place::new();
    for (options, writer, check, finding) in [
        ("--faults write,sync,drop,full", "right", "check", None),
        ("--names strict", "right", "check", Some("this image needs --names strict")),
        ("--faults write", "ignores-errors", "check", Some("a write to log, with EIO")),
        ("--faults full", "ignores-errors", "check", Some("a write to log, with ENOSPC")),
        ("--faults sync", "repeats-sync", "check", None),
        ("--faults drop", "repeats-sync", "check", Some("which dropped its pages")),
        ("", "maps", "check", None),
        ("", "maps-without-sync", "check", Some("was printed, but")),
        ("", "right", "check-and-rewrite", Some("the check began to recover")),
    ] {
        let line = format!(
            "sim crash --data db --images 25 {options} --check 'python3 -S log.py {check}' -- python3 -S log.py {writer}"
        );
        place.expect(finding.is_some().into(), &line, finding.unwrap_or("PASS"));
    }
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn a_search_that_can_show_nothing_does_not_pass() {
    let place = Place::new();
    place.expect(5, "sim crash --data other --check true -- touch file", "changes nothing in the data directory");
    place.expect(2, "sim crash --data db --check false -- touch db/file", "the check fails although nothing is lost");
    place.expect(2, "sim crash --data db --check true -- false", "the program fails without any fault");
    place.expect(2, "sim crash --data db --check true --save db/found -- true", "outside of the data");
}

#[test]
#[ignore = "needs the supervisor's rights, and SQLite"]
fn sqlite_keeps_the_promises_of_its_settings() {
    let place = Place::new();
    let search = |images: u32, options: &str, pragma: &str| {
        format!(
            "sim crash --data db --images {images} {options} --check './sqlite.sh check' -- ./sqlite.sh write 'PRAGMA {pragma}'"
        )
    };
    place.expect(1, &search(20, "--allow lost", "synchronous = OFF"), "corrupt: ");
    place.expect(1, &search(60, "", "synchronous = FULL"), "the removal of items.db-journal was lost");
    for pragma in ["synchronous = EXTRA", "journal_mode = WAL"] {
        let images = effort::scaled(2000);
        place.expect(0, &search(images, "--names strict", pragma), &format!("images={images} "));
    }
}

#[test]
#[ignore = "needs the supervisor's rights"]
fn the_check_runs_later_and_has_other_processes() {
    let check = "read -r time pid && [ $(date +%s) -gt $time ] && ! kill -0 $pid";
    let program = "sh -c 'sleep 60; echo $(date +%s) $$; echo >db/file'";
    let line = format!("sim crash --data db --after-lines 1 --faults sync --check '{check}' -- {program}");
    Place::new().expect(5, &line, "no run met the fault sync");
}
