//! Tests files as other programs and people write them: they are read, and their verdict is correct.

use checkers::evidence::{self, About, Answer, Report};
use checkers::formats::{Recorded, Stream, judge, read};
use checkers::history::{Event, Outcome};
use checkers::{linearizability, transactions};
use serde_json::{Value, json};

use super::{ELLE, READ, TXN, WRITE, objects, transactions as history};

/// The report that the command prints for a file.
#[track_caller]
fn report(bytes: &[u8], initial: Option<&Value>) -> Report {
    match read(bytes, None) {
        Ok(Recorded::Objects(objects)) => {
            let judged = judge(&objects, None, initial, &linearizability::Options::default(), true).unwrap();
            evidence::objects("file", &objects, &judged)
        }
        Ok(Recorded::Transactions(history)) => {
            let levels = evidence::default_levels(&history);
            let options = transactions::Options { levels, ..transactions::Options::default() };
            evidence::transactions("file", &history, &transactions::judge(&history, &options))
        }
        Err(error) => panic!("{error}: {}", String::from_utf8_lossy(bytes)),
    }
}

macro_rules! file {
    ($name:literal) => {
        include_bytes!(concat!("files/", $name)).as_slice()
    };
}

#[test]
fn correct_databases_are_not_accused() {
    for (name, bytes, summary) in [
        ("unknown-reads.edn", file!("unknown-reads.edn"), "3 transactions: 10 levels held"),
        ("history.txt", file!("history.txt"), "2 operations of a register: linearizable"),
        ("jepsen.log", file!("jepsen.log"), "1 operation of a register: linearizable"),
        ("elle-cli.json", file!("elle-cli.json"), "1 transaction: 10 levels held"),
        ("elle-init-map.edn", file!("elle-init-map.edn"), "2 transactions: 10 levels held"),
        ("no-process.edn", file!("no-process.edn"), "2 transactions: 10 levels held"),
        ("read-two-parts.edn", file!("read-two-parts.edn"), "1 transaction: 8 levels held"),
        ("cas-triple.edn", file!("cas-triple.edn"), "3 operations of a cas-register: linearizable"),
        ("bigint.edn", file!("bigint.edn"), "1 operation of a register: linearizable"),
        ("blank-last-line.jsonl", file!("blank-last-line.jsonl"), "1 operation of a register: linearizable"),
        ("float-times.jsonl", file!("float-times.jsonl"), "1 operation of a register: linearizable"),
    ] {
        let report = report(bytes, None);
        assert_eq!((report.verdict, report.summary.as_str()), (Answer::Holds, summary), "{name}: {}", report.text());
    }
}

#[test]
fn reads_of_unknown_outcome_say_nothing() {
    let verdict = |text: &str| report(text.as_bytes(), None).verdict;
    let lines = |status: &str, back: &str, seen: &str| {
        format!(
            r#"{{"id":0,"session":0,"status":"ok","call_ts":0,"return_ts":1,"ops":[["append","x",1],["w","y",5]]}}
{{"id":1,"session":1,"status":"{status}","call_ts":2,"return_ts":{back},"ops":[{seen},["append","x",2]]}}
{{"id":2,"session":2,"status":"ok","call_ts":4,"return_ts":5,"ops":[["r","x",[1,2]]]}}"#
        )
    };
    for seen in [r#"["r","x",null]"#, r#"["r","x",[]]"#, r#"["r","y",null]"#, r#"["rp","true",null]"#] {
        assert_eq!(verdict(&lines("unknown", "null", seen)), Answer::Holds, "{seen}");
        assert_eq!(verdict(&lines("ok", "3", seen)), Answer::Violated, "{seen}");
    }
    // Some clients record nothing in the invocation, and partial results of reads in the completion.
    let edn = std::str::from_utf8(file!("unknown-reads.edn")).unwrap();
    let late = edn.replacen("[[:r :x nil] [:append :x 2]]", "nil", 1);
    assert_ne!(late, edn);
    assert_eq!(verdict(&late), Answer::Holds);
}

