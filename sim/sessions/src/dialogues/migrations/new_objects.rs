//! Draws new objects. Each kind has only a few, so most objects have several dependents, and names come back.

use std::collections::BTreeMap;
use std::mem::discriminant;

use super::change::Change;
use super::expression::{Condition, Expression, VALUES};
use super::generator::Generator;
use super::object::{Column, ForeignKey, Id, Index, Kind, Object, Role, Source, Type};
use super::sql::{clause, list};

/// A kind of objects. Each needs only earlier ones.
#[derive(Clone, Copy, PartialEq)]
pub enum Feature {
    Schema,
    Function,
    Enum,
    Domain,
    Table,
    Column,
    Sequence,
    Key,
    Index,
    Check,
    ForeignKey,
    View,
    Trigger,
    Policy,
    Routine,
}

impl Generator<'_> {
    pub fn create(&mut self, feature: Feature) -> Option<Change> {
        let (parent, kind) = match feature {
            Feature::Schema => (Id::DATABASE, Kind::Schema),
            Feature::Function => (self.any(&Kind::Schema)?, Kind::Function { divisor: VALUES }),
            Feature::Enum => match self.any(&Kind::Enum).filter(|_| !self.scene.one_in(5)) {
                Some(of) => (of, Kind::Label(self.scene.below(VALUES))),
                None => (self.any(&Kind::Schema)?, Kind::Enum),
            },
            Feature::Domain => self.domain_or_check()?,
            Feature::Table => (self.any(&Kind::Schema)?, Kind::Table),
            Feature::Column => (self.table?, Kind::Column(self.new_column()?)),
            Feature::Sequence => match self.scene.below(3) {
                0 => (self.any(&Kind::Schema)?, Kind::Sequence),
                1 => (self.column()?, Kind::Sequence),
                _ => (self.column()?, Kind::Identity),
            },
            Feature::Key => {
                let role = self.scene.choose(&[Role::Primary, Role::Constraint, Role::Deferrable]);
                (self.table?, Kind::Index(Index::of_constraint(role, self.some(&self.model.columns(self.table?))?)))
            }
            Feature::Index => (self.table?, Kind::Index(self.index()?)),
            Feature::Check => {
                (self.table?, Kind::Check { condition: self.condition()?, is_valid: !self.scene.one_in(3) })
            }
            Feature::ForeignKey => (self.table?, Kind::ForeignKey(self.foreign_key()?)),
            Feature::View => (self.any(&Kind::Schema)?, self.view()?),
            Feature::Trigger => match self.any(&Kind::TriggerFunction).filter(|_| !self.scene.one_in(8)) {
                Some(function) => (self.table?, self.trigger(function)?),
                None => (self.any(&Kind::Schema)?, Kind::TriggerFunction),
            },
            Feature::Policy => (self.table?, self.policy()?),
            Feature::Routine => (self.any(&Kind::Schema)?, self.routine()?),
        };
        let most = if kind.is_part() || kind.index().is_some() { 5 } else { 2 };
        let siblings =
            self.model.parts(parent).filter(|(_, other)| discriminant(*other) == discriminant(&kind)).count();
        (siblings < most).then(|| Change::Create(Id(self.number()), self.object(parent, kind)))
    }

    pub fn object(&mut self, parent: Id, kind: Kind) -> Object {
        Object { name: self.name(&kind), parent, kind, attributes: BTreeMap::new() }
    }

    pub fn name(&mut self, kind: &Kind) -> String {
        let (word, count) = match kind {
            Kind::Schema => return format!("migrated{}", self.scene.below(3)),
            Kind::Label(_) => return format!("'l{}'", self.scene.below(7)),
            Kind::Routine { .. } => ("routine", 2),
            Kind::Function { .. } => ("f", 3),
            Kind::TriggerFunction => ("fire", 3),
            Kind::Enum | Kind::Domain(_) => ("type", 5),
            Kind::Table | Kind::View { .. } => ("t", 7),
            Kind::Column(_) => ("c", 7),
            Kind::Sequence | Kind::Identity => ("s", 6),
            Kind::Index(Index { role: Role::Primary, .. }) => ("key", 3),
            Kind::Index(_) => ("i", 14),
            Kind::Check { .. } | Kind::ForeignKey(_) => ("rule", 8),
            Kind::Trigger(_) => ("trigger", 6),
            Kind::Policy(_) => ("policy", 6),
        };
        match self.scene.below(count) {
            0 => format!("\"A {word}\""),
            number => format!("{word}{number}"),
        }
    }

    pub fn expression(&mut self, columns: &[Id]) -> Expression {
        let first = self.operand(columns);
        if self.scene.one_in(4) { Expression::Sum(Box::new([first, self.operand(columns)])) } else { self.wrap(first) }
    }

    fn operand(&mut self, columns: &[Id]) -> Expression {
        let Some(column) = self.pick(columns).filter(|_| !self.scene.one_in(10)) else { return Expression::RowNumber };
        match self.model.column(column).datatype {
            Type::Enum(of) => {
                self.label(of).map_or(Expression::RowNumber, |label| Expression::HasLabel { column, label })
            }
            _ => Expression::Column(column),
        }
    }

    fn wrap(&mut self, operand: Expression) -> Expression {
        match self.scene.below(7) {
            0 => Expression::Half(operand.into()),
            1 => Expression::NullIf(operand.into(), self.scene.below(VALUES)),
            2 => Expression::Coalesce(operand.into(), self.scene.below(VALUES)),
            3..6 if let Some(function) = self.function() => Expression::Call(function, operand.into()),
            _ => operand,
        }
    }

    pub fn function(&mut self) -> Option<Id> {
        self.find(|object| matches!(object.kind, Kind::Function { .. }))
    }

    fn label(&mut self, of: Id) -> Option<Id> {
        self.find(|object| object.parent == of)
    }

    fn domain(&mut self) -> Option<Id> {
        self.find(|object| matches!(object.kind, Kind::Domain(_)))
    }

    fn condition(&mut self) -> Option<Condition> {
        Some(Condition(self.expression(&self.model.columns(self.table?)), self.scene.below(VALUES)))
    }

    /// Any but an enum.
    pub fn datatype(&mut self) -> Type {
        match self.scene.below(8) {
            0..2 => self.scene.choose(&[Type::Numeric, Type::Text, Type::Digit]),
            2..5 if let Some(domain) = self.domain() => Type::Domain(domain),
            _ => Type::Integer(self.scene.choose(&["smallint", "int", "bigint"])),
        }
    }

    pub fn default_for(&mut self, datatype: Type) -> Source {
        let value = self.scene.below(VALUES);
        match (self.scene.below(6), datatype) {
            (0..2, _) => Source::Nothing,
            (_, Type::Enum(of)) => self.label(of).map_or(Source::Nothing, Source::Label),
            (2, _) => Source::Default(Expression::Volatile(value)),
            _ => Source::Default(self.wrap(Expression::Constant(value))),
        }
    }

    fn new_column(&mut self) -> Option<Column> {
        let datatype =
            self.any(&Kind::Enum).filter(|_| self.scene.one_in(3)).map_or_else(|| self.datatype(), Type::Enum);
        let source = if !matches!(datatype, Type::Enum(_) | Type::Domain(_)) && self.scene.one_in(4) {
            Source::Generated(self.expression(&self.model.writable_columns(self.table?)))
        } else {
            self.default_for(datatype)
        };
        Some(Column { datatype, is_required: self.scene.one_in(6), source })
    }

    fn domain_or_check(&mut self) -> Option<(Id, Kind)> {
        if let Some(domain) = self.domain().filter(|_| self.scene.one_in(2)) {
            let condition = Condition(self.wrap(Expression::Value(domain)), self.scene.below(VALUES));
            return Some((domain, Kind::Check { condition, is_valid: self.scene.one_in(2) }));
        }
        let datatype = self.domain().filter(|_| !self.scene.one_in(3)).map_or(Type::Integer("int"), Type::Domain);
        let column = Column { datatype, is_required: self.scene.one_in(6), source: self.default_for(datatype) };
        Some((self.any(&Kind::Schema)?, Kind::Domain(column)))
    }

    fn index(&mut self) -> Option<Index> {
        let columns = self.model.columns(self.table?);
        let method = self.scene.choose(&["btree", "btree", "btree", "hash", "hash", "brin"]);
        let role = self.scene.choose(&[Role::Plain(method), Role::Unique]);
        let mut keys = Vec::new();
        for column in self.some(&columns)? {
            keys.push(if self.scene.one_in(2) { self.expression(&[column]) } else { Expression::Column(column) });
        }
        let included = self.column().filter(|_| self.scene.one_in(4));
        let condition = self.condition().filter(|_| self.scene.one_in(3));
        Some(Index { role, keys, is_descending: method == "btree" && self.scene.one_in(2), included, condition })
    }

    fn foreign_key(&mut self) -> Option<ForeignKey> {
        let model = self.model;
        let key = &model[self.find(|object| object.kind.index().and_then(Index::key).is_some())?];
        let mut referenced = key.kind.index()?.key()?;
        referenced.rotate_left(self.scene.below(2));
        let family = |column: &Id| model.column(*column).datatype.family();
        let mut columns = Vec::new();
        for target in &referenced {
            let mut fitting = model.columns(self.table?);
            fitting.retain(|own| family(own) == family(target) && !referenced.contains(own) && !columns.contains(own));
            columns.push(self.pick(&fitting)?);
        }
        let cascades = model.deletes_cascade;
        let (matches_fully, is_valid) = (self.scene.one_in(3), !self.scene.one_in(4));
        Some(ForeignKey { columns, table: key.parent, referenced, matches_fully, cascades, is_valid })
    }

    fn view(&mut self) -> Option<Kind> {
        let mut branches = Vec::new();
        for _ in 0..=self.scene.below(2) {
            let source = self.find(|object| matches!(object.kind, Kind::Table | Kind::View { .. }))?;
            branches.push(match self.model[source].kind {
                Kind::Table => format!("SELECT k, {} AS x FROM {source}", self.expression(&self.model.columns(source))),
                _ => format!("SELECT * FROM {source}"),
            });
        }
        Some(Kind::View { query: branches.join(" UNION "), is_materialized: self.scene.one_in(3) })
    }

    /// A trigger raises one to three warnings, so their number hints at which triggers have fired.
    fn trigger(&mut self, function: Id) -> Option<Kind> {
        let table = self.table?;
        let columns = self.model.writable_columns(table);
        let (event, row) = match self.scene.below(5) {
            0 => ("DELETE OR TRUNCATE".into(), None),
            1 => ("DELETE OR UPDATE".into(), Some("old")),
            2 => (format!("UPDATE OF {}", list(self.some(&columns)?)), Some("new")),
            _ => ("INSERT OR UPDATE".into(), Some("new")),
        };
        let condition = row.and_then(|row| match self.expression(&columns) {
            Expression::Column(column) => Some(format!("{row}.{column}::int > 2")),
            Expression::HasLabel { column, label } => Some(format!("{row}.{column} >= {label}")),
            Expression::Call(called, operand) => Some(format!("{called}({row}.{}::int) > 2", operand.column()?)),
            _ => None,
        });
        let (time, level) = (self.scene.choose(&["BEFORE", "AFTER"]), row.map_or("STATEMENT", |_| "ROW"));
        let (condition, warnings) = (clause("WHEN", condition), 1 + self.number() % 3);
        Some(Kind::Trigger(format!(
            "{time} {event} ON {table} FOR EACH {level}{condition} EXECUTE FUNCTION {function}('{warnings}')"
        )))
    }

    /// In a subquery, the name of a dropped column may still be found in the policy's own table.
    fn policy(&mut self) -> Option<Kind> {
        let (table, other) = (self.table?, self.any(&Kind::Table)?);
        let [outer, inner] = [table, other].map(|of| self.expression(&self.model.columns(of)));
        let using = if other == table {
            format!("{outer} > 2")
        } else {
            format!("{outer} IN (SELECT {inner} FROM {other} AS other)")
        };
        let check = clause("WITH CHECK", self.condition().filter(|_| self.scene.one_in(2)));
        Some(Kind::Policy(format!("ON {table} USING ({using}){check}")))
    }

    fn routine(&mut self) -> Option<Kind> {
        let mut any_type = || self.find(|object| matches!(object.kind, Kind::Table | Kind::Enum | Kind::Domain(_)));
        let (first, second, result) = (any_type()?, any_type()?, any_type()?);
        let default =
            if self.model[second].kind == Kind::Enum { self.default_for(Type::Enum(second)) } else { Source::Nothing };
        let definition =
            format!("(a {first}, b {second}{default}) RETURNS {result} LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'");
        Some(Kind::Routine { signature: [first, second], definition })
    }
}
