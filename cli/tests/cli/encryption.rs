//! Encryption at rest, through the commands.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use engine::Database;
use engine::database::DatabaseOptions;
use engine::disk::EncryptionKey;
use engine::storage::Engine;

use crate::support::{Served, orrery, run, text};

const MARKER: &str = "zebra_secret";
const FILL: &str = "CREATE TABLE zebra_secret AS SELECT i, 'zebra_secret' || i AS x FROM generate_series(1, 500) g(i)";
const COUNT: &str = "SELECT count(*) FROM zebra_secret";

/// A working directory with the keys `k` and `other`.
struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        place.ok("key new k", "");
        place.ok("key new other", "");
        place
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn run(&self, line: &str, input: &str) -> Output {
        run(orrery().current_dir(self.0.path()).args(line.split(' ')), input)
    }

    #[track_caller]
    fn ok(&self, line: &str, input: &str) -> String {
        text(&self.run(line, input))
    }

    /// The command must fail with these words, and change no file.
    #[track_caller]
    fn refuses(&self, line: &str, words: &str) {
        let before = files(self.0.path());
        let output = self.run(line, "");
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(1) && error.contains(words), "{line}: {error}");
        assert!(files(self.0.path()) == before, "{line} has changed files");
    }

    fn shows_marker(&self, name: &str) -> bool {
        files(&self.path(name)).values().any(|bytes| has_marker(bytes))
    }

    /// Also returns the peer address.
    fn serve(&self, flags: &str) -> (Served, String) {
        let line = format!("serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 {flags}");
        let mut command = orrery();
        let mut process =
            command.current_dir(self.0.path()).args(line.split(' ')).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines().map(Result::unwrap);
        let port = lines.next().unwrap().rsplit(' ').next().unwrap().parse().unwrap();
        let peers = lines.next().unwrap().split([' ', ',']).nth(1).unwrap().to_owned();
        (Served { process, port }, peers)
    }
}

fn has_marker(bytes: &[u8]) -> bool {
    bytes.windows(MARKER.len()).any(|window| window == MARKER.as_bytes())
}

fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| files(&entry.unwrap().path())).collect();
    }
    path.is_file().then(|| (path.into(), fs::read(path).unwrap())).into_iter().collect()
}

#[test]
fn no_file_of_any_engine_or_of_its_backup_shows_the_data() {
    for engine in ["btree", "lsm", "bitcask"] {
        let place = Place::new();
        place.ok(&format!("sql d --key-file k --engine {engine}"), FILL);
        place.ok("backup d b --key-file k", "");
        place.ok("restore b --check --key-file k", "");
        place.ok("restore b restored --key-file k", "");
        place.ok("rescue d rescued --key-file k", "");
        for name in ["d", "restored", "rescued"] {
            assert_eq!(place.ok(&format!("sql {name} --key-file k"), COUNT), "500\n");
            place.ok(&format!("inspect {name} --check --key-file k"), "");
        }
        assert!(!place.shows_marker(""), "{engine}");
        place.ok("restore b plain --key-file k --decrypt", "");
        assert!(place.shows_marker("plain"));
    }
}

