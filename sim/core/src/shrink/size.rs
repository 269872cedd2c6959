//! How large a failing run is. A [`Size`] lists every dimension that shrinking must not increase.

use serde::{Serialize, Serializer};

use crate::report::{number, row};

/// The size of a scenario and of its run. All sizes of a system have the same dimensions in the same order. As JSON, it is
/// an object with a number for each key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Size(pub Vec<Dimension>);

/// Something that is counted, like operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dimension {
    /// Its name in JSON.
    pub key: &'static str,
    pub count: u64,
    label: &'static str,
    unit: &'static str,
}

impl Dimension {
    pub fn new(key: &'static str, count: u64) -> Self {
        Self { key, count, label: key, unit: "" }
    }

    /// Gives the dimension another label in texts, and words that follow its number, like ` µs of virtual time`.
    #[must_use]
    pub fn shown_as(self, label: &'static str, unit: &'static str) -> Self {
        Self { label, unit, ..self }
    }
}

impl Size {
    /// Whether no dimension is larger than in the other size.
    pub fn is_within(&self, other: &Self) -> bool {
        assert_eq!(self.0.len(), other.0.len(), "all sizes of a system have the same dimensions");
        self.0.iter().zip(&other.0).all(|(size, most)| size.count <= most.count)
    }

    /// Writes a line for each dimension, with its size before and after.
    pub(super) fn compare(&self, after: &Self, text: &mut String) {
        for (Dimension { label, count, unit, .. }, after) in self.0.iter().zip(&after.0) {
            row(text, &format!("  {label:<11} "), &format!("{} → {}{unit}", number(*count), number(after.count)));
        }
    }

    /// The dimensions that need no unit, in one line.
    pub(super) fn line(&self) -> String {
        let plain = self.0.iter().filter(|dimension| dimension.unit.is_empty());
        plain.map(|Dimension { label, count, .. }| format!("{count} {label}")).collect::<Vec<_>>().join(", ")
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|dimension| (dimension.key, dimension.count)))
    }
}
