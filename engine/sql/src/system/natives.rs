//! What `pg_proc` needs to know of the functions that are written in Rust. These are in a higher layer, which describes them.

use std::panic::RefUnwindSafe;
use std::sync::Arc;

use super::{Known, array};
use crate::types::{DataType, Volatility};
use engine_storage::EngineName;

/// A position in these lists gives a function its OID.
#[derive(Clone, Default)]
pub(crate) struct Natives {
    pub scalars: Vec<&'static dyn NativeScalar>,
    pub aggregates: Vec<&'static str>,
    pub plugins: Vec<Arc<PluginFacts>>,
}

/// What a plugin of the program has added.
#[derive(Debug)]
pub struct PluginFacts {
    pub name: &'static str,
    pub version: &'static str,
    pub functions: Vec<&'static str>,
    pub engines: Vec<EngineName>,
}

impl PluginFacts {
    /// For `orrery_plugins`.
    pub(super) fn row(&self) -> Known {
        row! {
            name: self.name, version: self.version, functions: array(self.functions.iter().copied()),
            engines: array(self.engines.iter().map(EngineName::as_str)),
        }
    }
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
