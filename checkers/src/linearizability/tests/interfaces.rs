//! Budgets, turns and wrong declarations.

use crate::history::Operation;
use crate::linearizability::cas_register::{CasRegister, Op, Ret};
use crate::linearizability::key_value::{self, KeyValue};
use crate::linearizability::{Decision, Hints, Options, decide, decide_until};

/// Concurrent puts of different values, and a get of a value that nobody put.
fn hopeless(key: &str, puts: u64) -> Vec<Operation<key_value::Op, key_value::Ret>> {
    let key = || key.to_owned();
    let put = |n: u64| Operation {
        client: n,
        invoke: 0,
        complete: Some(100 + n),
        input: key_value::Op::Put { key: key(), value: n.to_string() },
        output: Some(key_value::Ret::Done),
    };
    let get = Operation {
        client: puts,
        invoke: 1000,
        complete: Some(1001),
        input: key_value::Op::Get { key: key() },
        output: Some(key_value::Ret::Value("nobody's".to_owned())),
    };
    (0..puts).map(put).chain([get]).collect()
}

/// Options without the look-ahead and without shortcuts, which see at once that nobody put a value.
fn blind() -> Options {
    let mut options = Options { special: false, ..Options::default() };
    options.prunings.lookahead = false;
    options
}

#[test]
fn parts_take_turns_so_that_a_bad_one_is_found_early() {
    let operations = [hopeless("a", 13), hopeless("b", 2)].concat();
    let decision = decide::<KeyValue, KeyValue>(&KeyValue::default(), &operations, &blind());
    let illegal = decision.illegal().unwrap();
    assert_eq!((illegal.part.as_deref(), illegal.stuck), (Some("\"b\""), 16));
    assert!(illegal.explored < 1000, "{}", illegal.explored);
    let alone = decide::<KeyValue, KeyValue>(&KeyValue::default(), &operations[..14], &blind());
    assert!(alone.illegal().unwrap().explored > 20_000, "the other is expensive");
}

#[test]
fn whatever_runs_out_is_named() {
    let operations = hopeless("a", 13);
    let unknown = |options: &Options, stop: &mut dyn FnMut() -> bool| match decide_until::<KeyValue, KeyValue>(
        &KeyValue::default(),
        &operations,
        options,
        stop,
    ) {
        Decision::Unknown { why, explored } => (why, explored),
        other => panic!("{other:?}"),
    };
    let (why, explored) = unknown(&Options { configurations: 1000, ..blind() }, &mut || false);
    assert_eq!((why.as_str(), explored), ("key \"a\": the limit of 1000 configurations was reached", 1000));
    let (why, explored) = unknown(&Options { bytes: 1 << 20, ..blind() }, &mut || false);
    assert_eq!(why, "key \"a\": the limit of 1048576 bytes was reached");
    assert!(explored < 40_000, "{explored}");
    let mut asked = 0;
    let (why, explored) = unknown(&blind(), &mut || {
        asked += 1;
        asked == 3
    });
    assert_eq!(why, "key \"a\": the time limit was reached");
    assert!(explored < 40_000, "{explored}");
    // The look-ahead sees at once that nobody put the value.
    let decision = decide::<KeyValue, KeyValue>(&KeyValue::default(), &operations, &Options::default());
    assert!(decision.illegal().unwrap().explored < 100);
}

#[derive(Debug)]
struct Wrong;

impl Hints<CasRegister> for Wrong {
    type Key = ();

    fn read_only(_: &Op, _: Option<&Ret>) -> bool {
        true
    }
}

#[test]
#[should_panic(expected = "was declared to be read-only, but changed the state")]
fn wrong_declarations_are_found_out() {
    let (input, output) = (Op::Write(1), Some(Ret::Written));
    let operations = [Operation { client: 0, invoke: 0, complete: Some(1), input, output }];
    decide::<CasRegister, Wrong>(&CasRegister(None), &operations, &Options { verify: true, ..Options::default() });
}
