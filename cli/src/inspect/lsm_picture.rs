//! Draws an LSM tree: a bar for each level, the newest on top. Its width shows the bytes of the level, and each box is a table.

use engine::storage::LsmLevel;

use super::picture::{WIDTH, frame};

/// From the top of a level to that of the next one, the height of its boxes, and the place for its text.
const STEP: f64 = 60.0;
const BOX: f64 = 30.0;
const TEXT: f64 = 20.0;
/// The most boxes of a level.
const BOXES: u64 = 200;

pub(super) fn draw(levels: &[LsmLevel]) -> String {
    frame(STEP * levels.len().max(1) as f64, |add| draw_levels(levels, add))
}

fn draw_levels(levels: &[LsmLevel], add: &mut dyn FnMut(String)) {
    let Some(largest) = levels.iter().map(|level| level.bytes.max(1)).max() else {
        return add(format!(r#"<text x="2" y="{TEXT}">no tables: all data is in the memtable and its log</text>"#));
    };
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
}