#[test]
fn several_registers_are_read_as_knossos_does() {
    let calls = |read: &str| {
        format!(
            "{{:type :invoke, :process 0, :f :txn, :value [[:write :x 1]]}}\n\
             {{:type :ok, :process 0, :f :txn, :value [[:write :x 1]]}}\n\
             {{:type :invoke, :process 0, :f :txn, :value [[:read :x] [:read :y nil]]}}\n\
             {{:type :ok, :process 0, :f :txn, :value [{read}]}}\n"
        )
    };
    let verdict = |read: &str| report(calls(read).as_bytes(), None).verdict;
    assert_eq!(verdict("[:read :x nil] [:read :y nil]"), Answer::Holds, "nil says nothing");
    assert_eq!(verdict("[:read :x 1] [:read :y]"), Answer::Holds);
    assert_eq!(verdict("[:read :x 2] [:read :y nil]"), Answer::Violated);
    let error = read(calls("[:read :z nil] [:read :y nil]").as_bytes(), None).unwrap_err();
    assert!(error.line == 3 && error.reason.contains("but answers"), "{error}");
    // In Elle's transactions, nil stands for the initial state.
    let elle = calls("[:read :x nil] [:read :y nil]").replace(":write", ":w").replace(":read", ":r");
    assert_eq!(report(elle.as_bytes(), None).verdict, Answer::Violated);
}

#[test]
fn a_history_in_which_nothing_succeeded_is_vacuous() {
    let vacuous = report(file!("all-timed-out.edn"), None);
    assert_eq!(vacuous.verdict, Answer::Vacuous);
    assert_eq!(vacuous.summary, "2 transactions: vacuous, as none is known to have committed");
    let About::Transactions(about) = &vacuous.about else { panic!() };
    assert!(about.levels.iter().all(|level| level.verdict == Answer::Vacuous), "{:?}", about.levels);
    let failed = WRITE.replace("\"ok\"", "null,\"outcome\":\"fail\"");
    let lost = READ.replace("\"return_ts\":4", "\"return_ts\":null").replace(":3}", ":null}");
    let vacuous = report(format!("{failed}\n{lost}").as_bytes(), None);
    let summary = "2 operations of a register: vacuous, as none is known to have taken effect";
    assert_eq!((vacuous.verdict, vacuous.summary.as_str()), (Answer::Vacuous, summary));
}

#[test]
fn another_initial_value_is_named_if_it_explains_all() {
    let told = |text: &str, initial: Option<&Value>| {
        let report = report(text.as_bytes(), initial);
        let About::Objects(about) = &report.about else { panic!() };
        (report.verdict, about.stuck.as_ref().and_then(|stuck| stuck.initial.clone()), report.text())
    };
    let registers = std::str::from_utf8(file!("starts-at-0.edn")).unwrap();
    let (verdict, initial, text) = told(registers, None);
    assert_eq!((verdict, initial), (Answer::Violated, Some(json!(0))));
    assert!(text.contains("--initial '0'"), "{text}");
    assert_eq!(told(registers, Some(&json!(0))).0, Answer::Holds);
    let calls = |calls: &[(&str, Value, Value)]| {
        let line = |(at, (kind, value, output)): (usize, &(&str, Value, Value))| {
            json!({"client": 0, "kind": kind, "value": value, "call_ts": 2 * at, "return_ts": 2 * at + 1, "output": output})
                .to_string()
        };
        calls.iter().enumerate().map(line).collect::<Vec<_>>().join("\n")
    };
    let null = Value::Null;
    for (text, initial) in [
        (calls(&[("cas", json!([7, 8]), json!(true)), ("read", null.clone(), json!(8))]), Some(json!(7))),
        (calls(&[("get", null.clone(), json!("a")), ("append", json!("b"), json!("ok"))]), Some(json!("a"))),
        (calls(&[("add", json!(2), json!("ok")), ("read", null.clone(), json!(12))]), Some(json!(10))),
        (
            calls(&[(
                "txn",
                json!([["read", "x", null], ["write", "y", 1]]),
                json!([["read", "x", 4], ["write", "y", 1]]),
            )]),
            Some(json!(4)),
        ),
        // No initial value explains a read of an overwritten value.
        (calls(&[("write", json!(1), json!("ok")), ("write", json!(2), json!("ok")), ("read", null, json!(1))]), None),
    ] {
        let (verdict, found, _) = told(&text, None);
        assert_eq!((verdict, &found), (Answer::Violated, &initial), "{text}");
        if initial.is_some() {
            assert_eq!(told(&text, initial.as_ref()).0, Answer::Holds, "{text}");
        }
    }
}

#[test]
fn evidence_tells_of_writes_that_were() {
    let report = report(file!("ww-nothing.edn"), None);
    let text = report.text();
    assert_eq!(report.verdict, Answer::Violated);
    assert!(text.contains("wrote 200 to row x over T0's 100") && !text.contains("nothing"), "{text}");
}

