//! Listings that have only some objects, so that a question about one table does not read all others.
//!
//! A lookup in such a listing notes what it could not answer, and so does an attempt to go through all objects. [`Listing::read`] then
//! loads what was missing, and runs its caller again. So the code that makes rows and results need not know what it will look up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Item, Listing, Reader, Result};
use crate::catalog::{Caller, Catalog, Object, Referent};
use crate::error::Failure;
use crate::names::QualifiedName;
use engine_base::latch::Latch;

/// Each widening reads the part again. After so many, or for so many objects, it is cheaper to read all at once.
const MAX_WIDENINGS: usize = 32;
const MAX_WANTED: usize = 512;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wanted {
    Everything,
    /// See [`Referent`].
    Own(u32),
    Called(String),
}

/// Which objects a listing has.
#[derive(Default)]
pub(super) struct Extent {
    /// `None` if it has all.
    pub known: Option<BTreeSet<Wanted>>,
    widenings: usize,
    missed: Latch<BTreeSet<Wanted>>,
    /// The numbers of the objects whose rows are being made; `None` stands for all.
    subjects: Latch<Option<Arc<BTreeSet<u32>>>>,
    /// In the first listing of a statement, the one that has replaced it.
    widest: Latch<Option<Arc<Listing>>>,
}

impl Extent {
    pub fn of(known: Option<BTreeSet<Wanted>>, widenings: usize) -> Self {
        Self { known, widenings, ..Self::default() }
    }

    fn widened(&self, mut missed: BTreeSet<Wanted>) -> Self {
        missed.extend(self.known.iter().flatten().cloned());
        let is_small = self.widenings < MAX_WIDENINGS && missed.len() <= MAX_WANTED;
        Self::of(Some(missed).filter(|all| is_small && !all.contains(&Wanted::Everything)), self.widenings + 1)
    }
}

/// The objects that are wanted, and those that make up the schemas, in the order of their names.
pub(super) fn objects(catalog: &Catalog<'_>, wanted: &BTreeSet<Wanted>) -> Result<Vec<(QualifiedName, Object)>> {
    let referent = |wanted: &Wanted| match wanted {
        Wanted::Everything => unreachable!("a listing with everything is no part"),
        Wanted::Own(id) => Referent::Own(*id),
        Wanted::Called(name) => Referent::Called(name.clone()),
    };
    let mut objects = BTreeMap::new();
    for referent in wanted.iter().map(referent).chain([Referent::Namespaces]) {
        objects.extend(catalog.referrers(&referent, catalog.to_show())?);
    }
    Ok(objects.into_iter().collect())
}

impl Listing {
    /// Notes that an answer is only right if the listing has these objects.
    pub(super) fn need(&self, wanted: impl FnOnce() -> Wanted) {
        if let Some(known) = &self.extent.known
            && let wanted = wanted()
            && !known.contains(&wanted)
        {
            self.extent.missed.write().insert(wanted);
        }
    }

    /// The objects to make rows for.
    pub(super) fn items(&self) -> impl Iterator<Item = &Item> {
        let subjects = self.need_subjects();
        self.loaded.iter().filter(move |item| subjects.as_ref().is_none_or(|subjects| subjects.contains(&item.id)))
    }

    /// For a caller that makes rows for all loaded objects. Returns the numbers of those that matter, unless all do.
    pub(super) fn need_subjects(&self) -> Option<Arc<BTreeSet<u32>>> {
        let subjects = self.extent.subjects.read().clone();
        if subjects.is_none() {
            self.need(|| Wanted::Everything);
        }
        subjects
    }

    /// Runs `read` until it has found all objects that it has looked for. This must be the first listing of its statement.
    pub(crate) fn read<T>(&self, caller: Caller<'_>, read: impl Fn(Reader<'_>) -> Result<T>) -> Result<T> {
        loop {
            let widest = self.extent.widest.read().clone();
            let listing = widest.as_deref().unwrap_or(self);
            listing.use_at(self.depth.load(Ordering::Relaxed));
            let result = read(Reader { listing, caller });
            if listing.extent.known.is_none() {
                return result;
            }
            let missed = std::mem::take(&mut *listing.extent.missed.write());
            if missed.is_empty() || matches!(result, Err(Failure::Storage(_))) {
                return result;
            }
            let wider = listing.with_objects(&caller.catalog()?, listing.extent.widened(missed))?;
            *self.extent.widest.write() = Some(Arc::new(wider));
        }
    }
}

impl Reader<'_> {
    /// Runs `read` while [`Listing::items`] has only these objects.
    pub(super) fn about<T>(self, subjects: BTreeSet<u32>, read: impl FnOnce() -> T) -> T {
        *self.extent.subjects.write() = Some(Arc::new(subjects));
        let result = read();
        *self.extent.subjects.write() = None;
        result
    }
}
