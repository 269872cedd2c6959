//! Draws tables and the other objects of a schema, and changes of them.

use super::Draw;
use super::expressions::readable;
use crate::relational::database::Table;
use crate::relational::statement::{
    Alteration, Column, Command, Detour, Domain, DomainChange, Event, Expr, ForeignKey, Function, Index, IndexForm,
    KeyAction, Name, Reaction, Rule, Timing, Trigger, View,
};
use crate::relational::value::{Kind, Type};

const MAX_TABLES: usize = 3;
const MAX_COLUMNS: usize = 6;
const MAX_CONSTRAINTS: usize = 5;
const MAX_TRIGGERS: usize = 3;

const DETOURS: [Detour; 12] = [
    Detour::Analyze,
    Detour::Comment,
    Detour::OtherSchema,
    Detour::RenamedSchema,
    Detour::RenamedType,
    Detour::IdentityColumn,
    Detour::SerialColumn,
    Detour::OwnedSequence,
    Detour::UnbuiltIndex,
    Detour::NestedViews,
    Detour::OtherOwner,
    Detour::Routine,
];

impl Draw<'_> {
    fn datatype(&mut self) -> Type {
        let at = self.below(self.generator.types.len());
        self.generator.types[at]
    }

    fn timing(&mut self) -> Timing {
        self.pick(&[Timing::NotDeferrable, Timing::NotDeferrable, Timing::Immediate, Timing::Deferred])
    }

    /// Anything but a change of one table.
    pub(super) fn definition(&mut self, name: Name, table: &Table) -> Option<Command> {
        let database = self.database;
        let has_room = database.tables.len() < MAX_TABLES;
        let cascade = self.percent(50);
        if database.functions.is_empty() && !database.domains.is_empty() && self.percent(30) {
            return self.create_function();
        }
        Some(match self.below(28) {
            0..=2 if has_room => self.create_table()?,
            3 if has_room => {
                let table = if self.percent(10) { name } else { self.new_name() };
                Command::CopyTable { table, from: name, with_rows: self.percent(50) }
            }
            0..=2 => Command::DropTable { table: name, cascade },
            3..5 => Command::Truncate { table: name, cascade },
            5..8 => {
                let columns = table.names().into_iter().filter(|_| self.percent(40)).collect();
                let filter = self.maybe(60, |draw| draw.test(&readable(&table.columns, Expr::Column)));
                Command::CreateView {
                    name: self.new_name(),
                    view: View { table: name, columns, filter, is_materialized: self.percent(50) },
                }
            }
            8 => Command::Refresh { view: *self.any(database.views.keys())?, with_data: self.percent(50) },
            9..11 => Command::DropView { name: *self.any(database.views.keys())?, is_materialized: self.percent(50) },
            11 => self.create_domain(),
            12..15 => {
                let (name, domain) = self.any(&database.domains)?;
                let kind = domain.datatype.kind();
                let change = match self.below(3) {
                    0 => DomainChange::SetNotNull(!domain.not_null),
                    1 => DomainChange::SetDefault(self.maybe(70, |draw| Some(draw.value(kind)))),
                    _ if domain.check.is_some() => DomainChange::DropCheck,
                    _ => DomainChange::AddCheck(self.check(&[(Expr::Column(0), kind)])?),
                };
                Command::AlterDomain { name: *name, change }
            }
            15 => Command::DropDomain { name: *self.any(database.domains.keys())?, cascade },
            16..20 => self.create_function()?,
            20 => Command::DropFunction(*self.any(database.functions.keys())?),
            21..24 if self.generator.types.contains(&Type::Mood) => {
                let from = *self.any(&database.labels)?;
                let label = from.checked_add_signed(self.pick(&[-9, -2, 0, 1, 7]))?;
                let before = database.labels.iter().copied().find(|other| *other > label);
                if self.percent(50) {
                    Command::AddLabel { label, before }
                } else {
                    Command::RenameLabel { from, to: label }
                }
            }
            _ => Command::Detour { table: name, detour: self.pick(&DETOURS) },
        })
    }

    fn create_function(&mut self) -> Option<Command> {
        let database = self.database;
        let (domain, Domain { datatype, .. }) = self.any(&database.domains)?;
        let [returns_domain, is_plpgsql, is_volatile] = [(); 3].map(|()| self.percent(50));
        let function = Function { domain: *domain, datatype: *datatype, returns_domain, is_plpgsql, is_volatile };
        Some(Command::CreateFunction { name: self.new_name(), function })
    }

    pub(super) fn create_domain(&mut self) -> Command {
        let datatype = if self.percent(50) { Type::Int } else { self.datatype() };
        let default = self.maybe(30, |draw| Some(draw.value(datatype.kind())));
        let check = self.maybe(70, |draw| draw.check(&[(Expr::Column(0), datatype.kind())]));
        Command::CreateDomain {
            name: self.new_name(),
            domain: Domain { datatype, not_null: self.percent(40), default, check },
        }
    }

    pub(super) fn create_table(&mut self) -> Option<Command> {
        let (name, mut table) = (self.new_name(), Table::default());
        for _ in 0..2 + self.below(3) {
            table.columns.push(self.column(&table)?);
        }
        let mut rules = Vec::new();
        for (percent, form) in [(65, IndexForm::PrimaryKey), (35, IndexForm::UniqueConstraint(self.timing()))] {
            rules.extend(self.maybe(percent, |draw| draw.index(&table, form)));
        }
        rules.extend(self.maybe(30, |draw| draw.check(&readable(&table.columns, Expr::Column))).map(Rule::Check));
        rules.extend(self.maybe(85, |draw| draw.foreign_key(&table)));
        let constraints = rules.into_iter().map(|rule| (self.new_constraint_name(), rule)).collect();
        Some(Command::CreateTable { table: name, columns: table.columns, constraints })
    }

    fn column(&mut self, table: &Table) -> Option<Column> {
        // Tables share the names of their columns.
        let name = (0..u32::MAX).find(|name| table.column(*name).is_err())?;
        let mut column = Column {
            name,
            datatype: self.datatype(),
            domain: None,
            not_null: self.percent(15),
            default: None,
            generated: None,
        };
        if !table.columns.is_empty() && self.percent(22) {
            let read =
                readable(table.columns.iter().filter(|own| own.generated.is_none() || self.percent(10)), Expr::Column);
            column.generated = self.term_for(&read, column.datatype.kind());
            return Some(column);
        }
        if let Some((name, domain)) = self.maybe(25, |draw| draw.any(&draw.database.domains)) {
            (column.domain, column.datatype) = (Some(*name), domain.datatype);
        }
        column.default = self.maybe(35, |draw| Some(draw.value(column.datatype.kind())));
        Some(column)
    }

    fn index(&mut self, table: &Table, form: IndexForm) -> Option<Rule> {
        let columns = readable(&table.columns, Expr::Column);
        let mut index = Index { form, keys: Vec::new(), condition: None };
        let percent = if index.is_constraint() { 0 } else { 40 };
        for _ in 0..=usize::from(self.percent(25)) {
            index.keys.push(self.term(&columns, percent)?.0);
        }
        index.condition = self.maybe(percent, |draw| draw.test(&columns));
        Some(Rule::Index(index))
    }

    fn foreign_key(&mut self, table: &Table) -> Option<Rule> {
        use KeyAction::{Cascade, NoAction, Restrict, SetDefault, SetNull};
        let (name, parent) = self.table()?;
        let referenced = if self.percent(5) {
            vec![self.any(&parent.columns)?.name]
        } else {
            self.any(parent.unique_indexes().filter_map(Index::columns))?
        };
        let mut columns = Vec::new();
        for column in &referenced {
            let kind = parent.column(*column).ok()?.datatype.kind();
            columns.push(self.any(table.columns.iter().filter(|own| own.datatype.kind() == kind))?.name);
        }
        let [on_delete, on_update] =
            [(); 2].map(|()| self.pick(&[NoAction, Restrict, Cascade, Cascade, SetNull, SetDefault]));
        let (timing, matches_fully) = (self.timing(), self.percent(25));
        Some(Rule::Foreign(ForeignKey {
            columns,
            parent: name,
            referenced,
            on_delete,
            on_update,
            timing,
            matches_fully,
        }))
    }

    pub(super) fn alteration(&mut self, name: Name, table: &Table) -> Option<Alteration> {
        let column = self.any(&table.columns)?;
        let constraint = self.any(&table.constraints).and_then(|own| Some((own.name?, &own.rule)));
        let cascade = self.percent(50);
        Some(match self.below(44) {
            0..13 if table.constraints.len() < MAX_CONSTRAINTS => self.addition(table)?,
            0..15 => {
                let (name, rule) = constraint?;
                let is_index = matches!(rule, Rule::Index(index) if !index.is_constraint() || self.percent(20));
                Alteration::Drop { name, is_index, cascade }
            }
            15..23 if table.triggers.len() < MAX_TRIGGERS => {
                Alteration::CreateTrigger { name: self.new_name(), trigger: self.trigger(table)? }
            }
            15..25 => {
                let (name, (_, is_enabled)) = self.any(&table.triggers)?;
                if self.percent(50) {
                    Alteration::DropTrigger(*name)
                } else {
                    Alteration::EnableTrigger(*name, !is_enabled)
                }
            }
            25..28 if table.columns.len() < MAX_COLUMNS => Alteration::AddColumn(self.column(table)?),
            25..30 => Alteration::DropColumn { name: if self.percent(5) { 99 } else { column.name }, cascade },
            30 => Alteration::RenameColumn { from: column.name, to: self.below(2 * MAX_COLUMNS) as Name },
            31..35 => {
                Alteration::SetTypes((0..=self.below(2)).map(|_| self.type_change(table)).collect::<Option<_>>()?)
            }
            35..37 => Alteration::SetNotNull(column.name, !column.not_null),
            37 => Alteration::SetDefault(column.name, self.maybe(70, |draw| Some(draw.value(column.datatype.kind())))),
            38 => Alteration::DropExpression(column.name),
            39..41 => Alteration::Validate(self.any(table.constraints.iter().filter(|own| !own.is_valid))?.name?),
            41 => Alteration::SetTiming(constraint?.0, self.timing()),
            42 => Alteration::Adopt { name: constraint?.0, is_primary: self.percent(50) },
            _ => Alteration::Rename(if self.percent(10) { name } else { self.new_name() }),
        })
    }

    fn addition(&mut self, table: &Table) -> Option<Alteration> {
        use IndexForm::{Ascending, Descending, PrimaryKey, UniqueConstraint, UniqueIndex};
        let rule = match self.below(12) {
            0..2 => Rule::Check(self.check(&readable(&table.columns, Expr::Column))?),
            2..6 => self.foreign_key(table)?,
            _ => {
                let constraint = UniqueConstraint(self.timing());
                let form =
                    self.pick(&[Ascending, Descending, UniqueIndex, UniqueIndex, UniqueIndex, constraint, PrimaryKey]);
                self.index(table, form)?
            }
        };
        let is_valid = matches!(rule, Rule::Index(_)) || self.percent(75);
        Some(Alteration::Add { name: self.new_constraint_name(), rule, is_valid })
    }

    fn type_change(&mut self, table: &Table) -> Option<(Name, Type, Option<Expr>)> {
        let column = self.any(&table.columns)?;
        let related: &[Type] = match column.datatype.kind() {
            Kind::Int | Kind::Decimal => &[Type::SmallInt, Type::Int, Type::Numeric, Type::Tenths],
            Kind::Text | Kind::Char | Kind::Citext => &[Type::Text, Type::Varchar, Type::Char, Type::Citext],
            _ => &[column.datatype],
        };
        let datatype = if self.percent(80) { self.pick(related) } else { self.datatype() };
        let using = self.maybe(65, |draw| draw.term_for(&readable(&table.columns, Expr::Column), datatype.kind()));
        Some((column.name, datatype, using))
    }

    fn trigger(&mut self, table: &Table) -> Option<Trigger> {
        let event =
            self.pick(&[Event::Insert, Event::Insert, Event::Update, Event::Update, Event::Update, Event::Delete]);
        let column = self.maybe(20, |draw| draw.any(table.names())).filter(|_| event == Event::Update);
        let is_before = self.percent(60);
        if self.percent(20) {
            let event = if self.percent(15) { Event::Truncate } else { event };
            let reaction = if is_before { Reaction::Log(None) } else { Reaction::Count };
            return Some(Trigger { is_before, event, column, for_each_row: false, when: None, reaction });
        }
        let old = readable(table.columns.iter().filter(|_| event == Event::Update), Expr::Other);
        let read = [readable(&table.columns, Expr::Column), old].concat();
        // What a trigger sees of a generated column depends on when it fires.
        let generated =
            self.maybe(50, |draw| draw.any(table.columns.iter().filter(|column| column.generated.is_some())));
        let target = generated.or_else(|| self.any(&table.columns))?;
        let reaction = match self.below(10) {
            0..4 if is_before => Reaction::Set(target.name, self.term_for(&read, target.datatype.kind())?),
            4 if is_before => Reaction::Skip,
            5 => Reaction::Raise,
            _ => Reaction::Log(Some(target.name)),
        };
        let when = if matches!(reaction, Reaction::Skip | Reaction::Raise) || self.percent(30) {
            Some(self.test(&read)?)
        } else {
            None
        };
        Some(Trigger { is_before, event, column, for_each_row: true, when, reaction })
    }
}