/// The text as other programs save it, with a description of each encoding.
fn saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    let marked = format!("\u{feff}{text}");
    vec![
        ("with a mark", marked.clone().into_bytes()),
        ("UTF-16, little end first", utf16(&marked, u16::to_le_bytes)),
        ("UTF-16, big end first", utf16(&marked, u16::to_be_bytes)),
        ("with ends of lines of Windows", text.replace('\n', "\r\n").into_bytes()),
        ("with ends of lines of old Macs", text.replace('\n', "\r").into_bytes()),
        ("with lines that are blank", format!("{}\n \n\n", text.replace('\n', "\n\n")).into_bytes()),
        ("after lines that are blank", format!("\n \r\n\n{text}").into_bytes()),
    ]
}

/// The history without the lines of its calls, which differ between formats.
fn told(bytes: &[u8]) -> Recorded {
    match read(bytes, None) {
        Ok(Recorded::Objects(mut objects)) => {
            objects.calls.iter_mut().for_each(|call| call.line = 0);
            Recorded::Objects(objects)
        }
        Ok(history) => history,
        Err(error) => panic!("{error}: {}", String::from_utf8_lossy(bytes)),
    }
}

#[test]
fn a_file_says_the_same_however_it_is_saved() {
    let log = std::str::from_utf8(file!("history.txt")).unwrap();
    let kv = "{:process 0, :type :invoke, :f :put, :key \"ä\", :value \"x\"}\n{:process 0, :type :ok, :f :put, :key \"ä\", :value \"x\"}";
    for text in [&format!("{WRITE}\n{READ}\n"), TXN, ELLE, log, kv] {
        for (how, bytes) in saved(text) {
            assert_eq!(told(&bytes), told(text.as_bytes()), "{how}: {text}");
        }
    }
    let error = read(b"\xff\xfe{\0\"\0\x00\xd8\n\0", None).unwrap_err();
    assert!(error.reason.contains("not UTF-16LE text"), "{error}");
    let error = read(b"\xff\xfe{\0\"\0\n\0 ", None).unwrap_err();
    assert!(error.line == 2 && error.reason.contains("not UTF-16LE text"), "{error}");
    assert_eq!(read(b"\xef\xbf\xbd\n\xe9\n", None).unwrap_err().line, 2, "line 1 has a replacement character");
    let error = read(
        format!("{WRITE}\n").replace('x', "é").chars().map(|sign| sign as u8).collect::<Vec<_>>().as_slice(),
        None,
    );
    assert!(error.unwrap_err().reason.contains("save the file as UTF-8"));
}

#[test]
fn json_may_be_an_array_or_go_over_several_lines() {
    let plain = told(format!("{WRITE}\n{READ}").as_bytes());
    let pretty = |line: &str| serde_json::to_string_pretty(&serde_json::from_str::<Value>(line).unwrap()).unwrap();
    for text in [
        format!("[{WRITE},{READ}]"),
        format!("[\n  {WRITE},\n  {READ}\n]\n"),
        format!("{}\n{}\n", pretty(WRITE), pretty(READ)),
        format!("[{}, {}]", pretty(WRITE), pretty(READ)),
        format!("# a run\n// of today\n{WRITE}\n# and then\n{READ}"),
        format!("# a run\n[{WRITE},{READ}]"),
    ] {
        assert_eq!(told(text.as_bytes()), plain, "{text}");
    }
    let array = format!("[{{\"model\":\"register\"}},\n{},\n{READ}]", pretty(WRITE));
    let read = objects(&array);
    assert_eq!((read.calls[0].line, read.calls[1].line), (2, 11));
    let refused = |text: &str, line: usize, reason: &str| {
        let error = checkers::formats::read(text.as_bytes(), None).unwrap_err();
        assert!(error.line == line && error.reason.contains(reason), "{text}: {error}");
    };
    refused(&format!("[{WRITE},\n{READ}"), 2, "before the array is closed");
    refused(&format!("[{WRITE},"), 1, "before the array is closed");
    refused(&format!("[{WRITE}\n{READ}]"), 2, "a comma is missing");
    refused(&format!("[{WRITE}]\n{READ}"), 2, "more after the end");
    refused(&format!("[{WRITE},\n{}]", pretty(READ).replace("\"read\"", "\"peek\"")), 6, "unknown variant `peek`");
    refused(&format!("[{WRITE},\n{}", &READ[..50]), 2, "EOF");
}

