//! Describes operations by their SQL statements and answers, if the checkers do not know their reads and writes.

use std::collections::BTreeMap;

use scenarios::Told;

use crate::explain::names::operations;
use crate::universe::orrery::caption::Caption;
use sim_core::event::{Event, What};

/// Fills in the text of operations that have none. In the film, operations must have their names already.
pub fn fill(told: &mut [Told], film: &[Event]) {
    // The statement and its first answer, by operation and request.
    let mut asked: BTreeMap<u64, BTreeMap<u64, (&str, Option<&str>)>> =
        told.iter().filter(|told| told.text.is_empty()).map(|told| (told.id, BTreeMap::new())).collect();
    for event in film {
        let What::Message { kind, text, .. } = &event.what else { continue };
        let Some(Caption { transaction, request, text: words, .. }) = Caption::parse(text) else { continue };
        let Some(id) = operations(transaction).next() else { continue };
        let Some(statements) = asked.get_mut(&id) else { continue };
        match kind.as_str() {
            "request" => {
                statements.entry(request).or_insert((words, None));
            }
            "reply" => {
                if let Some((_, answer)) = statements.get_mut(&request) {
                    answer.get_or_insert(words);
                }
            }
            _ => {}
        }
    }
    for operation in told {
        let Some(statements) = asked.get(&operation.id) else { continue };
        let lines = statements.values().map(|(sql, answer)| format!("{sql} → {}", answer.unwrap_or("no answer")));
        operation.text = lines.collect::<Vec<_>>().join("; ");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::examples::{message, told};

    #[test]
    fn statements_have_their_answers() {
        let mut told = [told(1, ""), told(2, "0 is 7")];
        let film = [
            message(0, "request", "T1, request 8: SELECT 1 + 1"),
            message(0, "reply", "T1, request 8: (2), read at 5"),
            message(0, "reply", "T1, request 8: (3), read at 5"),
            message(0, "request", "T1, request 9: COMMIT"),
            message(0, "request", "T1, request 10, tried again: COMMIT"),
            message(0, "request", "T2, request 1: SELECT 7"),
        ];
        fill(&mut told, &film);
        assert_eq!(told[0].text, "SELECT 1 + 1 → (2), read at 5; COMMIT → no answer; COMMIT → no answer");
        assert_eq!(told[1].text, "0 is 7");
    }
}
