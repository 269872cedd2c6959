//! The two tables that all ingredients share, and the many ways to read and write them.
//!
//! Each row is a list, to which clients only append. A list shows the order of its writes (Kingsbury and Alvaro, "Elle", 2020).
//! All other columns follow from the list, so each row that is read proves by itself whether it is whole:
//!
//! ```text
//! k | items       | n | tag | pad
//! 4 | ' 700 1210' | 2 | 4   | '00001210' 4 times
//! ```

use sim_core::in_words;
use std::ops::RangeInclusive;

use engine_postgres::driver::TextResult;
use serde::{Deserialize, Serialize};

use super::history::List;
use super::ingredients::{Kind, VIOLATIONS};
use super::session::Session;
use super::work::Choices;
use super::{Failure, Mix, Request};

/// What each read selects. The last value is short, and yet changes with each byte of `pad`. The cast keeps prepared statements
/// valid while the type of `n` changes.
pub const COLUMNS: &str = "k, items, n::int, tag, length(pad) || left(pad, 8) || replace(pad, left(pad, 8), '')";

/// How often `pad` repeats its 8 bytes, by [`Write::size`]. The largest value needs more than a page.
const REPEATS: [i64; 5] = [1, 4, 30, 150, 1_100];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Table {
    /// Its primary key is `k`.
    Lists,
    /// Its primary key is `(k, n)`, so each append deletes one key and inserts another.
    Moving,
}

/// The rows that a statement uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rows {
    pub table: Table,
    /// Counts through the contended lists. `None` is the whole table.
    pub list: Option<u8>,
    /// The rows reach down over so many further contended lists.
    #[serde(default)]
    pub span: u8,
}

/// The plan that a read invites.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Path {
    Key,
    Backwards,
    Scan,
    ByCount,
    ByLength,
    ByTag,
    Join,
    Group,
    Window,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Read {
    pub rows: Rows,
    pub path: Path,
    pub is_prepared: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Statement {
    Update,
    Upsert,
    Merge,
    /// DELETE within WITH, and INSERT.
    Replace,
    /// A routine that first undoes a wrong write by an exception.
    Routine,
}

/// The column `tag` is there to meet or to violate constraints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tag {
    Key,
    Negative,
    Null,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Write {
    pub rows: Rows,
    pub statement: Statement,
    /// Counts through [`REPEATS`].
    pub size: u8,
    pub tag: Tag,
}

impl Table {
    pub const ALL: [Self; 2] = [Self::Lists, Self::Moving];

    pub fn name(self) -> &'static str {
        match self {
            Self::Lists => "lists",
            Self::Moving => "moving",
        }
    }

    /// The key of a row in the history.
    pub fn key(self, k: u64) -> u64 {
        self as u64 * 10_000 + k
    }

    pub fn whole(self) -> Rows {
        Rows { table: self, list: None, span: 0 }
    }

    pub fn row(self, list: u8) -> Rows {
        Rows { table: self, list: Some(list), span: 0 }
    }

    pub fn setup(self, mix: &Mix<'_>) -> String {
        let keys = match self {
            Self::Lists => "PRIMARY KEY (k)",
            Self::Moving => "PRIMARY KEY (k, n), UNIQUE (k)",
        };
        let name = self.name();
        let last = mix.rows() - 1;
        format!(
            "CREATE TABLE {name} (k int, items text NOT NULL, n int NOT NULL, tag int, pad text NOT NULL, {keys}); \
             INSERT INTO {name} SELECT k, '', 0, k, '00000000' FROM generate_series(0, {last}) k"
        )
    }

    /// Checks each row of a result with [`COLUMNS`] against its list. Returns the lists in the order of their keys in the history.
    pub fn parse(self, session: &Session<'_, '_>, result: &TextResult) -> Result<Vec<(u64, List)>, Failure> {
        let mut lists = Vec::new();
        for row in &result.rows {
            let Some((k, list)) = parse_row(row).filter(|(k, list)| row[2..] == derived_columns(*k, list)) else {
                return Err(session.violation("torn-row", &in_words!("nobody has written {row:?} to {}", self.name())));
            };
            lists.push((self.key(k), list));
        }
        lists.sort();
        Ok(lists)
    }

    /// Like [`Table::parse`], for a result that must have exactly the rows `ks`.
    pub fn parse_all(
        self,
        session: &Session<'_, '_>,
        result: &TextResult,
        ks: RangeInclusive<u64>,
    ) -> Result<Vec<(u64, List)>, Failure> {
        let lists = self.parse(session, result)?;
        let found: Vec<u64> = lists.iter().map(|(key, _)| key - self.key(0)).collect();
        let is_complete = ks.clone().eq(found.iter().copied());
        session.require(is_complete, "wrong-rows", || format!("{} returns {found:?} for {ks:?}", self.name()))?;
        Ok(lists)
    }
}

