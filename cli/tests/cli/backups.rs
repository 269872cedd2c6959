//! `orrery backup` and `orrery restore`

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::nodes::{Node, fails, stored, succeeds};
use crate::sql::sql;
use crate::support::{Served, orrery, text};

fn at(place: &Path, name: &str) -> String {
    place.join(name).display().to_string()
}

fn names(place: impl AsRef<Path>) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(place).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_backup_of_a_cluster_at_work_becomes_a_new_cluster() {
    let place = tempfile::tempdir().unwrap();
    let place = place.path();
    let first = Node::start(&place.join("first"), None);
    let mut second = Node::start(&place.join("second"), Some(&first));
    // This row is larger than a record between node and operator may be.
    first.sql("CREATE TABLE t AS SELECT repeat('x', 1100000) AS s");
    first.sql("CREATE TABLE a AS SELECT 0 AS n; CREATE TABLE z AS SELECT 0 AS n");
    let mut shell =
        orrery().args(["sql", &second.served.url()]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    writeln!(shell.stdin.as_mut().unwrap(), "CREATE TEMP TABLE own (i INT);").unwrap();
    assert_eq!(BufReader::new(shell.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap(), "CREATE TABLE");

    let (file, is_done) = (at(place, "backup"), AtomicBool::new(false));
    let transfer = || first.sql("UPDATE a SET n = n + 1; UPDATE z SET n = n - 1");
    transfer();
    let output = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                transfer();
            }
        });
        let output = orrery().args(["backup", &second.peers, &file]).output();
        is_done.store(true, Ordering::Relaxed);
        text(&output.unwrap())
    });
    assert_eq!(succeeds(&["restore", "--check", &file]), output);
    shell.kill().unwrap();
    shell.wait().unwrap();

    succeeds(&["restore", &file, &at(place, "restored")]);
    let restored = Node::start(&place.join("restored"), None);
    let joined = Node::start(&place.join("joined"), Some(&restored));
    assert_eq!((restored.id, joined.id), (1, 2));
    assert_ne!(joined.status().cluster, first.status().cluster);
    let check = "SELECT a.n > 0, a.n + z.n, (SELECT max(length(s)) FROM t) FROM a, z; DELETE FROM t;
        SELECT count(*) FROM pg_class WHERE relname = 'own'";
    assert_eq!(joined.sql(check), "t|0|1100000\nDELETE 1\n0\n");

    // A stopped member cannot know what the others have done since. The older backup stays.
    second.served.kill();
    let (before, listed) = (fs::read(&file).unwrap(), names(place));
    fails(&["backup", second.directory(), &file], "--allow-stale");
    assert!(fs::read(&file).unwrap() == before && names(place) == listed);
    for arguments in [&["backup", second.directory(), &file, "--allow-stale"][..], &["restore", "--check", &file]] {
        let output = orrery().args(arguments).output().unwrap();
        assert!(output.status.success() && output.stderr.starts_with(b"warning: no quorum"), "{output:?}");
    }
}

#[test]
fn a_single_node_gives_all_its_commits_whether_it_runs_or_was_killed() {
    let place = tempfile::tempdir().unwrap();
    let [data, file] = ["data", "backup"].map(|name| at(place.path(), name));
    let restored = |name, engine| {
        succeeds(&["backup", &data, &file]);
        succeeds(&["restore", &file, &at(place.path(), name), "--engine", engine]);
        assert!(succeeds(&["inspect", &at(place.path(), name), "--check"]).starts_with(&format!("engine   {engine}")));
        succeeds(&["sql", &at(place.path(), name), "-c", "SELECT count(*) FROM t"])
    };
    let mut server = Served::start(Path::new(&data));
    assert_eq!(sql(server.url(), &["-c", "CREATE TABLE t AS SELECT 1 AS i"], "").2, 0);
    assert_eq!(restored("of-running", "btree"), "1\n");
    assert_eq!(sql(server.url(), &["-c", "INSERT INTO t VALUES (2)"], "").2, 0);
    server.kill();
    let log = || fs::read(Path::new(&data).join("raft/log")).unwrap();
    let before = log();
    assert_eq!(restored("of-killed", "bitcask"), "2\n");
    assert!(log() == before, "the directory does not change");

    fails(&["backup", &data, &format!("{data}/node.json")], "it exists, and is no backup");
    fails(&["backup", &data, &data], "it is no regular file");
    fails(&["backup", &at(place.path(), "missing"), &file], "neither the directory of a node nor a peer address");
}

/// A backup of each released format must be restored for good.
#[test]
fn the_stored_backup_is_restored() {
    let place = tempfile::tempdir().unwrap();
    let data = at(place.path(), "data");
    succeeds(&["restore", stored("backup-1").to_str().unwrap(), &data]);
    let rows = succeeds(&[
        "sql",
        &data,
        "-c",
        "INSERT INTO planets VALUES (4, 'Mars', 1.52); SELECT name FROM planets ORDER BY id",
    ]);
    assert_eq!(rows, "INSERT 0 1\nMercury\nVenus\nEarth\nMars\n");
    fails(&["restore", stored("backup-1").to_str().unwrap(), &data], "is not empty");
}

#[test]
fn a_restore_that_fails_leaves_nothing() {
    let place = tempfile::tempdir().unwrap();
    let [file, empty, missing] = ["backup", "empty", "missing"].map(|name| at(place.path(), name));
    fs::create_dir(&empty).unwrap();
    let whole = fs::read(stored("backup-1")).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 4;
    for (content, wanted) in [
        (&whole[..whole.len() - 1], "it is incomplete"),
        (&flipped[..], "it is damaged after byte"),
        (b"CREATE TABLE t (i INT);", "it is no backup of Orrery"),
    ] {
        fs::write(&file, content).unwrap();
        for to in ["--check", &empty, &missing] {
            fails(&["restore", &file, to], wanted);
        }
        assert_eq!((names(place.path()), names(&empty).len()), (vec!["backup".into(), "empty".into()], 0));
    }
}

#[test]
fn a_backup_goes_through_pipes_unless_they_are_cut() {
    let place = tempfile::tempdir().unwrap();
    let [data, copy, named] = ["data", "copy", "pipe"].map(|name| at(place.path(), name));
    succeeds(&["sql", &data, "-c", "CREATE TABLE t AS SELECT 7"]);
    let backup =
        |to: &str| orrery().args(["backup", &data, to]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();

    let mut writer = backup("-");
    text(&orrery().args(["restore", "-", &copy]).stdin(writer.stdout.take().unwrap()).output().unwrap());
    assert!(writer.wait().unwrap().success());
    assert_eq!(succeeds(&["sql", &copy, "-c", "TABLE t"]), "7\n");

    assert!(Command::new("mkfifo").arg(&named).status().unwrap().success());
    let mut writer = backup(&named);
    succeeds(&["restore", &named, "--check"]);
    assert!(writer.wait().unwrap().success());

    // The whole backup fits into the pipe, so no write fails.
    let mut writer = backup("-");
    writer.stdout.take().unwrap().read_exact(&mut [0; 10]).unwrap();
    assert_eq!(writer.wait().unwrap().code(), Some(1));
    fails(&["restore", "-", "--check"], "cannot restore standard input");
}
