//! Draws a cycle of transactions. They stand on a circle, in the order of the cycle.

#[cfg(feature = "command")]
pub(crate) mod document;

use std::collections::BTreeMap;
use std::f64::consts::TAU;
use std::fmt::Write;

use super::shortened;
use super::transactions::{edge_text, micro_text};
use crate::history::{History, Outcome};
use crate::transactions::Anomaly;

/// The maximum number of transactions in a picture.
const DRAWN: usize = 24;
const WIDTH: f64 = 210.0;
const LINE: f64 = 16.0;

pub(super) const STYLE: &str = "\
svg{font:12px system-ui,sans-serif;color-scheme:light dark;--paper:#fff;--box:#f4f5f6;--ink:#1d2126;--muted:#656c75;\
--line:#b9bfc7;--wr:#0072b2;--ww:#7a5ba6;--rw:#d55e00;--other:#656c75;--ok:#9fb4c6;--bad:#d55e00;--dot:#1d2126}\
@media(prefers-color-scheme:dark){svg{--paper:#15181c;--box:#20262c;--ink:#e6e8ea;--muted:#98a1ab;--line:#4a545f;\
--wr:#4aa8e4;--ww:#b79be0;--rw:#f0803c;--other:#98a1ab;--ok:#4d6274;--bad:#f0803c;--dot:#fff}}\
.paper{fill:var(--paper)}.box{fill:var(--box);stroke:var(--line)}text{fill:var(--ink)}.muted{fill:var(--muted)}\
.name{font-weight:600}.edge{fill:none;stroke-width:1.8}.mark{stroke:none}.tag{font-weight:600;paint-order:stroke;\
stroke:var(--paper);stroke-width:5px;text-anchor:middle}.wr{stroke:var(--wr)}.ww{stroke:var(--ww)}.rw{stroke:var(--rw)}\
.other{stroke:var(--other)}.mark.wr,.tag.wr{fill:var(--wr)}.mark.ww,.tag.ww{fill:var(--ww)}.mark.rw,.tag.rw{fill:var(--rw)}\
.mark.other,.tag.other{fill:var(--other)}.mark{stroke:none}.tag{stroke:var(--paper)}.rw.edge{stroke-dasharray:6 4}\
.bar{fill:var(--ok)}.bar.bad{fill:var(--bad)}.bar.open{opacity:.55}.dot{fill:var(--dot)}.lane{stroke:var(--line);stroke-width:.5}";

/// An SVG element for a page that already contains [`STYLE`].
pub(super) fn anomaly_inline(history: &History, anomaly: &Anomaly) -> String {
    let Parts { width, height, body } = anomaly_parts(history, anomaly);
    format!(
        "<svg viewBox=\"0 0 {width:.0} {height:.0}\" width=\"{width:.0}\" height=\"{height:.0}\" role=\"img\">{body}</svg>"
    )
}

struct Parts {
    width: f64,
    height: f64,
    body: String,
}

struct Node {
    x: f64,
    y: f64,
    half: f64,
}

