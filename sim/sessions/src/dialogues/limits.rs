//! Statements on both sides of the limits in `docs/database/limits.md`, and short texts that stand for large plans.
//!
//! A statement within a limit must run. One beyond it must be refused, and the session must go on. All statements are small
//! enough to end even if the engine has forgotten their limit.

use engine_postgres::message::Status;

use crate::said::{Said, Wrong};
use crate::scene::Scene;

struct Limit {
    /// Sets the limit, unless it is fixed.
    setting: Option<&'static str>,
    /// A query of some size, which returns the number 1.
    query: fn(usize) -> String,
    within: usize,
    beyond: usize,
    state: &'static str,
}

const LIMITS: [Limit; 8] = [
    Limit {
        setting: Some("max_statement_length = '2kB'"),
        query: |bytes| format!("SELECT {:>1$}", 1, bytes - "SELECT ".len()),
        within: 2_048,
        beyond: 2_049,
        state: "54000",
    },
    Limit {
        setting: Some("max_expression_depth = 20"),
        query: |operators| format!("SELECT 1{}", " + 0".repeat(operators)),
        within: 10,
        beyond: 21,
        state: "54001",
    },
    Limit {
        setting: None,
        query: |bytes| format!("SELECT 1 AS {}", "a".repeat(bytes)),
        within: 128,
        beyond: 129,
        state: "42622",
    },
    Limit {
        setting: None,
        query: |keys| {
            format!("SELECT DISTINCT 1 FROM (SELECT 1 AS a) t GROUP BY CUBE ({})", list(keys, |n| format!("a + {n}")))
        },
        within: 3,
        beyond: 13,
        state: "54001",
    },
    // The columns are the square of the stars.
    Limit {
        setting: None,
        query: |stars| {
            let level = format!("(SELECT {} FROM #) t", list(stars, |_| "*".into()));
            format!("SELECT count(*) FROM {}", nested(2, &level, "(SELECT 1) t"))
        },
        within: 5,
        beyond: 256,
        state: "54011",
    },
    Limit { setting: Some("max_steps = 1000"), query: series, within: 50, beyond: 5_000, state: "57014" },
    Limit { setting: Some("statement_timeout = 1"), query: series, within: 50, beyond: 100_000, state: "57014" },
    // Only planning takes time here: each level triples the plan, and none of it runs.
    Limit {
        setting: Some("statement_timeout = 1"),
        query: |levels| {
            let unused = nested(levels, "(SELECT # AS x ORDER BY x + 1, x + 2)", "1");
            format!("SELECT CASE WHEN true THEN 1 ELSE {unused} END")
        },
        within: 1,
        beyond: 9,
        state: "57014",
    },
];

fn series(rows: usize) -> String {
    format!("SELECT min(n) FROM generate_series(1, {rows}) n")
}

fn list(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(", ")
}

/// Puts a text in place of the `#` of a pattern, again and again.
fn nested(levels: usize, pattern: &str, innermost: &str) -> String {
    (0..levels).fold(innermost.into(), |inner, _| pattern.replace('#', &inner))
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let mut client = scene.connect(&[])?;
    // The statements have few variants, so more steps would repeat them.
    for _ in 0..usize::from(steps).min(LIMITS.len()) {
        if scene.skips_turn() {
            continue;
        }
        let Limit { setting, query, within, beyond, state } = LIMITS[scene.below(LIMITS.len())];
        if let Some(setting) = setting {
            client.set_up(&format!("SET {setting}"))?;
        }
        client.run(scene.style(), &query(beyond), &[Said::error(state)], Status::Idle)?;
        client.run(scene.style(), &query(within), &[Said::row([1]), Said::tag("SELECT 1")], Status::Idle)?;
        client.set_up("RESET ALL")?;
    }
    client.hang_up()
}
