//! Draws INSERT, UPDATE, DELETE and MERGE.

use super::Draw;
use super::expressions::{binary, readable};
use crate::relational::database::Table;
use crate::relational::statement::{Binary, Column, Command, Expr, Input, Name, OnConflict, Write};
use crate::relational::value::{Kind, Value};

/// A table with more rows gets no new ones, because the model compares each row with each other one.
const MAX_ROWS: usize = 12;

impl Draw<'_> {
    pub(super) fn write(&mut self, name: Name, table: &Table) -> Option<Command> {
        let (source_name, source) = self.table()?;
        let (own, other) = (readable(&table.columns, Expr::Column), readable(&source.columns, Expr::Other));
        let has_room = table.rows.len() < MAX_ROWS;
        let write = match self.below(100) {
            0..33 if has_room => return self.insert(name, table),
            33..38 if has_room => {
                let set = Some(self.new_row(table, &other)).filter(|set| !set.is_empty())?;
                Write::InsertSelect { source: source_name, set, filter: self.maybe(70, |draw| draw.test(&other)) }
            }
            38..50 if has_room => {
                let both = [own, other.clone()].concat();
                Write::Merge {
                    source: source_name,
                    on: self.condition(table, Some(&source))?,
                    delete: self.maybe(40, |draw| draw.test(&both)),
                    update: self.maybe(80, |draw| draw.assignments(table, &both)).unwrap_or_default(),
                    insert: self.maybe(70, |draw| Some(draw.new_row(table, &other))).unwrap_or_default(),
                }
            }
            50..60 => {
                // Moves all values of a key, so that rows take over each other's keys.
                let key = self.any(table.unique_indexes())?.keys.first()?.as_column()?;
                let moved = binary(Binary::Plus, Expr::Column(key), Expr::Literal(Value::Int(self.pick(&[-1, 1]))));
                Write::Update {
                    set: vec![(key, Input::Expr(moved))],
                    source: None,
                    filter: self.maybe(30, |draw| draw.condition(table, None)),
                }
            }
            60..83 => Write::Update {
                set: self.assignments(table, &own)?,
                source: None,
                filter: self.maybe(80, |draw| draw.condition(table, None)),
            },
            83..87 => Write::Update {
                set: self.assignments(table, &other)?,
                source: Some(source_name),
                filter: Some(self.condition(table, Some(&source))?),
            },
            87..90 => Write::Delete { source: Some(source_name), filter: Some(self.condition(table, Some(&source))?) },
            _ => Write::Delete { source: None, filter: Some(self.condition(table, None)?) },
        };
        let returning = !matches!(write, Write::Merge { .. }) && self.percent(60);
        Some(Command::Write { table: name, write, returning })
    }

    pub(super) fn insert(&mut self, name: Name, table: &Table) -> Option<Command> {
        let columns = self.inserted_columns(table);
        let rows = (0..=self.below(3)).map(|_| columns.iter().map(|column| self.input(table, column, &[])).collect());
        let rows = rows.collect();
        let conflict = self.maybe(40, |draw| draw.on_conflict(table));
        let write = Write::Insert { columns: columns.iter().map(|column| column.name).collect(), rows, conflict };
        (!columns.is_empty()).then(|| Command::Write { table: name, write, returning: self.percent(50) })
    }

    fn on_conflict(&mut self, table: &Table) -> Option<OnConflict> {
        let (keys, condition) = match self.below(20) {
            0..4 => return Some(OnConflict { keys: Vec::new(), condition: None, set: Vec::new(), filter: None }),
            4 => (vec![Expr::Column(self.any(&table.columns)?.name)], None),
            _ => self.any(table.unique_indexes()).map(|index| (index.keys.clone(), index.condition.clone()))?,
        };
        let both = [readable(&table.columns, Expr::Column), readable(&table.columns, Expr::Other)].concat();
        let set = self.maybe(80, |draw| draw.assignments(table, &both)).unwrap_or_default();
        let filter = self.maybe(25, |draw| draw.test(&both)).filter(|_| !set.is_empty());
        Some(OnConflict { keys, condition, set, filter })
    }

    fn inserted_columns<'t>(&mut self, table: &'t Table) -> Vec<&'t Column> {
        table.columns.iter().filter(|column| self.percent(if column.generated.is_some() { 3 } else { 88 })).collect()
    }

    fn new_row(&mut self, table: &Table, from: &[(Expr, Kind)]) -> Vec<(Name, Input)> {
        self.inserted_columns(table).into_iter().map(|column| (column.name, self.input(table, column, from))).collect()
    }

    fn assignments(&mut self, table: &Table, from: &[(Expr, Kind)]) -> Option<Vec<(Name, Input)>> {
        let mut set = Vec::new();
        for _ in 0..=self.below(2) {
            let column = self.any(&table.columns)?;
            if column.generated.is_none() || self.percent(20) {
                set.push((column.name, self.input(table, column, from)));
            }
        }
        Some(set).filter(|set| !set.is_empty())
    }

    /// What a column gets. `from` are the columns that the statement can read there.
    fn input(&mut self, table: &Table, column: &Column, from: &[(Expr, Kind)]) -> Input {
        let (database, kind) = (self.database, column.datatype.kind());
        let literal = |value| Input::Expr(Expr::Literal(value));
        let computed = match self.below(100) {
            0..4 => Some(Input::Default),
            4..10 => Some(literal(Value::Null)),
            10..18 if kind == Kind::Int => Some(Input::Above(column.name)),
            18..30 => self.call(kind, from),
            30..35 if kind.is_number() => {
                let integers = from.iter().filter(|(_, kind)| *kind == Kind::Int).map(|(column, _)| column.clone());
                self.any(integers.clone())
                    .zip(self.any(integers))
                    .map(|(dividend, divisor)| Input::Quotient(dividend, divisor))
            }
            35..70 => self.term_for(from, kind).map(Input::Expr),
            _ => None,
        };
        computed.unwrap_or_else(|| {
            // Most values of a foreign key have a parent.
            let of_parent = self.maybe(90, |draw| {
                let key = draw.any(table.foreign_keys().filter(|key| key.columns.contains(&column.name)))?;
                let referenced = key.referenced[key.columns.iter().position(|own| *own == column.name)?];
                draw.stored_value(&database.tables[&key.parent], referenced)
            });
            let kind = if kind.is_number() && self.percent(10) { Kind::Decimal } else { kind };
            literal(of_parent.unwrap_or_else(|| self.value(kind)))
        })
    }

    fn call(&mut self, kind: Kind, from: &[(Expr, Kind)]) -> Option<Input> {
        let functions = self.database.functions.iter();
        let (name, function) =
            self.any(functions.filter(|(_, function)| function.datatype.kind().converts_to(kind)))?;
        let own = function.datatype.kind();
        let argument = match self.any(from.iter().filter(|(_, kind)| *kind == own)) {
            _ if self.percent(25) => Expr::Literal(Value::Null),
            Some((column, _)) => column.clone(),
            None => Expr::Literal(self.value(own)),
        };
        Some(Input::Call(*name, argument))
    }
}
