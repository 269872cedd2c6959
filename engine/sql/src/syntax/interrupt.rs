//! Lets a host end the parsing of a long text.
//!
//! Parsing counts a step for each token and for each nested part. Every few thousand steps, it asks whether it should stop.
//! Parsers are created in many places that know nothing of sessions, so the question belongs to the thread.

use std::cell::{Cell, RefCell};

use super::Result;
use crate::error::{Error, SqlState};

/// So many steps take about a millisecond.
const STEPS_PER_QUESTION: u32 = 4096;

type Question = Box<dyn Fn() -> bool>;

thread_local! {
    static SHOULD_STOP: RefCell<Option<Question>> = const { RefCell::new(None) };
    /// Until the next question. It stays 0 after a yes.
    static STEPS_LEFT: Cell<u32> = const { Cell::new(STEPS_PER_QUESTION) };
}

/// Runs a function that parses. If `should_stop` returns true meanwhile, all parsers fail from then on, and the result is `None`.
pub fn parse_until<T>(should_stop: impl Fn() -> bool + 'static, parse: impl FnOnce() -> T) -> Option<T> {
    /// Also after a panic, because the thread may parse for other sessions.
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            SHOULD_STOP.set(None);
            STEPS_LEFT.set(STEPS_PER_QUESTION);
        }
    }
    let _reset = Reset;
    SHOULD_STOP.set(Some(Box::new(should_stop)));
    STEPS_LEFT.set(STEPS_PER_QUESTION);
    let parsed = parse();
    (STEPS_LEFT.get() > 0).then_some(parsed)
}

#[inline]
pub(super) fn count_step() -> Result<()> {
    if STEPS_LEFT.get() <= 1 {
        return ask();
    }
    STEPS_LEFT.set(STEPS_LEFT.get() - 1);
    Ok(())
}

#[cold]
fn ask() -> Result<()> {
    if STEPS_LEFT.replace(0) == 0 || SHOULD_STOP.with_borrow(|question| question.as_ref().is_some_and(|ask| ask())) {
        return Err(Error::new(SqlState::QUERY_CANCELED, "the statement was cancelled"));
    }
    STEPS_LEFT.set(STEPS_PER_QUESTION);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::syntax::{parse, script};

    #[test]
    fn splitting_lexing_and_parsing_stop_when_they_are_told_to() {
        // The lexer takes 20,000 steps for it, so the first four questions are its own.
        let text = format!("SELECT 1 IN (0{})", ", 1".repeat(10_000));
        for answers in [1, 6] {
            let asked = Cell::new(0);
            let should_stop = move || asked.replace(asked.get() + 1) + 1 == answers;
            let check = || assert_eq!(parse(&text).unwrap_err().state, SqlState::QUERY_CANCELED);
            assert_eq!(parse_until(should_stop, check), None);
            assert!(parse(&text).is_ok(), "the next text of the thread is not cancelled");
        }
        let many = "SELECT 1;".repeat(10_000);
        assert_eq!(parse_until(|| true, || assert!(script::statements(&many).len() < 2_000)), None);
        assert_eq!(parse_until(|| false, || script::statements(&many).len()), Some(10_000));
    }
}
