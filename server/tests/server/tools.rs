//! What `psql`, `pg_dump` and other tools see of the objects in `tools/objects.sql`. The tests that need these two programs
//! are marked `#[ignore]`, and `.ci/tools` runs them.
//!
//! `tools/NAME.out` has PostgreSQL's answers to `tools/NAME.sql`. The script of a tool is our own text, with the tables,
//! functions and casts that the source of the tool uses.
//!
//! With `POSTGRES="host=... user=..."`, dumps also go to that server and come back. This **replaces its database
//! `orrery_tools`**, and adds roles. Only then does `UPDATE_GOLDENFILES=1` write the answers.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use tokio::runtime::Runtime;
use tokio_postgres::{NoTls, SimpleQueryMessage};

use crate::support::Running;

const SCRIPTS: [&str; 7] = ["dbeaver", "grafana", "names", "prisma", "psql", "rails", "sqlx"];
const COMMANDS: &str = "d da dA dAc dAf dAo dAp db dc dconfig dC dd dD ddp dE des det deu dew df dF dFd dFp dFt dg di \
                        dl dL dm dn do dO dp dP drds dRp dRs ds dt dT du dv dx dX dy l";

struct Database {
    settings: String,
    _server: Option<Running>,
}

impl Database {
    fn orrery() -> Self {
        let server = Running::start();
        let settings = format!("host=127.0.0.1 port={} user=orrery dbname=orrery", server.address.port());
        let database = Self { settings, _server: Some(server) };
        database.query("CREATE ROLE keeper; CREATE ROLE visitor;");
        database
    }

    fn postgres() -> Option<Self> {
        let mut database = Self { settings: env::var("POSTGRES").ok()?, _server: None }.with(
            "SELECT 'CREATE ROLE ' || r FROM unnest('{orrery SUPERUSER,keeper,visitor}'::text[]) r
             WHERE to_regrole(split_part(r, ' ', 1)) IS NULL \\gexec
             DROP DATABASE IF EXISTS orrery_tools;
             CREATE DATABASE orrery_tools TEMPLATE template0 LOCALE 'C' ENCODING 'UTF8';",
        );
        database.settings += " dbname=orrery_tools options=-crole=orrery";
        Some(database)
    }

    fn program(&self, name: &str, args: &[&str]) -> String {
        let output = Command::new(name).args(args).arg(&self.settings).env("PGTZ", "UTC").output();
        let output = output.unwrap_or_else(|error| panic!("this test needs {name} on the PATH: {error}"));
        let messages = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && !messages.contains("ERROR:"), "{messages}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs SQL through the driver tokio-postgres, and prints the rows as [`Self::run`] does.
    fn query(&self, sql: &str) -> String {
        let messages = Runtime::new().unwrap().block_on(async {
            let (client, connection) = tokio_postgres::connect(&self.settings, NoTls).await.unwrap();
            tokio::spawn(connection);
            client.simple_query(sql).await.unwrap()
        });
        let line = |message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            let values: Vec<&str> = (0..row.len()).map(|at| row.get(at).unwrap_or_default()).collect();
            Some(values.join("|") + "\n")
        };
        messages.into_iter().filter_map(line).collect()
    }

    /// Runs a script through psql.
    fn run(&self, script: &str) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, script).unwrap();
        self.program("psql", &["-XAqt", "-vON_ERROR_STOP=1", "-f", file.path().to_str().unwrap()])
    }

    fn with(self, script: &str) -> Self {
        self.run(script);
        self
    }

    /// Without `\restrict` and `\unrestrict`, which have a random key.
    fn dump(&self, args: &[&str]) -> String {
        let dump = self.program("pg_dump", args);
        dump.split_inclusive('\n').filter(|line| !line.contains("restrict ") && !line.starts_with("--")).collect()
    }

    /// Those of tables, sequences and views.
    fn rows(&self) -> String {
        let views = ["\"Sky\".pairs", "all_samples", "by_key", "grand_total"];
        self.dump(&["--data-only"]) + &self.run(&views.map(|view| format!("SELECT * FROM {view} ORDER BY 1;")).concat())
    }
}

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools").join(file)
}

