//! Tests the HTML report: it loads nothing, texts of the run cannot inject HTML, and it works in a browser.

#[path = "../../../../checkers/tests/checkers/browser.rs"]
mod browser;
mod invented;

use std::path::PathBuf;

use serde_json::Value;
use sim_core::event::{Event, Sentence, What};
use sim_core::page::{Comparison, Decisive, Edge, Fate, Operation, Report, render};

use self::browser::measured;
use self::invented::{hostile, invented, passing};

/// Runs the self-test of a page in a browser. Returns the document afterwards.
fn visited(name: &str, report: &Report) -> String {
    browser::visited(&PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("html_report"), name, &render(report))
}

#[test]
fn a_page_asks_for_nothing_from_outside() {
    browser::asks_for_nothing(&render(&invented(1, 500)));
}

#[test]
fn the_data_is_whole() {
    let report = invented(1, 500);
    let page = render(&report);
    let (_, rest) = page.split_once(r#"<script type="application/json" id="data">"#).unwrap();
    let (data, _) = rest.split_once("</script>").unwrap();
    assert_eq!(serde_json::from_str::<Value>(data).unwrap(), serde_json::to_value(&report).unwrap());
}

#[test]
fn the_data_is_as_the_scripts_read_it() {
    let event = |what| serde_json::to_value(Event { n: 7, at_ns: 9, node: Some(2), what }).unwrap();
    assert_eq!(event(What::Pauses), serde_json::json!({"n": 7, "at_ns": 9, "node": 2, "what": "pauses"}));
    assert_eq!(
        event(What::Role { role: "leader".into(), term: 3 }),
        serde_json::json!({"n": 7, "at_ns": 9, "node": 2, "what": "role", "role": "leader", "term": 3})
    );
    let report = Report { seed: u64::MAX, ..Report::default() };
    assert_eq!(serde_json::to_value(&report).unwrap()["seed"], "18446744073709551615");
}

#[test]
fn hostile_texts_cannot_leave_the_data() {
    let page = render(&hostile());
    assert_eq!(page.matches("</script>").count(), 2, "the data and the script end once each");
    assert!(!page.contains("<img") && !page.contains("<!--"));
    let (_, data) = page.split_once("</title>").unwrap();
    assert!(!data.contains(['\u{2028}', '\u{2029}']));
    assert!(page.contains("<title>&lt;/title&gt;"), "the title is text");
}

#[test]
#[ignore = "needs Chromium"]
fn a_long_run_works_in_a_browser_and_stays_smooth() {
    let report = invented(7, 20_000);
    assert!(report.events.len() >= 20_000);
    let document = visited("long.html", &report);
    let result = measured(&document, 100);
    eprintln!("{:#}", result["frames"]);
    assert!(result["events"].as_u64().unwrap() >= 20_000);
    // The number of drawing calls does not depend on the load of the machine, so the test limits it. The time of a
    // frame should be below 16 ms, but it is only printed.
    for (what, calls) in [("scrubbing", 2_500), ("panning", 2_500), ("zooming with messages", 6_000)] {
        let frames = &result["frames"][what];
        assert!(frames["most_calls"].as_u64().unwrap() < calls, "{what} draws too much: {frames}");
        assert!(frames["mean_ms"].as_f64().unwrap() > 0.0, "{what} did not happen: {frames}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn hostile_texts_stay_texts_in_a_browser() {
    let document = visited("hostile.html", &hostile());
    measured(&document, 50);
    assert!(!document.contains("data-injected="), "a text became a script");
    assert_eq!(document.matches("</script>").count(), 2);
}

#[test]
#[ignore = "needs Chromium"]
fn a_run_that_passes_and_one_without_anything_work_in_a_browser() {
    let empty = Report { nodes: 3, ..Report::default() };
    for (name, report, checks) in [("passing.html", passing(), 100), ("empty.html", empty, 10)] {
        let document = visited(name, &report);
        measured(&document, checks);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_page_of_a_state_links_its_reports_in_a_browser() {
    let folder = crate::program::Folder::new();
    // Some universes with a single operation are vacuous.
    let small = "--ops=1 --nodes=1 --faults=none --duration=1s";
    folder.sim(&format!("sweep --state state --seeds 0..40 --max-failures 1 --revision '<img>' {small}"), 5);
    let document = browser::visited(&folder.path("state"), "index.html", &folder.read("state/index.html"));
    crate::program::assert_has(
        &document,
        &[">new</b></td>", ">report</a>", "<td><code>&lt;img&gt;</code></td>", "default-src 'none'"],
    );
    for link in document.split("href=\"").skip(1).map(|rest| rest.split_once('"').unwrap().0) {
        assert!(folder.path("state").join(link).is_file(), "{link}");
    }
}
