//! Compiles the tree of a pattern to a nondeterministic finite automaton (NFA) over characters.
//!
//! The states are numbered from left to right, so each part of the pattern owns a [`Fragment`] of consecutive states. The
//! part matches a text if the text leads from its first state to its last one without leaving the fragment. Thus one
//! automaton can match any part alone, forwards or backwards. The tree of [`Part`]s tells where the fragments are.

use std::sync::Arc;

use super::class::Set;
use super::syntax::{Constraint, Node, Preference, Quantifier};

/// How many nodes a pattern may have once its bounds are written out: `(ab){3}` has about as many as `(ab)(ab)(ab)`.
const MAX_NODES: usize = 100_000;

#[derive(Clone)]
pub(super) enum Label {
    Empty,
    Constraint(Constraint),
    Character(Arc<Set>),
}

/// The edges of a state, each with the state at its other end.
#[derive(Default)]
pub(super) struct State {
    pub(super) outgoing: Vec<(Label, usize)>,
    pub(super) incoming: Vec<(Label, usize)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fragment {
    pub(super) first: usize,
    pub(super) last: usize,
}

pub(super) struct Part {
    pub(super) fragment: Fragment,
    /// That of the first quantifier or choice in the part that has one.
    pub(super) preference: Option<Preference>,
    /// Whether both preferences occur in the part.
    is_mixed: bool,
    pub(super) shape: Shape,
}

/// How a part divides its match among its groups.
pub(super) enum Shape {
    /// The part has no groups.
    Plain,
    Group(usize, Box<Part>),
    Sequence(Vec<Part>),
    Choice(Vec<Part>),
    /// A body that may also be left out. `rests[i]` is the first state of what may follow round `i`, counted from 0. The
    /// last entry also serves all later rounds.
    Loop {
        body: Box<Part>,
        rests: Vec<usize>,
    },
}

impl Part {
    fn plain(fragment: Fragment) -> Self {
        Self { fragment, preference: None, is_mixed: false, shape: Shape::Plain }
    }

    /// A part that consists of `parts`, and that may have a preference of its own.
    fn of(
        fragment: Fragment,
        own: Option<Preference>,
        parts: Vec<Self>,
        shape: impl FnOnce(Vec<Self>) -> Shape,
    ) -> Self {
        let preference = own.or_else(|| parts.iter().find_map(|part| part.preference));
        let is_mixed = parts.iter().any(|part| part.conflicts_with(preference));
        let shape = if parts.iter().any(Self::has_groups) { shape(parts) } else { Shape::Plain };
        Self { fragment, preference, is_mixed, shape }
    }

    pub(super) fn has_groups(&self) -> bool {
        !matches!(self.shape, Shape::Plain)
    }

    fn conflicts_with(&self, preference: Option<Preference>) -> bool {
        self.is_mixed || self.preference.zip(preference).is_some_and(|(own, other)| own != other)
    }
}

/// Returns the states, and the part that is the whole pattern.
pub(super) fn compile(node: &Node) -> Result<(Vec<State>, Part), String> {
    let mut builder = Builder { states: vec![State::default()], nodes: 0 };
    let whole = builder.add(node)?;
    Ok((builder.states, whole))
}

/// Each new fragment begins at the state that is last so far.
struct Builder {
    states: Vec<State>,
    nodes: usize,
}

impl Builder {
    fn last(&self) -> usize {
        self.states.len() - 1
    }

    fn since(&self, first: usize) -> Fragment {
        Fragment { first, last: self.last() }
    }

    fn connect(&mut self, from: usize, label: Label, to: usize) {
        self.states[from].outgoing.push((label.clone(), to));
        self.states[to].incoming.push((label, from));
    }

    /// Adds a state that follows `from`.
    fn follow(&mut self, from: usize, label: Label) -> usize {
        self.states.push(State::default());
        self.connect(from, label, self.last());
        self.last()
    }

    /// Adds a state in which several ways meet.
    fn join(&mut self, ends: impl Iterator<Item = usize>) {
        self.states.push(State::default());
        for end in ends {
            self.connect(end, Label::Empty, self.last());
        }
    }

