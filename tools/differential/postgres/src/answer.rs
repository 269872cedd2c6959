//! Asks a server, and compares two answers.
//!
//! Any two errors agree, because a statement with several faults may report either one.

use anyhow::Result;
use tokio_postgres::types::{FromSql, Kind, Type};
use tokio_postgres::{Client, SimpleQueryMessage};

#[derive(Clone, Copy, Default)]
pub struct Mode {
    /// Whether the order of the rows is total.
    pub ordered: bool,
    /// Whether to ask for types and binary values instead of text.
    pub binary: bool,
}

type Row = Vec<Option<String>>;

#[derive(Clone, Default)]
pub struct Table {
    types: Vec<u32>,
    rows: Vec<Row>,
    /// The number in the command tag.
    count: u64,
}

impl Table {
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// The first value, if it is a whole number.
    pub fn number(&self) -> Option<u64> {
        self.rows.first()?.first()?.as_ref()?.parse().ok()
    }

    /// The first line of a plan. A text in it can have line breaks, so the line ends with its counts.
    pub fn top_of_plan(&self) -> String {
        let plan: String = self.rows.iter().map(show).collect();
        plan.split_inclusive(", starts ").next().unwrap_or_default().to_owned()
    }
}

/// A result, or the error that the server has sent.
pub type Answer = Result<Table, String>;

pub struct Difference {
    pub what: &'static str,
    /// What Orrery and PostgreSQL have answered.
    pub sides: [String; 2],
}

/// Fails only if the connection or the protocol does.
pub async fn ask(client: &Client, sql: &str, mode: Mode) -> Result<Answer> {
    match if mode.binary { binary(client, sql).await } else { text(client, sql).await } {
        Ok(table) => Ok(Ok(table)),
        Err(error) => match error.as_db_error() {
            Some(error) => Ok(Err(format!("error {}: {}", error.code().code(), error.message()))),
            None => Err(error.into()),
        },
    }
}

async fn text(client: &Client, sql: &str) -> Result<Table, tokio_postgres::Error> {
    let mut table = Table::default();
    for message in client.simple_query(sql).await? {
        match message {
            SimpleQueryMessage::Row(row) => {
                table.rows.push((0..row.len()).map(|i| row.get(i).map(str::to_owned)).collect());
            }
            SimpleQueryMessage::CommandComplete(count) => table.count = count,
            _ => {}
        }
    }
    Ok(table)
}

async fn binary(client: &Client, sql: &str) -> Result<Table, tokio_postgres::Error> {
    let statement = client.prepare(sql).await?;
    let types = statement.columns().iter().map(|column| oid(column.type_())).collect();
    let mut table = Table { types, ..Table::default() };
    for row in client.query(&statement, &[]).await? {
        table.rows.push((0..row.len()).map(|i| row.get::<_, Option<Binary>>(i).map(|value| value.0)).collect());
    }
    Ok(table)
}

/// Orrery describes varchar and enums as text, and a domain as its base type.
fn oid(of: &Type) -> u32 {
    match of.kind() {
        Kind::Enum(_) => Type::TEXT.oid(),
        Kind::Array(element) if oid(element) == Type::TEXT.oid() => Type::TEXT_ARRAY.oid(),
        Kind::Array(element) if *element.kind() == Kind::Domain(Type::INT4) => Type::INT4_ARRAY.oid(),
        _ if *of == Type::VARCHAR => Type::TEXT.oid(),
        _ => of.oid(),
    }
}

/// A binary value as text, without what may differ: the bits of a NaN, and the OID within an array.
struct Binary(String);

impl FromSql<'_> for Binary {
    fn from_sql(of: &Type, raw: &[u8]) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        Ok(Self(match of.kind() {
            Kind::Array(element)
                if raw.get(8..12) == Some(&element.oid().to_be_bytes())
                    && let Ok(elements) = Vec::<Option<Self>>::from_sql(of, raw) =>
            {
                let elements: Row = elements.into_iter().map(|value| value.map(|value| value.0)).collect();
                format!("bounds {:?}: {elements:?}", raw.get(12..20))
            }
            _ if *of == Type::FLOAT4 && f32::from_sql(of, raw).is_ok_and(f32::is_nan) => "NaN".to_owned(),
            _ if *of == Type::FLOAT8 && f64::from_sql(of, raw).is_ok_and(f64::is_nan) => "NaN".to_owned(),
            _ => format!("{raw:02x?}"),
        }))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

pub fn compare(answers: [Answer; 2], mode: Mode) -> Option<Difference> {
    let (what, sides) = match answers {
        [Err(_), Err(_)] => return None,
        [Err(error), Ok(_)] => ("only Orrery fails", [error, "success".to_owned()]),
        [Ok(_), Err(error)] => ("only PostgreSQL fails", ["success".to_owned(), error]),
        [Ok(a), Ok(b)] if a.types != b.types => ("types", [a, b].map(|table| format!("{:?}", table.types))),
        [Ok(a), Ok(b)] if a.count != b.count => ("row counts", [a, b].map(|table| table.count.to_string())),
        [Ok(mut a), Ok(mut b)] => {
            if !mode.ordered {
                a.rows.sort_unstable();
                b.rows.sort_unstable();
            }
            let at = (0..a.rows.len().max(b.rows.len())).find(|&i| a.rows.get(i) != b.rows.get(i))?;
            ("rows", [a, b].map(|table| table.rows.get(at).map_or("no further row".to_owned(), show)))
        }
    };
    Some(Difference { what, sides })
}

fn show(row: &Row) -> String {
    let values = row.iter().map(|value| value.as_ref().map_or("NULL".to_owned(), |text| format!("'{text}'")));
    values.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(values: &[Option<&str>]) -> Table {
        Table { rows: values.iter().map(|value| vec![value.map(str::to_owned)]).collect(), ..Table::default() }
    }

    #[test]
    fn wrong_answers_are_rejected() {
        let one = Some("1.0");
        let right = table(&[one, one, None]);
        for wrong in [
            Ok(table(&[])),
            Ok(table(&[one, None])),
            Ok(table(&[one, None, None])),
            Ok(table(&[one, Some("1.00"), None])),
            Ok(table(&[one, one, Some("NULL")])),
            Ok(table(&[one, one, Some("")])),
            Ok(Table { types: vec![20], ..right.clone() }),
            Ok(Table { count: 1, ..right.clone() }),
            Err("error".to_owned()),
        ] {
            assert!(compare([wrong.clone(), Ok(right.clone())], Mode::default()).is_some());
            assert!(compare([Ok(right.clone()), wrong], Mode::default()).is_some());
        }
    }

    #[test]
    fn only_a_total_order_counts() {
        for ordered in [false, true] {
            let answers = [Ok(table(&[Some("1"), None])), Ok(table(&[None, Some("1")]))];
            assert_eq!(compare(answers, Mode { ordered, binary: false }).is_some(), ordered);
        }
    }

    #[test]
    fn binary_floats_differ_by_one_bit_unless_they_are_nan() {
        let read = |x: f64| Binary::from_sql(&Type::FLOAT8, &x.to_be_bytes()).unwrap().0;
        assert_ne!(read(1.0), read(1f64.next_up()));
        assert_eq!(read(f64::NAN), read(-f64::NAN));
    }
}
