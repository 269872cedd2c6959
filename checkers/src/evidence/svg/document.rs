//! The SVG files of `checkers check --svg`: a cycle of transactions, or the calls around one that cannot be linearized.
//!
//! Calls are bars over time, with one line per client and a dot at each linearization point.

use std::collections::BTreeMap;

use super::{Parts, STYLE, anomaly_parts, escaped, put};
use crate::evidence::{operation_text, shortened};
use crate::formats::{Decided, Judged, Objects};
use crate::history::{History, Outcome};
use crate::transactions::Anomaly;

/// The maximum number of calls in a picture.
const BARS: usize = 40;

/// A complete SVG document.
pub fn anomaly(history: &History, anomaly: &Anomaly) -> String {
    document(&anomaly_parts(history, anomaly), Some(&format!("{}: {}", anomaly.name, anomaly.message)))
}

/// A complete SVG document with the calls around the one that cannot be linearized, or else with the first calls.
pub fn timeline(objects: &Objects, judged: &Judged) -> String {
    let calls = &objects.calls;
    let (stuck, order): (Option<usize>, &[usize]) = match &judged.decided {
        Decided::Illegal(stuck) => (Some(stuck.call), &stuck.prefix),
        Decided::Linearizable { order } => (None, order),
        Decided::Unknown { .. } => (None, &[]),
    };
    let mut shown: Vec<usize> = match stuck {
        Some(stuck) => {
            let until = calls[stuck].complete.unwrap_or(u64::MAX);
            let same = (0..calls.len()).filter(|at| calls[*at].key == calls[stuck].key && calls[*at].invoke <= until);
            let mut near: Vec<usize> = same.filter(|at| *at != stuck).collect();
            // The calls that ended last before the impossible answer tell the most about it.
            near.sort_by_key(|at| {
                std::cmp::Reverse((calls[*at].complete.unwrap_or(u64::MAX).min(until), calls[*at].invoke))
            });
            near.truncate(BARS - 1);
            near.push(stuck);
            near
        }
        None => (0..calls.len().min(BARS)).collect(),
    };
    shown.sort_by_key(|at| (calls[*at].invoke, *at));
    // Only the order of moments is drawn. On a true scale, one long pause would squeeze all calls together.
    let mut moments: Vec<u64> =
        shown.iter().flat_map(|at| [Some(calls[*at].invoke), calls[*at].complete]).flatten().collect();
    moments.sort_unstable();
    moments.dedup();
    let mut lanes: Vec<u64> = shown.iter().map(|at| calls[*at].client).collect();
    lanes.sort_unstable();
    lanes.dedup();
    let step = 46.0;
    let x = |time: u64| 110.0 + step * moments.partition_point(|moment| *moment < time) as f64;
    let (width, height) = (150.0 + step * moments.len() as f64, 40.0 * lanes.len() as f64 + 20.0);
    let ranks: BTreeMap<usize, usize> = order.iter().enumerate().map(|(rank, at)| (*at, rank)).collect();
    let mut body = String::new();
    for (row, client) in lanes.iter().enumerate() {
        let y = 30.0 + 40.0 * row as f64;
        let name = escaped(&shortened(&objects.names.client(*client), 12));
        put(
            &mut body,
            format_args!(
                "<line class=\"lane\" x1=\"100\" x2=\"{width:.0}\" y1=\"{y}\" y2=\"{y}\"/><text class=\"muted\" x=\"10\" y=\"{:.1}\">{name}</text>",
                y + 4.0
            ),
        );
    }
    let mut points: Vec<(usize, f64, f64, f64)> = Vec::new();
    for at in &shown {
        let call = &calls[*at];
        let y = 30.0 + 40.0 * lanes.partition_point(|client| *client < call.client) as f64;
        let (left, right) = (x(call.invoke), call.complete.map_or(width - 10.0, x));
        let class = if Some(*at) == stuck {
            "bar bad"
        } else if call.outcome == Outcome::Ok {
            "bar"
        } else {
            "bar open"
        };
        let text = operation_text(call);
        put(
            &mut body,
            format_args!(
                "<g><title>line {}: {}</title><rect class=\"{class}\" x=\"{left:.1}\" y=\"{:.1}\" width=\"{:.1}\" height=\"12\" rx=\"3\"/><text x=\"{left:.1}\" y=\"{:.1}\" font-size=\"10\">{}</text></g>",
                call.line,
                escaped(&text),
                y - 2.0,
                (right - left).max(6.0),
                y - 6.0,
                escaped(&shortened(&text, 26)),
            ),
        );
        if let Some(rank) = ranks.get(at) {
            points.push((*rank, left + 3.0, (right - 3.0).max(left + 3.0), y + 4.0));
        }
    }
    // Linearization points lie within their bars and ascend in the order that was found.
    points.sort_by_key(|(rank, ..)| *rank);
    let mut now = 0.0_f64;
    for (_, left, right, y) in points {
        now = now.max(left).min(right.max(now));
        put(&mut body, format_args!("<circle class=\"dot\" cx=\"{now:.1}\" cy=\"{y:.1}\" r=\"3\"/>"));
    }
    document(&Parts { width, height, body }, None)
}

fn document(parts: &Parts, caption: Option<&str>) -> String {
    let Parts { width, height, body } = parts;
    let (extra, title) = match caption {
        Some(caption) => (30.0, format!("<text x=\"20\" y=\"22\">{}</text>", escaped(&shortened(caption, 160)))),
        None => (0.0, String::new()),
    };
    let (whole, moved) = (height + extra, extra);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width:.0} {whole:.0}\" width=\"{width:.0}\" height=\"{whole:.0}\">\
         <style>{STYLE}</style><rect class=\"paper\" width=\"100%\" height=\"100%\"/>{title}<g transform=\"translate(0 {moved})\">{body}</g></svg>\n"
    )
}