#[test]
fn times_may_have_fractions() {
    let with = |text: &str, call: &str, back: &str| {
        text.replace("\"call_ts\":1", &format!("\"call_ts\":{call}"))
            .replace("\"return_ts\":4", &format!("\"return_ts\": {back}"))
    };
    // Whole times are converted to the same unit.
    let read = objects(&format!("{WRITE}\n{}", with(READ, "2.5", "1709287200.123456")));
    let times: Vec<_> = read.calls.iter().map(|call| (call.invoke, call.complete)).collect();
    assert_eq!(times, [(1_000_000, Some(2_000_000)), (2_500_000, Some(1_709_287_200_123_456))]);
    assert_eq!(history(&with(TXN, "0.25", "5e-1")).transactions[0].complete, Some(500_000));
    let refused = |text: &str, reason: &str| {
        let error = checkers::formats::read(text.as_bytes(), None).unwrap_err();
        assert!(error.reason.contains(reason), "{error}");
    };
    refused(&with(TXN, "-0.5", "4"), "expected a non-negative number");
    refused(&with(TXN, "0.5", "18446744073709551615"), "too large for a history in which some have fractions");
    let mut stream = Stream::new();
    let Event::Over(first) = stream.read(with(TXN, "0.0", "0.5").as_bytes()).unwrap() else { panic!() };
    let next = |back| with(TXN, "1", back).replace("\"id\":7", "\"id\":8");
    let Event::Over(second) = stream.read(next("1.5").as_bytes()).unwrap() else { panic!() };
    assert_eq!((first.complete, second.invoke, second.complete), (Some(500_000), 1_000_000, Some(1_500_000)));
    let mut stream = Stream::new();
    stream.read(with(TXN, "0", "1").as_bytes()).unwrap();
    let error = stream.read(next("1.5").as_bytes()).unwrap_err();
    assert!(error.reason.contains("write all with a decimal point"), "{error}");
}

#[test]
fn names_and_numbers_may_be_spelled_in_other_ways() {
    let spelled = |text: &str, changes: &[(&str, &str)]| {
        let changed = changes.iter().fold(text.to_owned(), |text, (from, to)| {
            assert!(text.contains(from), "{from}");
            text.replace(from, to)
        });
        assert_eq!(told(changed.as_bytes()), told(text.as_bytes()), "{changed}");
    };
    let numbers = [
        ("\"value\":3", "\"value\":3.0"),
        ("\"call_ts\":1", "\"call_ts\":1.0"),
        ("\"return_ts\":2", "\"return_ts\":2.0"),
    ];
    spelled(WRITE, &numbers);
    spelled(WRITE, &[("write", "Write"), ("\"client\":0", "\"client\":0.0")]);
    let positions = TXN.replace("]]}", "]],\"snapshot\":4,\"commit\":5}");
    spelled(&positions, &[(":4,\"commit\":5", ":4.0,\"commit\":5.0"), ("\"id\":7", "\"id\":7.0"), ("ok", "OK")]);
    spelled(ELLE, &[(":ok", ":OK"), (":process 0", ":process \"0\"")]);
}

#[test]
fn numbers_of_clojure_are_read() {
    let call = |value: &str| {
        format!(
            "{{:type :invoke, :process 0, :f :write, :value {value}, :n 99999999999999999999N, :s \"3N \\\" ##NaN\"}}\n\
             {{:type :ok, :latency ##NaN, :process 0, :ratio 1/2, :f :write, :max ##-Inf, :value {value}, :cost 1.5M}} ; 7N\n"
        )
    };
    for (value, told) in [
        ("30N", json!(30)),
        ("-7", json!(-7)),
        ("99999999999999999999", json!("99999999999999999999")),
        ("-99999999999999999999N", json!("-99999999999999999999")),
        ("1.5M", json!("1.5M")),
        ("##Inf", json!("Inf")),
        ("1.5", json!(1.5)),
        ("\"30N\"", json!("30N")),
        (":v1.5M", json!(":v1.5M")),
    ] {
        assert_eq!(objects(&call(value)).calls[0].value, told, "{value}");
    }
}

#[test]
fn forms_that_are_commented_out_are_passed_over() {
    let [invoke, ok] = [":invoke", ":ok"].map(|phase| format!("{{:type {phase}, :process 0, :f :write, :value 1}}"));
    for text in [
        format!("{invoke} {ok} #_{invoke}"),
        format!("#_ #_ {invoke} {ok} {invoke} ; \"\\\n{ok}"),
        format!("[{invoke} #_{{:type 7}} {ok} #_{invoke}]"),
    ] {
        assert_eq!(objects(&text).calls.len(), 1, "{text}");
    }
}