/// The first two columns of a row, as a key and a list.
pub fn parse_row(row: &[Option<String>]) -> Option<(u64, List)> {
    let [Some(k), Some(items), ..] = row else { return None };
    let list: Option<List> = items.split_whitespace().map(|item| item.parse().ok()).collect();
    Some((k.parse().ok()?, list?))
}

/// The last digit of an element is its [`Tag`], and the one before is its size.
fn derived_columns(k: u64, list: &[i64]) -> [Option<String>; 3] {
    let element = list.last().copied().unwrap_or(0);
    let tag = match element % 10 {
        0 => Some(k.to_string()),
        1 => Some("-1".to_owned()),
        _ => None,
    };
    let pad = REPEATS.get((element / 10 % 10) as usize).map(|repeats| format!("{}{}", 8 * repeats, pad_unit(element)));
    [Some(list.len().to_string()), tag, pad]
}

fn pad_unit(element: i64) -> String {
    format!("{:08}", element % 100_000_000)
}

impl Rows {
    pub fn draw_one(choices: &mut Choices) -> Self {
        choices.choose(&Table::ALL).row(choices.below(60))
    }

    pub fn draw(choices: &mut Choices) -> Self {
        let one = Self::draw_one(choices);
        if choices.percent(25) { one.table.whole() } else { Self { span: choices.choose(&[0, 0, 0, 1, 1, 2]), ..one } }
    }

    /// The values of the column `k`.
    pub fn ks(self, mix: &Mix<'_>) -> RangeInclusive<u64> {
        let Some(list) = self.list else { return 0..=mix.rows() - 1 };
        let k = u64::from(list % mix.shape.lists) * u64::from(mix.work.spacing);
        k.saturating_sub(u64::from(self.span) * u64::from(mix.work.spacing))..=k
    }

    /// What follows `k` in a condition.
    pub fn test(self, mix: &Mix<'_>) -> String {
        self.test_of(mix, &self.ks(mix).end().to_string())
    }

    fn test_of(self, mix: &Mix<'_>, last: &str) -> String {
        match (self.list, self.span) {
            (None, _) => format!("<= {last}"),
            (Some(_), 0) => format!("= {last}"),
            (Some(_), _) => format!("BETWEEN {} AND {last}", self.ks(mix).start()),
        }
    }
}

impl Read {
    pub fn draw(choices: &mut Choices) -> Self {
        use Path::{Backwards, ByCount, ByLength, ByTag, Group, Join, Key, Scan, Window};
        Self {
            rows: Rows::draw(choices),
            path: choices.choose(&[Key, Key, Key, Key, Backwards, Scan, ByCount, ByLength, ByTag, Join, Group, Window]),
            is_prepared: choices.percent(40),
        }
    }

    pub fn by_key(rows: Rows) -> Self {
        Self { rows, path: Path::Key, is_prepared: false }
    }

    pub fn sql(self, mix: &Mix<'_>) -> String {
        let table = self.rows.table.name();
        let test = if self.is_prepared { self.rows.test_of(mix, "$1") } else { self.rows.test(mix) };
        // `k + 0` keeps the optimizer from the primary key.
        let source = match self.path {
            Path::Key => format!("{table} WHERE k {test}"),
            Path::Backwards => format!("{table} WHERE k {test} ORDER BY k DESC"),
            Path::Scan => format!("{table} WHERE k + 0 {test} ORDER BY pad"),
            Path::ByCount => format!("{table} WHERE n >= 0 AND k + 0 {test}"),
            Path::ByLength => format!("{table} WHERE length(items) >= 0 AND k + 0 {test}"),
            Path::ByTag => format!(
                "(SELECT * FROM {table} WHERE tag >= 0 UNION ALL SELECT * FROM {table} WHERE tag = -1 \
                 UNION ALL SELECT * FROM {table} WHERE tag IS NULL) t WHERE k + 0 {test}"
            ),
            Path::Join => format!(
                "(SELECT k, items, tag FROM {table}) a JOIN (SELECT k, n, pad FROM {table}) b USING (k) WHERE k {test}"
            ),
            Path::Group => format!("{table} WHERE k {test} GROUP BY pad, tag, n, items, k HAVING count(*) = 1"),
            Path::Window => format!(
                "(SELECT *, count(*) OVER (PARTITION BY pad, k) AS copies FROM {table}) t WHERE copies = 1 AND k {test}"
            ),
        };
        format!("SELECT {COLUMNS} FROM {source}")
    }