fn anomaly_parts(history: &History, anomaly: &Anomaly) -> Parts {
    let on_cycle: Vec<usize> = anomaly.cycle.iter().map(|edge| edge.from).collect();
    let places: &[usize] = if on_cycle.is_empty() { &anomaly.transactions } else { &on_cycle };
    let places = &places[..places.len().min(DRAWN)];
    let lines = |place: usize| history.transactions[place].operations.len().clamp(1, 5) as f64;
    let tallest = places.iter().map(|place| lines(*place)).fold(1.0, f64::max) * LINE + 34.0;
    // The circle grows with the number of boxes, so that neighbours do not overlap. Two boxes stand side by side.
    let (across, down) = match places.len() {
        0 | 1 => (0.0, 0.0),
        2 => (WIDTH * 0.95, 0.0),
        many => {
            let around = many as f64 / TAU;
            ((WIDTH * 1.35 * around).max(WIDTH * 0.95), ((tallest + 50.0) * around * 1.4).max(tallest))
        }
    };
    let (width, height) =
        (2.0 * across + WIDTH + 40.0, 2.0 * down + tallest + if places.len() == 2 { 90.0 } else { 40.0 });
    let mut nodes: BTreeMap<usize, Node> = BTreeMap::new();
    for (at, place) in places.iter().enumerate() {
        let angle = TAU * (at as f64 / places.len() as f64) - if places.len() == 2 { TAU / 2.0 } else { TAU / 4.0 };
        let (x, y) = (width / 2.0 + across * angle.cos(), height / 2.0 + down * angle.sin());
        nodes.insert(*place, Node { x, y, half: f64::midpoint(lines(*place) * LINE, 30.0) });
    }
    let mut body = String::new();
    for edge in &anomaly.cycle {
        if let (Some(from), Some(to)) = (nodes.get(&edge.from), nodes.get(&edge.to)) {
            arrow(&mut body, from, to, edge.why.label(), &edge_text(history, edge));
        }
    }
    for (place, node) in &nodes {
        let transaction = &history.transactions[*place];
        let (left, top) = (node.x - WIDTH / 2.0, node.y - node.half);
        let outcome = match transaction.outcome {
            Outcome::Ok => "",
            Outcome::Failed => ", aborted",
            Outcome::Unknown => ", unknown",
        };
        let name = format!("session {}{outcome}", history.names.client(transaction.client));
        put(
            &mut body,
            format_args!(
                "<g data-transaction=\"{place}\"><rect class=\"box\" x=\"{left:.1}\" y=\"{top:.1}\" width=\"{WIDTH}\" height=\"{:.1}\" rx=\"6\"/>\
             <text class=\"name\" x=\"{:.1}\" y=\"{:.1}\">T{} <tspan class=\"muted\" font-weight=\"400\">{}</tspan></text>",
                2.0 * node.half,
                left + 10.0,
                top + 18.0,
                transaction.id,
                escaped(&shortened(&name, 22)),
            ),
        );
        let steps = &transaction.operations;
        let shown = if steps.len() > 5 { 4 } else { steps.len() };
        for (row, micro) in steps[..shown].iter().enumerate() {
            let text = escaped(&shortened(&micro_text(micro, &history.names), 28));
            put(
                &mut body,
                format_args!(
                    "<text x=\"{:.1}\" y=\"{:.1}\">{text}</text>",
                    left + 10.0,
                    top + 36.0 + LINE * row as f64
                ),
            );
        }
        if steps.len() > shown {
            let y = top + 36.0 + LINE * shown as f64;
            put(
                &mut body,
                format_args!(
                    "<text class=\"muted\" x=\"{:.1}\" y=\"{y:.1}\">… {} more steps</text>",
                    left + 10.0,
                    steps.len() - shown
                ),
            );
        }
        body.push_str("</g>");
    }
    Parts { width, height, body }
}

/// Draws an arrow between the borders of two boxes. It bends to its left, so that it does not cover an arrow in the
/// opposite direction.
fn arrow(body: &mut String, from: &Node, to: &Node, label: &str, reason: &str) {
    let class = match label {
        "ww" => "ww",
        "wr" | "wrp" => "wr",
        "rw" | "rwp" => "rw",
        _ => "other",
    };
    let (across, down) = (to.x - from.x, to.y - from.y);
    let length = across.hypot(down).max(1.0);
    let bend = (length * 0.22).min(60.0);
    let (middle_x, middle_y) =
        (f64::midpoint(from.x, to.x) + down / length * bend, f64::midpoint(from.y, to.y) - across / length * bend);
    let begin = border(from, middle_x, middle_y);
    let end = border(to, middle_x, middle_y);
    let angle = (end.1 - middle_y).atan2(end.0 - middle_x);
    let wing = |turn: f64| (end.0 - 11.0 * (angle + turn).cos(), end.1 - 11.0 * (angle + turn).sin());
    let (one, other) = (wing(0.4), wing(-0.4));
    // The middle of the quadratic Bézier curve, for the label.
    let (x, y) = ((begin.0 + 2.0 * middle_x + end.0) / 4.0, (begin.1 + 2.0 * middle_y + end.1) / 4.0);
    put(
        body,
        format_args!(
            "<g><title>{}</title><path class=\"edge {class}\" d=\"M{:.1} {:.1}Q{middle_x:.1} {middle_y:.1} {:.1} {:.1}\"/>\
         <path class=\"mark {class}\" d=\"M{:.1} {:.1}L{:.1} {:.1}L{:.1} {:.1}Z\"/>\
         <text class=\"tag {class}\" x=\"{x:.1}\" y=\"{:.1}\">{}</text></g>",
            escaped(reason),
            begin.0,
            begin.1,
            end.0,
            end.1,
            end.0,
            end.1,
            one.0,
            one.1,
            other.0,
            other.1,
            y + 4.0,
            escaped(label),
        ),
    );
}

/// The point where the line from the centre of the box to (x, y) leaves the box, with a small margin.
fn border(node: &Node, x: f64, y: f64) -> (f64, f64) {
    let (across, down) = (x - node.x, y - node.y);
    let (wide, high) = (WIDTH / 2.0 + 4.0, node.half + 4.0);
    let scale = (wide / across.abs().max(0.001)).min(high / down.abs().max(0.001)).min(1.0);
    (node.x + across * scale, node.y + down * scale)
}

fn put(body: &mut String, text: std::fmt::Arguments<'_>) {
    body.write_fmt(text).expect("a string takes whatever is written");
}

fn escaped(text: &str) -> String {
    let printable = |sign: char| if sign.is_control() { '\u{fffd}' } else { sign };
    let text: String = text.chars().map(printable).collect();
    html_escape::encode_double_quoted_attribute(&text).into_owned()
}
