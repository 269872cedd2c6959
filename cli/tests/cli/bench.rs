//! `orrery bench`

use std::process::{Command, Stdio};

use serde_json::Value;

use crate::sql::sql;
use crate::support::{Served, orrery, run};

const TABLES: &str = "SELECT tablename FROM pg_tables WHERE schemaname = 'public'";

#[test]
fn it_measures_files_and_servers_and_leaves_only_the_tables_of_the_user() {
    let place = tempfile::tempdir().unwrap();
    let server = Served::start(&place.path().join("served"));
    for (target, clients) in [(place.path().join("files").display().to_string(), "1"), (server.url(), "3")] {
        sql(&target, &["-c", "CREATE TABLE orrery_bench AS SELECT 7 AS n"], "");
        let options = ["--rows", "100", "--duration", "20ms", "--clients", clients, "--json"];
        let output = run(orrery().args(["bench", &target]).args(options), "");
        assert!(output.status.success(), "{output:?}");
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        for test in 0..4 {
            let figure = |name: &str| report["tests"][test][name].as_f64().unwrap();
            assert!(figure("per_second") > 0.0 && figure("median_ms") <= figure("max_ms"), "{report}");
        }
        assert_eq!(sql(&target, &["-c", &format!("{TABLES}; TABLE orrery_bench")], "").0, "orrery_bench\n7\n");
    }
}

#[test]
fn an_interrupted_run_drops_its_table() {
    let place = tempfile::tempdir().unwrap();
    let server = Served::start(place.path());
    let tables = || sql(server.url(), &["-c", TABLES], "").0;
    let arguments = ["bench", &server.url(), "--rows", "100", "--duration", "1min"];
    let mut bench = orrery().args(arguments).stderr(Stdio::null()).spawn().unwrap();
    while tables().is_empty() {
        assert_eq!(bench.try_wait().unwrap(), None);
    }
    assert!(Command::new("sh").args(["-c", &format!("kill -s INT {}", bench.id())]).status().unwrap().success());
    assert_eq!(bench.wait().unwrap().code(), Some(1));
    assert_eq!(tables(), "");
}
