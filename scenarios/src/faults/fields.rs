//! Visitors of the fields of faults. With them, code can validate any fault, and list or renumber its nodes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Display;

use super::{FaultKind, Partition, Side};

/// Visits the fields of a fault. The declaration of a field names the method that visits it.
pub(crate) trait Visitor {
    /// Why a visit ends before the last field.
    type Stop;

    /// Called before the fields, with the name of the enum's variant.
    fn begin(&mut self, fault: &'static str);

    fn node(&mut self, field: &str, node: &mut u8) -> Result<(), Self::Stop>;

    fn nodes(&mut self, field: &str, nodes: &mut Vec<u8>) -> Result<(), Self::Stop>;

    fn side(&mut self, field: &str, side: &mut Side) -> Result<(), Self::Stop>;

    /// Visits the parts of the partition, unless a visitor does something else.
    fn links(&mut self, field: &str, shape: &mut Partition) -> Result<(), Self::Stop>
    where
        Self: Sized,
    {
        shape.visit(field, self)
    }

    /// A fault within this one.
    fn inner(&mut self, _field: &str, fault: &mut FaultKind) -> Result<(), Self::Stop>
    where
        Self: Sized,
    {
        fault.visit(self)
    }

    /// A fault within this one, whose node only stands for another.
    fn template(&mut self, field: &str, fault: &mut FaultKind) -> Result<(), Self::Stop>
    where
        Self: Sized,
    {
        self.inner(field, fault)
    }

    /// In microseconds.
    fn duration(&mut self, _field: &str, _us: &mut u64) -> Result<(), Self::Stop> {
        Ok(())
    }

    /// In parts per million.
    fn rate(&mut self, _field: &str, _ppm: &mut u32) -> Result<(), Self::Stop> {
        Ok(())
    }

    /// Both limits are allowed.
    fn within<T: PartialOrd + Display>(
        &mut self,
        _field: &str,
        _number: &mut T,
        _low: T,
        _high: T,
    ) -> Result<(), Self::Stop> {
        Ok(())
    }
}

/// Replaces the ids of nodes.
pub(super) struct Nodes<'a> {
    new: &'a dyn Fn(u8) -> Option<u8>,
}

/// The fault needs a node that has no new id.
pub(super) struct Gone;

impl Nodes<'_> {
    /// See [`Fault::renumbered`](super::Fault::renumbered).
    pub(super) fn renumbered(fault: &FaultKind, new: &dyn Fn(u8) -> Option<u8>) -> Option<FaultKind> {
        let mut fault = fault.clone();
        fault.visit(&mut Nodes { new }).ok().map(|()| fault)
    }

    /// See [`FaultKind::nodes`].
    pub(super) fn named(fault: &FaultKind) -> Vec<u8> {
        let named = RefCell::new(BTreeSet::new());
        // Renumbering asks for a new id of each node, and so it lists them all.
        Self::renumbered(fault, &|node| {
            named.borrow_mut().insert(node);
            Some(node)
        });
        named.into_inner().into_iter().collect()
    }
}

impl Visitor for Nodes<'_> {
    type Stop = Gone;

    fn begin(&mut self, _fault: &'static str) {}

    fn template(&mut self, _field: &str, _fault: &mut FaultKind) -> Result<(), Gone> {
        Ok(())
    }

    fn node(&mut self, _field: &str, node: &mut u8) -> Result<(), Gone> {
        *node = (self.new)(*node).ok_or(Gone)?;
        Ok(())
    }

    fn nodes(&mut self, _field: &str, nodes: &mut Vec<u8>) -> Result<(), Gone> {
        // A list only gets shorter. The fault still makes sense without some of its nodes.
        *nodes = nodes.iter().filter_map(|&node| (self.new)(node)).collect();
        Ok(())
    }

    fn side(&mut self, _field: &str, side: &mut Side) -> Result<(), Gone> {
        side.nodes = side.nodes.iter().filter_map(|&node| (self.new)(node)).collect();
        Ok(())
    }
}
