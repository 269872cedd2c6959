//! The differences from PostgreSQL that are tolerated, each with a name and its reason.
//!
//! Tolerances have a direction. Orrery may refuse, wait or abort where PostgreSQL goes on. It may go on where PostgreSQL waits or fails
//! only for the reasons below, and never where PostgreSQL denies a privilege, with exceptions for sequences and for superusers.
//!
//! A rule recognises its circumstances by the errors and the locks that the servers name, and by the words of `programs.txt`. So it can
//! excuse more than its reason says. The summary counts each rule.

mod concurrency;
mod order;
mod refusals;

use super::case::{Case, OF_ROWS};
use sql_programs::{Answer, Kind};

pub enum Then {
    /// Both servers still have the same state.
    GoesOn,
    Ends,
    /// The program ends. If the statement has reported written rows, or PostgreSQL a conflict, Orrery's COMMIT must fail with `40001`.
    MustNotCommit,
}

pub struct Rule {
    pub name: &'static str,
    pub reason: &'static str,
    pub then: Then,
    applies: fn(&Case<'_>) -> bool,
}

pub fn all() -> impl Iterator<Item = &'static Rule> {
    [refusals::RULES, order::RULES, concurrency::RULES].into_iter().flatten()
}

/// The first rule that applies. None does to an internal error, a missing check of privileges, or a statement that ends only on PostgreSQL.
/// An error that a handler has caught is judged like one that has ended the statement.
pub fn find(case: &Case<'_>) -> Option<&'static Rule> {
    find_for_answers(case).or_else(|| {
        let answers = case.without_handlers()?;
        let kind = &Kind::Errors(answers.each_ref().map(|answer| answer.code().map(str::to_owned)));
        find_for_answers(&Case { kind, answers: answers.each_ref(), ..*case })
            .filter(|rule| matches!(rule.then, Then::Ends))
    })
}

fn find_for_answers(case: &Case<'_>) -> Option<&'static Rule> {
    // The servers check the rights on different tables then.
    let reads_replaced_table = case.transaction_has(FIXED_SNAPSHOT) && case.concurrent_has("RENAME TO old_a");
    let lacks_a_check = case.is("success", "42501 permission denied")
        && !case.is("*", DENIED_SEQUENCE)
        && !refusals::is_superuser_in_view(case)
        && !reads_replaced_table
        && case.has_run_further();
    let is_endless = case.answers[0] == &Answer::Endless && case.answers[1] != &Answer::Endless;
    let is_grave = is_endless || case.is("XX", "*") || lacks_a_check;
    all().find(|rule| !is_grave && (rule.applies)(case))
}

const fn ends(name: &'static str, reason: &'static str, applies: fn(&Case<'_>) -> bool) -> Rule {
    Rule { name, reason, then: Then::Ends, applies }
}

const fn goes_on(name: &'static str, reason: &'static str, applies: fn(&Case<'_>) -> bool) -> Rule {
    Rule { name, reason, then: Then::GoesOn, applies }
}

const SCHEMA_CHANGE: &str = "CREATE |ALTER |DROP |GRANT |REVOKE |TRUNCATE |DISCARD |REFRESH ";
const FIXED_SNAPSHOT: &str = "REPEATABLE READ|SERIALIZABLE";
const WRITE: &str = "INSERT |UPDATE |DELETE |MERGE |poke(|act(|listed(";
const EFFECT: &str = "poke(|val(|pg_notify(|set_config(|advisory_";
const REMOVAL_OF_PARENT: &str = "DELETE FROM a|UPDATE a t SET id|MERGE INTO a|SET id = t.id";
const DENIED_SEQUENCE: &str = "42501 for sequence a_z_seq";
const SEVERAL_ROWS: &str = "id > 0|id <= 2|id >= 2|), (";
const ROUTINE: &str = "poke(|peek(|listed(|DO $$|CALL ";
const ACTION: &str = "ON DELETE CASCADE|ON DELETE SET|ON UPDATE CASCADE|ON UPDATE SET";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::pair::Played;
    use sql_programs::{Answers, Program, Reply, Report, differences};

    /// `waits`, `endless`, a row in parentheses, or an error.
    fn answer(text: &str) -> Answer {
        let reply = Reply { status: 'T', ..Reply::default() };
        match text.split_once(' ') {
            None if text == "waits" => Answer::Waits,
            None if text == "endless" => Answer::Endless,
            None => Answer::Replied(Reply { results: vec![text.to_owned()], ..reply }),
            Some((code, message)) => {
                let error = Report { code: code.to_owned(), message: message.to_owned(), ..Report::default() };
                Answer::Replied(Reply { error: Some(error), ..reply })
            }
        }
    }

    /// The rule for a script whose last step gets these answers, and whose other steps succeed within transactions.
    fn rule(script: &str, orrery: &str, postgres: &str) -> Option<&'static str> {
        let steps = Program::parse(script).unwrap().0;
        let (last, session) = (steps.len() - 1, steps.last().unwrap().session);
        let played = steps.into_iter().enumerate().map(|(at, step)| {
            let sides = if at == last { [orrery, postgres] } else { ["()"; 2] }.map(|text| {
                let mut answers = Answers::default();
                answers[step.session] = answer(text);
                answers
            });
            Played { step, sides }
        });
        let (steps, answers): (Vec<_>, _) = (played.collect(), [&answer(orrery), &answer(postgres)]);
        find(&Case { steps: &steps, session, kind: &differences(answers)[0], answers, lock: "" }).map(|rule| rule.name)
    }

    #[test]
    fn no_rule_excuses_wrong_rows_or_a_missing_check() {
        let script =
            "BEGIN;\nUPDATE a t SET v = 1 WHERE id = 1;\n-- session b\nUPDATE a t SET v = 2 WHERE id = 1 RETURNING v;";
        for (orrery, postgres) in [
            ("(1)", "(2)"),
            ("(2)", "waits"),
            ("waits", "(2)"),
            ("(2)", "42501 permission denied for table a"),
            ("23505 duplicate", "42501 permission denied for table a"),
            ("(2)", "23514 check"),
            ("(2)", "23505 duplicate"),
            ("23502 null", "23505 duplicate"),
            ("40001 changed", "(2)"),
            ("endless", "0A000 refused"),
            ("XX000 internal", "0A000 refused"),
        ] {
            assert_eq!(rule(script, orrery, postgres), None, "{orrery} instead of {postgres}");
        }
    }

    #[test]
    fn a_wide_rule_excuses_no_missing_privilege() {
        let script = "DECLARE c CURSOR FOR SELECT poke(1);\nSELECT * FROM a;";
        assert_eq!(rule(script, "(1)", "(2)"), Some("cursor-with-effects"));
        assert_eq!(rule(script, "(1)", "42501 permission denied for table a"), None);
    }

    #[test]
    fn a_conflict_needs_one_snapshot_and_another_writer() {
        let conflict = |level, other| {
            let script =
                format!("BEGIN ISOLATION LEVEL {level};\n-- session b\n{other};\n-- session a\nDELETE FROM b t;");
            rule(&script, "40001 changed", "(1)")
        };
        assert_eq!(conflict("REPEATABLE READ", "DELETE FROM a t"), Some("more-conflicts"));
        assert_eq!(conflict("READ COMMITTED", "DELETE FROM a t"), None);
        assert_eq!(conflict("REPEATABLE READ", "SELECT 1"), None);
    }
}
