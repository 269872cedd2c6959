//! Rules for transactions that overlap: who waits, and who is aborted.

use super::{
    ACTION, FIXED_SNAPSHOT, OF_ROWS, REMOVAL_OF_PARENT, ROUTINE, Rule, SCHEMA_CHANGE, SEVERAL_ROWS, Then, WRITE, ends,
};
use crate::programs::case::Case;
use sql_programs::{Answer, Kind, Reply, raised};

const LOCKS_B: &str = "LOCK TABLE b|INDEX i ON b|ON b FOR EACH|ON b EXECUTE|ON b REFERENCING";

pub(super) static RULES: &[Rule] = &[
    ends("race-of-waiters", "One step has ended two waits, and either statement may go first.", |case| {
        case.has_waited() && case.another_session_has_waited()
    }),
    ends(
        "notification-after-a-wait",
        "When one statement ends the wait of another, a notification between them can come with the answer or after it.",
        |case| *case.kind == Kind::Notifications && (case.has_waited() || case.another_session_has_waited()),
    ),
    ends("deadlock", "Orrery ends the youngest transaction of a deadlock, and PostgreSQL the last to wait.", |case| {
        case.is("40P01", "*") || case.is("*", "40P01")
    }),
    ends("owner-without-a-lock", "OWNER TO locks no table. Statements before its commit have the old owner.", |case| {
        *case.kind == Kind::MissingWait && (case.statement_has("OWNER TO") || case.other_transaction_has("OWNER TO"))
    }),
    ends(
        "more-conflicts",
        "With one snapshot, Orrery also aborts for changed definitions, ranges and rows that were only read.",
        |case| {
            case.is("40001", "*")
                && case.transaction_has(FIXED_SNAPSHOT)
                && (case.concurrent_has(WRITE) || case.concurrent_has(SCHEMA_CHANGE))
        },
    ),
    ends(
        "constraints-at-the-snapshot",
        "With one snapshot, a constraint judges the rows of that snapshot, and the commit validates them.",
        |case| {
            let differs = case.is("23503|23505", "success")
                || case.is("success", "23503 update or delete") && case.statement_has("WITH x")
                || case.is("success", "40001") && case.statement_has("DO NOTHING");
            differs && case.transaction_has(FIXED_SNAPSHOT) && case.concurrent_has(WRITE)
        },
    ),
    ends(
        "dangerous-structure",
        "PostgreSQL aborts a serializable transaction that only might become part of a cycle.",
        |case| case.is("*", "40001 read/write dependencies"),
    ),
    ends(
        "deferrable-key",
        "No foreign key can refer to a deferrable key, so its change does not conflict with KEY SHARE.",
        |case| {
            let waits_less = *case.kind == Kind::MissingWait || case.is("success", "55P03");
            let is_accepted = case.is("success", "40001") && case.statement_has("KEY SHARE|UPDATE b|INTO b");
            case.program_has("UNIQUE DEFERRABLE")
                && (waits_less && case.statement_has("UPDATE a t SET u")
                    || (waits_less || is_accepted) && case.concurrent_has("UPDATE a t SET u"))
        },
    ),
    Rule {
        name: "conflict-at-commit",
        reason: "With one snapshot, a write that misses a newer row or definition fails only at COMMIT.",
        then: Then::MustNotCommit,
        applies: |case| {
            case.transaction_has(FIXED_SNAPSHOT)
                && case.statement_has(WRITE)
                && (case.is("*", "40001") || case.concurrent_has(SCHEMA_CHANGE))
        },
    },
    ends("old-definitions", "With one snapshot, Orrery also reads the definitions at that snapshot.", |case| {
        case.transaction_has(FIXED_SNAPSHOT)
            && case.concurrent_has("CREATE |ALTER |DROP |TRUNCATE |REFRESH ")
            && !case.is("*", "42501")
    }),
    ends("waits-for-a-schema-change", "Schema changes also lock routines, sequences, types and the schema.", |case| {
        *case.kind == Kind::NeedlessWait
            && (case.transaction_has(SCHEMA_CHANGE) || case.other_transaction_has(SCHEMA_CHANGE))
    }),
    ends(
        "waits-for-children",
        "Removing a referenced key locks the range of its children, or their whole table.",
        |case| *case.kind == Kind::NeedlessWait && case.lock.contains(".b\"") && case.program_has(REMOVAL_OF_PARENT),
    ),
    ends(
        "range-is-not-skipped",
        "SKIP LOCKED and NOWAIT fail at a row that only the lock of a range covers.",
        |case| {
            let is_child = case.statement_has("FROM b|JOIN b") && case.other_transaction_has(REMOVAL_OF_PARENT);
            case.is("55P03", "*") && is_child
                || case.is("55P03 cannot tell", "*") && case.other_transaction_has("INDEX")
        },
    ),
    ends("waits-behind-a-waiter", "A statement that waits has asked for all its locks at once.", |case| {
        *case.kind == Kind::NeedlessWait && case.another_session_waits()
    }),
    ends("waits-without-its-rows", "A statement that waits for one row holds none of its other rows yet.", |case| {
        let passes = *case.kind == Kind::Results && case.statement_has("SKIP LOCKED") || case.is("success", "55P03");
        passes && case.another_session_waits() && case.other_transaction_has(SEVERAL_ROWS)
    }),
    ends(
        "waits-before-it-fails",
        "An error counts only once the statement has the locks for what it has read.",
        |case| *case.kind == Kind::NeedlessWait && case.is("*", OF_ROWS),
    ),
    ends("waits-for-a-key", "ON CONFLICT and deferrable constraints lock the key that they find.", |case| {
        let waits = *case.kind == Kind::NeedlessWait
            && ["row (", "a row of", "entry ("].iter().any(|key| case.lock.contains(key));
        let meets_duplicate = case.program_has("UNIQUE DEFERRABLE") && case.other_transaction_has("INTO a|UPDATE a");
        waits && case.program_has("DO NOTHING|DEFERRABLE") || case.is("55P03", "success") && meets_duplicate
    }),
    ends("waits-before-the-commit", "A deferred foreign key locks its parent table at once.", |case| {
        *case.kind == Kind::NeedlessWait && case.program_has("DEFERRED") && case.lock.ends_with(".a\"")
    }),
    ends("locks-of-a-handled-block", "A block whose error a handler has caught keeps its locks.", |case| {
        let has_caught = |reply: &Reply| raised(reply).any(|notice| notice.starts_with("dp caught"));
        *case.kind == Kind::NeedlessWait
            && case.steps.iter().flat_map(|played| &played.sides[1]).filter_map(Answer::reply).any(has_caught)
    }),
    ends(
        "key-share-of-an-old-row",
        "With one snapshot, FOR KEY SHARE takes a new row with the same keys for the deleted one.",
        |case| {
            case.is("success", "40001")
                && case.statement_has("KEY SHARE")
                && case.concurrent_has("SET id|DELETE ")
                && case.concurrent_has("SET id|INSERT ")
        },
    ),
    ends(
        "lastval-without-a-lock",
        "lastval() reads only its session, and waits for no change of the sequence.",
        |case| {
            *case.kind == Kind::MissingWait
                && (case.statement_has("lastval(") || case.statement_has(ROUTINE) && case.has_step("$$", "lastval("))
                && case.other_transaction_has("RESTART|SEQUENCE")
        },
    ),
    ends(
        "same-type",
        "PostgreSQL builds a foreign key anew, and locks both tables, although a column keeps its type.",
        |case| {
            *case.kind == Kind::MissingWait
                && (case.statement_has("ALTER u TYPE") || case.other_transaction_has("ALTER u TYPE"))
        },
    ),
    ends("fails-before-it-waits", "An error that holds at the statement's snapshot needs no wait.", |case| {
        *case.kind == Kind::MissingWait && case.is("error", "*")
    }),
    ends(
        "reference-is-not-checked-again",
        "PostgreSQL checks and locks the parent of a row that its transaction updates twice, although the reference stays.",
        |case| {
            let runs_code = case.statement_has(ROUTINE) || case.program_has("TRIGGER");
            let is_twice = case.statement_has("UPDATE b|INTO b")
                && case.earlier_statement_has("UPDATE b|INTO b|DELETE FROM a|UPDATE a")
                || runs_code && case.has_step("$$", "UPDATE b|INTO b");
            let waits = *case.kind == Kind::MissingWait
                && case.other_transaction_has("FOR UPDATE|SET id|DELETE FROM a|TABLE a|SET u");
            let other_is_twice =
                case.other_transaction_has("UPDATE b|INTO b") && case.has_step("$$", "UPDATE b|INTO b");
            *case.kind == Kind::MissingWait && other_is_twice && case.statement_has("TABLE a")
                || is_twice
                    && (waits || case.is("*", "23503 insert or update") && case.statement_has(REMOVAL_OF_PARENT))
        },
    ),
    ends(
        "passes-without-writing",
        "DO NOTHING waits for no update of the row, and an action without rows locks no table.",
        |case| {
            let locks_table = case.statement_has(LOCKS_B) || case.other_transaction_has(LOCKS_B);
            *case.kind == Kind::MissingWait
                && (case.statement_has("DO NOTHING")
                    || case.has_step("fire_|FUNCTION poke|FUNCTION whole", "DO NOTHING")
                        && case.other_transaction_has("id > 0|id >= 2")
                    || locks_table && case.program_has(ACTION) && case.program_has(REMOVAL_OF_PARENT))
        },
    ),
    ends(
        "one-snapshot-after-a-wait",
        "After a wait, the whole statement reads one new snapshot, which also has the new rows.",
        |case| {
            let sees_more = |case: &Case<'_>| {
                let reads_more = case.statement_has("(SELECT |WITH x|peek(|poke(|FROM b WHERE b.id|JOIN b|DO $$|CALL ");
                case.has_waited()
                    && (reads_more || case.statement_has("pg_notify(") || case.concurrent_has("SET id = |INSERT "))
            };
            sees_more(case) || case.is_about_rows() && case.now_or_at_a_write(sees_more)
        },
    ),
];
