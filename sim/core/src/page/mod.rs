//! Renders the post-mortem of one universe as a single HTML file.
//!
//! [`render`] writes a [`Report`] into the page as JSON, together with the style sheet and the scripts. The scripts
//! draw everything in the browser: lanes over virtual time, the state at each moment, the story, and the operations to
//! blame. The file needs no network. Its content security policy forbids other scripts and all connections, whatever
//! texts the run contains.
//!
//! With `#selftest` in its address, the page tests itself and writes the result to `<pre id="selftest">`.

mod data;
mod plain;

use checkers::evidence::frame::{self, Parts};

pub use data::{Comparison, Decisive, Edge, Fate, Operation, Report};
pub use plain::data_of;
pub(crate) use plain::of;

const BODY: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");

/// The scripts share one scope, so each must come after those that it uses.
const SCRIPTS: [&str; 10] = [
    include_str!("model.js"),
    include_str!("view.js"),
    include_str!("scene.js"),
    include_str!("traffic.js"),
    include_str!("panel.js"),
    include_str!("map.js"),
    include_str!("odds.js"),
    include_str!("text.js"),
    include_str!("page.js"),
    include_str!("selftest.js"),
];

/// Returns the page as one HTML document.
pub fn render(report: &Report) -> String {
    render_with(report, "")
}

/// `side_by_side` is the table of the transactions that have broken a rule.
pub fn render_with(report: &Report, side_by_side: &str) -> String {
    let data = serde_json::to_string(report).expect("a report is plain data");
    frame::page(&Parts {
        title: &report.title,
        style: STYLE,
        body: &[BODY, side_by_side].concat(),
        data: &data,
        scripts: &SCRIPTS,
    })
}

/// Returns the page with a further part: its data, which becomes `run.live`, its HTML, its style and its script. This page may
/// ask the server from which it came.
pub fn render_live(report: &Report, live: &serde_json::Value, body: &str, style: &str, script: &str) -> String {
    #[derive(serde::Serialize)]
    struct Data<'a> {
        #[serde(flatten)]
        report: &'a Report,
        live: &'a serde_json::Value,
    }
    let data = serde_json::to_string(&Data { report, live }).expect("a report is plain data");
    let (body, style, scripts) = ([body, BODY].concat(), [STYLE, style].concat(), [&SCRIPTS[..], &[script]].concat());
    let page = frame::page(&Parts { title: &report.title, style: &style, body: &body, data: &data, scripts: &scripts });
    page.replacen("default-src 'none'", "default-src 'none'; connect-src 'self'", 1)
}
