//! Rules for what only one of the servers refuses.

use super::{ACTION, DENIED_SEQUENCE, EFFECT, REMOVAL_OF_PARENT, ROUTINE, Rule, SEVERAL_ROWS, ends};
use crate::programs::case::Case;
use sql_programs::{Answer, Kind};

pub(super) static RULES: &[Rule] = &[
    // What Orrery refuses.
    ends("refused-by-name", "Orrery lacks the feature, and says so.", |case| case.is("0A000", "*")),
    ends(
        "view-with-effects",
        "A query is read-only if it is in a STABLE function, or is a transaction whose own text does not write.",
        |case| {
            case.is("25006", "*")
                && case.has_step("VIEW w AS", EFFECT)
                && (case.status_before() == 'I' || case.program_has("peek("))
        },
    ),
    ends("write-under-an-action", "The defaults, checks and WHEN under a foreign key's action cannot write.", |case| {
        case.is("25006", "*") && case.program_has(ACTION) && case.program_has("DEFAULT poke|CHECK (poke|WHEN (poke")
    }),
    ends("grant-of-a-stranger", "Orrery refuses what PostgreSQL ignores with a warning.", |case| {
        case.is("42501 does not own", "*") && case.statement_has("GRANT |REVOKE ")
    }),
    ends("recursive-view", "Orrery refuses to define what PostgreSQL refuses to read.", |case| case.is("42P19", "*")),
    ends("column-of-a-view", "A column that a view reads keeps its name.", |case| {
        case.is("2BP01 would become invalid|2BP01 would change", "*") && case.statement_has("RENAME")
    }),
    ends(
        "cascade-to-an-expression",
        "DROP DOMAIN CASCADE does not remove the defaults and checks that cast to the domain, nor a procedure with such a default.",
        |case| {
            case.is("2BP01 depends on", "success") && case.statement_has("DROP DOMAIN d CASCADE")
                || case.is("*", "42883 procedure")
                    && case.has_step("PROCEDURE act", "::d")
                    && case.program_has("DROP DOMAIN d CASCADE")
        },
    ),
    ends(
        "cascade-to-a-default",
        "The cascade from a function or a sequence removes the default of a domain. PostgreSQL drops the domain, and the columns that have it.",
        |case| {
            (case.is("*", "42703|42704") || *case.kind == Kind::Results)
                && case.has_in_order(&["DOMAIN d SET DEFAULT", "(bigint) CASCADE|SEQUENCE s CASCADE"])
        },
    ),
    ends(
        "policy-before-the-condition",
        "DO UPDATE checks the policies for the old row before its WHERE, which could show a hidden row.",
        |case| case.is("42501 target row", "*") && case.statement_has("DO UPDATE") && case.statement_has(" WHERE t.v"),
    ),
    ends(
        "mutable-domain",
        "If the check of a domain is not immutable, an index cannot cast to it, and a value that is assigned again can fail it.",
        |case| {
            case.is("42P17 is not immutable", "*") && case.statement_has("::d")
                || case.is("23514 domain", "success") && case.has_step("ALTER DOMAIN d ADD", "current_user")
        },
    ),
    ends(
        "orphan-of-a-trigger",
        "A trigger that skips a foreign key's action leaves an orphan in PostgreSQL, and fails in Orrery.",
        |case| case.is("23503", "*") && case.program_has(ACTION) && case.has_step("fire_", "RETURN NULL|NEW.u :="),
    ),
    ends(
        "lock-at-the-end",
        "The last statement of a query has no transaction for LOCK TABLE, and one before Sync may have one.",
        |case| {
            (case.is("25P01 LOCK TABLE", "success") || case.is("*", "25P01 LOCK TABLE"))
                && case.statement_has(";LOCK TABLE|\\parse")
        },
    ),
    ends("currval-after-a-restart", "A sequence that was restarted has no currval.", |case| {
        case.is("55000 has not used", "*") && case.program_has("RESTART")
    }),
    ends("lastval-after-a-drop", "lastval() still asks for the rights on a sequence that was dropped.", |case| {
        case.is("42501", "55000 lastval") && case.program_has("DROP TABLE a|DROP SEQUENCE s")
    }),
    ends("depth", "The manual limits the depth of statements and of calls.", |case| {
        case.is("54001 too deeply", "*") || case.has_caught("54001")
    }),
    ends("rows-in-memory", "The rows of a recursive query must fit into work_mem.", |case| {
        case.is("53200 needs more than", "*") && case.statement_has("WITH RECURSIVE")
    }),
    // What only PostgreSQL refuses.
    ends("limit-of-postgres", "The refusal protects a mechanism that Orrery does not have.", |case| {
        case.is("*", "0A000|54001 stack depth|55006|55000 as arbiters|42P17 in policy|XX000|23505 \"pg_")
    }),
    ends(
        "deferred-check-without-a-write",
        "A transaction that has become read-only can still check its deferred references.",
        |case| {
            case.is("success|23503", "25006 FOR KEY SHARE")
                && case.program_has("DEFERRED")
                && !case.statement_has("KEY SHARE")
        },
    ),
    ends(
        "endless-on-postgres",
        "The program takes exponential time, so PostgreSQL gives no answer to compare.",
        |case| case.answers[1] == &Answer::Endless,
    ),
    ends(
        "superuser-in-a-view",
        "A superuser reads a view also if its owner may not read its tables.",
        is_superuser_in_view,
    ),
    ends("sequence-of-a-column", "Whoever may insert into a table may use the sequences of its columns.", |case| {
        case.is("*", DENIED_SEQUENCE)
    }),
    ends(
        "unique-at-the-end",
        "An UPDATE without triggers checks unique keys when it has changed all rows, so it can shift them.",
        |case| {
            let shifts = case.statement_has("SET v = v + 1|SET id = id")
                || case.statement_has("SET v = ") && case.statement_has("t.v")
                || case.statement_has("SET u = |SET v = ") && case.statement_has("nextval(|poke(|DEFAULT");
            case.is("*", "23505") && shifts && case.statement_has(SEVERAL_ROWS)
        },
    ),
    ends(
        "references-at-the-end",
        "Foreign keys are checked after all parts and actions, and SET DEFAULT can be deferred.",
        |case| {
            let has_parts = case.program_has(ACTION) && case.statement_has("WITH x|poke(");
            let runs_code = case.statement_has(ROUTINE) || case.program_has("TRIGGER");
            let removes_parent =
                case.statement_has(REMOVAL_OF_PARENT) || runs_code && case.program_has(REMOVAL_OF_PARENT);
            let fails_later =
                case.is("23503", "success") && has_parts && case.has_step("CREATE TABLE b", "SET DEFAULT");
            (case.is("*", "23503") || fails_later)
                && removes_parent
                && (case.has_step("CREATE TABLE b", "SET DEFAULT") || has_parts)
        },
    ),
    ends(
        "rewritten-under-an-action",
        "An action notices that a trigger has written its row only by the values.",
        |case| {
            case.is("success|27000", "success|27000")
                && matches!(case.kind, Kind::Errors(_))
                && case.program_has(ACTION)
                && case.program_has("TRIGGER")
        },
    ),
];

pub(super) fn is_superuser_in_view(case: &Case<'_>) -> bool {
    case.is("*", "42501 permission denied for table")
        && case.is_superuser()
        && case.statement_has("FROM w|FROM dp.w")
        && !case.statement_has(ROUTINE)
}
