//! Tables with duplicates, NULLs and skew, and with drawn types, keys, indexes and statistics.

use crate::systems::sessions::client::Client;
use crate::systems::sessions::dialogues::rows::{Row, Value, tuple};
use crate::systems::sessions::said::Wrong;
use crate::systems::sessions::scene::Scene;

const INDEXES: [&str; 8] = [
    "(b)",
    "(c DESC)",
    "(b, c)",
    "(c, a DESC)",
    "(b DESC NULLS LAST, a)",
    "(a NULLS FIRST) INCLUDE (b, c)",
    "(b) WHERE c IS NOT NULL",
    "((b + c))",
];

pub struct Table {
    pub name: String,
    pub rows: Vec<Row>,
}

/// NULL, or one of `spread` numbers from -1 on. The number 1 is more frequent than the others.
pub fn value(scene: &mut Scene, spread: usize) -> Value {
    match scene.below(8) {
        0 => None,
        1 => Some(1),
        _ => Some(scene.below(spread) as i64 - 1),
    }
}

impl Table {
    /// Table 0 has no constraints, so it takes any rows.
    pub fn create(scene: &mut Scene, client: &mut Client, number: usize) -> Result<Self, Wrong> {
        let name = format!("relation{}_{number}", scene.id);
        let keys = ["", ", PRIMARY KEY (a)", ", PRIMARY KEY (a)", ", PRIMARY KEY (b, a)", ", UNIQUE (a)"];
        let key = if number == 0 { "" } else { scene.choose(&keys) };
        let requires_b = key == keys[3] || (number > 0 && scene.one_in(3));
        let [a, b, c] = [(); 3].map(|()| scene.choose(&["int", "int", "int", "int", "bigint", "bigint", "numeric"]));
        let required = if requires_b { " NOT NULL" } else { "" };
        client.set_up(&format!("CREATE TABLE {name} (a {a}, b {b}{required}, c {c}{key})"))?;

        let spreads: [usize; 3] = std::array::from_fn(|_| scene.choose(&[3, 6, 12, 50]));
        let mut rows = Vec::new();
        for serial in 0..scene.below([40, 150, 25, 6][number]) as i64 {
            let mut row = spreads.map(|spread| value(scene, spread));
            let keeps_null = key == keys[4] && row[0].is_none();
            if !key.is_empty() && !keeps_null {
                row[0] = Some(serial);
            }
            if requires_b {
                row[1] = row[1].or(Some(1));
            }
            rows.push(row);
        }
        if !rows.is_empty() {
            let tuples: Vec<String> = rows.iter().map(tuple).collect();
            client.set_up(&format!("INSERT INTO {name} VALUES {}", tuples.join(", ")))?;
        }
        for _ in 0..scene.below(3) {
            client.set_up(&format!("CREATE INDEX ON {name} {}", scene.choose(&INDEXES)))?;
        }
        if scene.one_in(2) {
            client.set_up(&format!("ANALYZE {name}"))?;
        }
        Ok(Self { name, rows })
    }

    /// Deletes and updates some rows, so that scans must merge the transaction's writes with stored rows.
    pub fn change(&mut self, scene: &mut Scene, client: &mut Client) -> Result<(), Wrong> {
        let deleted = scene.below(5) as i64;
        client.set_up(&format!("DELETE FROM {} WHERE a % 5 = {deleted}", self.name))?;
        self.rows.retain(|row| row[0].is_none_or(|a| a % 5 != deleted));

        let updated = scene.below(3) as i64;
        client.set_up(&format!("UPDATE {} SET b = b + 1, c = b WHERE c % 3 = {updated}", self.name))?;
        for row in self.rows.iter_mut().filter(|row| row[2].is_some_and(|c| c % 3 == updated)) {
            *row = [row[0], row[1].map(|b| b + 1), row[1]];
        }
        Ok(())
    }
}
