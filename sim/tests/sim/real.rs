//! `sim real` against PostgreSQL 15, and against processes of Orrery.
//!
//! A run that must find something has a long duration, and ends with its first finding.

#![expect(clippy::disallowed_methods, reason = "waits for real processes, and reads their files")]

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use checkers::formats::{self, Recorded};
use checkers::transactions::{self, Level, Options};
use serde_json::Value;

use crate::program::{Folder, assert_has, example};

/// A new server that asks for passwords.
pub struct Postgres {
    shell: Child,
    pub url: String,
}

impl Postgres {
    pub fn start() -> Self {
        Self::start_with("--auth-host=md5")
    }

    /// Takes an option of `initdb`.
    pub fn start_with(option: &str) -> Self {
        let script = r#"echo "postgres://$PGUSER:$PGPASSWORD@127.0.0.1:$PGPORT/$PGDATABASE"; read -r line || true"#;
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let mut shell = Command::new("pg_virtualenv")
            .args(["-t", "-v", "15", "-i", option, "-o", "deadlock_timeout=20ms", "sh", "-c", script])
            .env("PGPORT", port.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Debian's package postgresql-15 is installed");
        let mut lines = BufReader::new(shell.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
        let url = lines.find(|line| line.starts_with("postgres://")).expect("the server starts");
        Self { shell, url }
    }

    pub fn query(&self, sql: &str) -> String {
        let output = Command::new("psql").args(["-XAtc", sql, &self.url]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // This closes the input of the shell, whose end removes the server.
        self.shell.wait().unwrap();
    }
}

fn signature(report: &Value) -> String {
    ["verdict", "checker", "anomaly"].map(|part| report["outcome"][part].as_str().unwrap()).join("/")
}

#[test]
#[ignore = "needs PostgreSQL 15"]
fn postgres_has_the_anomalies_of_its_levels_and_no_others() {
    let (postgres, folder) = (Postgres::start(), Folder::new());
    postgres.query("CREATE TABLE registers AS SELECT 'mine' AS owner");
    // Without optimisation, a login by SCRAM is slow. So only one run has it, and the others have MD5.
    let by_scram = format!("real --url {} --scenario append --clients 2 --duration 1s", postgres.url);
    assert_has(&folder.sim(&by_scram, 0), &["version 15", "PASS"]);
    postgres
        .query("SET password_encryption = md5; CREATE USER ann PASSWORD 'p@ss'; GRANT ALL ON DATABASE postgres TO ann");
    let url = format!("postgres://ann:p%40ss@{}", postgres.url.split_once('@').unwrap().1);
    let real = |options: &str, code| folder.json(&format!("real --url {url} --rate 2000 {options}"), code);

    let report = real("--isolation serializable --duration 1s", 0);
    assert!(report["workloads"]["write-skew"]["commits"].as_u64().unwrap() > 0, "{report}");
    assert!(report["left_out"]["checkers"]["snapshot"].is_string(), "{report}");
    assert!(report["left_out"]["workloads"]["time-travel"].is_string(), "{report}");
    real("--isolation repeatable-read --scenario write-skew --duration 1s", 0);

    let report = real("--isolation repeatable-read --expect serializable --scenario write-skew --duration 5min", 1);
    assert_eq!(signature(&report), "safety/isolation/G2-item");
    let saved = folder.read(&format!("{}/history.jsonl", report["saved"].as_str().unwrap()));
    let Ok(Recorded::Transactions(history)) = formats::read(saved.as_bytes(), None) else { panic!("{saved}") };
    let judgement = transactions::judge(&history, &Options { levels: vec![Level::Serializable], ..Options::default() });
    assert_eq!(judgement.violation(Level::Serializable).unwrap().name.name(), "G2-item");

    let report = real("--isolation read-committed --expect repeatable-read --scenario write-skew --duration 5min", 1);
    assert_eq!(signature(&report), "safety/isolation/non-repeatable-read");

    let report = real(&format!("--scenario {} --duration 5min", example("double-booking")), 1);
    assert!(signature(&report).starts_with("rule/invariant/"), "{report}");
    for name in ["double-booking.repaired", "retried-payment.repaired"] {
        let report = real(&format!("--scenario {} --duration 1s", example(name)), 0);
        assert!(report["checkers"]["invariants"].as_u64().unwrap() > 0, "{report}");
    }

    // Orrery does not know this type.
    folder.write(
        "xid.toml",
        "[[transaction]]\nname = 'go'\nscript = \"SELECT '1'::xid8 AS id \\\\gset\\n\\\\assert :id = 1\"",
    );
    real("--scenario xid.toml --duration 1s", 0);

    let left = "SELECT count(*), (TABLE registers) FROM pg_namespace WHERE nspname LIKE 'sim%'";
    assert_eq!(postgres.query(left), "0|mine\n");
    let wrong = postgres.url.replace('@', "wrong@");
    assert_has(&folder.sim(&format!("real --url {wrong}"), 2), &["cannot connect to 127.0.0.1", "28P01"]);
}

/// Writes a program that runs a line of shell before each `orrery serve`, with the node's directory in `$3`.
fn wrap_orrery(folder: &Folder, line: &str) {
    let orrery: PathBuf = Path::new(env!("CARGO_BIN_EXE_sim")).with_file_name("orrery");
    assert!(orrery.is_file(), "build {} with `cargo build -p cli`", orrery.display());
    folder.write(
        "wrapped",
        format!("#!/bin/sh\nif [ \"$1\" = serve ]; then {line}; fi\nexec '{}' \"$@\"\n", orrery.display()),
    );
    std::fs::set_permissions(folder.path("wrapped"), std::fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
#[ignore = "needs the program orrery"]
fn a_node_that_returns_to_older_data_is_found() {
    let folder = Folder::new();
    // The first restart makes a copy, and the later ones return to it.
    wrap_orrery(
        &folder,
        "if [ -d old ]; then rm -r \"$3\"; cp -R old \"$3\"; elif [ -d \"$3\" ]; then cp -R \"$3\" old; fi",
    );
    let report = folder.json("real --nodes 1 --program wrapped --faults kill --scenario append --duration 5min", 1);
    assert_eq!(report["outcome"]["verdict"], "safety");
    let log = folder.read(&format!("{}/faults.log", report["saved"].as_str().unwrap()));
    assert!(log.matches("kill node-1").count() >= 2, "{log}");
}

#[test]
#[ignore = "needs the program orrery"]
fn no_node_outlives_a_killed_run() {
    let folder = Folder::new();
    // The node keeps the pipe open, so the pipe ends with it.
    assert!(Command::new("mkfifo").arg(folder.path("alive")).status().unwrap().success());
    wrap_orrery(&folder, "exec 9>../../alive; echo started >&9");
    let (running, _) = folder.start("real --nodes 1 --program wrapped --faults none --duration 5min", "servers");
    let mut cat = Command::new("cat").arg(folder.path("alive")).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(cat.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "started");
    drop(running);
    let has_ended = (0..6_000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        cat.try_wait().unwrap().is_some()
    });
    cat.kill().unwrap();
    cat.wait().unwrap();
    assert!(has_ended);
}

#[test]
#[ignore = "needs the program orrery"]
fn a_run_without_commits_is_vacuous() {
    let folder = Folder::new();
    wrap_orrery(&folder, ":");
    folder.write("refused.toml", "expect = ['22012']\n[[transaction]]\nname = 'fail'\nscript = 'SELECT 1 / 0'");
    let report = folder.json("real --nodes 1 --program wrapped --faults none --scenario refused.toml --duration 1s", 5);
    assert_eq!(signature(&report), "vacuous/clients/too-few-commits");
}

#[test]
fn what_cannot_run_is_refused_before_anything_starts() {
    let folder = Folder::new();
    folder.write("program", "");
    folder.write(
        "dump.toml",
        "setup = 'CREATE TABLE public.t (n int)'\n[[transaction]]\nname = 'read'\nscript = 'TABLE t'",
    );
    for (options, words) in [
        ("", "--nodes"),
        ("--nodes 3 --program missing", "cargo build -p cli"),
        ("--nodes 1 --faults partition", "with --nodes 1: it has no fault `partition`"),
        ("--nodes 3 --faults full-disk", "needs --disk-size"),
        ("--nodes 3 --faults kill,flood", "needs --open-files"),
        ("--nodes 3 --program program --upgrade-from missing", "an earlier release"),
        ("--nodes 3 --program program --scenario time-travel", "needs log positions"),
        ("--nodes 3 --program program --scenario bank --isolation read-committed", "needs snapshot isolation"),
        ("--nodes 3 --program program --scenario dump.toml", "dump.toml:1:23: a real run works in a schema of its own"),
        ("--url postgres://ann@127.0.0.1:0 --faults kill", "cannot be used with"),
        ("--url postgres://ann@127.0.0.1:0?sslmode=require", "TLS is not supported"),
    ] {
        assert_has(&folder.sim(&format!("real {options}"), 2), &[words]);
    }
    assert!(!folder.path("failures").exists());
}
