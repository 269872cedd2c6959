//! Compiles the database on [`AnyStorage`](crate::storage::AnyStorage) in this crate, and in no later one.
//!
//! The compiler copies a generic function into each crate that calls it, with all generic functions below it. It uses the instance
//! of an earlier crate instead if the function is `#[inline(never)]`. The entry points have that mark, and this module names them.

use super::{Database, Session};
use crate::sql::{Failure, Output};

/// The compiler keeps a static with `#[used]`, and so compiles the function. Nothing calls it.
#[used]
static ENTRY_POINTS: fn() -> Result<Output, Failure> = || {
    let mut session: Session = Database::transient().session();
    session.execute("")?;
    session.run(&session.prepare("")?, &[])
};
