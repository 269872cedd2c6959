//! Schema changes and writes, with what they do to the model.

use std::rc::Rc;

use engine::sql::SqlState;

use super::expression::Expression;
use super::model::{Model, Row, Violation};
use super::object::{Attribute, ForeignKey, Id, Kind, Object, Role, Source, Type};

/// Which of them a name in use gets depends on the kind of object, and on the statement.
pub const DUPLICATES: [SqlState; 5] = [
    SqlState::DUPLICATE_COLUMN,
    SqlState::DUPLICATE_FUNCTION,
    SqlState::DUPLICATE_OBJECT,
    SqlState::DUPLICATE_SCHEMA,
    SqlState::DUPLICATE_TABLE,
];

pub enum Change {
    Create(Id, Object),
    Drop {
        targets: Vec<Id>,
        cascades: bool,
    },
    Rename(Id, String),
    Move {
        id: Id,
        schema: Id,
    },
    Retype(Vec<Conversion>),
    Require(Id, bool),
    SetSource(Id, Source),
    Validate(Id),
    /// Makes a new constraint of a unique index.
    Adopt {
        index: Id,
        id: Id,
        constraint: Object,
    },
    /// Gives a function another body, and builds its indexes again.
    Replace {
        function: Id,
        divisor: usize,
    },
    Set(Id, Attribute, String),
    Truncate {
        tables: Vec<Id>,
        cascades: bool,
        restarts: bool,
    },
    /// Two operations in one ALTER TABLE. They run in this order, and are written in the other.
    Together(Box<[Self; 2]>),
    Insert(Row),
    Update(Row),
    Delete(usize),
    /// A statement that changes nothing in the model.
    Maintain(String),
}

pub struct Conversion {
    pub column: Id,
    pub datatype: Type,
    pub using: Option<Expression>,
}

/// The model after a change, or each reason for which the change must fail.
pub type Outcome = Result<Model, Vec<SqlState>>;

impl Change {
    /// `None` if the model leaves the change undefined. All objects that the change names must exist.
    pub fn outcome(&self, before: &Model) -> Option<Outcome> {
        if let Self::Together(both) = self {
            return both[1].outcome(&both[0].outcome(before)?.ok()?);
        }
        let (mut after, mut errors) = (before.clone(), Vec::new());
        self.apply(&mut after, &mut errors)?;
        if !after.is_well_formed() {
            return None;
        }
        // Unlike in PostgreSQL, a routine can neither leave its overloads nor join others.
        if let Self::Rename(id, _) | Self::Move { id, .. } = self
            && (before.is_overloaded(*id) || after.is_overloaded(*id) && !after.has_duplicate_name())
        {
            errors.push(SqlState::FEATURE_NOT_SUPPORTED);
        }
        if after.has_duplicate_name() {
            errors.extend(DUPLICATES);
        }
        for column in after.ids(|object| object.kind.is_generated()) {
            after.fill(column);
        }
        let violations = after.violations().into_iter();
        errors.extend(violations.filter(|one| one.is_valid || self.is_new(one, before, &after)).map(|one| one.state));
        // Such a write may cascade, or be checked later. The twin judges those.
        if !errors.is_empty() && matches!(self, Self::Insert(_) | Self::Update(_) | Self::Delete(_)) {
            return None;
        }
        Some(if errors.is_empty() { Ok(after) } else { Err(errors) })
    }

    /// Whether NOT VALID is no excuse for a violation.
    fn is_new(&self, violation: &Violation, before: &Model, after: &Model) -> bool {
        let datatype = |model: &Model| Some(model.objects.get(&violation.of)?.kind.column()?.datatype);
        match self {
            Self::Insert(row) | Self::Update(row) if row.number == violation.row => true,
            Self::Update(_) | Self::Delete(_) => !before.violations().contains(violation),
            _ => datatype(before) != datatype(after),
        }
    }

