//! The generator must reach what the model knows, and the model must refuse wrong answers.

use std::collections::BTreeSet;

use super::*;

/// Calls `visit` with each defined statement and the transaction before it. Statements succeed if they can.
fn play(clients: u32, mut visit: impl FnMut(&Transaction, &Statement)) {
    for client in 0..clients {
        let (mut generator, mut database) = (Generator::new(client), Database::default());
        for number in 0..40 {
            let (statements, commits) = generator.transaction(u64::from(client) * 1_000 + number);
            let mut transaction = database.begin();
            for statement in &statements {
                let Some(expected) = transaction.expect(statement) else { continue };
                visit(&transaction, statement);
                transaction = expected.successes.into_iter().next().map_or(expected.failed, |(_, after)| after);
            }
            if commits && let Ending::Commits(after) = transaction.commit() {
                database = after;
            }
        }
    }
}

#[test]
fn generated_statements_must_fail_with_each_error() {
    let (mut errors, mut failures, mut all) = (BTreeSet::new(), 0, 0);
    play(150, |transaction, statement| {
        let expected = transaction.expect(statement).unwrap();
        all += 1;
        if expected.successes.is_empty() {
            failures += 1;
            errors.extend(expected.errors.iter().map(|error| error.code()));
        }
    });
    assert_eq!(Vec::from_iter(errors), SQLSTATES);
    assert!(failures * 10 > all && failures * 3 < all, "{failures} of {all}");
}

#[test]
fn wrong_answers_are_named() {
    let mut anomalies = BTreeSet::new();
    play(2, |transaction, statement| {
        let expect = || transaction.expect(statement).unwrap();
        let wrong = expect().judge(Ok(&Answer::new(1_000, Vec::new()))).unwrap_err();
        anomalies.extend([wrong.anomaly, expect().judge(Err("XX000")).unwrap_err().anomaly]);
    });
    assert_eq!(Vec::from_iter(anomalies), ["missing-error", "needless-error", "wrong-error", "wrong-result"]);
}

/// A shrinker removes statements, so the rest meets schemas that it was not drawn for.
#[test]
fn any_statement_can_meet_any_schema() {
    let (mut earlier, mut undefined, mut defined) = (Vec::<Statement>::new(), 0, 0);
    play(20, |transaction, statement| {
        for other in earlier.iter().rev().step_by(37).take(8) {
            *if transaction.expect(other).is_some() { &mut defined } else { &mut undefined } += 1;
        }
        let stored = serde_json::to_string(statement).unwrap();
        earlier.push(serde_json::from_str(&stored).unwrap());
        assert_eq!(earlier.last(), Some(statement));
    });
    assert!(defined > 1_000 && undefined > 1_000, "{defined} and {undefined}");
}