    /// `clause` is appended to the query, like ` FOR UPDATE`.
    pub async fn send(self, session: &mut Session<'_, '_>, clause: &str) -> Result<TextResult, Failure> {
        let sql = self.sql(session.mix) + clause;
        let parameters = [*self.rows.ks(session.mix).end()];
        session.send(if self.is_prepared { Request::Prepared(&sql, &parameters) } else { Request::Query(&sql) }).await
    }

    /// Returns the lists without recording them.
    pub async fn fetch(self, session: &mut Session<'_, '_>, clause: &str) -> Result<Vec<(u64, List)>, Failure> {
        let result = self.send(session, clause).await?;
        self.rows.table.parse_all(session, &result, self.rows.ks(session.mix))
    }

    pub async fn perform(self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let view = session.view();
        let lists = self.fetch(session, "").await?;
        session.saw(&view, &lists, false)
    }
}

impl Write {
    pub fn draw(choices: &mut Choices) -> Self {
        use Statement::{Merge, Replace, Routine, Update, Upsert};
        Self {
            rows: Rows::draw_one(choices),
            statement: choices.choose(&[Update, Update, Update, Update, Upsert, Merge, Replace, Routine]),
            size: choices.choose(&[0, 0, 0, 0, 1, 1, 2, 2, 3, 4]),
            tag: if choices.percent(70) {
                Tag::Key
            } else {
                choices.choose(&[Tag::Negative, Tag::Negative, Tag::Null])
            },
        }
    }

    pub fn plain(rows: Rows) -> Self {
        Self { rows, statement: Statement::Update, size: 0, tag: Tag::Key }
    }

    /// Returns the lists after the write.
    pub async fn perform(self, session: &mut Session<'_, '_>) -> Result<Vec<(u64, List)>, Failure> {
        let table = self.rows.table;
        let ks = self.rows.ks(session.mix);
        let size = usize::from(self.size) % REPEATS.len();
        let element = session.mix.fresh_number() * 100 + size as i64 * 10 + self.tag as i64;
        let sql = self.sql(session.mix, element, REPEATS[size]);
        if self.tag != Tag::Key && session.mix.work.has(Kind::Schema) {
            session.errors = VIOLATIONS;
        }
        let statement = async |session: &mut Session<'_, '_>| {
            let result = session.send(Request::Query(&sql)).await?;
            table.parse_all(session, &result, ks.clone())
        };
        session.append(ks.clone().map(|k| table.key(k)), element, statement).await
    }

    fn sql(self, mix: &Mix<'_>, element: i64, repeats: i64) -> String {
        let table = self.rows.table.name();
        let test = self.rows.test(mix);
        let (first, last) = self.rows.ks(mix).into_inner();
        let items = format!("t.items || ' {element}'");
        let pad = format!("repeat('{}', {repeats})", pad_unit(element));
        let tag = match self.tag {
            Tag::Key => "t.k",
            Tag::Negative => "-1",
            Tag::Null => "NULL::int",
        };
        let set = format!("SET items = {items}, n = t.n + 1, tag = {tag}, pad = {pad}");
        let insert = format!("INSERT INTO {table} AS t (k, items, n, tag, pad)");
        let keys = format!("generate_series({first}, {last}) s");
        let select = Read::by_key(self.rows).sql(mix);
        match self.statement {
            Statement::Update => format!("UPDATE {table} t {set} WHERE k {test} RETURNING {COLUMNS}"),
            Statement::Upsert => format!(
                "{insert} SELECT s, '', 0, s, '' FROM {keys} ON CONFLICT (k) DO UPDATE {set} RETURNING {COLUMNS}"
            ),
            Statement::Merge => {
                format!("MERGE INTO {table} t USING {keys} ON k = s WHEN MATCHED THEN UPDATE {set}; {select}")
            }
            Statement::Replace => format!(
                "WITH gone AS (DELETE FROM {table} WHERE k {test} RETURNING *) \
                 {insert} SELECT k, {items}, n + 1, {tag}, {pad} FROM gone t RETURNING {COLUMNS}"
            ),
            Statement::Routine => format!(
                "DO $$ BEGIN BEGIN DELETE FROM {table} WHERE k {test}; RAISE 'undo'; \
                 EXCEPTION WHEN raise_exception THEN NULL; END; UPDATE {table} t {set} WHERE k {test}; END $$; {select}"
            ),
        }
    }
}
