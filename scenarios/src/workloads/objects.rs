//! `objects`: clients create, alter and drop schemas, triggers and other objects, while transactions write the rows that
//! these depend on.
//!
//! The table `objects` lists what exists, and changes in the same transactions. So no schema change may fail except by a
//! conflict, a listed object must keep its promise, and any other one must be gone. Privileges are the exception: a
//! transaction has today's, whatever its snapshot, so it can be refused if another one revokes the privilege meanwhile.

use checkers::OperationRef;
use checkers::transactions::Level;
use engine::sql::SqlState;

use super::session::{Ended, Finish, Session, Stop};
use super::{Definition, Objects, Operation, Tables, key, rows, undeclared};
use crate::client::{Client, Failure};
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run, Verdict};
use crate::recorder::{Attempt, Privilege};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Rows of a table, and objects of many kinds that come and go around it.
        Objects = "objects" {
            /// How many keys there are. They count from 0.
            keys: u32 = numbers of "key",
        }

        /// Creates an object. If it exists, alters or drops it.
        ChangeObject {
            /// Selects the kind of object.
            kind: u32,
            drops: bool,
            /// The key of a row that the same transaction writes afterwards, if any.
            with: Option<u32>,
        }
        /// Checks an object.
        CheckObject {
            /// Without a value, all objects that exist are checked.
            kind: Option<u32>,
        }
    } } };
}
pub(super) use declaration;

struct Kind {
    name: &'static str,
    create: &'static [&'static str],
    alter: &'static [&'static str],
    drop: &'static [&'static str],
    /// Counts what is wrong. It fails if the object does not exist.
    check: &'static str,
}

/// Traces name a kind by its position, so new ones go to the end.
const KINDS: [Kind; 8] = [
    Kind {
        name: "schema",
        create: &[
            "CREATE SCHEMA s",
            "CREATE TYPE s.e AS ENUM ('a')",
            "CREATE DOMAIN s.d AS INTEGER CHECK (VALUE >= 0)",
            "CREATE TABLE s.t (id SERIAL, e s.e DEFAULT 'a'::s.e, LIKE registers)",
            "CREATE VIEW s.w AS SELECT k::s.d AS k, v FROM registers",
        ],
        alter: &["ALTER SCHEMA s RENAME TO r", "INSERT INTO r.t (k, v) TABLE r.w", "ALTER SCHEMA r RENAME TO s"],
        drop: &["DROP SCHEMA s CASCADE"],
        check: "SELECT count(*) FROM (SELECT k, v FROM registers EXCEPT TABLE s.w) AS lost",
    },
    Kind {
        name: "generated column",
        create: &["ALTER TABLE registers ADD twice INTEGER GENERATED ALWAYS AS (v * 2) STORED"],
        alter: &["ALTER TABLE registers ALTER twice TYPE NUMERIC"],
        drop: &["ALTER TABLE registers DROP twice"],
        check: "SELECT count(*) FROM registers WHERE twice IS DISTINCT FROM v + v",
    },
    Kind {
        name: "expression index",
        create: &[
            "CREATE INDEX by_rest ON registers ((v % 2))",
            "CREATE UNIQUE INDEX odd ON registers (k) WHERE v % 2 = 1",
        ],
        alter: &["ALTER INDEX by_rest RENAME TO other", "ALTER INDEX other RENAME TO by_rest"],
        drop: &["DROP INDEX by_rest, odd"],
        check: "SELECT count(*) - (SELECT coalesce(sum(v % 2), 0) FROM registers) + 0 * 'by_rest'::regclass::bigint \
                FROM registers WHERE v % 2 = 1",
    },
    Kind {
        name: "trigger",
        create: &[
            "CREATE UNLOGGED TABLE mirror AS SELECT k, v FROM registers",
            "CREATE FUNCTION reflect() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN DELETE FROM mirror WHERE k = OLD.k; \
             IF TG_OP <> 'DELETE' THEN INSERT INTO mirror VALUES (NEW.k, NEW.v); END IF; RETURN NULL; END $$",
            "CREATE TRIGGER a AFTER INSERT OR UPDATE OR DELETE ON registers FOR EACH ROW EXECUTE FUNCTION reflect()",
        ],
        alter: &["ALTER TRIGGER a ON registers RENAME TO b", "ALTER TRIGGER b ON registers RENAME TO a"],
        drop: &["DROP FUNCTION reflect CASCADE", "DROP TABLE mirror"],
        check: "SELECT count(*) FROM registers r FULL JOIN mirror m USING (k) WHERE r.v IS DISTINCT FROM m.v",
    },
    Kind {
        name: "function",
        create: &["CREATE FUNCTION value_of(n INTEGER) RETURNS INTEGER RETURN (SELECT v FROM registers WHERE k = n)"],
        alter: &["ALTER FUNCTION value_of STABLE STRICT"],
        drop: &["DROP FUNCTION value_of"],
        check: "SELECT count(*) FROM registers WHERE value_of(k) IS DISTINCT FROM v",
    },
    Kind {
        name: "materialized view",
        create: &[
            "CREATE MATERIALIZED VIEW total AS SELECT sum(v) AS v FROM registers",
            "CREATE TABLE noted AS TABLE total",
        ],
        alter: &[
            "CREATE TEMP TABLE scratch ON COMMIT DROP AS SELECT sum(v) FROM registers",
            "REFRESH MATERIALIZED VIEW total",
            "UPDATE noted SET v = (TABLE scratch)",
        ],
        drop: &["DROP MATERIALIZED VIEW total", "DROP TABLE noted"],
        check: "SELECT count(*) - 1 FROM total, noted WHERE total.v IS NOT DISTINCT FROM noted.v",
    },
    Kind {
        name: "deferred constraint",
        create: &["CREATE TABLE child (k INTEGER UNIQUE INITIALLY DEFERRED \
             REFERENCES registers MATCH FULL ON DELETE CASCADE INITIALLY DEFERRED)"],
        alter: &[
            "INSERT INTO child SELECT k FROM registers UNION ALL VALUES (-1)",
            "DELETE FROM child",
            "INSERT INTO child SELECT k FROM registers",
        ],
        drop: &["DROP TABLE child"],
        check: "SELECT count(*) - count(DISTINCT r.k) FROM child LEFT JOIN registers r USING (k)",
    },
    Kind {
        name: "role",
        create: &[
            "CREATE ROLE reader",
            "GRANT SELECT ON registers TO reader",
            "COMMENT ON TABLE registers IS 'shared'",
        ],
        alter: &["ALTER ROLE reader LOGIN", "SET LOCAL ROLE reader", USES_PRIVILEGE, "SET LOCAL ROLE NONE"],
        drop: &[REVOKES_PRIVILEGE, "DROP ROLE reader", "COMMENT ON TABLE registers IS NULL"],
        check: "SELECT count(*) WHERE NOT has_table_privilege('reader', 'registers', 'SELECT')",
    },
];

