//! The one list of the places where the catalog stores SQL with bound names. Each pass over such texts goes through it.

use super::{Change, Result};
use crate::binder::Examined;
use crate::catalog::Object;
use crate::names::QualifiedName;
use crate::schema::{Binding, Column, Declared, Policy, Routine, Table};
use crate::syntax::binding_of;
use crate::system::Text;
use crate::types::Dialect;

/// Where a text stands.
#[derive(Clone, Copy)]
pub(super) struct Site<'s> {
    /// The number of its table, view, domain or overload.
    pub owner: u32,
    pub kind: Text<'s>,
    pub dialect: Dialect,
    /// The column that a default is assigned to.
    pub column: Option<usize>,
}

impl<'s> Site<'s> {
    pub fn of_body(name: &'s QualifiedName, routine: &'s Routine) -> Self {
        Self { owner: routine.id, kind: Text::Body(name, routine), dialect: routine.dialect, column: None }
    }
}

/// Which bodies of routines a pass visits.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Bodies {
    /// Those of `RETURN expression`.
    Bound,
    /// Also those that [may have been](Binding::Doubtful) written so.
    PerhapsBound,
}

type Visit<'v> = &'v mut dyn FnMut(&mut String, Site<'_>) -> Result<()>;

impl Change<'_> {
    /// The sites describe the object as it was before the first visit.
    pub(super) fn for_each_text(
        &self,
        name: &QualifiedName,
        object: &mut Object,
        bodies: Bodies,
        visit: Visit<'_>,
    ) -> Result<()> {
        match object {
            Object::View(view) => {
                let site =
                    Site { owner: view.id, kind: Text::Query(&view.shapes), dialect: view.dialect, column: None };
                visit(&mut view.query, site)
            }
            Object::Table(table) | Object::Domain(table) => in_table(table, visit),
            Object::Routines(all) => all.iter_mut().try_for_each(|own| self.in_routine(name, own, bodies, visit)),
            Object::Index(_) | Object::Sequence(_) | Object::Enum(_) | Object::Schema(_) | Object::Extension(..) => {
                Ok(())
            }
        }
    }

    fn in_routine(&self, name: &QualifiedName, routine: &mut Routine, bodies: Bodies, visit: Visit<'_>) -> Result<()> {
        let old = routine.clone();
        for parameter in &mut routine.parameters {
            let Some(text) = &mut parameter.default else { continue };
            // A literal without a cast has the type of its parameter, as if that were a column.
            let mut table = Table::new("", old.dialect);
            match &parameter.datatype {
                Declared::Plain(datatype) => table.columns.push(Column::new("", *datatype)),
                Declared::Domain(name) if let Some(Object::Domain(domain)) = self.object(name)? => table = domain,
                _ => {}
            }
            let column = (!table.columns.is_empty()).then_some(0);
            visit(text, Site { owner: old.id, kind: Text::Expression(&table), dialect: old.dialect, column })?;
        }
        let binding = binding_of(&old)?;
        let is_doubtful = *binding == Binding::Doubtful && bodies == Bodies::PerhapsBound && !old.is_generic();
        if is_doubtful || matches!(binding, Binding::AtCreation(_)) {
            visit(&mut routine.body, Site::of_body(name, &old))?;
        }
        // Its spelling no longer tells.
        if routine.body != old.body {
            routine.binding = binding.clone();
        }
        Ok(())
    }

    /// Binds a stored text to learn what it names.
    pub(super) fn examine_text(&self, text: &str, site: Site<'_>) -> Result<Examined> {
        self.binder(&self.catalog()).with_dialect(site.dialect).examine(text, site.kind)
    }
}

fn in_table(table: &mut Table, visit: Visit<'_>) -> Result<()> {
    let old = table.clone();
    let site = Site { owner: old.id, kind: Text::Expression(&old), dialect: old.dialect, column: None };
    table.expressions_mut().try_for_each(|text| visit(text, site))?;
    table.policies_mut().iter_mut().flat_map(Policy::conditions_mut).try_for_each(|text| visit(text, site))?;
    for (at, column) in table.columns.iter_mut().enumerate() {
        column.default.iter_mut().try_for_each(|text| visit(text, Site { column: Some(at), ..site }))?;
    }
    let Some(view) = &mut table.extras.view else { return Ok(()) };
    let shapes = view.relations();
    visit(&mut view.query, Site { kind: Text::Query(&shapes), ..site })
}
