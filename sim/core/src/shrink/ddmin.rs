//! Delta debugging: finds a short list that still has some property.
//!
//! The algorithm is `ddmin` of Zeller and Hildebrandt ("Simplifying and Isolating Failure-Inducing Input", 2002)
//! without its tests of single parts.

/// Removes items as long as the rest works. `works` gets several lists and returns the index of the first one that
/// works. The removed parts are halves at first, then become smaller and smaller, and end as single items.
pub fn ddmin<T: Clone>(mut items: Vec<T>, mut works: impl FnMut(&[Vec<T>]) -> Option<usize>) -> Vec<T> {
    if items.is_empty() {
        return items;
    }
    // The loop below stops at one item, so only this test can find that none is necessary.
    if works(&[Vec::new()]).is_some() {
        return Vec::new();
    }
    let mut parts = 2;
    while items.len() > 1 {
        let size = items.len().div_ceil(parts);
        let without: Vec<Vec<T>> = (0..items.len())
            .step_by(size)
            .map(|start| {
                let end = (start + size).min(items.len());
                items[..start].iter().chain(&items[end..]).cloned().collect()
            })
            .collect();
        if let Some(place) = works(&without) {
            items.clone_from(&without[place]);
            // One part is gone, so the others keep their size.
            parts = (parts - 1).max(2);
        } else if size == 1 {
            // No single item can be removed any more.
            break;
        } else {
            parts = (2 * parts).min(items.len());
        }
    }
    items
}

#[cfg(test)]
mod tests {
    use super::ddmin;

    /// Shrinks the list 0..count, which works if it contains all of `needed`. Returns the result and the number of
    /// lists that were tried.
    fn needed(count: u32, needed: &[u32]) -> (Vec<u32>, usize) {
        let mut looked = 0;
        let left = ddmin((0..count).collect(), |lists: &[Vec<u32>]| {
            let found = lists.iter().position(|list| needed.iter().all(|item| list.contains(item)));
            looked += found.map_or(lists.len(), |place| place + 1);
            found
        });
        (left, looked)
    }

    #[test]
    fn what_is_left_is_what_it_takes() {
        assert_eq!(needed(100, &[]), (vec![], 1));
        assert_eq!(needed(1, &[0]).0, [0]);
        assert_eq!(needed(0, &[]).0, [0; 0]);
        for one in 0..64 {
            let (left, looked) = needed(64, &[one]);
            assert_eq!(left, [one]);
            assert!(looked < 30, "{looked} lists for one item of 64");
        }
        assert_eq!(needed(1_000, &[3, 500, 999]).0, [3, 500, 999]);
        bolero::check!().with_type().with_iterations(effort::scaled(300)).cloned().for_each(
            |(count, mask): (u8, u64)| {
                let needed_items: Vec<u32> = (0..u32::from(count) % 64).filter(|bit| mask >> bit & 1 == 1).collect();
                assert_eq!(needed(u32::from(count) % 64, &needed_items).0, needed_items);
            },
        );
    }
}