const USES_PRIVILEGE: &str = "TABLE registers";
const REVOKES_PRIVILEGE: &str = "REVOKE ALL ON registers FROM reader";
const EXISTS: &str = "SELECT kind FROM objects WHERE kind = $1";
const MISSING: [SqlState; 4] =
    [SqlState::UNDEFINED_TABLE, SqlState::UNDEFINED_COLUMN, SqlState::UNDEFINED_FUNCTION, SqlState::UNDEFINED_OBJECT];

fn kind_of(number: u32) -> (u32, &'static Kind) {
    let number = number % KINDS.len() as u32;
    (number, &KINDS[number as usize])
}

impl Definition for Objects {
    fn weight() -> u64 {
        1
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { keys: drawn.count }
    }

    fn describe(&self) -> String {
        format!("{} rows, while objects of many kinds come and go", self.keys)
    }

    fn tables(&self) -> Tables {
        let mut tables = super::Ddl { keys: self.keys }.tables();
        tables.create.push("CREATE TABLE objects (kind INTEGER PRIMARY KEY)".to_owned());
        tables
    }

    fn rows(&self) -> u32 {
        self.keys
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let kind = choices.choose(&std::array::from_fn::<_, { KINDS.len() }, _>(|kind| kind as u32));
        match choices.kind {
            0 | 1 => Operation::OnRows { operations: rows::draw_puts(choices, self.keys), back: None },
            2 => Operation::ChangeObject {
                kind,
                drops: choices.percent(40),
                with: choices.percent(40).then(|| choices.row(self.keys)),
            },
            _ => Operation::CheckObject { kind: Some(kind) },
        }
    }