    fn apply(&self, model: &mut Model, errors: &mut Vec<SqlState>) -> Option<()> {
        match self {
            Self::Create(id, object) => model.create(*id, object)?,
            Self::Drop { targets, cascades } => model.remove(targets, *cascades, errors)?,
            // The engine refuses this if both labels are in one text. The model does not tell the texts of an object apart.
            Self::Rename(id, _) if model.is_used_with_equal_label(*id) => return None,
            Self::Rename(id, name) => {
                // Unlike in PostgreSQL, a view does not follow a column to its new name.
                if matches!(model[*id].kind, Kind::Column(_))
                    && model.is_used_by(*id, |user| matches!(user, Kind::View { .. }))
                {
                    errors.push(SqlState::DEPENDENT_OBJECTS);
                }
                model.edit(*id).name.clone_from(name);
            }
            Self::Move { id, schema } => model.edit(*id).parent = *schema,
            Self::Retype(conversions) => model.retype(conversions, errors),
            Self::Require(id, is_required) => model.edit_column(*id).is_required = *is_required,
            Self::SetSource(id, source) => model.edit_column(*id).source.clone_from(source),
            Self::Validate(id) => match &mut model.edit(*id).kind {
                Kind::Check { is_valid, .. } | Kind::ForeignKey(ForeignKey { is_valid, .. }) => *is_valid = true,
                _ => return None,
            },
            Self::Adopt { index, id, constraint } => {
                let comment = model.objects.get(index)?.attributes.get(&Attribute::Comment).cloned();
                let of_index = model.subject(*index);
                model.objects.remove(index);
                model.create(*id, constraint)?;
                // The constraint takes over the comment of the index.
                let comment = comment.map(|sql| (Attribute::Comment, sql.replace(&of_index, &model.subject(*id))));
                model.edit(*id).attributes.extend(comment);
            }
            Self::Replace { function, divisor } => {
                // Nothing checks or computes the stored values again.
                if model.is_used_by(*function, |user| user.is_generated() || user.is_constraint()) {
                    return None;
                }
                model.edit(*function).kind = Kind::Function { divisor: *divisor };
            }
            Self::Set(id, attribute, sql) => _ = model.edit(*id).attributes.insert(*attribute, sql.clone()),
            Self::Truncate { tables, cascades, restarts } => {
                let all = model.with_children(tables.clone());
                errors.extend((all != *tables && !cascades).then_some(SqlState::FEATURE_NOT_SUPPORTED));
                model.truncate(&all, *restarts);
            }
            Self::Insert(row) => _ = model.rows.insert(row.number, row.clone()),
            Self::Update(row) => model.rows.get_mut(&row.number)?.clone_from(row),
            Self::Delete(number) => _ = model.rows.remove(number)?,
            Self::Together(_) | Self::Maintain(_) => {}
        }
        Some(())
    }
}

impl Model {
    fn create(&mut self, id: Id, object: &Object) -> Option<()> {
        self.objects.insert(id, Rc::new(object.clone()));
        match &object.kind {
            Kind::Column(_) => self.fill(id),
            // PostgreSQL refuses OWNED BY if the table has another owner than the sequence.
            Kind::Sequence
                if self
                    .ancestors(id)
                    .any(|of| self[of].kind == Kind::Table && self[of].attributes.contains_key(&Attribute::Owner)) =>
            {
                return None;
            }
            Kind::Identity => self.edit_column(object.parent).is_required = true,
            Kind::Index(index) if index.role == Role::Primary => {
                for column in index.key()? {
                    self.edit_column(column).is_required = true;
                }
            }
            Kind::ForeignKey(key) if !self.has_key_for(key, |_| true) => return None,
            _ => {}
        }
        Some(())
    }

    fn retype(&mut self, conversions: &[Conversion], errors: &mut Vec<SqlState>) {
        let before = self.clone();
        for &Conversion { column, datatype, ref using } in conversions {
            if before.is_used_by(column, |user| matches!(user, Kind::Policy(_))) {
                errors.push(SqlState::FEATURE_NOT_SUPPORTED);
            }
            if datatype.family() != before.column(column).datatype.family()
                && before.is_used_by(column, |user| matches!(user, Kind::ForeignKey(_)))
            {
                errors.push(SqlState::DEPENDENT_OBJECTS);
            }
            self.edit_column(column).datatype = datatype;
            let Some(using) = using else { continue };
            for row in self.rows.values_mut().filter(|row| row.table == before[column].parent) {
                row.set(column, using.evaluate(&before, &before.rows[&row.number]));
            }
        }
    }

    fn with_children(&self, mut tables: Vec<Id>) -> Vec<Id> {
        while let Some((id, _)) =
            self.foreign_keys().find(|(id, key)| tables.contains(&key.table) && !tables.contains(&self[*id].parent))
        {
            tables.push(self[id].parent);
        }
        tables
    }

    fn truncate(&mut self, tables: &[Id], restarts: bool) {
        self.rows.retain(|_, row| !tables.contains(&row.table));
        for sequence in self.ids(|object| restarts && object.attributes.contains_key(&Attribute::NextValue)) {
            if self.ancestors(sequence).any(|owner| tables.contains(&owner)) {
                self.edit(sequence).attributes.remove(&Attribute::NextValue);
            }
        }
    }
}
