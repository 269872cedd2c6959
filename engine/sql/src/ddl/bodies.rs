//! Bodies of the form `RETURN expression`. Like a view, such a body binds its names when it is created, and depends on the
//! objects that it names. Other bodies are strings, whose names are looked up at each call.

use super::drop::dependent;
use super::policy_texts::respelled;
use super::resolve::unless_public;
use super::sequence::mentions;
use super::texts::{Bodies, Site};
use super::views::Outline;
use super::{Change, Result};
use crate::catalog::{Object, Referent, View};
use crate::error::{Error, SqlState, fail};
use crate::names::QualifiedName;
use crate::schema::{Binding, Declared, Language, Routine};
use crate::system::Text;
use engine_mvcc::Read;

/// A body that reads a table or a view, as it was before a change of that.
pub(super) struct Reader {
    name: QualifiedName,
    id: u32,
    outline: Outline,
}

impl Reader {
    fn depends_on(&self, what: &str) -> Error {
        dependent(format!("the body of {:?} depends on {what}", self.name)).with_hint("drop the routine first")
    }
}

impl Change<'_> {
    /// Binds a new body with the search path of the session.
    pub(super) fn bind_body(&self, name: &QualifiedName, mut routine: Routine) -> Result<Routine> {
        if routine.language != Language::Sql {
            return fail(SqlState::INVALID_FUNCTION_DEFINITION, "a body with RETURN needs LANGUAGE sql");
        }
        if routine.is_generic() {
            let message = "a body with RETURN cannot have parameters of any type, such as anyelement";
            let error = Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message);
            return Err(error.with_hint("write the body as AS 'SELECT ...'").into());
        }
        let kind = Text::Body(name, &routine);
        let examined = self.bind(|binder| binder.examine(&routine.body, kind))?;
        // The client would look for the position in its own statement.
        let in_body = |error: Error| Error {
            position: None,
            message: format!("{} in the body of {}", error.message, name.name),
            ..error
        };
        examined.bound.map_err(in_body)?;
        let mut objects = Vec::new();
        // The body can read the fields of a row that it gets.
        let rows =
            routine.signature().filter_map(|of| if let Declared::Row(table) = of { Some(table.clone()) } else { None });
        for used in
            examined.mentions.into_iter().map(|mention| mention.name).filter(|used| !used.is_routine()).chain(rows)
        {
            let width = match self.object(&used)? {
                None => continue,
                Some(Object::Table(table)) => table.columns.len(),
                Some(Object::View(View { columns, .. })) => columns.len(),
                Some(_) => 0,
            };
            objects.push((used, width));
        }
        objects.sort();
        objects.dedup();
        let mut body = self.bind(|binder| binder.rename_in(&routine.body, kind, &unless_public))?;
        self.freeze(&mut body, kind, None)?;
        (routine.body, routine.binding) = (body, Binding::AtCreation(objects));
        Ok(routine)
    }

    /// Those of the overloads of `user` whose bodies or defaults call a routine.
    pub(super) fn callers_among(
        &self,
        user: &QualifiedName,
        mut overloads: Object,
        name: &QualifiedName,
        id: u32,
    ) -> Result<Vec<u32>> {
        let mut callers = Vec::new();
        self.for_each_text(user, &mut overloads, Bodies::Bound, &mut |text, site| {
            if mentions(text, name)
                && self.examine_text(text, site)?.choices.values().any(|own| own.routine == Some(id))
            {
                callers.push(site.owner);
            }
            Ok(())
        })?;
        Ok(callers)
    }

    /// The valid bodies that name a table or a view.
    pub(super) fn readers_of(&self, relation: &QualifiedName) -> Result<Vec<Reader>> {
        let mut readers = Vec::new();
        for (name, object) in self.catalog().referrers(&Referent::Name(relation.clone()), Read::Schema)? {
            let Object::Routines(all) = object else { continue };
            for routine in all.iter().filter(|routine| routine.binding.names(relation)) {
                let outline = self.outline(&routine.body, Site::of_body(&name, routine))?;
                readers.extend(outline.map(|outline| Reader { name: name.clone(), id: routine.id, outline }));
            }
        }
        Ok(readers)
    }

    /// Fails if a change has broken a body or changed its meaning. `cascades` drops the routine instead.
    pub(super) fn keep_readers(
        &mut self,
        before: &[Reader],
        is_same: fn(&Outline, &Outline) -> bool,
        cascades: bool,
    ) -> Result<()> {
        for reader in before {
            let Some(routine) = self.overload_with_id(&reader.name, reader.id)? else { continue };
            let now = self.outline(&routine.body, Site::of_body(&reader.name, &routine))?;
            if now.is_some_and(|now| is_same(&reader.outline, &now) && now.has_types_of(&reader.outline)) {
                continue;
            }
            if !cascades {
                return Err(reader.depends_on("a column that would go or change").into());
            }
            self.drop_routine(&reader.name, &routine, true, &[])?;
        }
        Ok(())
    }

    /// Lets the bodies follow a column that has its new name already.
    pub(super) fn follow_column(&mut self, before: &[Reader], from: &str, to: &str) -> Result<()> {
        for reader in before {
            let Some(routine) = self.overload_with_id(&reader.name, reader.id)? else { continue };
            let site = Site::of_body(&reader.name, &routine);
            let is_same = |text: &str| Ok(self.outline(text, site)?.is_some_and(|now| now == reader.outline));
            let body = respelled(&routine.body, from, to, &is_same)?
                .ok_or_else(|| reader.depends_on(&format!("the name {from:?}")))?;
            if body != routine.body {
                self.put_routine(&reader.name, reader.id, Some(Routine { body, ..routine }))?;
            }
        }
        Ok(())
    }
}
