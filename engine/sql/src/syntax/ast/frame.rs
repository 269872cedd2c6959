//! The frames of window functions: `ROWS BETWEEN 1 PRECEDING AND CURRENT ROW` and the like.

/// The rows of a partition that a function sees. *Peers* are rows that are equal in ORDER BY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame {
    pub unit: Unit,
    /// The start and the end.
    pub edges: [Edge; 2],
    pub exclude: Exclude,
}

/// What the offset of an edge counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Rows,
    /// The difference in the only key of ORDER BY.
    Range,
    /// Groups of peers.
    Groups,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Edge {
    First,
    Preceding,
    Current,
    Following,
    Last,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclude {
    Nothing,
    Row,
    /// The row and its peers.
    Group,
    /// Its peers only.
    Ties,
}
