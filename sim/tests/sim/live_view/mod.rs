//! Tests the live view: its server with plain requests, and its page and the report with clicks in a browser.

mod chromium;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

use self::chromium::Tab;
use crate::program::{Folder, Running, assert_has, example};

struct Live {
    address: String,
    _server: Running,
}

impl Live {
    fn start(folder: &Folder, options: &str) -> Self {
        let (server, ready) = folder.start(&format!("live {options}"), "ready");
        Self { address: ready.trim_start_matches("ready: http://").trim_end_matches('/').to_owned(), _server: server }
    }

    /// Returns the status and the body.
    fn ask(&self, line: &str, headers: &str, body: &str) -> (u16, String) {
        let (mut stream, mut answer) = (TcpStream::connect(&self.address).unwrap(), String::new());
        write!(
            stream,
            "{line} HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n{headers}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        stream.read_to_string(&mut answer).unwrap();
        (answer[9..12].parse().unwrap(), answer.split_once("\r\n\r\n").unwrap().1.to_owned())
    }

    fn get(&self, path: &str) -> String {
        self.ask(&format!("GET {path}"), &format!("Host: {}", self.address), "").1
    }

    fn wish(&self, wish: &Value) -> (u16, String) {
        self.ask("POST /wish", &format!("Host: {}\r\nContent-Type: application/json", self.address), &wish.to_string())
    }
}

#[test]
fn only_the_own_page_is_answered() {
    let folder = Folder::new();
    let live = Live::start(&folder, "--ops 10 --faults none --nodes 3 --duration 1s");
    let (host, json, undo) = (format!("Host: {}", live.address), "Content-Type: application/json", r#"{"do": "undo"}"#);
    for (line, headers, status) in [
        ("GET /", host.clone(), 200),
        ("GET /?", host.clone(), 200),
        ("GET /", "Host: other.invalid".to_owned(), 403),
        ("GET /live.json", format!("{host}\r\nSec-Fetch-Site: cross-site"), 403),
        ("POST /wish", format!("{host}\r\n{json}\r\nOrigin: http://other.invalid"), 403),
        ("POST /wish", format!("{host}\r\nContent-Type: text/plain"), 415),
        ("POST /wish", format!("{host}\r\n{json}\r\nOrigin: http://{}", live.address), 400),
        ("GET /other", host, 404),
    ] {
        assert_eq!(live.ask(line, &headers, undo).0, status, "{line} with {headers}");
    }
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn a_wish_leaves_the_past_as_it_was_and_is_part_of_the_trace() {
    const AT_NS: u64 = 2_000_000_000;
    let folder = Folder::new();
    let live = Live::start(&folder, "--scenario bank --ops 60 --faults none --nodes 3 --duration 6s");
    let past = |name: &str| {
        folder.write(name, live.get("/live.json"));
        let script = "-c 'goto 2s' -c 'events 0' -c nodes -c 'log 2' -c 'sql 2 SELECT * FROM accounts'";
        folder.sim(&format!("debug {name} {script}"), 0)
    };
    let before = past("before.json");
    assert_eq!(live.wish(&json!({"do": "fault", "at_ns": AT_NS + 5_000, "keys": "crash = 2, for = \"1s\""})).0, 200);
    // The line of a message tells its fate, which lies in the future.
    assert_eq!(past("after.json").replace("(node down)", "(delivered)"), before);
    assert_has(&folder.sim("replay after.json", 0), &["process crash 1", "verdict: the same; digest: the same"]);
    let peek =
        |node, at_ns: u64| live.wish(&json!({"do": "peek", "at_ns": at_ns, "node": node, "sql": "SELECT 7 AS n"}));
    assert_has(&peek(2, AT_NS + 500_000_000).1, &["n2 is down"]);
    assert_has(&peek(2, AT_NS).1, &["[[\"7\"]]"]);
    assert_has(&live.wish(&json!({"do": "fault", "at_ns": u64::MAX, "keys": "crash = 2"})).1, &["rewind"]);
    assert_has(&live.wish(&json!({"do": "send", "at_ns": AT_NS, "node": 1, "sql": " "})).1, &["type a statement"]);
    // Money from nowhere breaks the workload's rule, and that is not the engine's fault.
    live.wish(&json!({"do": "send", "at_ns": AT_NS, "node": 1, "sql": "UPDATE accounts SET balance = balance + 1"}));
    folder.write("forged.json", live.get("/live.json"));
    assert_has(&folder.sim("replay forged.json", 1), &["FAIL rule/", "after a visitor has changed data"]);
    (0..2).for_each(|_| assert_eq!(live.wish(&json!({"do": "undo"})).0, 200));
    assert_eq!(live.get("/live.json"), folder.read("before.json"));
}

fn seconds(clock: &str) -> f64 {
    clock.replace(|c: char| !c.is_ascii_digit() && c != '.', "").parse().unwrap_or(0.0)
}

#[test]
#[ignore = "needs Chromium"]
fn a_visitor_breaks_a_node_types_sql_and_rewinds_in_a_browser() {
    let folder = Folder::new();
    let live =
        Live::start(&folder, &format!("--scenario '{}' --faults none --duration 30s", example("lost-update.repaired")));
    let mut tab = Tab::open(&folder.path("profile"), &format!("http://{}/", live.address));
    tab.wait("#clock", |clock| seconds(clock) > 1.2);
    tab.click("#play");
    tab.wait("#play", |label| label == "Play");
    let paused = seconds(&tab.text("#clock"));
    assert!(!tab.text("#nodes").contains("down") && tab.text("#checks").contains("nothing found so far"));

    tab.click("[data-key=crash]");
    tab.wait("#said", |said| said.contains("n1 ") && said.contains("is down for 1.0 s"));
    assert!(tab.text("#nodes").contains("down"), "a crash shows in a paused run");
    tab.wait("#clock", |clock| (seconds(clock) - paused).abs() < 0.1);
    tab.click("#play");
    tab.wait("#nodes", |nodes| nodes.contains("down"));
    tab.wait("#clock", |clock| seconds(clock) > paused + 1.4);
    tab.click("#play");
    tab.type_into("#sql", "SELECT sum(balance) AS total FROM accounts");
    tab.click("#peek");
    tab.wait("#said", |said| said.contains("total\n6000"));
    tab.photograph("live.png");

    tab.type_into("#sql", "UPDATE accounts SET balance = balance + 1 WHERE id = 6");
    tab.click("#send");
    tab.wait("#said", |said| said.starts_with("sent at"));
    tab.click("#play");
    tab.wait("#checks", |checks| checks.starts_with("FAIL rule/invariant/no-money"));
    assert_has(&tab.text("#evidence"), &["total = 6001"]);
    assert_eq!(tab.evaluate("document.querySelector('canvas').clientWidth > 500"), true, "the timeline keeps its room");
    tab.photograph("live-found.png");
    folder.write(
        "live.json",
        live.get(&format!(
            "/{}",
            tab.evaluate("document.getElementById('save').getAttribute('href')").as_str().unwrap()
        )),
    );
    assert_has(&folder.sim("replay live.json", 1), &["verdict: the same; digest: the same"]);

    tab.click("#rewind");
    tab.wait("#checks", |checks| checks.contains("nothing found so far"));
    tab.click("#undo");
    tab.wait("#said", |said| said.starts_with("undone: a visitor asks n1"));

    tab.click("#restart");
    tab.wait("#clock", |clock| seconds(clock) == 0.0);
    assert_eq!(tab.evaluate("document.activeElement.tagName"), "BODY", "the space bar presses no button again");
    tab.click("#added button");
    tab.wait("#clock", |clock| (seconds(clock) - paused).abs() < 0.1);
    tab.type_into("#sql", "SELECT * FROM generate_series(1, 500)");
    tab.evaluate("document.getElementById('victim').value = 2");
    tab.click("#peek");
    tab.wait("#said", |said| said.contains("500 rows, of which these are the first 200"));
    tab.click("#added button:last-child");
    tab.wait("#said", |said| said.starts_with("undone: n1"));
}

#[test]
#[ignore = "needs Chromium"]
fn a_report_shows_the_statements_and_the_odds_in_a_browser() {
    let folder = Folder::new();
    folder.sim(&format!("sweep --scenario '{}' --seeds 1..2 --shrink", example("double-booking")), 1);
    let mut tab = Tab::open(&folder.path("profile"), &format!("file://{}", folder.path("failures/1.html").display()));
    assert_has(&tab.wait("#evidence", |evidence| !evidence.is_empty()), &["count = 2", "→ taken = 0"]);
    let found = seconds(&tab.wait("#clock", |clock| seconds(clock) > 0.0));
    assert_has(&tab.wait("#side-by-side", |table| !table.is_empty()), &["→ taken = 0", "COMMIT"]);
    tab.click("#tabs button:nth-child(3)");
    let certain = seconds(&tab.wait("p:last-child > .turn", |turn| !turn.is_empty()));
    tab.click("p:last-child > .turn");
    tab.wait("#clock", |clock| seconds(clock) == certain);
    assert!(certain < found);
    tab.photograph("report.png");
    tab.click(".odds");
    tab.wait("#clock", |clock| seconds(clock) < certain);
}
