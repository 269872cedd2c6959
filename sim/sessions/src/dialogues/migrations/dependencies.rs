//! What goes away with a dropped object. An object depends on its parent, and on each id in its definition.

use std::collections::BTreeSet;

use engine::sql::SqlState;

use super::model::Model;
use super::object::{ForeignKey, Id, Kind, Object, Role, Source};

type Ids = BTreeSet<Id>;

fn names_any(template: &str, ids: &Ids) -> bool {
    Id::all_in(template).any(|id| ids.contains(&id))
}

impl Kind {
    pub fn uses(&self, id: Id) -> bool {
        Id::all_in(&self.definition()).any(|other| other == id)
    }
}

impl Model {
    pub fn is_used_by(&self, id: Id, counts: impl Fn(&Kind) -> bool) -> bool {
        self.all().any(|(_, user)| counts(&user.kind) && user.kind.uses(id))
    }

    /// Whether an object uses this label, and also one of the same name from another enum.
    pub fn is_used_with_equal_label(&self, id: Id) -> bool {
        let labels = self.ids(|object| matches!(object.kind, Kind::Label(_)) && object.name == self[id].name);
        labels.into_iter().any(|other| other != id && self.is_used_by(id, |user| user.uses(other)))
    }

    pub fn has_key_for(&self, key: &ForeignKey, counts: impl Fn(Id) -> bool) -> bool {
        self.parts(key.table).any(|(id, part)| counts(id) && part.index().is_some_and(|index| index.serves(key)))
    }

    /// `None` if the result depends on which of two equal keys a foreign key has chosen.
    pub fn remove(&mut self, targets: &[Id], cascades: bool, errors: &mut Vec<SqlState>) -> Option<()> {
        let gone = self.closure(targets, Self::depends_on);
        if let Kind::Index(index) = &self.objects.get(&targets[0])?.kind
            && (index.role == Role::Primary || index.role == Role::Constraint && cascades)
            && self.foreign_keys().any(|(id, key)| !gone.contains(&id) && index.serves(key))
        {
            return None;
        }
        let mut defaults =
            self.ids(|object| object.kind.column().is_some_and(|column| names_any(&column.source.to_string(), &gone)));
        defaults.retain(|column| !gone.contains(column));
        if !cascades && (!defaults.is_empty() || gone != self.closure(targets, Self::belongs_to)) {
            errors.push(SqlState::DEPENDENT_OBJECTS);
        }
        for column in defaults {
            self.edit_column(column).source = Source::Nothing;
        }
        self.objects.retain(|id, _| !gone.contains(id));
        self.rows.retain(|_, row| !gone.contains(&row.table));
        for row in self.rows.values_mut() {
            row.values.retain(|column, _| !gone.contains(column));
        }
        Some(())
    }

    fn closure(&self, targets: &[Id], follows: fn(&Self, &Object, &Ids) -> bool) -> Ids {
        let (mut gone, mut known) = (targets.iter().copied().collect::<Ids>(), 0);
        while known < gone.len() {
            known = gone.len();
            for (id, object) in self.all() {
                if !gone.contains(&id) && follows(self, object, &gone) {
                    gone.insert(id);
                }
            }
        }
        gone
    }

    fn depends_on(&self, Object { parent, kind, .. }: &Object, gone: &Ids) -> bool {
        gone.contains(parent)
            || names_any(&kind.definition(), gone)
            || kind.foreign_key().is_some_and(|key| !self.has_key_for(key, |index| !gone.contains(&index)))
    }

    /// Whether an object goes away even without CASCADE.
    fn belongs_to(&self, Object { parent, kind, .. }: &Object, gone: &Ids) -> bool {
        match kind {
            _ if gone.contains(parent) => self[*parent].kind != Kind::Schema,
            Kind::ForeignKey(key) => key.columns.iter().any(|column| gone.contains(column)),
            Kind::Index(_) | Kind::Check { .. } => gone.iter().any(|id| self[*id].parent == *parent && kind.uses(*id)),
            _ => false,
        }
    }
}
