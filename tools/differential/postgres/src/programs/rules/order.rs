//! Rules for the order of work within one statement, and for the messages that tell of it.

use super::{ACTION, EFFECT, OF_ROWS, REMOVAL_OF_PARENT, ROUTINE, Rule, SCHEMA_CHANGE, SEVERAL_ROWS, ends, goes_on};
use crate::programs::case::Case;
use sql_programs::{Answer, Kind, Report, own, raised};

const WRITE_OF_CODE: &str = "INSERT INTO|UPDATE a|UPDATE b|DELETE FROM|poke(|NEW.v :=";
const LOOK_AT_AN_EFFECT: &str = "last_value|current_setting(";
const OF_ARITHMETIC: &str = "22012|22003|2201E|2201F";

pub(super) static RULES: &[Rule] = &[
    ends(
        "describe-in-a-failure",
        "A failed transaction describes no statement and has lost its portals. PostgreSQL still describes those without rows.",
        |case| {
            case.is("25P02", "*") && case.statement_has("\\describe ")
                || case.status_before() == 'E' && (case.statement_has("\\describe-portal") || case.is("34000", "25P02"))
        },
    ),
    ends("portal-that-has-run", "The portal of a write cannot be executed again after its last row.", |case| {
        case.is("55000 has run already", "*") && (case.program_has("RETURNING") || case.is("*", "25P02"))
    }),
    ends(
        "prepared-names",
        "A prepared statement finds a new temporary table or overload at once, and in PostgreSQL with its next plan.",
        |case| case.has_in_order(&["PREPARE r|\\parse r1", "CREATE TEMP|CREATE FUNCTION", "EXECUTE r|\\bind"]),
    ),
    ends(
        "checked-at-execution",
        "Parse, Bind and PREPARE check the syntax, and the execution checks the rest. It looks a sequence up when it uses it.",
        |case| {
            case.statement_has("\\parse|\\bind|PREPARE r") && case.is("*", "42|08P01|3F000|22012")
                || case.is("*", "42P01 \"s\"")
        },
    ),
    ends(
        "inlined-function",
        "PostgreSQL checks the body of an SQL function that it inlines, also if no row calls it.",
        |case| {
            let is_inlining = |error: &Report| error.to_string().contains("during inlining");
            case.is("*", "42")
                && case.replies().is_some_and(|[_, theirs]| theirs.error.as_ref().is_some_and(is_inlining))
        },
    ),
    ends("privileges-at-preparation", "PREPARE and Describe already check the privileges.", |case| {
        case.is("42501", "*") && case.statement_has("PREPARE r|\\describe")
    }),
    ends("rows-of-a-condition", "The plan decides for which rows a condition or a constant is evaluated.", |case| {
        matches!(case.kind, Kind::Errors(_))
            && (case.is(OF_ARITHMETIC, "*") || case.is("*", OF_ARITHMETIC))
            && (case.has_step("VIEW w AS", " WHERE ")
                || case.statement_has("6 / (|least(")
                || case.is("success", "*") && case.statement_has("calc("))
    }),
    ends(
        "order-of-policies",
        "One permissive policy is enough, so the effects and errors of another one may not happen.",
        |case| {
            let spares_effect = (case.is("success", OF_ROWS) || *case.kind == Kind::Leftovers)
                && case.has_step("POLICY", "FROM w")
                && case.has_step("VIEW w AS", EFFECT);
            let spares_error = (case.is(OF_ARITHMETIC, "*") || case.is("*", OF_ARITHMETIC))
                && case.has_in_order(&["CREATE POLICY", "CREATE POLICY"])
                && case.has_step("CREATE POLICY", "6 / (|calc(|peek(");
            spares_effect || spares_error
        },
    ),
    ends("check-of-a-skipped-row", "PostgreSQL checks a new row before it notices that the old one is gone.", |case| {
        let has_drawn =
            *case.kind == Kind::Leftovers && case.has_step("CHECK (", "val(|poke(") && case.program_has("WITH x");
        has_drawn
            || case.is("success", "23502|23514|42501 row-level|55000 is not yet defined")
                && (case.has_waited() || case.statement_has("WITH x"))
    }),
    ends(
        "two-faults",
        "The statement has several rows, parts or pieces of code, and may name the fault of any.",
        |case| {
            let has_parts = case.statement_has(SEVERAL_ROWS)
                || case.statement_has(ROUTINE)
                || case.statement_has("WITH x|val(|6 / (|calc(");
            let may_have_two =
                has_parts || case.program_has("CHECK|TRIGGER|POLICY|INDEX i|ADD g|SET DEFAULT|SET NOT NULL");
            matches!(case.kind, Kind::Errors(_))
                && (case.is(OF_ROWS, OF_ROWS) && may_have_two
                    || case.is("42501", "25006|42P01|42703")
                    || case.is("25006", OF_ARITHMETIC)
                    || case.is("42703", "42P01") && case.statement_has("WITH x")
                    || case.is("42P07|42710|42723|42701", "42P01|42703|42883"))
        },
    ),
    goes_on(
        "order-of-actions",
        "An action changes its rows in the order of their own keys, and not of those that they refer to.",
        |case| {
            let sorted = |reply| {
                let mut notices: Vec<_> = raised(reply).collect();
                notices.sort_unstable();
                notices
            };
            *case.kind == Kind::RaisedNotices
                && case.program_has(ACTION)
                && case.statement_has("DELETE FROM a|UPDATE a|INTO a")
                && case.replies().is_some_and(|[ours, theirs]| sorted(ours) == sorted(theirs))
        },
    ),
    ends("order-of-a-join", "The plan decides in which order MERGE meets its rows.", |case| {
        *case.kind == Kind::RaisedNotices && case.statement_has("USING generate_series")
    }),
    ends("notices-before-an-error", "A statement that fails may have got further or less far.", |case| {
        *case.kind == Kind::RaisedNotices && case.is("error", "error")
    }),
    ends(
        "leftovers-of-a-failure",
        "A statement that fails or waits may have drawn more or fewer values, and has taken and released no advisory lock.",
        |case| {
            *case.kind == Kind::Leftovers
                && (case.is("error", "*")
                    || case.answers[1] == &Answer::Waits
                    || case.has_waited()
                    || case.has_caught(""))
        },
    ),
    ends(
        "values-of-an-undone-change",
        "A rollback of ALTER SEQUENCE gives no values back that were drawn after it.",
        |case| case.is_about_rows() && case.has_in_order(&["SEQUENCE s INCREMENT", "val(|poke(", "ROLLBACK"]),
    ),
    ends(
        "actions-before-triggers",
        "All actions of foreign keys come before the first AFTER trigger, and PostgreSQL takes turns for each row.",
        |case| {
            let takes_turns = |case: &Case<'_>| {
                case.program_has(ACTION)
                    && case.has_step("AFTER", " ON a FOR EACH ROW")
                    && case.statement_has(REMOVAL_OF_PARENT)
            };
            *case.kind == Kind::RaisedNotices && takes_turns(case)
                || case.is_about_rows() && case.has_step("fire_", WRITE_OF_CODE) && case.now_or_at_a_write(takes_turns)
        },
    ),
    ends(
        "reference-within-an-action",
        "A trigger under an action sees its references checked at other moments.",
        |case| case.program_has(ACTION) && case.statement_has(REMOVAL_OF_PARENT) && case.has_caught("23503"),
    ),
    ends(
        "values-before-triggers",
        "A write computes the values of all its rows, with their effects, before triggers, checks and RETURNING see the first.",
        |case| {
            let draws_ahead = |case: &Case<'_>| {
                let draws = case.statement().matches("val(").count() + usize::from(case.has_step("DEFAULT", "val("));
                let others_look = draws > 1
                    || case.statement_has("last_value|peek(")
                    || case.has_step("WHEN (|CHECK (|fire_|POLICY", "val(|poke(|last_value|peek(");
                let looks_ahead = case.statement_has("last_value") && case.has_step("WHEN (|fire_", "val(|poke(");
                let sets_ahead = case.statement_has("set_config(|poke(") && case.statement_has("RETURNING");
                (draws > 0 && others_look || looks_ahead || sets_ahead && case.statement_has(LOOK_AT_AN_EFFECT))
                    && case.statement_has(SEVERAL_ROWS)
            };
            case.is_about_rows() && case.now_or_at_a_write(draws_ahead)
        },
    ),
    ends(
        "write-before-its-readers",
        "A write within WITH runs to its end before the query reads its first row.",
        |case| {
            *case.kind == Kind::Results
                && case.statement_has("WITH x AS (INSERT|WITH x AS (UPDATE|WITH x AS (DELETE")
                && case.statement_has(SEVERAL_ROWS)
                && case.statement_has(LOOK_AT_AN_EFFECT)
        },
    ),
    ends(
        "columns-of-two-updates",
        "If two parts update one table, the columns of only one decide about a statement trigger for UPDATE OF. The servers take different ones.",
        |case| {
            *case.kind == Kind::RaisedNotices
                && case.has_step("TRIGGER whole", "UPDATE OF")
                && case.statement_has("WITH x")
                && case.statement().matches("UPDATE ").count() > 1
        },
    ),
    ends(
        "trigger-fires-again",
        "Under an action, PostgreSQL fires a BEFORE STATEMENT trigger once for the action and all statements within it.",
        |case| {
            *case.kind == Kind::RaisedNotices
                && case.program_has(ACTION)
                && case.has_step("TRIGGER whole BEFORE", " ON b")
                && case.statement_has(REMOVAL_OF_PARENT)
        },
    ),
    ends(
        "cursor-with-effects",
        "A query with a volatile function runs to its end when its cursor is opened.",
        |case| case.has_step("DECLARE c", EFFECT) || case.statement_has("DECLARE c") && case.is("error", "success"),
    ),
    goes_on(
        "result-before-a-failed-commit",
        "A statement whose commit fails sends no result before the error.",
        |case| *case.kind == Kind::Results && case.is("23", "23") && case.program_has("DEFERRED"),
    ),
    goes_on(
        "end-of-a-portal",
        "A portal that has sent its last row is complete, and not suspended once more.",
        |case| {
            let rows = |results: &[String]| {
                results.iter().filter(|line| !line.starts_with(['s', 'S'])).cloned().collect::<Vec<_>>()
            };
            *case.kind == Kind::Results
                && case.statement_has("\\execute")
                && case.replies().is_some_and(|[ours, theirs]| rows(&ours.results) == rows(&theirs.results))
        },
    ),
    goes_on(
        "missing-warning",
        "Orrery does not warn of a lock that was not held, or of a BEGIN or COMMIT that fails.",
        |case| {
            let is_missing = |notice: &&Report| {
                notice.message.contains("don't own a lock")
                    || notice.code == "25001" && case.is("25001", "*")
                    || notice.code == "25P01" && case.is("23", "23") && case.statement_has("COMMIT")
            };
            *case.kind == Kind::OwnNotices
                && case.replies().is_some_and(|[ours, theirs]| {
                    own(ours).count() + theirs.notices.iter().filter(is_missing).count() == own(theirs).count()
                })
        },
    ),
    goes_on("notices-of-a-schema-change", "Each server has its own remarks on a schema change.", |case| {
        *case.kind == Kind::OwnNotices && case.statement_has(SCHEMA_CHANGE)
    }),
];