    fn shares(operation: &Operation) -> bool {
        matches!(operation, Operation::OnRows { .. })
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::ChangeObject { .. } => "change object",
            Operation::CheckObject { .. } => "check object",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match *operation {
            Operation::ChangeObject { kind, drops, with } => {
                let write = with.map_or(String::new(), |key| format!(" and write row {key}"));
                format!("create or {} the {}{write}", if drops { "drop" } else { "alter" }, kind_of(kind).1.name)
            }
            Operation::CheckObject { kind } => {
                format!("check the {}", kind.map_or("objects", |kind| kind_of(kind).1.name))
            }
            ref other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        if let Operation::ChangeObject { with: Some(key), .. } = operation {
            f(0, key);
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, oldest: u64) -> Ended {
        if let Operation::OnRows { .. } = operation {
            return rows::perform(session, operation, "BEGIN ISOLATION LEVEL SNAPSHOT", oldest).await;
        }
        session.invoke(operation.name());
        let result = match *operation {
            // A copy of the rows is only complete if no write commits between its snapshot and its commit.
            Operation::ChangeObject { kind, drops, with } => {
                session
                    .transaction("BEGIN ISOLATION LEVEL SERIALIZABLE", async |session| {
                        change(session, kind, drops, with).await
                    })
                    .await
            }
            Operation::CheckObject { kind } => {
                session.transaction("BEGIN READ ONLY", async |session| check(session, kind).await).await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn compare_all(&self) -> Option<Operation> {
        Some(Operation::CheckObject { kind: None })
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        let rules = wrong_refusal(run).unwrap_or_else(|| run.rules());
        vec![run.isolation("isolation", Level::StrongSnapshotIsolation, true), rules]
    }
}

/// Finds a refusal that follows no revocation after its snapshot.
fn wrong_refusal(run: &Run<'_>) -> Option<CheckResult> {
    let attempts = |privilege| run.recorder.attempts.iter().filter(move |attempt| attempt.privilege == Some(privilege));
    let is_explained = |denied: &Attempt| {
        let denied = &denied.transaction;
        attempts(Privilege::Revoked).any(|Attempt { transaction: revoked, conflict, .. }| {
            let is_in_time = denied.complete.is_none_or(|complete| revoked.invoke <= complete);
            !conflict && is_in_time && revoked.commit.is_none_or(|commit| Some(commit) > denied.snapshot)
        })
    };
    let denied = &attempts(Privilege::Denied).find(|denied| !is_explained(denied))?.transaction;
    let (client, at) = (denied.client, denied.invoke);
    let evidence = vec![format!("client {client} was refused a privilege that nobody has revoked")];
    Some(CheckResult {
        checker: "rules",
        verdict: Verdict::Fail { anomaly: "wrong-refusal".to_owned(), evidence },
        comparisons: 1,
        operations: vec![OperationRef::Call { client, at }],
    })
}

async fn change<C: Client>(
    session: &mut Session<'_, C>,
    kind: u32,
    drops: bool,
    with: Option<u32>,
) -> Result<Finish, Stop> {
    let (number, kind) = kind_of(kind);
    let (listing, statements) = match session.query_one(EXISTS, &[key(number)]).await? {
        None => ("INSERT INTO objects VALUES ($1)", kind.create),
        Some(_) if drops => ("DELETE FROM objects WHERE kind = $1", kind.drop),
        Some(_) => ("UPDATE objects SET kind = $1 WHERE kind = $1", kind.alter),
    };
    session.change_one(listing, &[key(number)]).await?;
    for &sql in statements {
        let is_denial = |state| sql == USES_PRIVILEGE && state == SqlState::INSUFFICIENT_PRIVILEGE;
        if let Err(error) = session.attempt_any(sql, &[], is_denial).await? {
            session.note_privilege(Privilege::Denied);
            return Err(Stop::Failure(Failure::Failed(error)));
        }
    }
    if let Some(key) = with {
        rows::put(session, key).await?;
    }
    if statements.contains(&REVOKES_PRIVILEGE) {
        session.note_privilege(Privilege::Revoked);
    }
    Ok(Finish::Commit)
}

async fn check<C: Client>(session: &mut Session<'_, C>, only: Option<u32>) -> Result<Finish, Stop> {
    let last = only.unwrap_or(KINDS.len() as u32 - 1);
    for asked in only.unwrap_or(0)..=last {
        let (number, Kind { name, check, .. }) = kind_of(asked);
        if session.query_one(EXISTS, &[key(number)]).await?.is_some() {
            let wrong = session.query_one(check, &[]).await?;
            session.compare(wrong == Some(0), "schema-disagrees", || {
                format!("for the {name}, {check} gave {}", wrong.shown())
            });
        } else if asked == last {
            // The error ends the transaction.
            let answer = session.attempt_to(check, &[], &MISSING).await?;
            session.compare(answer.is_err(), "schema-disagrees", || format!("the {name} exists, but is not listed"));
        }
    }
    Ok(Finish::Rollback)
}
