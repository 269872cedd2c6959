//! The general workloads in SQL. Each statement of a transaction is a request of its own, so that transactions interleave.
//!
//! The workloads write only digits, spaces and letters, so their values need no escapes.

use engine::sql::SqlState;
use scenarios::Rows;
use scenarios::file::IsolationLevel;

use super::{Address, Broken, Connection, Reply, is_in_doubt, set_isolation};
use crate::protocols::wire::unexpected;
use crate::protocols::{Change, Failure, MISMATCH, Step, Store, Target, Values};

const UNSUPPORTED: [SqlState; 3] =
    [SqlState::SYNTAX_ERROR, SqlState::FEATURE_NOT_SUPPORTED, SqlState::UNDEFINED_FUNCTION];

pub(crate) struct Postgres(Connection);

impl Postgres {
    pub fn open(target: &Target<'_>) -> Result<Option<Self>, Failure> {
        let options = &target.client.options;
        let user = options.user.as_deref().unwrap_or("postgres");
        let mut address = Address::new(target.address, user, options.database.as_deref().unwrap_or(user));
        address.password.clone_from(&options.password);
        let connection = Connection::open(&address, "sim", target.timeout);
        let mut server = Self(connection.map_err(|broken| Failure::Unavailable(broken.to_string()))?);
        let is_standby = server.column("SELECT pg_is_in_recovery()")? == ["t"];
        if is_standby && target.needs_primary {
            return Ok(None);
        }
        server.run(&set_isolation(match target.client.isolation() {
            // A standby refuses that level.
            IsolationLevel::Serializable if is_standby => IsolationLevel::Snapshot,
            level => level,
        }))?;
        Ok(Some(server))
    }

    /// For a session that must not disturb the others: it neither waits for their locks nor takes part in their conflicts.
    pub fn open_read_only(target: &Target<'_>) -> Result<Option<Self>, Failure> {
        let Some(mut server) = Self::open(target)? else { return Ok(None) };
        let level = set_isolation(IsolationLevel::ReadCommitted);
        server.run(&format!("{level}; SET default_transaction_read_only = on; SET lock_timeout = '1ms'"))?;
        Ok(Some(server))
    }

    pub fn process(&self) -> i32 {
        self.0.process
    }

    /// Makes a request that may commit. An error that stays in the reply has certainly aborted its transaction.
    pub fn ask(&mut self, request: impl FnOnce(&mut Connection) -> Result<Reply, Broken>) -> Result<Reply, Failure> {
        match request(&mut self.0) {
            Err(broken) => Err(Failure::Unknown(broken.to_string())),
            Ok((Err(error), _)) if is_in_doubt(&error) || error.state.has_class_of(SqlState::INTERNAL_ERROR) => {
                Err(Failure::Unknown(error.to_string()))
            }
            Ok((Err(error), _)) if error.state == SqlState::READ_ONLY_TRANSACTION => {
                Err(Failure::Unavailable(error.to_string()))
            }
            Ok(reply) => Ok(reply),
        }
    }

    fn run(&mut self, sql: &str) -> Result<Rows, Failure> {
        match self.ask(|connection| connection.query(sql, None))?.0 {
            Ok(mut results) => Ok(results.pop().ok_or_else(|| unexpected(&"no result"))?),
            Err(error) if error.state.has_class_of(SqlState::SERIALIZATION_FAILURE) => {
                Err(Failure::Refused(error.to_string()))
            }
            // An unknown table is none of these, because a fault may have lost it.
            Err(error) if UNSUPPORTED.contains(&error.state) => Err(Failure::Unsupported(error.to_string())),
            // This is no conflict, so another node may do better.
            Err(error) => Err(Failure::Unavailable(error.to_string())),
        }
    }

    /// Runs a query with one column.
    fn column(&mut self, sql: &str) -> Result<Vec<String>, Failure> {
        let rows = self.run(sql).map_err(Failure::without_effect)?.rows;
        Ok(rows.into_iter().flatten().map(text).collect())
    }

