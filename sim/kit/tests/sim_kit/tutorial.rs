//! The Rust in `docs/simulator/library.md` comes from the example of the register, which the workspace compiles.

const PAGE: &str = include_str!("../../../../docs/simulator/library.md");
const EXAMPLE: &str = include_str!("../../examples/register/src/main.rs");

fn blocks(language: &str) -> Vec<&'static str> {
    let blocks: Vec<&str> = PAGE.split("```").filter_map(|part| part.strip_prefix(language)).collect();
    assert!(!blocks.is_empty(), "the page has no block of {language}");
    blocks
}

#[test]
fn the_page_quotes_the_example() {
    // The reader removes this attribute after the fix.
    let lines: Vec<&str> = EXAMPLE.lines().filter(|line| !line.starts_with("#[should_panic")).collect();
    let example = lines.join("\n");
    for block in blocks("rust\n") {
        assert!(example.contains(block.trim_end()), "the example lacks:\n{block}");
    }
    for removed in blocks("diff\n").into_iter().flat_map(str::lines).filter_map(|line| line.strip_prefix('-')) {
        assert!(example.contains(removed), "the example lacks: {removed}");
    }
}
