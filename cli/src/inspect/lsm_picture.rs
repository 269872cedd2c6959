//! Draws an LSM tree: a bar for each level, the newest on top. Its width shows the bytes of the level, and each box is a table.

use std::fmt::Write as _;

use engine::storage::LsmLevel;

const WIDTH: f64 = 1_000.0;
/// From the top of a level to that of the next one, the height of its boxes, and the place for its text.
const STEP: f64 = 60.0;
const BOX: f64 = 30.0;
const TEXT: f64 = 20.0;
/// The most boxes of a level.
const BOXES: u64 = 200;

pub(super) fn draw(levels: &[LsmLevel]) -> String {
    let height = STEP * levels.len() as f64;
    let largest = levels.iter().map(|level| level.bytes).max().unwrap_or(0).max(1);
    let mut svg = String::new();
    let mut add = |line: String| writeln!(svg, "{line}").expect("a string takes it");
    add(format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="13">"#
    ));
    add(format!(r#"<rect width="{WIDTH}" height="{height}" fill="white"/>"#));
    for (number, level) in levels.iter().enumerate() {
        let top = number as f64 * STEP + TEXT;
        add(format!(r#"<text x="2" y="{}">level {number}, {}</text>"#, top - 6.0, super::describe(level)));
        let boxes = level.tables.min(BOXES);
        for place in 0..boxes {
            let width = WIDTH * level.bytes as f64 / (largest * boxes) as f64;
            let (x, inner) = (place as f64 * width, (width - 1.0).max(width * 0.8).max(0.5));
            add(format!(r##"<rect x="{x:.1}" y="{top}" width="{inner:.1}" height="{BOX}" fill="#1f6f8b"/>"##));
        }
    }
    svg.push_str("</svg>\n");
    svg
}
