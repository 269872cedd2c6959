//! Reads scenario files: each mistake gets its place and a suggestion, and no text makes the reader panic.

use std::sync::Arc;

use scenarios::file::{EXAMPLE, Mistake, Replica, ScenarioFile, parse_duration, quoted};
use scenarios::{Operation, Overrides, Scenario};
use sim_core::account::Expectation;

const SETUP: &str = "setup = 'CREATE TABLE seats (id int PRIMARY KEY)'\n";
const TRANSACTION: &str = "[[transaction]]\nname = 'go'\nscript = 'SELECT 1'\n";

/// Any other file that it names has the content `other`.
fn read(text: impl AsRef<[u8]>, other: &[u8]) -> Result<ScenarioFile, Mistake> {
    let open = |name: &str| {
        if other.is_empty() { Err(format!("cannot read {name}")) } else { Ok((name.to_owned(), other.to_vec())) }
    };
    ScenarioFile::read("a.toml", text.as_ref(), &open)
}

fn draw(file: ScenarioFile, seed: u64) -> Scenario {
    Scenario::draw(seed, &Overrides { file: Some(Arc::new(file)), ..Overrides::default() })
}

/// `text` has `§` at the place of its mistake.
#[track_caller]
fn assert_mistake(text: &str, message: &str, suggestion: &str) {
    let before = text.split_once('§').unwrap().0;
    let place = (before.matches('\n').count() + 1, before.rsplit('\n').next().unwrap().chars().count() + 1);
    for text in [text.replace('§', ""), format!("\u{feff}{}", text.replace('§', "").replace('\n', "\r\n"))] {
        let mistake = read(&text, b"").expect_err(&text);
        assert_eq!((mistake.line as usize, mistake.column as usize), place, "{mistake}");
        assert!(mistake.message.contains(message) && mistake.suggestion.contains(suggestion), "{mistake}");
    }
}

#[test]
fn a_mistake_in_the_file_has_its_place_and_a_suggestion() {
    for (top, message, suggestion) in [
        ("§nodez = 3", "no key `nodez`", "`nodes`"),
        ("nodes = §'three'", "`nodes`", "from 1 to 15"),
        ("nodes = §0", "`nodes`", "from 1 to 15"),
        ("isolation = §serializable", "", "quotes"),
        ("isolation = §'serialzable'", "no isolation level", "`serializable`"),
        ("retry = ['conflict', §'unkown']", "no cause", "`unknown`"),
        ("faults = ['crash', §'dsk']", "no fault", "`disk`"),
        ("expect = [§23505]", "`expect`", "in quotes"),
        ("setup = '§CREATE SCHEMA sim'", "schema `sim`", "reserved"),
        ("duration = §10", "`duration`", "\"2s\""),
        ("setup_files = §'gone.sql'", "cannot read gone.sql", "folder"),
        ("setup = '''\nCREATE TABLE a (b int);\nINSERT INTO a\n  VALUES (§c);'''", "42703", ""),
        ("setup = '''\n§\\connect other\n'''", "\\connect", "remove"),
        ("setup = 'BEGIN§'", "within a transaction", "COMMIT"),
    ] {
        assert_mistake(&format!("{top}\n{TRANSACTION}"), message, suggestion);
    }
    for (end, message, suggestion) in [
        ("§nodes = 3", "no key `nodes`", "top of the file"),
        ("[[transaction]]\nname = §'go'\nscript = 'SELECT 2'", "earlier transaction", "another name"),
        ("§[[invariant]]\nname = 'a'", "not complete", "`never` or `finally`"),
        ("[[invariant]]\nname = 'a'\nnever = 'SELECT * FROM §seets'", "42P01", "seats"),
        ("[[invariant]]\nname = 'a'\nnever = '§DELETE FROM seats'", "25006", ""),
        ("[[fault]]\nat = '1s'\ncrash = §'laeder'", "no node", "`leader`"),
        ("[[fault]]\non = §'comit 3'\ncrash = 1", "no event", "commit 3"),
        ("[[fault]]\nat = '1s'\nrestart = 1\nfor = §'1s'", "one moment", "remove `for`"),
        ("[[fault]]\nat = '1s'\ncrash = 1\npause = §2", "`crash` already", "remove"),
    ] {
        assert_mistake(&format!("{SETUP}{TRANSACTION}{end}"), message, suggestion);
    }
}

#[test]
fn a_mistake_in_a_script_has_its_place_and_a_suggestion() {
    for (script, message, suggestion) in [
        ("\\set seat 1\nSELECT 'ä:x', §:seet;", "no variable `seet`", "`seat`"),
        ("\\set seat §randm(1, 2)", "no function", "`random`"),
        ("\\set seat §random(1)", "1 arguments", "give it 2"),
        ("\\set seat 1 +§", "ends too early", "a number"),
        ("\\set seat 1§;", "ends with its line", "semicolon"),
        ("§\\if true\nSELECT 1;", "no end", "\\endif"),
        ("SELECT 1;\n§\\else", "no \\if", "add an \\if"),
        ("SELECT 1 §\\gest", "no command", "`gset`"),
        ("§\\shell ls", "not supported", "\\set"),
        ("\\set seat 1\nBEGIN;\nSELECT :seat\n  FROM seats WHERE §;", "42601", ""),
    ] {
        assert_mistake(
            &format!("{SETUP}[[transaction]]\nname = 'go'\nscript = '''\n{script}\n'''"),
            message,
            suggestion,
        );
    }
}