#[test]
fn calls_without_a_process_are_of_nobody_known() {
    let event = |phase: &str, value: &str| format!("{{:type {phase}, :value [{value}]}}\n");
    let call = |asked: &str, told: &str| event(":invoke", asked) + &event(":ok", told);
    let text = call("[:append :x 1]", "[:append :x 1]") + &call("[:r :x nil]", "[:r :x []]");
    let found = history(&text);
    assert_ne!(found.transactions[0].client, found.transactions[1].client);
    let About::Transactions(about) = report(text.as_bytes(), None).about else { panic!() };
    let violated: Vec<&str> =
        about.levels.iter().filter(|level| level.verdict == Answer::Violated).map(|level| level.level.name()).collect();
    assert_eq!(violated, ["strong-snapshot-isolation", "strict-serializable"], "no session is known");
    let both = event(":invoke", "[:r :x nil]").repeat(2);
    let error = read(both.as_bytes(), None).unwrap_err();
    assert!(error.line == 2 && error.reason.contains("give every event a :process"), "{error}");
    // Calls with a process have other clients than those without one.
    let text = text + &call("[:r :x nil]", "[:r :x [1]]").replace("{:type", "{:process 1, :type");
    let clients: Vec<u64> = history(&text).transactions.iter().map(|transaction| transaction.client).collect();
    assert_eq!(clients, [2, 3, 1]);
    let alone = [event(":ok", "[:append :x 1]"), event(":ok", "[:r :x [1]]")].concat();
    assert_eq!(history(&alone).transactions[1].client, 1);
}

#[test]
fn logs_of_jepsen_are_read() {
    let log = "\
2024-03-01 10:00:00,000{GMT}\tINFO\t[main] jepsen.core: Running test: {:name \"x\"
2024-03-01 10:00:00,001{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:invoke\t:txn\t[[:append 1 30N] [:r 2 nil]]
2024-03-01 10:00:00,002{GMT}\tINFO\t[jepsen nemesis] jepsen.util: :nemesis\t:info\t:kill\t#object[x \"(\"
INFO [2024-03-01 10:00:00,003] jepsen worker 1 - jepsen.util 1\t:invoke\t:txn\t[[:r 1 nil]]
2024-03-01 10:00:00,004{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:info\t:txn\t[[:append 1 30N] [:r 2 nil]]\tdon't [know
  at somewhere
2024-03-01 10:00:00,005{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:ok\t:txn\t[[:r 1 [30]]]
";
    let found = history(log);
    let outcomes: Vec<(u64, Outcome)> = found.transactions.iter().map(|one| (one.client, one.outcome)).collect();
    assert_eq!(outcomes, [(0, Outcome::Unknown), (1, Outcome::Ok)]);
    assert_eq!(report(log.as_bytes(), None).verdict, Answer::Holds);
    let cut = &log[..log.rfind("\t[[").unwrap()];
    let error = read(cut.as_bytes(), None).unwrap_err();
    assert!(error.line == 7 && error.reason.contains("ends inside a form"), "{error}");
    // Unlike in the log of the etcd test, a failed comparison means that the call did not take effect.
    let cas = "0\t:invoke\t:cas\t[1 2]\n0\t:fail\t:cas\t[1 2]\n";
    assert_eq!(objects(cas).calls[0].outcome, Outcome::Failed);
}

#[test]
fn events_in_json_are_read_as_in_edn() {
    let edn = "\
{:type :invoke, :process 0, :f :init, :value {:x 1, :y 2}}
{:type :ok, :process 0, :f :init, :value {:x 1, :y 2}}
{:type :invoke, :process 1, :f :txn, :value [[:rp [:= 2] nil] [:r :z nil] [:w :y 3]]}
{:type :info, :process \"nemesis\", :f :start, :value nil}
{:type :ok, :process 1, :f :txn, :value [[:rp [:= 2] {:y 2}] [:r :z nil] [:w :y 3]]}
";
    let json = r#"{"type":"invoke","process":0,"f":"init","value":{"x":1,"y":2}}
{"type":"ok","process":0,"f":"init","value":{"x":1,"y":2}}
{"type":"invoke","process":1,"f":"txn","value":[["rp",["=",2],null],["r","z",null],["w","y",3]]}
{"type":"info","process":"nemesis","f":"start","value":null}
{"type":"ok","process":1,"f":"txn","value":[["rp",["=",2],{"y":2}],["r","z",null],["w","y",3]],"time":1.5}
"#;
    assert_eq!(told(json.as_bytes()), told(edn.as_bytes()));
    let cas = r#"[{"type":"invoke","process":0,"f":"cas","value":["k",["r","w"]]},
{"type":"ok","process":0,"f":"cas","value":["k",["r","w"]]}]"#;
    assert_eq!(objects(cas).calls[0].value, json!(["r", "w"]), "values are no names");
}
