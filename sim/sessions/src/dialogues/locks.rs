//! The locks that statements take. One client runs statements in a transaction, and another one asks for locks without
//! waiting. The tables of conflicts are those of the chapter "Explicit Locking" in PostgreSQL's manual.

use crate::client::query;
use crate::said::{Said, Wrong};
use crate::scene::Scene;

/// The modes of a lock on a table. An `x` marks each mode that it conflicts with, in the same order.
pub const TABLE_MODES: [(&str, &str); 8] = [
    ("ACCESS SHARE", ".......x"),
    ("ROW SHARE", "......xx"),
    ("ROW EXCLUSIVE", "....xxxx"),
    ("SHARE UPDATE EXCLUSIVE", "...xxxxx"),
    ("SHARE", "..xx.xxx"),
    ("SHARE ROW EXCLUSIVE", "..xxxxxx"),
    ("EXCLUSIVE", ".xxxxxxx"),
    ("ACCESS EXCLUSIVE", "xxxxxxxx"),
];
pub const ROW_SHARE: usize = 1;
pub const ROW_EXCLUSIVE: usize = 2;
pub const ACCESS_EXCLUSIVE: usize = 7;

/// The same for a row.
pub const ROW_MODES: [(&str, &str); 4] =
    [("KEY SHARE", "...x"), ("SHARE", "..xx"), ("NO KEY UPDATE", ".xxx"), ("UPDATE", "xxxx")];

/// Statements on the table `@`, with their mode on the table, and on the row `#` if they lock it.
const STATEMENTS: [(&str, usize, Option<usize>); 15] = [
    ("SELECT * FROM @", 0, None),
    ("INSERT INTO @ SELECT max(n) + 10, 0 FROM @", ROW_EXCLUSIVE, None),
    ("UPDATE @ SET v = 1 WHERE false", ROW_EXCLUSIVE, None),
    ("UPDATE @ SET v = v + 1 WHERE n = #", ROW_EXCLUSIVE, Some(2)),
    ("DELETE FROM @ WHERE n = #", ROW_EXCLUSIVE, Some(3)),
    ("INSERT INTO @ VALUES (#, 0) ON CONFLICT (n) DO UPDATE SET v = 7", ROW_EXCLUSIVE, Some(2)),
    ("INSERT INTO @ VALUES (#, 0) ON CONFLICT (n) DO UPDATE SET v = 7 WHERE false", ROW_EXCLUSIVE, Some(2)),
    ("INSERT INTO @ VALUES (#, 0) ON CONFLICT (n) DO UPDATE SET n = 7 WHERE false", ROW_EXCLUSIVE, Some(3)),
    ("MERGE INTO @ USING (VALUES (#)) AS s (m) ON n = m WHEN MATCHED THEN UPDATE SET v = 8", ROW_EXCLUSIVE, Some(2)),
    ("INSERT INTO @_child VALUES (#)", ROW_SHARE, Some(0)),
    ("TRUNCATE @ CASCADE", ACCESS_EXCLUSIVE, None),
    ("ALTER TABLE @ ADD w int", ACCESS_EXCLUSIVE, None),
    ("ALTER TABLE @ ALTER v SET DEFAULT 1", ACCESS_EXCLUSIVE, None),
    ("ALTER TABLE @ RENAME v TO w", ACCESS_EXCLUSIVE, None),
    ("DROP TABLE @ CASCADE", ACCESS_EXCLUSIVE, None),
];

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    super::in_memory::move_keeping_checks(scene);
    let table = format!("rows{}", scene.id);
    let waits = [("implicit_locks", "on"), ("default_transaction_isolation", "read committed")];
    let (mut holder, mut other) = (scene.connect(&waits)?, scene.connect(&waits)?);
    holder.set_up(&format!(
        "CREATE TABLE {table} (n int PRIMARY KEY, v int); CREATE TABLE {table}_child (n int REFERENCES {table});
         INSERT INTO {table} VALUES (1, 0), (2, 0)"
    ))?;
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        let (row, (mode, row_mode)) = (1 + scene.below(2), (scene.below(8), scene.below(4)));
        let (sql, mut held, mut held_row) = match scene.below(4) {
            0 => (format!("LOCK TABLE @ IN {} MODE", TABLE_MODES[mode].0), Some(mode), None),
            1 => {
                (format!("SELECT * FROM @ WHERE n = # FOR {}", ROW_MODES[row_mode].0), Some(ROW_SHARE), Some(row_mode))
            }
            _ => {
                let (sql, mode, row_mode) = scene.choose(&STATEMENTS);
                (sql.to_owned(), Some(mode), row_mode)
            }
        };
        holder.set_up(&format!("BEGIN; SAVEPOINT s; {}", sql.replace('@', &table).replace('#', &row.to_string())))?;
        if scene.one_in(5) {
            holder.set_up("ROLLBACK TO s")?;
            (held, held_row) = (None, None);
        }
        let conflicts = |marks: &str, held: Option<usize>| held.is_some_and(|mode| marks.as_bytes()[mode] == b'x');
        // NOWAIT of a row would wait for the table.
        let (wish, is_refused) = if conflicts(TABLE_MODES[ROW_SHARE].1, held) || scene.one_in(2) {
            let (name, marks) = scene.choose(&TABLE_MODES);
            (format!("LOCK TABLE {table} IN {name} MODE NOWAIT"), conflicts(marks, held))
        } else {
            let ((name, marks), wanted) = (scene.choose(&ROW_MODES), 1 + scene.below(2));
            let sql = format!("SELECT n FROM {table} WHERE n = {wanted} FOR {name} NOWAIT");
            (sql, wanted == row && conflicts(marks, held_row))
        };
        let mut errors = other.ask(&[query(&format!("BEGIN; {wish}"))]);
        errors.retain(|said| matches!(said, Said::Error(_)));
        other.compare(&errors, is_refused.then(|| Said::error("55P03")).as_slice())?;
        other.set_up("ROLLBACK").and(holder.set_up("ROLLBACK"))?;
    }
    holder.hang_up().and(other.hang_up())
}