fn script(name: &str) -> String {
    fs::read_to_string(path(&format!("{name}.sql"))).unwrap()
}

/// These scripts have no commands of psql, so any client can run them.
#[test]
fn a_driver_gets_the_answers_of_postgres() {
    let orrery = Database::orrery();
    orrery.query(&script("objects"));
    for name in ["dbeaver", "grafana", "names", "prisma", "rails"] {
        assert_eq!(orrery.query(&script(name)), fs::read_to_string(path(&format!("{name}.out"))).unwrap(), "{name}");
    }
}

/// One test, because both parts use the same database of PostgreSQL.
#[test]
#[ignore = "needs psql and pg_dump"]
fn answers_and_dumps_are_those_of_postgres() {
    let orrery = Database::orrery().with(&script("objects"));
    if let Some(postgres) = Database::postgres().map(|postgres| postgres.with(&script("objects"))) {
        for name in SCRIPTS.iter().filter(|_| env::var("UPDATE_GOLDENFILES").is_ok()) {
            fs::write(path(&format!("{name}.out")), postgres.run(&script(name))).unwrap();
        }
        assert_eq!(Database::orrery().with(&postgres.dump(&[])).rows(), postgres.rows());
        assert_eq!(Database::postgres().unwrap().with(&orrery.dump(&[])).rows(), orrery.rows());
    }
    for name in SCRIPTS {
        assert_eq!(orrery.run(&script(name)), fs::read_to_string(path(&format!("{name}.out"))).unwrap(), "{name}");
    }
}

#[test]
#[ignore = "needs psql and pg_dump"]
fn a_dump_restores_into_an_equal_database() {
    let first = Database::orrery().with(&script("objects"));
    let dump = first.dump(&[]);
    let second = Database::orrery().with(&dump);
    assert_eq!(second.dump(&[]), dump);
    assert_eq!(second.rows(), first.rows());
}

#[test]
#[ignore = "needs psql"]
fn all_commands_of_psql_run() {
    let orrery = Database::orrery().with(&script("objects"));
    let forms = |command| format!("\\{command}\n\\{command}+\n\\{command}+ (pla|s|t)*\n");
    let lines: Vec<_> = COMMANDS.split(' ').map(forms).collect();
    // psql would also stop where a command such as `\dF+` finds nothing.
    orrery.run(&format!("\\unset ON_ERROR_STOP\n{}", lines.concat()));
}

/// The limit counts rows, so this does not depend on the machine. A scan for each row would exceed it.
#[test]
fn a_subquery_for_each_column_does_not_scan() {
    let orrery = Database::orrery();
    let query = "SET max_steps = 100000;
                 SELECT bool_and(attname = (SELECT attname FROM pg_attribute
                     WHERE attrelid = a.attrelid AND attnum = a.attnum)) FROM pg_attribute a";
    assert_eq!(orrery.query(query), "t\n");
}

#[test]
fn sorts_groups_and_joins_beyond_work_mem_use_temporary_files() {
    let orrery = Database::orrery();
    let query = "SET work_mem = '64kB';
                 CREATE TABLE t AS SELECT g AS id, lpad(g::text, 40, '0') AS s FROM generate_series(1, 600) g;
                 INSERT INTO t SELECT id + 600, lpad((id + 600)::text, 40, '0') FROM t;
                 SELECT id FROM t ORDER BY s DESC OFFSET 1199;
                 SELECT count(*) FROM (SELECT s FROM t GROUP BY s) AS x;
                 SELECT count(*) FROM t a JOIN t b ON a.s = b.s";
    assert_eq!(orrery.query(query), "1\n1200\n1200\n");
}