#[test]
fn a_key_that_does_not_fit_changes_no_file() {
    let place = Place::new();
    place.ok("sql d --key-file k", FILL);
    place.ok("backup d b --key-file k", "");
    place.ok("sql plain", FILL);
    place.ok("backup plain plain-b", "");
    for line in ["serve --listen 127.0.0.1:0 --data @", "sql @", "inspect @", "convert @ e", "rescue @ e", "backup @ e"]
    {
        place.refuses(&line.replace('@', "d"), "no key was given");
        place.refuses(&(line.replace('@', "d") + " --key-file other"), "the key is wrong");
        place.refuses(&(line.replace('@', "plain") + " --key-file k"), "is not encrypted");
    }
    place.refuses("restore b e", "no key was given");
    place.refuses("restore b e --key-file other", "the key is wrong");
    place.refuses("restore plain-b e --key-file k", "is not encrypted");
    place.refuses("sql e --key-file missing", "cannot read the key in missing");
    place.refuses("sql e --key-file b", "a key has 32 bytes");
    place.refuses("key new k", "it exists");
    place.refuses("key rotate d --key-file k --new-key-file k", "the same key");
    place.refuses("key rotate plain --key-file k --new-key-file other", "is not encrypted");
    place.refuses("backup d d/encryption --key-file k", "is no backup");
    assert_eq!(fs::metadata(place.path("k")).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn convert_encrypts_changes_the_key_and_decrypts() {
    let place = Place::new();
    place.ok("sql plain", FILL);
    place.ok("convert plain a --new-key-file k", "");
    place.ok("convert a b --key-file k --engine lsm", "");
    place.ok("convert b c --key-file k --new-key-file other", "");
    place.ok("convert c d --key-file other --decrypt", "");
    for (name, flag) in [("a", " --key-file k"), ("b", " --key-file k"), ("c", " --key-file other"), ("d", "")] {
        assert_eq!(place.ok(&format!("sql {name}{flag}"), COUNT), "500\n");
        assert_eq!(place.shows_marker(name), flag.is_empty());
    }
}

#[test]
fn convert_leaves_out_a_log_that_was_set_aside() {
    let place = Place::new();
    place.ok("sql d --key-file k", FILL);
    let mut log = fs::read(place.path("d/raft/log")).unwrap();
    log[100] ^= 1;
    for name in ["d/raft/log.damaged", "d/raft/log.next"] {
        fs::write(place.path(name), &log).unwrap();
    }
    place.ok("convert d e --key-file k", "");
    assert!(!place.path("e/raft/log.damaged").exists() && !place.path("e/raft/log.next").exists());
    assert_eq!(place.ok("sql e --key-file k", COUNT), "500\n");
    fs::remove_file(place.path("d/raft/log")).unwrap();
    place.ok("convert d f --key-file k", "");
    assert_eq!(fs::read(place.path("f/raft/log.damaged")).unwrap(), b"");
}

#[test]
fn a_running_node_gets_a_new_key_a_backup_and_a_plain_peer() {
    let place = Place::new();
    let (mut server, peers) = place.serve("--data d --key-file k");
    place.ok(&format!("sql {}", server.url()), FILL);
    assert_eq!(place.ok(&format!("sql {}", server.url()), "SHOW key_file"), "k\n");
    place.ok("key rotate d --key-file k --new-key-file other", "");
    let error = String::from_utf8(place.run(&format!("backup {peers} b"), "").stderr).unwrap();
    assert!(error.contains("the node is encrypted"), "{error}");
    place.ok(&format!("backup {peers} b --key-file other"), "");
    place.ok("backup d b --key-file other", "");
    server.kill();
    assert!(!place.shows_marker(""));
    place.refuses("sql d --key-file k", "the key is wrong");
    let (_server, peers) = place.serve("--data d --key-file other");
    let (peer, _) = place.serve(&format!("--data plain --join {peers}"));
    assert_eq!(place.ok(&format!("sql {}", peer.url()), COUNT), "500\n");
}

#[test]
fn an_embedded_database_and_its_temporary_files_are_encrypted() {
    let place = Place::new();
    let key = EncryptionKey::parse(&fs::read(place.path("k")).unwrap()).unwrap();
    let mut options = DatabaseOptions::default();
    options.statements.settings.memory = 512 << 10;
    let database = Database::open_encrypted(place.path("d"), &key, Engine::BTree, options).unwrap();
    database.session().execute(FILL).unwrap();
    let sort = "SELECT max(x) FROM (SELECT 'zebra_secret' || i AS x FROM generate_series(1, 20000) g(i) ORDER BY x OFFSET 1) s";
    // A temporary file has no name, but the process has it open.
    let mut temporary = Vec::new();
    std::thread::scope(|scope| {
        let sorting = scope.spawn(|| (0..3).for_each(|_| drop(database.session().execute(sort).unwrap())));
        while !sorting.is_finished() {
            let open = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten().map(|entry| entry.path());
            let is_temporary =
                |path: &PathBuf| fs::read_link(path).is_ok_and(|it| it.starts_with(place.path("d/temporary")));
            let contents = open.filter(is_temporary).filter_map(|path| fs::read(path).ok());
            temporary.extend(contents.filter(|bytes| !bytes.is_empty()).map(|bytes| has_marker(&bytes)));
        }
    });
    assert!(!temporary.is_empty() || !cfg!(target_os = "linux"), "the sort has not spilled");
    assert!(!temporary.contains(&true));
    drop(database);
    assert!(!place.shows_marker("d"));
    assert!(Database::open(place.path("d")).err().unwrap().to_string().contains("no key was given"));
    assert_eq!(place.ok("sql d --key-file k", COUNT), "500\n");
}
