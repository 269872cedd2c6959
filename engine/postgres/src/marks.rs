//! A cursor FOR UPDATE leaves out the rows that its own transaction has changed or deleted since DECLARE, as in PostgreSQL.
//!
//! DECLARE computes and locks all rows, so only this transaction can change them. Each row comes with a *mark*, which names the
//! stored rows behind it and their content. If the transaction has written since, FETCH first lets the node check the marks.

use engine::sql::types::Value;
use engine::sql::{self, Output};

use crate::client::{LIMITS, Statement};
use crate::failure::Failure;
use crate::session::Session;

const CHECK: &str = r#"SELECT pg_catalog."are rows unchanged"(marks) FROM pg_catalog.unnest($1::text[]) AS marks"#;

/// The marks of a cursor's rows, in the same order.
pub struct Marks {
    marks: Vec<Value>,
    /// The session's count of writing statements when they were made.
    writes: u64,
}

impl Marks {
    /// The query with the marks as its last column. `None` if it locks no rows.
    pub fn query(query: &Statement) -> Result<Option<Statement>, sql::Error> {
        if !query.writes {
            return Ok(None);
        }
        let sql = format!("FOR CURSOR {}", query.sql);
        let marks_rows = sql::parse_within(&sql, LIMITS)?.marks_rows();
        Ok(marks_rows.then(|| Statement { sql: sql.into(), ..query.clone() }))
    }

    /// Splits the output of [`Marks::query`], which has just run.
    pub fn split(mut output: Output, session: &Session) -> (Output, Self) {
        let Output::Select { columns, rows } = &mut output else { unreachable!("only a query has marks") };
        columns.pop();
        let marks = rows.iter_mut().map(|row| row.pop().expect("the last column has the marks")).collect();
        (output, Self { marks, writes: session.writes() })
    }

    /// Removes changed rows, until the `wanted` rows from the position `next` on are unchanged.
    pub async fn remove_changed(
        &mut self,
        rows: &mut Vec<Vec<Value>>,
        mut next: usize,
        mut wanted: usize,
        session: &mut Session,
    ) -> Result<(), Failure> {
        assert_eq!(rows.len(), self.marks.len(), "each row has its marks");
        while session.writes() != self.writes && wanted > 0 && next < rows.len() {
            let marks = Value::Array(self.marks[next..].iter().take(wanted).cloned().collect());
            let answer = session.run(&Statement::unparsed(CHECK.into()), &[marks], false).await?;
            let Output::Select { rows: verdicts, .. } = &*answer else { unreachable!("the check is a query") };
            let unchanged: Vec<bool> = verdicts.iter().map(|row| row[0] == Value::Boolean(true)).collect();
            keep(rows, next, &unchanged);
            keep(&mut self.marks, next, &unchanged);
            let kept = unchanged.iter().filter(|&&is_unchanged| is_unchanged).count();
            (next, wanted) = (next + kept, wanted - kept);
        }
        Ok(())
    }
}

/// Of the items from `first` on, removes those whose verdict is false.
fn keep<T>(items: &mut Vec<T>, first: usize, verdicts: &[bool]) {
    let mut keeps = verdicts.iter();
    items.extract_if(first..first + verdicts.len(), |_| keeps.next() == Some(&false)).for_each(drop);
}
