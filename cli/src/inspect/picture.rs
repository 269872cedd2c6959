//! Draws a B+ tree: a row of boxes for each level, the root on top. The colour of a box shows how much of it is filled.
//!
//! A level with more nodes than there are boxes shows several nodes in one. The lines lead from a branch to its children,
//! where each has a box of its own.

use std::fmt::Write as _;

use engine::storage::{Level, Survey};

pub(super) const WIDTH: f64 = 1_000.0;
/// From the top of a level to that of the next one, the height of its boxes, and the place for its text.
const STEP: f64 = 90.0;
const BOX: f64 = 30.0;
const TEXT: f64 = 20.0;
/// The most boxes of a level.
const BOXES: usize = 200;

/// A picture of this height, with the elements that `draw` adds on a white ground.
pub(super) fn frame(height: f64, draw: impl FnOnce(&mut dyn FnMut(String))) -> String {
    let mut svg = String::new();
    let mut add = |line: String| writeln!(svg, "{line}").expect("a string takes it");
    add(format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="13">"#
    ));
    add(format!(r#"<rect width="{WIDTH}" height="{height}" fill="white"/>"#));
    draw(&mut add);
    svg + "</svg>\n"
}

pub(super) fn draw(survey: &Survey) -> String {
    frame(STEP * survey.levels.len() as f64, |add| draw_levels(survey, add))
}

fn draw_levels(survey: &Survey, add: &mut dyn FnMut(String)) {
    for (row, level) in survey.levels.iter().rev().enumerate() {
        let top = row as f64 * STEP + TEXT;
        add(format!(r#"<text x="2" y="{}">{}</text>"#, top - 6.0, title(survey, level, survey.levels.len() - 1 - row)));
        let below = survey.levels.len().checked_sub(row + 2).map(|below| &survey.levels[below]);
        if let Some(below) = below.filter(|below| below.each.len() <= BOXES) {
            let (own, theirs) = (WIDTH / level.each.len() as f64, WIDTH / below.each.len() as f64);
            let mut child = 0;
            for (place, &(children, _)) in level.each.iter().enumerate() {
                for _ in 0..children {
                    let (from, to) = ((place as f64 + 0.5) * own, (f64::from(child) + 0.5) * theirs);
                    let (start, end) = (top + BOX, top + STEP - TEXT);
                    add(format!(
                        r##"<line x1="{from:.1}" y1="{start}" x2="{to:.1}" y2="{end:.1}" stroke="#bbb" stroke-width="0.7"/>"##
                    ));
                    child += 1;
                }
            }
        }
        let together = level.each.len().div_ceil(BOXES);
        let boxes = level.each.chunks(together);
        let width = WIDTH / boxes.len() as f64;
        for (place, nodes) in boxes.enumerate() {
            let used: u64 = nodes.iter().map(|(_, used)| u64::from(*used)).sum();
            let filled = used as f64 / (nodes.len() * survey.page_size) as f64;
            let (x, inner) = (place as f64 * width, (width - 1.0).max(width * 0.8));
            add(format!(
                r##"<rect x="{x:.1}" y="{top}" width="{inner:.1}" height="{BOX}" fill="#1f6f8b" fill-opacity="{filled:.2}" stroke="#1f6f8b" stroke-width="0.5"/>"##
            ));
        }
    }
}

fn title(survey: &Survey, level: &Level, number: usize) -> String {
    let what = if number == 0 { "leaves" } else { "branches" };
    let filled = 100 * level.used / (u64::from(level.nodes) * survey.page_size as u64);
    format!("level {number}, {what}: {}, {filled} % filled", level.nodes)
}
