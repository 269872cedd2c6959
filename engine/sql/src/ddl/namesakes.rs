//! Keeps the meaning of stored texts when another routine or type gets a name that they use.
//!
//! A text has the schemas of its names, so only a namesake in the same schema can take over: a new overload that fits better,
//! or an object of the user in place of a built-in one. Whoever creates a namesake therefore binds the texts before and after.
//! A text that would choose otherwise gets its old [choices](crate::binder::Choices) written out. This needs nothing that earlier
//! versions have not stored, and the text in a dump means the same as well.
//!
//! No cast tells `f(anyelement)` from a new `f(int)`, or `f(int)` from a new `f(int, int DEFAULT 0)`. Such a namesake is refused.

use std::collections::BTreeMap;

use super::drop::dependent;
use super::sequence::mentions;
use super::texts::{Bodies, Site};
use super::{Change, Result};
use crate::binder::Choices;
use crate::catalog::{Object, put};
use crate::functions::Registry;
use crate::names::QualifiedName;
use crate::types::DataType;
use engine_mvcc::Read;

/// What a text has chosen for the name.
struct Before {
    choices: Choices,
    is_written_out: bool,
}

/// The texts of an object that use the name, by [`Site::owner`] and text.
type Texts = BTreeMap<(u32, String), Before>;

impl Change<'_> {
    /// Stores the overloads of a routine, or a type. `new` has those of its texts that are not stored yet.
    pub(super) fn put_namesake(&mut self, name: &QualifiedName, object: Object, new: Option<Object>) -> Result<()> {
        let mut users: BTreeMap<QualifiedName, Texts> = BTreeMap::new();
        let objects = self.catalog().objects(Read::Schema)?;
        for (user, mut object) in objects.into_iter().chain(new.map(|new| (name.clone(), new))) {
            self.for_each_text(&user, &mut object, Bodies::PerhapsBound, &mut |text, site| {
                if mentions(text, name)
                    && let Some(choices) = self.choices(text, site, name)?.filter(|choices| !choices.is_empty())
                {
                    let before = Before { choices, is_written_out: false };
                    users.entry(user.clone()).or_default().insert((site.owner, text.clone()), before);
                }
                Ok(())
            })?;
        }
        put(self.txn, name, object)?;
        // The types of a view's columns depend on its choices, and decide those of its readers.
        loop {
            let (mut has_changed, mut lost) = (false, None);
            for (user, texts) in &mut users {
                let old = self.object(user)?.expect("no object has gone");
                let mut new = old.clone();
                if !self.write_out(user, &mut new, texts, name)? {
                    lost = Some((old.kind(), user));
                }
                if new != old {
                    put(self.txn, user, new)?;
                    has_changed = true;
                }
            }
            match lost {
                _ if has_changed => {}
                None => return Ok(()),
                Some((kind, user)) => {
                    let message = format!("{kind} {user:?} would use the new {name:?}, and no cast can prevent that");
                    let hint = "choose another name, or drop what uses the old one and create it again afterwards";
                    return Err(dependent(message).with_hint(hint).into());
                }
            }
        }
    }

    /// Whether a built-in function or type has the name of a routine or a type.
    pub(super) fn has_built_in_namesake(&self, name: &QualifiedName) -> bool {
        if name.is_routine() {
            Registry::is_reserved(&name.name) || self.environment.functions.is_scalar(&name.name)
        } else {
            DataType::special(&name.name).is_some()
        }
    }

    /// `None` if the text does not bind.
    fn choices(&self, text: &str, site: Site<'_>, name: &QualifiedName) -> Result<Option<Choices>> {
        let mut examined = self.examine_text(text, site)?;
        examined.choices.retain(|_, choice| choice.name == name.name);
        Ok(examined.bound.is_ok().then_some(examined.choices))
    }

    /// Writes the old choices into the texts that now make others. Returns whether there are no such texts.
    fn write_out(
        &self,
        user: &QualifiedName,
        object: &mut Object,
        texts: &mut Texts,
        name: &QualifiedName,
    ) -> Result<bool> {
        let routines = |choices: &Choices| choices.values().map(|choice| choice.routine).collect::<Vec<_>>();
        let mut is_kept = true;
        self.for_each_text(user, object, Bodies::PerhapsBound, &mut |text, site| {
            let Some(before) = texts.get(&(site.owner, text.clone())) else { return Ok(()) };
            if self.choices(text, site, name)?.is_some_and(|now| routines(&now) == routines(&before.choices)) {
                return Ok(());
            }
            is_kept = false;
            if !before.is_written_out {
                let choices = before.choices.clone();
                *text = self.binder(&self.catalog()).with_choices(text, &choices)?;
                texts.insert((site.owner, text.clone()), Before { choices, is_written_out: true });
            }
            Ok(())
        })?;
        Ok(is_kept)
    }
}
