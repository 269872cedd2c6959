//! A statement of PostgreSQL 15 either parses, or is refused by the name of what is missing. It is never a syntax error.
//!
//! `commands.txt` has an example for each command that Orrery lacks, and for the rarer clauses of the others. An indented line has
//! the message of the refusal. The statements are sent in a failed transaction, so they are parsed and never run.
//!
//! `UPDATE_GOLDENFILES=1` writes the messages. With `POSTGRES="host=... dbname=..."`, the test checks that PostgreSQL parses all.

use std::fmt::Write as _;
use std::path::Path;

use tokio::runtime::Runtime;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls};

use crate::support::Running;

/// The message if the statement is refused, `None` if it parses, and any other error as such.
async fn refusal(client: &Client, sql: &str) -> Result<Option<String>, String> {
    client.batch_execute("ROLLBACK; BEGIN").await.unwrap();
    client.batch_execute("SELECT 1 / 0").await.unwrap_err();
    // COMMIT and ROLLBACK succeed.
    let Err(error) = client.batch_execute(sql).await else { return Ok(None) };
    let error = error.as_db_error().unwrap_or_else(|| panic!("{sql}: {error}"));
    match error.code() {
        code if *code == SqlState::IN_FAILED_SQL_TRANSACTION => Ok(None),
        code if *code == SqlState::FEATURE_NOT_SUPPORTED => Ok(Some(error.message().into())),
        code => Err(format!("{} ({})", error.message(), code.code())),
    }
}

#[test]
fn what_is_missing_is_refused_by_name() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/commands.txt");
    let (expected, running, postgres) =
        (std::fs::read_to_string(&path).unwrap(), Running::start(), std::env::var("POSTGRES"));
    let settings =
        postgres.clone().unwrap_or_else(|_| format!("host=127.0.0.1 port={} user=ann", running.address.port()));
    let (mut found, mut wrong) = (String::new(), Vec::new());
    Runtime::new().unwrap().block_on(async {
        let (client, connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
        tokio::spawn(connection);
        for sql in expected.lines().filter(|line| !line.starts_with(' ')) {
            writeln!(found, "{sql}").unwrap();
            match refusal(&client, sql).await {
                Ok(None) => {}
                Ok(Some(message)) => writeln!(found, "    {message}").unwrap(),
                Err(error) => wrong.push(format!("{sql}: {error}")),
            }
        }
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    if postgres.is_ok() {
        return;
    }
    if std::env::var("UPDATE_GOLDENFILES").is_ok() {
        return std::fs::write(&path, found).unwrap();
    }
    for (number, (found, expected)) in (1..).zip(found.lines().zip(expected.lines())) {
        assert_eq!(found, expected, "{}:{number}", path.display());
    }
    assert_eq!(found.len(), expected.len());
}