    fn add(&mut self, node: &Node) -> Result<Part, String> {
        self.nodes += 1;
        if self.nodes > MAX_NODES {
            return Err(format!("it has more than {MAX_NODES} elements when its bounds are written out"));
        }
        let first = self.last();
        let label = match node {
            Node::Character(set) => Label::Character(Arc::clone(set)),
            Node::Constraint(constraint) => Label::Constraint(*constraint),
            Node::Group(number, node) => {
                let inner = self.add(node)?;
                let Part { fragment, preference, is_mixed, .. } = inner;
                return Ok(Part { fragment, preference, is_mixed, shape: Shape::Group(*number, Box::new(inner)) });
            }
            Node::Sequence(nodes) => return self.sequence(nodes),
            Node::Choice(nodes) => return self.choice(nodes),
            Node::Repeat(node, quantifier) => return self.repeat(node, *quantifier),
        };
        self.follow(first, label);
        Ok(Part::plain(self.since(first)))
    }

    /// As in PostgreSQL, neighbours without groups take their share together, as long as their preferences agree.
    fn sequence(&mut self, nodes: &[Node]) -> Result<Part, String> {
        let first = self.last();
        let mut parts = Vec::new();
        let mut neighbours: Option<Part> = None;
        for node in nodes {
            let part = self.add(node)?;
            if part.has_groups() || part.conflicts_with(neighbours.as_ref().and_then(|part| part.preference)) {
                parts.extend(neighbours.take());
                parts.push(part);
            } else if let Some(neighbours) = &mut neighbours {
                neighbours.fragment.last = part.fragment.last;
                neighbours.preference = neighbours.preference.or(part.preference);
            } else {
                neighbours = Some(part);
            }
        }
        parts.extend(neighbours);
        Ok(Part::of(self.since(first), None, parts, Shape::Sequence))
    }

    fn choice(&mut self, nodes: &[Node]) -> Result<Part, String> {
        let first = self.last();
        let mut branches = Vec::new();
        for node in nodes {
            self.follow(first, Label::Empty);
            branches.push(self.add(node)?);
        }
        self.join(branches.iter().map(|branch| branch.fragment.last));
        Ok(Part::of(self.since(first), Some(Preference::Longest), branches, Shape::Choice))
    }

    fn repeat(&mut self, node: &Node, Quantifier { min, max, preference }: Quantifier) -> Result<Part, String> {
        let first = self.last();
        if min == 0 {
            return self.optional_rounds(node, max, preference);
        }
        // Only the last round captures, so `x{2,5}` is `x{1,4}` without groups, and then `x`.
        for _ in 1..min {
            self.add(node)?;
        }
        self.optional_rounds(node, max.map(|max| max - min), preference)?;
        let earlier = Part::plain(self.since(first));
        let last = self.add(node)?;
        let earlier = Part { preference: preference.or(last.preference), ..earlier };
        Ok(Part::of(self.since(first), None, vec![earlier, last], Shape::Sequence))
    }

    /// Adds `x{0,max}`.
    fn optional_rounds(&mut self, node: &Node, max: Option<usize>, own: Option<Preference>) -> Result<Part, String> {
        let first = self.last();
        let (body, rests) = match max {
            Some(0) => return Ok(Part::plain(self.since(first))),
            Some(max) => {
                let body = self.add(node)?;
                let mut rests = vec![self.last()];
                for _ in 1..max {
                    rests.push(self.add(node)?.fragment.last);
                }
                (body, rests)
            }
            None => {
                // The edge that leads back must not lie within the fragment of the body, or of a neighbour.
                let again = self.follow(first, Label::Empty);
                self.follow(again, Label::Empty);
                let body = self.add(node)?;
                self.connect(self.last(), Label::Empty, again);
                (body, vec![again])
            }
        };
        self.join(rests.iter().copied().chain([first]));
        let shape = |mut parts: Vec<Part>| Shape::Loop { body: Box::new(parts.remove(0)), rests };
        Ok(Part::of(self.since(first), own, vec![body], shape))
    }
}
