//! What `pg_proc` needs to know of the functions that are written in Rust. These are in a higher layer, which describes them.

use std::panic::RefUnwindSafe;

use crate::types::{DataType, Volatility};

/// A position in these lists gives a function its OID.
#[derive(Clone, Default)]
pub(crate) struct Natives {
    pub scalars: Vec<&'static dyn NativeScalar>,
    pub aggregates: Vec<&'static str>,
}

/// One signature of a scalar function.
pub(crate) trait NativeScalar: Sync + RefUnwindSafe {
    fn name(&self) -> &'static str;

    /// The OIDs of the types of its parameters.
    fn parameter_types(&self) -> Vec<i64>;

    /// `None` if it depends on the arguments.
    fn result_type(&self) -> Option<DataType>;

    /// Whether Orrery has it, and not only the embedding program.
    fn is_built_in(&self) -> bool;

    fn is_strict(&self) -> bool;

    fn volatility(&self) -> Volatility;
}
