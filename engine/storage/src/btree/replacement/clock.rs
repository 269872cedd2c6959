//! CLOCK: a hand goes around the pages, and takes the first one that was not used since it last came by.

use super::{PageMap, PageNo, Policy};

#[derive(Default)]
pub(super) struct Clock {
    /// The pages in a circle, each with whether it was used. `None` is a free place for the next page.
    circle: Vec<Option<(PageNo, bool)>>,
    places: PageMap<usize>,
    free: Vec<usize>,
    hand: usize,
}

impl Policy for Clock {
    fn admit(&mut self, page: PageNo) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.circle.push(None);
            self.circle.len() - 1
        });
        self.circle[place] = Some((page, false));
        self.places.insert(page, place);
    }

    fn touch(&mut self, page: PageNo) {
        if let Some(&place) = self.places.get(&page) {
            self.circle[place] = Some((page, true));
        }
    }

    fn victim(&mut self) -> Option<PageNo> {
        if self.places.is_empty() {
            return None;
        }
        loop {
            let place = self.hand;
            self.hand = (place + 1) % self.circle.len();
            if let Some((page, used)) = &mut self.circle[place]
                && !std::mem::take(used)
            {
                return Some(*page);
            }
        }
    }

    fn next_victims(&mut self, count: usize) -> Vec<PageNo> {
        let (behind, ahead) = self.circle.split_at(self.hand);
        let round = |was_used| ahead.iter().chain(behind).flatten().filter(move |(_, used)| *used == was_used);
        round(false).chain(round(true)).take(count).map(|&(page, _)| page).collect()
    }

    fn remove(&mut self, page: PageNo) {
        if let Some(place) = self.places.remove(&page) {
            self.circle[place] = None;
            self.free.push(place);
        }
    }
}
