//! A BEFORE trigger that writes to its own table. The statement must fail if it has yet to change the same row.

use super::Dialogue;
use crate::dialogues::rows::only;
use crate::dialogues::rows::{outcome, sorted};
use crate::said::Wrong;

const TRIGGERED_DATA_CHANGE: &str = "27000";

/// Writes to the row with the key `#`, each with what it adds to the columns. `None` deletes the row.
const WRITES: [(&str, Option<[i64; 3]>); 8] = [
    ("UPDATE @own SET k = k + 10 WHERE k = #", Some([10, 0, 0])),
    ("UPDATE @own SET a = a WHERE k = #", Some([0, 0, 0])),
    ("UPDATE @own SET a = a + 1 WHERE k = #", Some([0, 1, 0])),
    ("UPDATE @own SET b = b + 1 WHERE k + 0 = #", Some([0, 0, 1])),
    ("INSERT INTO @own VALUES (#) ON CONFLICT (k) DO UPDATE SET b = 2", Some([0, 0, 2])),
    ("MERGE INTO @own USING (VALUES (#)) s (n) ON k = n WHEN MATCHED THEN UPDATE SET a = 2", Some([0, 2, 0])),
    ("MERGE INTO @own USING (VALUES (#)) s (n) ON k = n WHEN MATCHED THEN DELETE", None),
    ("DELETE FROM @own WHERE k = #", None),
];

impl Dialogue<'_> {
    /// The trigger writes to row 0, and each statement to row 0 or 1.
    pub(super) fn interfere(&mut self) -> Result<(), Wrong> {
        let (inner, inner_effect) = self.scene.choose(&WRITES);
        let key = self.scene.choose(&["PRIMARY KEY", "UNIQUE"]);
        self.set_up(&format!(
            "BEGIN; CREATE TABLE @own (k int {key}, a int, b int); INSERT INTO @own VALUES (0, 0, 0), (1, 0, 0); \
            CREATE FUNCTION @interfere() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
            IF pg_trigger_depth() = 1 THEN {}; END IF; IF tg_op = 'DELETE' THEN RETURN old; END IF; RETURN new; END $$; \
            CREATE TRIGGER interfere BEFORE UPDATE OR DELETE ON @own FOR EACH ROW EXECUTE FUNCTION @interfere(); SAVEPOINT s",
            inner.replace('#', "0")
        ))?;
        for row in ["0", "0", "1"] {
            let (outer, outer_effect) = self.scene.choose(&WRITES);
            let with = self.scene.choose(&["", "WITH idle AS (DELETE FROM @own WHERE k = 9) "]);
            let outer = format!("{with}{outer}");
            let found = outcome(&self.ask(&outer.replace('#', row)))
                .and_then(|_| outcome(&self.ask("SELECT * FROM @own")))
                .map(sorted);
            let rows = inner_effect.into_iter().chain(outer_effect.map(|[k, a, b]| [k + 1, a, b]));
            let rows = sorted(rows.map(|values| values.map(Some)).collect());
            let expected = if row == "0" { Err(TRIGGERED_DATA_CHANGE.to_owned()) } else { Ok(rows) };
            self.client.judge(found == expected, || only(&expected))?;
            self.set_up("ROLLBACK TO s")?;
        }
        self.set_up("ROLLBACK")
    }
}
