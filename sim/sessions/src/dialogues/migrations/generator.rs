//! Draws changes for a model. A draw gives `None` if the model lacks what it needs.

use std::collections::BTreeMap;

use super::OWNER;
use super::change::{Change, Conversion};
use super::expression::VALUES;
use super::model::{Model, Row};
use super::new_objects::Feature;
use super::object::{Attribute, ForeignKey, Id, Index, Kind, Object, Role, Source, Type};
use crate::scene::Scene;

const MOST_ROWS: usize = 6;

#[derive(Clone, Copy, PartialEq)]
pub enum Action {
    Create(Feature),
    Drop,
    Rename,
    Move,
    Retype,
    Require,
    SetSource,
    Validate,
    Adopt,
    Replace,
    Set,
    SetOwner,
    Truncate,
    Together,
    Insert,
    Update,
    Delete,
    Maintain,
}

pub struct Generator<'a> {
    pub scene: &'a mut Scene,
    pub model: &'a Model,
    /// The table to change.
    pub table: Option<Id>,
    /// The last number that an object or a row got. A rollback does not reset it.
    pub last_number: &'a mut usize,
}

impl Generator<'_> {
    pub fn number(&mut self) -> usize {
        *self.last_number += 1;
        *self.last_number
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> Option<T> {
        (!choices.is_empty()).then(|| self.scene.choose(choices))
    }

    /// One or two.
    pub fn some(&mut self, choices: &[Id]) -> Option<Vec<Id>> {
        let (first, second) = (self.pick(choices)?, self.pick(choices)?);
        Some(if first == second || self.scene.one_in(2) { vec![first] } else { vec![first, second] })
    }

    /// Prefers the newest object. A migration often goes on with what it has just added, while the rows are older than that.
    pub fn find(&mut self, is_wanted: impl Fn(&Object) -> bool) -> Option<Id> {
        let ids = self.model.ids(is_wanted);
        if self.scene.one_in(5) { ids.last().copied() } else { self.pick(&ids) }
    }

    pub fn any(&mut self, kind: &Kind) -> Option<Id> {
        self.find(|object| object.kind == *kind)
    }

    pub fn column(&mut self) -> Option<Id> {
        self.pick(&self.model.columns(self.table?))
    }

    /// Any object. The more dependents one has, the likelier it is.
    fn target(&mut self) -> Option<Id> {
        let id = self.find(|_| true)?;
        let used: Vec<Id> = Id::all_in(&self.model[id].kind.definition()).chain([id]).collect();
        self.pick(&used)
    }

    pub fn change(&mut self, action: Action) -> Option<Change> {
        let model = self.model;
        Some(match action {
            Action::Create(feature) => self.create(feature)?,
            Action::Drop => {
                let id = self.target().filter(|id| !matches!(model[*id].kind, Kind::Label(_)))?;
                let kind = &model[id].kind;
                let takes_list = matches!(kind, Kind::Table | Kind::View { is_materialized: false, .. });
                let other = self.find(|other| takes_list && other.kind.keyword() == kind.keyword());
                let targets =
                    other.filter(|other| *other != id && self.scene.one_in(2)).into_iter().chain([id]).collect();
                Change::Drop { targets, cascades: self.scene.one_in(2) }
            }
            Action::Rename => {
                let id = self.target()?;
                Change::Rename(id, Some(self.name(&model[id].kind)).filter(|name| *name != model[id].name)?)
            }
            Action::Move => {
                let (from, schema) = (self.any(&Kind::Schema)?, self.any(&Kind::Schema)?);
                Change::Move { id: self.find(|object| object.parent == from)?, schema }
            }
            Action::Retype => self.retype()?,
            Action::Require => {
                let id = self.find(|object| object.kind.column().is_some())?;
                Change::Require(id, !model.column(id).is_required)
            }
            Action::SetSource => self.set_source()?,
            Action::Validate => Change::Validate(self.find(|object| {
                matches!(
                    object.kind,
                    Kind::Check { is_valid: false, .. } | Kind::ForeignKey(ForeignKey { is_valid: false, .. })
                )
            })?),
            Action::Adopt => {
                let index = self.find(|object| object.kind.index().is_some_and(|index| index.role == Role::Unique))?;
                let role = self.scene.choose(&[Role::Constraint, Role::Primary]);
                let kind = Kind::Index(Index::of_constraint(role, model[index].kind.index()?.key()?));
                Change::Adopt { index, id: Id(self.number()), constraint: self.object(model[index].parent, kind) }
            }
            Action::Replace => Change::Replace { function: self.function()?, divisor: 3 + self.scene.below(VALUES) },
            Action::Set => self.set_attribute()?,
            Action::SetOwner => {
                let id =
                    self.find(|object| object.kind == Kind::Schema || model[object.parent].kind == Kind::Schema)?;
                let owner = self.scene.choose(&[OWNER, OWNER, "orrery"]);
                Change::Set(id, Attribute::Owner, format!("{} OWNER TO {owner}", model.alter(id)))
            }
            Action::Truncate => {
                let tables = self.some(&model.tables())?;
                Change::Truncate { tables, cascades: self.scene.one_in(2), restarts: self.scene.one_in(2) }
            }
            Action::Together => self.together()?,
            Action::Insert if model.rows_of(self.table?).count() >= MOST_ROWS => return None,
            Action::Insert => Change::Insert(self.new_row()?),
            Action::Update => {
                let mut row = self.old_row(self.table?)?;
                let new = self.new_row()?;
                for column in self.some(&model.writable_columns(row.table))? {
                    row.set(column, new.get(column));
                }
                Change::Update(row)
            }
            Action::Delete => Change::Delete(self.old_row(self.table?)?.number),
            Action::Maintain => self.maintain()?,
        })
    }

    fn old_row(&mut self, table: Id) -> Option<Row> {
        let rows: Vec<&Row> = self.model.rows_of(table).collect();
        self.pick(&rows).cloned()
    }

    /// Most new rows satisfy the foreign keys of their table.
    pub fn new_row(&mut self) -> Option<Row> {
        let model = self.model;
        let mut row = Row { table: self.table?, number: self.number(), values: BTreeMap::new() };
        for column in model.writable_columns(row.table) {
            let value = match model.column(column).datatype {
                _ if self.scene.one_in(7) => None,
                Type::Enum(of) => self.pick(&model.labels(of).into_keys().collect::<Vec<_>>()),
                _ => Some(self.scene.below(VALUES)),
            };
            row.set(column, value);
        }
        for key in model.parts(row.table).filter_map(|(_, part)| part.foreign_key()) {
            if !self.scene.one_in(4) {
                self.give_parent(&mut row, key);
            }
        }
        Some(row)
    }

    pub fn give_parent(&mut self, row: &mut Row, key: &ForeignKey) {
        let Some(parent) = self.old_row(key.table) else { return };
        for (column, referenced) in key.columns.iter().zip(&key.referenced) {
            row.set(*column, parent.get(*referenced));
        }
    }

    fn retype(&mut self) -> Option<Change> {
        let columns = self.model.columns(self.table?);
        let mut conversions = Vec::new();
        for column in self.some(&columns)? {
            let (old, datatype) = (self.model.column(column).datatype, self.datatype());
            let is_assignable = old.family() != Type::Text || datatype.family() == Type::Text;
            let using = match self.scene.below(4) {
                _ if matches!(old, Type::Enum(_)) => return None,
                0 if is_assignable => None,
                _ if self.model[column].kind.is_generated() => return None,
                1 => Some(self.expression(&columns)),
                _ => Some(self.expression(&[column])),
            };
            conversions.push(Conversion { column, datatype, using });
        }
        Some(Change::Retype(conversions))
    }

    fn set_source(&mut self) -> Option<Change> {
        let id = self.find(|object| object.kind.column().is_some())?;
        let datatype = self.model.column(id).datatype;
        let sequence =
            self.any(&Kind::Sequence).filter(|_| !matches!(datatype, Type::Enum(_)) && !self.scene.one_in(3));
        let source = match (&self.model[id].kind, sequence) {
            (kind, _) if kind.is_generated() => Source::Nothing,
            _ if self.model.column(id).source != Source::Nothing && self.scene.one_in(2) => Source::Nothing,
            (Kind::Column(_), Some(sequence)) => Source::Sequence(sequence),
            _ => self.default_for(datatype),
        };
        Some(Change::SetSource(id, source))
    }

    fn set_attribute(&mut self) -> Option<Change> {
        let (model, id) = (self.model, self.find(|_| true)?);
        let Object { parent, kind, .. } = &model[id];
        let number = 2 + self.scene.below(9);
        let switch = self.scene.choose(&["ENABLE", "DISABLE"]);
        let (attribute, sql) = match (self.scene.below(4), kind) {
            (0, Kind::Table | Kind::View { .. }) => (Attribute::Privileges, format!("GRANT SELECT ON {id} TO PUBLIC")),
            (0, Kind::Function { .. }) => (Attribute::Privileges, format!("REVOKE ALL ON FUNCTION {id} FROM PUBLIC")),
            (0, Kind::Sequence | Kind::Identity) => {
                (Attribute::Options, format!("ALTER SEQUENCE {id} INCREMENT {number} MAXVALUE {number}0 CYCLE"))
            }
            (_, Kind::Sequence | Kind::Identity) => {
                (Attribute::NextValue, format!("ALTER SEQUENCE {id} RESTART {number}"))
            }
            (1 | 2, Kind::Table) => {
                (Attribute::Options, format!("ALTER TABLE {id} {switch} ROW LEVEL SECURITY, SET UNLOGGED"))
            }
            (1.., Kind::Trigger(_)) => (Attribute::Options, format!("ALTER TABLE {parent} {switch} TRIGGER {id}")),
            (1.., Kind::ForeignKey(_)) => {
                let time = self.scene.choose(&["NOT DEFERRABLE", "DEFERRABLE", "DEFERRABLE INITIALLY DEFERRED"]);
                (Attribute::Options, format!("ALTER TABLE {parent} ALTER CONSTRAINT {id} {time}"))
            }
            _ if kind.is_part() && model[*parent].kind != Kind::Table => return None,
            _ => (Attribute::Comment, format!("COMMENT ON {} IS '{number}'", model.subject(id))),
        };
        Some(Change::Set(id, attribute, sql))
    }

    /// The engine sorts operations by their kinds: drops, types, columns, keys, and other constraints.
    fn together(&mut self) -> Option<Change> {
        let table = self.table?;
        let first = if self.scene.one_in(2) {
            let is_operand = |kind: &Kind| kind.is_constraint() || kind.column().is_some();
            let part = self.find(|object| object.parent == table && is_operand(&object.kind))?;
            Change::Drop { targets: vec![part], cascades: false }
        } else {
            self.retype()?
        };
        let model = &first.outcome(self.model)?.ok()?;
        let mut later = Generator { scene: self.scene, model, table: self.table, last_number: self.last_number };
        let feature = later.scene.choose(&[Feature::Column, Feature::Key, Feature::Check, Feature::ForeignKey]);
        let retypes = matches!(first, Change::Drop { .. }) && later.scene.one_in(2);
        let second = if retypes { later.retype() } else { later.create(feature) }?;
        Some(Change::Together(Box::new([first, second])))
    }

    fn maintain(&mut self) -> Option<Change> {
        let id = self.find(|object| {
            matches!(object.kind, Kind::Table | Kind::Index(_) | Kind::View { .. } | Kind::Trigger(_))
        })?;
        let object = &self.model[id];
        Some(Change::Maintain(match object.kind {
            Kind::Table => format!("{} {id}", self.scene.choose(&["ANALYZE", "REINDEX TABLE"])),
            Kind::Index(Index { role: Role::Primary, .. }) => return None,
            Kind::Index(_) => format!("REINDEX INDEX {}.{}", self.model.schema_of(id), object.name),
            Kind::View { is_materialized: true, .. } => format!("REFRESH MATERIALIZED VIEW {id}"),
            // That would enable a trigger.
            _ if object.attributes.contains_key(&Attribute::Options) => return None,
            _ => self.model.create_sql(object).replacen("CREATE", "CREATE OR REPLACE", 1),
        }))
    }
}
