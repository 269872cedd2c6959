//! The completed operations that are pending at a return, while the search moves back and forth over the returns.
//!
//! Operations are identified by rank, their place in the order of returns. They form a doubly linked list in that
//! order. Operations that are not called yet are unlinked, the last called first. Moving on links them again in
//! reverse, so every step in either direction takes constant time (Knuth's dancing links). Operations that have
//! returned stay linked, but lie before the place where reading starts.

pub(super) struct Window {
    /// By rank + 1. Place 0 is the head, and the last place is the end.
    next: Vec<u32>,
    previous: Vec<u32>,
    /// The number of linked operations, which are the first in the order of calls.
    linked: u32,
}

impl Window {
    /// A window without any operation. `by_call` has the ranks in the order of calls.
    pub(super) fn new(by_call: &[u32]) -> Self {
        let count = by_call.len() as u32;
        let next = (1..=count + 1).chain([count + 1]).collect();
        let previous = [0].into_iter().chain(0..=count).collect();
        let mut window = Self { next, previous, linked: count };
        window.set(by_call, 0);
        window
    }

    /// Links the first `called` operations in the order of calls, and unlinks all others.
    pub(super) fn set(&mut self, by_call: &[u32], called: u32) {
        while self.linked < called {
            let node = by_call[self.linked as usize] + 1;
            let (before, after) = (self.previous[node as usize], self.next[node as usize]);
            self.next[before as usize] = node;
            self.previous[after as usize] = node;
            self.linked += 1;
        }
        while self.linked > called {
            self.linked -= 1;
            let node = by_call[self.linked as usize] + 1;
            let (before, after) = (self.previous[node as usize], self.next[node as usize]);
            self.next[before as usize] = after;
            self.previous[after as usize] = before;
        }
    }

    /// The pending operation that returns next after `rank`, which must be linked. If there is none, the number of
    /// operations.
    #[inline]
    pub(super) fn after(&self, rank: u32) -> u32 {
        self.next[rank as usize + 1] - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_holds_what_is_called() {
        bolero::check!().with_type::<(Vec<u8>, Vec<u8>)>().with_iterations(effort::scaled(500)).for_each(
            |(keys, moves)| {
                let mut by_call: Vec<u32> = (0..keys.len() as u32).collect();
                by_call.sort_by_key(|rank| keys[*rank as usize]);
                let mut window = Window::new(&by_call);
                for at in moves {
                    let called = usize::from(*at) % (by_call.len() + 1);
                    window.set(&by_call, called as u32);
                    let mut expected = by_call[..called].to_vec();
                    expected.sort_unstable();
                    let mut linked = Vec::new();
                    let mut node = window.next[0];
                    while node <= by_call.len() as u32 {
                        linked.push(node - 1);
                        node = window.after(node - 1) + 1;
                    }
                    assert_eq!(linked, expected);
                }
            },
        );
    }
}