    /// Inserts a value. If the key exists, it gets the value of the expression `merged`.
    fn upsert(&mut self, key: u64, value: &str, merged: &str) -> Result<(), Failure> {
        let sql =
            format!("INSERT INTO sim_values VALUES ({key}, '{value}') ON CONFLICT (id) DO UPDATE SET val = {merged}");
        self.run(&sql).map(drop)
    }

    fn in_transaction<T>(&mut self, body: impl FnOnce(&mut Self) -> Result<T, Failure>) -> Result<T, Failure> {
        match self.run("BEGIN").and_then(|_| body(self)) {
            Ok(result) => match self.run("COMMIT")?.tag.as_str() {
                "COMMIT" => Ok(result),
                "ROLLBACK" => Err(Failure::Refused("COMMIT has rolled back".to_owned())),
                tag => Err(unexpected(&tag).into()),
            },
            Err(Failure::Refused(why)) => match self.run("ROLLBACK") {
                Ok(_) => Err(Failure::Refused(why)),
                Err(_) => Err(Failure::Unavailable(why)),
            },
            // The connection ends without a COMMIT.
            Err(failure) => Err(failure.without_effect()),
        }
    }
}

impl Store for Postgres {
    fn prepare(&mut self) -> Result<(), Failure> {
        self.run("CREATE TABLE IF NOT EXISTS sim_values (id bigint PRIMARY KEY, val text NOT NULL)")?;
        self.run("CREATE TABLE IF NOT EXISTS sim_set (element bigint PRIMARY KEY)").map(drop)
    }

    fn get(&mut self, keys: &[u64]) -> Result<Values, Failure> {
        let keys: Vec<String> = keys.iter().map(u64::to_string).collect();
        let sql = format!("SELECT id, val FROM sim_values WHERE id IN ({})", keys.join(", "));
        let mut values = Values::new();
        for row in self.run(&sql).map_err(Failure::without_effect)?.rows {
            let (key, value) = match &row[..] {
                [Some(key), value] if let Ok(key) = key.parse() => (key, text(value.clone())),
                _ => return Err(Failure::from(unexpected(&row)).without_effect()),
            };
            // Two rows with one key become a value that nobody has written, which the checkers report.
            values.entry(key).and_modify(|first| *first = format!("{first} and {value}")).or_insert(value);
        }
        Ok(values)
    }

    fn put(&mut self, key: u64, value: &str) -> Result<(), Failure> {
        self.upsert(key, value, "excluded.val")
    }

    fn compare_and_set(&mut self, key: u64, old: &str, new: &str) -> Result<(), Failure> {
        let result = self.run(&format!("UPDATE sim_values SET val = '{new}' WHERE id = {key} AND val = '{old}'"))?;
        if result.tag == "UPDATE 0" { Err(Failure::Refused(MISMATCH.to_owned())) } else { Ok(()) }
    }

    fn update(&mut self, keys: &[u64], change: Change<'_>) -> Result<(), Failure> {
        self.in_transaction(|server| {
            let values = change(server.get(keys)?).map_err(Failure::Refused)?;
            values.iter().try_for_each(|(key, value)| server.put(*key, value))
        })
    }

    fn transact(&mut self, steps: &[Step]) -> Result<Vec<String>, Failure> {
        self.in_transaction(|server| {
            let mut lists = Vec::new();
            for step in steps {
                match *step {
                    Step::Read(key) => lists.push(server.get(&[key])?.remove(&key).unwrap_or_default()),
                    Step::Append(key, element) => {
                        server.upsert(key, &format!(" {element}"), "sim_values.val || excluded.val")?;
                    }
                }
            }
            Ok(lists)
        })
    }

    fn add(&mut self, element: u64) -> Result<(), Failure> {
        self.run(&format!("INSERT INTO sim_set VALUES ({element})")).map(drop)
    }

    fn elements(&mut self) -> Result<Vec<String>, Failure> {
        self.column("SELECT element FROM sim_set")
    }
}

fn text(value: Option<String>) -> String {
    value.unwrap_or_else(|| "NULL".to_owned())
}