#[test]
fn a_dump_with_copy_is_a_setup() {
    let dump = "--\r\n\\restrict abc\r\nSET client_encoding = 'LATIN1';\r\nSELECT pg_catalog.set_config('search_path', '', false);\r\n\
                 CREATE TABLE public.towns (id serial, name text);\r\nCOPY public.towns (name) FROM stdin;\r\nKöln; 'a\r\n\\N\r\n\\.\r\n\
                 INSERT INTO public.towns (name) VALUES ('Ulm')";
    let scenario = draw(read(format!("setup_files = 'dump.sql'\n{TRANSACTION}"), dump.as_bytes()).unwrap(), 1);
    let towns = Replica::of(&scenario).query("SELECT id || coalesce(name, '-') FROM towns ORDER BY id", 0).unwrap();
    assert_eq!(towns.rows, ["1Köln; 'a", "2-", "3Ulm"].map(|town| [Some(town.to_owned())]));
    let mistake =
        read(format!("setup_files = 'dump.sql'\n{TRANSACTION}"), b"\n\nCREATE TABLE a (b nothing);").unwrap_err();
    assert_eq!((mistake.file.as_str(), mistake.line), ("dump.sql", 3));
    let mistake = read(format!("setup_files = 'dump.sql'\n{TRANSACTION}"), b"\n-- K\xf6ln").unwrap_err();
    assert_eq!(mistake.message, "dump.sql:2: the text is not UTF-8");
}

#[test]
fn drawn_scenarios_are_valid_and_hold_their_values() {
    let file = read(EXAMPLE, b"").unwrap();
    for seed in 0..100 {
        let scenario = draw(file.clone(), seed);
        scenario.validate().unwrap();
        for step in scenario.clients.iter().flat_map(|client| &client.steps) {
            assert!(
                matches!(&step.operation, Operation::Run { values, .. } if matches!(values[..], [1..=3])),
                "{step:?}"
            );
        }
    }
    let scenario = draw(file, 1);
    assert_eq!(Scenario::from_json(&serde_json::to_string(&scenario).unwrap()), Ok(scenario));
}

#[test]
fn no_change_of_the_example_makes_the_reader_panic() {
    const PIECES: [&str; 16] =
        ["", "\\", "'", "\"", ":", ";", "(", "\n", "ä", "\0", "$$", "/*", "\\if ", "\\;", "9999999999999999999", "--"];
    let lines: Vec<&str> = EXAMPLE.lines().filter(|line| !line.starts_with('#')).collect();
    let text = lines.join("\n");
    for number in 0..600 {
        let at = text.floor_char_boundary(number * 7_919 % text.len());
        let end = text.ceil_char_boundary(at + number % 3);
        if let Ok(file) = read([&text[..at], PIECES[number % PIECES.len()], &text[end..]].concat(), b"") {
            draw(file, number as u64).validate().unwrap();
        }
    }
}

#[test]
fn a_time_has_many_spellings() {
    let parse = |text| parse_duration(text, 0..=1 << 40).ok();
    for text in ["30s", " 30 sec ", ".5m", "+0.5min", "30000.ms", "30000000µs", "29999999.9999us", "29s 1000ms"] {
        assert_eq!(parse(text), Some(30_000_000), "{text}");
    }
    assert_eq!(["1h", "2h30m"].map(parse), [Some(3_600_000_000), Some(9_000_000_000)]);
    assert_eq!(["", "0", "s", "-1s", "1 parsec", "99years"].map(parse), [None; 6]);
}

#[test]
fn a_name_is_quoted_as_typed_but_cannot_control_a_terminal() {
    for name in ["ที่นั่ง", "cafe\u{301}", "👩\u{200d}🔬", "it's"] {
        assert_eq!(quoted(name), format!("\"{name}\""));
    }
    assert_eq!(quoted("\"\u{1b}\n"), r#""\"\u{1b}\n""#);
}

#[test]
fn a_file_knows_its_items_and_which_of_them_are_rare() {
    assert!(!read(TRANSACTION, b"").unwrap().has_rules());
    let script = "'''\nDELETE FROM seats; DELETE FROM seats;\n\\if true\n\\rare\n\\assert true\n\\else\n\\assert true\n\\rare\n\
                  DELETE FROM seats;\n\\endif\n\\assert true'''";
    let file = read(format!("{SETUP}[[transaction]]\nname = 'go'\nscript = {script}"), b"").unwrap();
    assert!(file.has_rules());
    let account = file.application().account(&scenarios::Recorder::new());
    let places = |is_rare: bool| {
        let items = account.items().filter(|(_, count)| (count.expected == Expectation::Rare) == is_rare);
        items.map(|(item, _)| item.place.trim_start_matches("a.toml:")).collect::<Vec<_>>()
    };
    assert_eq!(places(false), ["", "9", "5", "5 (command 2)", "10", "14"]);
    assert_eq!(places(true), ["6", "12", "8"]);
}
