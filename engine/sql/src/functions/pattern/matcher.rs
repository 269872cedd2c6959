//! Chooses among the possible matches by PostgreSQL's rules, from the outside in.
//!
//! 1. The match begins as early as it can.
//! 2. It is as long or as short as it can be, as the whole pattern prefers.
//! 3. The parts divide it from left to right. Each takes the share that it prefers, among those that leave the later
//!    parts something that they match.
//!
//! For `(\w+)=(.*?);` in `a=1;b=2;`, the first quantifier makes the whole pattern greedy. So the match is the whole text,
//! and `(.*?)` has no choice but `1;b=2`.
//!
//! Nothing backtracks. A backward scan marks the places from which the later parts match, and a forward scan picks one.

use std::ops::{ControlFlow, Range};

use super::dfa::{Dfa, Scan};
use super::nfa::{Fragment, Part, Shape, State};
use super::syntax::Preference;

/// The range of bytes of each group that takes part in a match. Group 0 is the whole match.
pub(in crate::functions) type Groups = Vec<Option<Range<usize>>>;

/// The places in a range of a text at which a match can start.
pub(in crate::functions) struct Starts {
    offset: usize,
    marks: Vec<bool>,
}

impl Starts {
    fn contains(&self, at: usize) -> bool {
        self.marks[at - self.offset]
    }

    pub(super) fn first_from(&self, at: usize) -> Option<usize> {
        self.marks[at - self.offset..].iter().position(|mark| *mark).map(|distance| at + distance)
    }
}

pub(super) struct Matcher<'a> {
    pub(super) nfa: &'a [State],
    pub(super) dfa: &'a mut Dfa,
    pub(super) text: &'a str,
}

impl Matcher<'_> {
    /// Whether a fragment matches anywhere, or at the start of the text if `is_anchored`.
    pub(super) fn is_match(&mut self, fragment: Fragment, is_anchored: bool) -> bool {
        let mut is_match = false;
        let scan = Scan { fragment, is_forward: true, is_anchored };
        self.dfa.scan(self.nfa, scan, self.text, 0..self.text.len(), |_| {
            is_match = true;
            ControlFlow::Break(())
        });
        is_match
    }

    /// The starts of the matches within a range. If `is_anchored`, the matches must reach the end of the range.
    pub(super) fn starts(&mut self, fragment: Fragment, range: Range<usize>, is_anchored: bool) -> Starts {
        let mut starts = Starts { offset: range.start, marks: vec![false; range.len() + 1] };
        self.dfa.scan(self.nfa, Scan { fragment, is_forward: false, is_anchored }, self.text, range, |at| {
            starts.marks[at - starts.offset] = true;
            ControlFlow::Continue(())
        });
        starts
    }

    /// The end of the match that a part prefers at the start of a range, among the ends that `fit`.
    pub(super) fn end(&mut self, part: &Part, range: Range<usize>, fits: impl Fn(usize) -> bool) -> Option<usize> {
        let mut end = None;
        let scan = Scan { fragment: part.fragment, is_forward: true, is_anchored: true };
        self.dfa.scan(self.nfa, scan, self.text, range, |at| {
            if fits(at) {
                end = Some(at);
                if part.preference == Some(Preference::Shortest) {
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        });
        end
    }

    fn fills(&mut self, part: &Part, range: &Range<usize>) -> bool {
        self.end(part, range.clone(), |at| at == range.end).is_some()
    }

    /// Sets the groups within a part that matches exactly `range`.
    pub(super) fn divide(&mut self, part: &Part, mut range: Range<usize>, groups: &mut Groups) {
        match &part.shape {
            Shape::Plain => {}
            Shape::Group(number, inner) => {
                groups[*number] = Some(range.clone());
                self.divide(inner, range, groups);
            }
            Shape::Sequence(parts) => {
                let needed = parts.iter().rposition(Part::has_groups).map_or(0, |last| last + 1);
                for inner in &parts[..needed] {
                    let rest = Fragment { first: inner.fragment.last, last: part.fragment.last };
                    let starts = self.starts(rest, range.clone(), true);
                    let end = self.end(inner, range.clone(), |at| starts.contains(at)).expect("the sequence matches");
                    self.divide(inner, range.start..end, groups);
                    range.start = end;
                }
            }
            Shape::Choice(branches) => {
                let branch = branches.iter().find(|branch| self.fills(branch, &range)).expect("a branch matches");
                self.divide(branch, range, groups);
            }
            // A greedy body rather matches the empty text once than not at all.
            Shape::Loop { body, .. } if range.is_empty() => {
                if body.preference != Some(Preference::Shortest) && self.fills(body, &range) {
                    self.divide(body, range, groups);
                }
            }
            Shape::Loop { body, rests } => {
                let round = self.last_round(body, rests, part.fragment.last, range);
                self.divide(body, round, groups);
            }
        }
    }

    /// Divides the match of a loop, whose last state is `last`, into rounds that are not empty.
    fn last_round(&mut self, body: &Part, rests: &[usize], last: usize, mut range: Range<usize>) -> Range<usize> {
        let mut rests = rests.iter();
        let mut starts = None;
        loop {
            if let Some(&first) = rests.next() {
                starts = Some(self.starts(Fragment { first, last }, range.clone(), true));
            }
            let fits = |at| at > range.start && starts.as_ref().is_some_and(|starts| starts.contains(at));
            let end = self.end(body, range.clone(), fits).expect("the loop matches");
            if end == range.end {
                return range;
            }
            range.start = end;
        }
    }
}
