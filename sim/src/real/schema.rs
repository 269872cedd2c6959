//! The schemas in which a run works. It has one for its counter, and one for each round.

use std::time::SystemTime;

use anyhow::anyhow;
use scenarios::Client as _;
use scenarios::file::IsolationLevel;
use scenarios::real::is_transient;
use sim_core::verdict::Verdict;

use super::client::{Database, LONG_TIMEOUT, RealClient, Session};
use super::{Halt, PATIENCE, finding};

const RETRY_US: u64 = 100_000;

/// A name that no other run has.
pub(super) fn new_name() -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    format!("sim_real_{}_{}", now.as_millis(), std::process::id())
}

pub(super) fn create(database: &Database, name: &str) -> Result<(), Halt> {
    persist(&mut client(database, name), &format!("CREATE SCHEMA IF NOT EXISTS {name}"))
}

pub(super) fn remove(database: &Database, name: &str) -> Result<(), Halt> {
    persist(&mut client(database, name), &format!("DROP SCHEMA IF EXISTS {name} CASCADE"))
}

fn client<'a>(database: &'a Database, name: &str) -> RealClient<'a> {
    let session = Session { schema: name.to_owned(), isolation: IsolationLevel::ReadCommitted, timeout: LONG_TIMEOUT };
    RealClient::new(database, 0, session)
}

/// Runs a statement that may be repeated, until it succeeds.
pub(super) fn persist(client: &mut RealClient<'_>, sql: &str) -> Result<(), Halt> {
    let result = client.patiently(async |client| {
        loop {
            match client.execute(sql, &[]).await {
                Err(failure) if is_transient(&failure) => client.sleep(RETRY_US).await,
                result => return result,
            }
        }
    });
    match result {
        Some(Ok(_)) => Ok(()),
        Some(Err(failure)) => Err(anyhow!("the database refuses `{sql}`: {failure}").into()),
        None => {
            let message = format!("`{sql}` has not succeeded within {PATIENCE:?}; the last try: {}", client.trouble);
            Err(Verdict::Liveness(finding("setup", "no-answer", message)).into())
        }
    }
}
