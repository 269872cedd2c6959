//! Runs a fragment of an NFA over a text, by way of a deterministic automaton (DFA) that is built on demand.
//!
//! A state of the DFA is a set of states of the NFA. The first step from it with some character follows the edges of the
//! NFA. The result is kept, so that the same step later costs one lookup. What is kept affects only the speed.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use super::class::is_word;
use super::nfa::{self, Fragment, Label};
use super::syntax::Constraint;

/// About how many bytes a DFA may take before it starts afresh.
const MAX_BYTES: usize = 1 << 20;
/// The index of the step at the edge of the text. The steps for ASCII precede it.
const EDGE: usize = 128;

/// What a scan looks for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Scan {
    pub(super) fragment: Fragment,
    /// A forward scan finds the ends of matches, and a backward scan their starts.
    pub(super) is_forward: bool,
    /// Whether the other end of each match is where the scan begins, rather than anywhere on its way.
    pub(super) is_anchored: bool,
}

/// All that a constraint needs to know about one side of a place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Edge,
    Newline,
    Word,
    Other,
}

impl Side {
    fn of(c: Option<char>) -> Self {
        match c {
            None => Self::Edge,
            Some('\n') => Self::Newline,
            Some(c) if is_word(c) => Self::Word,
            Some(_) => Self::Other,
        }
    }
}

fn holds(constraint: Constraint, left: Side, right: Side) -> bool {
    let (word_left, word_right) = (left == Side::Word, right == Side::Word);
    match constraint {
        Constraint::TextStart => left == Side::Edge,
        Constraint::TextEnd => right == Side::Edge,
        Constraint::LineStart => matches!(left, Side::Edge | Side::Newline),
        Constraint::LineEnd => matches!(right, Side::Edge | Side::Newline),
        Constraint::WordStart => !word_left && word_right,
        Constraint::WordEnd => word_left && !word_right,
        Constraint::WordEdge => word_left != word_right,
        Constraint::NoWordEdge => word_left == word_right,
    }
}

/// What a state of the DFA stands for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Progress {
    scan: Scan,
    /// The character that the scan has just passed.
    behind: Side,
    /// Whether a match may begin here.
    may_begin: bool,
    /// The states of the NFA that the last character has led to, in order.
    reached: Vec<usize>,
}

impl Progress {
    /// Returns whether a match is complete in front of `c`, and the progress after `c`.
    fn advance(&self, nfa: &[nfa::State], c: Option<char>) -> (bool, Self) {
        let Scan { fragment: Fragment { first, last }, is_forward, is_anchored } = self.scan;
        let ahead = Side::of(c);
        let (entry, goal) = if is_forward { (first, last) } else { (last, first) };
        let (left, right) = if is_forward { (self.behind, ahead) } else { (ahead, self.behind) };
        let mut pending = self.reached.clone();
        pending.extend(self.may_begin.then_some(entry));
        let mut seen = vec![false; last - first + 1];
        let mut reached = Vec::new();
        while let Some(state) = pending.pop() {
            if std::mem::replace(&mut seen[state - first], true) {
                continue;
            }
            let edges = if is_forward { &nfa[state].outgoing } else { &nfa[state].incoming };
            for (label, next) in edges.iter().filter(|(_, next)| (first..=last).contains(next)) {
                match label {
                    Label::Empty => pending.push(*next),
                    Label::Constraint(constraint) if holds(*constraint, left, right) => pending.push(*next),
                    Label::Character(set) if c.is_some_and(|c| set.contains(c)) => reached.push(*next),
                    Label::Constraint(_) | Label::Character(_) => {}
                }
            }
        }
        reached.sort_unstable();
        (seen[goal - first], Self { scan: self.scan, behind: ahead, may_begin: !is_anchored, reached })
    }
}

#[derive(Clone, Copy)]
struct Step {
    /// Whether a match is complete in front of the character. A constraint such as `$` can tell only now.
    is_match: bool,
    /// Whether no match can follow.
    is_last: bool,
    next: u16,
}

struct State {
    progress: Progress,
    common_steps: [Option<Step>; EDGE + 1],
    other_steps: BTreeMap<char, Step>,
}

#[derive(Default)]
pub(super) struct Dfa {
    states: Vec<State>,
    numbers: BTreeMap<Progress, u16>,
    bytes: usize,
}

impl Dfa {
    /// Scans a range of bytes, and calls `found` with each place at which a match is complete, until that breaks.
    /// Constraints see the whole text.
    pub(super) fn scan(
        &mut self,
        nfa: &[nfa::State],
        scan: Scan,
        text: &str,
        range: Range<usize>,
        mut found: impl FnMut(usize) -> ControlFlow<()>,
    ) {
        let (mut at, end) = if scan.is_forward { (range.start, range.end) } else { (range.end, range.start) };
        let (before, after) = text.split_at(at);
        let (mut chars, behind) = if scan.is_forward {
            (after.chars(), before.chars().next_back())
        } else {
            (before.chars(), after.chars().next())
        };
        let mut state = self.number(Progress { scan, behind: Side::of(behind), may_begin: true, reached: Vec::new() });
        loop {
            let c = if scan.is_forward { chars.next() } else { chars.next_back() };
            let known = &self.states[usize::from(state)];
            let step = match c {
                Some(c) if !c.is_ascii() => known.other_steps.get(&c).copied(),
                _ => known.common_steps[c.map_or(EDGE, |c| c as usize)],
            };
            let step = step.unwrap_or_else(|| self.learn(nfa, state, c));
            if step.is_match && found(at).is_break() {
                return;
            }
            if step.is_last || at == end {
                return;
            }
            let length = c.map_or(0, char::len_utf8);
            at = if scan.is_forward { at + length } else { at - length };
            state = step.next;
        }
    }

    /// Works out a step and keeps it. Afterwards, only the number of the next state is sure to be valid.
    #[cold]
    fn learn(&mut self, nfa: &[nfa::State], mut state: u16, c: Option<char>) -> Step {
        if self.bytes > MAX_BYTES {
            let progress = self.states.swap_remove(state.into()).progress;
            *self = Self::default();
            state = self.number(progress);
        }
        let (is_match, progress) = self.states[usize::from(state)].progress.advance(nfa, c);
        let is_last = !progress.may_begin && progress.reached.is_empty();
        let step = Step { is_match, is_last, next: self.number(progress) };
        let known = &mut self.states[usize::from(state)];
        match c {
            Some(c) if !c.is_ascii() => {
                known.other_steps.insert(c, step);
                self.bytes += 2 * size_of::<(char, Step)>();
            }
            _ => known.common_steps[c.map_or(EDGE, |c| c as usize)] = Some(step),
        }
        step
    }

    /// Finds or adds the state for some progress.
    fn number(&mut self, progress: Progress) -> u16 {
        *self.numbers.entry(progress).or_insert_with_key(|progress| {
            let number = u16::try_from(self.states.len()).expect("the limit on bytes allows few states");
            self.bytes += size_of::<State>() + 2 * size_of_val(progress.reached.as_slice());
            let progress = progress.clone();
            self.states.push(State { progress, common_steps: [None; EDGE + 1], other_steps: BTreeMap::new() });
            number
        })
    }
}
