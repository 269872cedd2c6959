//! The judgement of a workload as one HTML page.

use html_escape::encode_text;

use super::Report;
use crate::evidence::frame::{self, Parts};

const STYLE: &str =
    "body { font: 15px/1.5 system-ui, sans-serif; max-width: 60rem; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.3rem }
h2 { font-size: 1.1rem; border-left: 4px solid #c33; padding-left: .5rem }
h2.allowed { border-color: #999 }
pre { white-space: pre-wrap; overflow-wrap: anywhere; background: #8882; padding: .5rem }
";

/// A page with the summary, the notes and all examples. The report is also in it as JSON.
pub fn page(report: &Report) -> String {
    let element = |tag: &str, text: &str| format!("<{tag}>{}</{tag}>\n", encode_text(text));
    let title = format!("{}: {}", report.source, report.summary);
    let mut parts = vec![element("h1", &title), element("p", &report.facts())];
    parts.extend(report.notes.iter().map(|note| element("p", &format!("Note: {note}"))));
    for found in &report.anomalies {
        let class = if found.allowed { "allowed" } else { "violation" };
        parts.push(format!("<h2 class=\"{class}\">{}</h2>\n", encode_text(&found.title())));
        for example in &found.examples {
            parts.extend([element("p", &example.message), element("pre", &example.evidence.join("\n"))]);
        }
    }
    let data = serde_json::to_string(report).expect("a report is plain data");
    frame::page(&Parts { title: &title, style: STYLE, body: &parts.concat(), data: &data, scripts: &[] })
}
