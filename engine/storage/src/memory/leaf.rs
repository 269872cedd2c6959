//! A slotted page: a run of pairs in the order of their keys, in one piece of memory.
//!
//! The bytes of a new pair are appended to the page. Slots in the order of the keys point to them. So pairs that were
//! inserted in order are also read in order, and an insertion in between moves only slots. Each slot holds the first
//! distinguishing bytes of its key, so that a search reads little else. Replaced and removed pairs leave garbage, which
//! is freed once it exceeds the live pairs.

use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::OnceLock;

knob! {
    /// A leaf with more bytes of pairs is split, unless it has only one. Tiny in tests, so that a few keys need several
    /// leaves. A leaf is merged below a quarter of this, which must be more than nothing.
    pub(super) LEAF = "memory.leaf", 4096, at least 4
}

/// The memory of a full leaf of small pairs, with the lengths of their keys, in most cases.
fn most() -> usize {
    let leaf = LEAF.get();
    leaf + leaf / 8
}

/// The longest common prefix that is left out of the slots' heads.
const SHARED: usize = if cfg!(test) { 2 } else { 24 };

/// Points to a pair: the length of its key (a [`Length`]), the key, and the value.
#[derive(Clone, Copy, Debug)]
struct Slot {
    /// The [`head`] of the key without the common prefix.
    head: u64,
    start: u32,
    /// The length of the key and the value together.
    size: u32,
}

/// The length of a key, little-endian, stored before it.
type Length = [u8; 4];

/// The number of slots in a cache line.
const LINE: usize = 64 / size_of::<Slot>();

impl Slot {
    /// The end of the value in the leaf's bytes.
    fn end(&self) -> usize {
        self.start as usize + size_of::<Length>() + self.size as usize
    }
}

#[derive(Clone, Debug, Default)]
pub struct Leaf {
    slots: Vec<Slot>,
    bytes: Vec<u8>,
    /// The bytes of the keys and values, without garbage and lengths.
    live: usize,
    /// The common prefix of all keys, and its length.
    shared: [u8; SHARED],
    common: usize,
    /// The position of the last insertion, and whether it came right after the one before.
    last: usize,
    ascending: bool,
    /// See [`Leaf::noted`].
    note: OnceLock<u64>,
}

impl Leaf {
    /// A leaf of pairs in ascending order. Each has two pieces of its key, and its value.
    pub fn of_sorted<'a>(pairs: impl ExactSizeIterator<Item = [&'a [u8]; 3]>, capacity: usize) -> Self {
        let bytes = Vec::with_capacity(capacity + pairs.len() * size_of::<Length>());
        let mut leaf = Self { slots: Vec::with_capacity(pairs.len()), bytes, ..Self::default() };
        for [prefix, suffix, value] in pairs {
            let (start, key) = (leaf.bytes.len(), prefix.len() + suffix.len());
            for piece in [&(key as u32).to_le_bytes(), prefix, suffix, value] {
                leaf.bytes.extend_from_slice(piece);
            }
            let head = head(&leaf.bytes[start + size_of::<Length>()..][..key]);
            leaf.slots.push(Slot { head, start: start as u32, size: (key + value.len()) as u32 });
            leaf.live += key + value.len();
        }
        leaf.share();
        leaf
    }

    /// A number that a reader derives from the keys. It is kept until they change.
    #[inline]
    pub fn noted(&self, derive: impl FnOnce() -> u64) -> u64 {
        if should_check!("the note of a leaf is that of its present keys", 8 * self.len()) {
            let derived = derive();
            assert_eq!(*self.note.get_or_init(|| derived), derived, "the note of a leaf is stale");
            return derived;
        }
        *self.note.get_or_init(derive)
    }

    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// The bytes of the live keys and values.
    pub fn live(&self) -> usize {
        self.live
    }

    #[inline]
    fn key(&self, slot: &Slot) -> &[u8] {
        self.at(slot).0
    }

    #[inline]
    fn at(&self, slot: &Slot) -> (&[u8], &[u8]) {
        pair_at(&self.bytes, slot)
    }

    /// The bytes that the live pairs need, with the lengths of their keys.
    fn needed(&self) -> usize {
        self.live + self.len() * size_of::<Length>()
    }

    /// The pair at a position, which must be less than [`Leaf::len`].
    #[inline]
    pub fn pair(&self, position: usize) -> (&[u8], &[u8]) {
        self.at(&self.slots[position])
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let position = self.find(key).ok()?;
        Some(self.pair(position).1)
    }

    /// The position of a key; if it is missing, the position to insert it at.
    pub(super) fn find(&self, key: &[u8]) -> Result<usize, usize> {
        let position = self.before(key);
        let head = head(key.get(self.common..).unwrap_or_default());
        match self.slots.get(position) {
            // The head comes first, because a look at the key is a cache miss.
            Some(slot) if slot.head == head && self.key(slot) == key => Ok(position),
            _ => Err(position),
        }
    }

    /// The number of keys less than `key`.
    pub fn before(&self, key: &[u8]) -> usize {
        self.search(key, Ordering::is_lt)
    }

    /// The number of keys less than or equal to `key`.
    #[inline]
    pub fn up_to(&self, key: &[u8]) -> usize {
        self.search(key, Ordering::is_le)
    }

    /// The number of keys whose order relative to `key` is `wanted`: "less", or "less or equal".
    #[inline]
    fn search(&self, key: &[u8], wanted: impl Fn(Ordering) -> bool) -> usize {
        let shared = &self.shared[..self.common];
        match compare(shared, &key[..shared.len().min(key.len())]) {
            Ordering::Less => self.len(),
            Ordering::Greater => 0,
            Ordering::Equal => {
                // Heads find all but the keys with an equal head. Only these are compared as a whole.
                let head = head(&key[shared.len()..]);
                if self.ascending && self.slots.last().is_some_and(|last| last.head < head) {
                    return self.len();
                }
                let from = self.heads_below(head);
                let alike = self.slots[from..].iter().take_while(|slot| slot.head == head).count();
                let is_wanted = |slot: &Slot| wanted(compare(self.key(slot), key));
                // These are mostly the versions of one key, and most searches are for the newest. Each look is a cache miss.
                match &self.slots[from..from + alike] {
                    [earlier @ .., last] if !is_wanted(last) => from + earlier.partition_point(is_wanted),
                    _ => from + alike,
                }
            }
        }
    }

    /// The number of slots with a smaller head. Checks one slot of every fourth cache line, then one of each line in between,
    /// then those of one line. Unlike in a binary search, the checks of a round do not depend on each other, so the processor
    /// loads their lines at the same time.
    #[inline]
    fn heads_below(&self, head: u64) -> usize {
        /// The slots in those of the first groups whose last head is smaller.
        #[inline]
        fn skipped<const GROUP: usize>(slots: &[Slot], groups: usize, head: u64) -> usize {
            let groups = slots.as_chunks::<GROUP>().0.iter().take(groups);
            groups.fold(0, |sum: usize, group| sum.wrapping_add(GROUP * usize::from(group[GROUP - 1].head < head)))
        }
        let mut count = skipped::<{ 4 * LINE }>(&self.slots, usize::MAX, head);
        count += skipped::<LINE>(&self.slots[count..], 3, head);
        count + skipped::<1>(&self.slots[count..], LINE - 1, head)
    }

    /// The pairs between two bounds. The first must not be after the second.
    pub fn within(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> + use<'_> {
        let start = match start {
            Bound::Unbounded => 0,
            Bound::Included(key) => self.before(key),
            Bound::Excluded(key) => self.up_to(key),
        };
        let end = match end {
            Bound::Unbounded => self.len(),
            Bound::Included(key) => self.up_to(key),
            Bound::Excluded(key) => self.before(key),
        };
        self.slots[start..end].iter().map(|slot| self.at(slot))
    }

    /// Sets the value of a key. Returns the length of the old value, if there was one.
    pub fn set(&mut self, key: &[u8], value: &[u8]) -> Option<usize> {
        match self.find(key) {
            Ok(position) => {
                let slot = self.slots[position];
                let (_, old) = self.at(&slot);
                let (old, end) = (old.len(), slot.end());
                // A value that is no longer than the old one replaces it in place. The bytes behind it become garbage.
                if value.len() <= old {
                    let start = end - old;
                    self.bytes[start..start + value.len()].copy_from_slice(value);
                    self.slots[position].size = (key.len() + value.len()) as u32;
                } else {
                    self.slots[position] = self.push(key, value);
                }
                self.live = self.live + value.len() - old;
                self.tidy();
                Some(old)
            }
            Err(position) => {
                self.ascending = self.len() > 0 && position == self.last + 1;
                self.last = position;
                let slot = self.push(key, value);
                self.slots.insert(position, slot);
                self.live += key.len() + value.len();
                if position == 0 || position + 1 == self.len() {
                    self.share();
                }
                None
            }
        }
    }

    /// Appends the bytes of a pair, and returns their slot.
    fn push(&mut self, key: &[u8], value: &[u8]) -> Slot {
        self.note.take();
        let length: Length = (key.len() as u32).to_le_bytes();
        let (start, needed) = (self.bytes.len(), length.len() + key.len() + value.len());
        if self.bytes.capacity() - start < needed {
            // Grow by doubling, but not beyond what a full leaf needs, because there are many leaves.
            let room = (2 * self.bytes.capacity()).clamp(LEAF.get() / 32, most()).max(start + needed);
            self.bytes.reserve_exact(room - start);
        }
        self.bytes.extend_from_slice(&length);
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        // The limits on sizes guarantee this: one pair of the largest size fits, with as much garbage.
        let start = u32::try_from(start).expect("a leaf has less than 4 GiB");
        let head = head(key.get(self.common..).unwrap_or_default());
        Slot { head, start, size: (key.len() + value.len()) as u32 }
    }

    /// Updates the common prefix, after the first or the last key has changed.
    fn share(&mut self) {
        let [first, .., last] = self.slots.as_slice() else { return };
        // All keys lie between the first and the last one, so they share what these two share.
        let (first, last) = (self.key(first), self.key(last));
        let common = first.iter().zip(last).take(SHARED).take_while(|(a, b)| a == b).count();
        if common != self.common {
            let mut shared = [0; SHARED];
            shared[..common].copy_from_slice(&first[..common]);
            (self.shared, self.common) = (shared, common);
            for slot in &mut self.slots {
                let (key, _) = pair_at(&self.bytes, slot);
                slot.head = head(&key[common..]);
            }
        }
    }

    /// Removes the pair at a position. Returns the length of its value.
    pub(super) fn remove(&mut self, position: usize) -> usize {
        let slot = self.slots.remove(position);
        self.note.take();
        let (_, value) = self.at(&slot);
        let value = value.len();
        self.live -= slot.size as usize;
        if self.slots.is_empty() {
            self.common = 0;
        }
        self.tidy();
        value
    }

    /// Copies the live pairs to new memory if the garbage outweighs them by more than a leaf.
    fn tidy(&mut self) {
        if self.bytes.len() > 2 * self.needed() + LEAF.get() {
            *self = self.part(0, self.len(), (0, 0));
        }
    }

    /// A copy of some pairs, with capacity for at least this many pairs and bytes.
    fn part(&self, start: usize, end: usize, (pairs, bytes): (usize, usize)) -> Self {
        let slots = &self.slots[start..end];
        let live = slots.iter().map(|slot| slot.size as usize).sum::<usize>();
        let mut part = Self { live, ..Self::default() };
        part.slots.reserve_exact(pairs.max(slots.len()));
        part.bytes.reserve_exact(bytes.max(live + slots.len() * size_of::<Length>()));
        part.extend(self, slots);
        part.share();
        part
    }

    fn extend(&mut self, other: &Self, slots: &[Slot]) {
        for slot in slots {
            let (key, value) = other.at(slot);
            let slot = self.push(key, value);
            self.slots.push(slot);
        }
    }

    /// Splits off the later pairs if the leaf is too large. If keys are inserted in ascending order, splits at the
    /// insertion, so that the full leaf stays full. Otherwise splits in the middle.
    pub fn split(&mut self) -> Option<Self> {
        if self.live <= LEAF.get() || self.len() == 1 {
            return None;
        }
        let from = if self.ascending {
            (self.last + 1).min(self.len() - 1)
        } else {
            let mut before = 0;
            let half = self.slots.iter().position(|slot| {
                before += slot.size as usize;
                2 * before > self.live
            });
            half.map_or(1, |half| half.clamp(1, self.len() - 1))
        };
        // Each half will probably grow to the size of a full leaf.
        let room = (self.len(), self.needed().min(most()));
        let right = self.part(from, self.len(), room);
        let cut = self.slots[from];
        self.slots.truncate(from);
        self.note.take();
        self.live -= right.live;
        // If only the last pair moved, cutting its bytes saves a copy of the rest.
        if cut.end() == self.bytes.len() && right.len() == 1 {
            self.bytes.truncate(cut.start as usize);
        } else {
            *self = self.part(0, from, room);
        }
        self.last = self.len().saturating_sub(1);
        Some(right)
    }

    /// Appends the pairs of another leaf. Its keys must come after all of this one.
    pub fn append(&mut self, other: &Self) {
        self.extend(other, &other.slots);
        self.live += other.live;
        self.share();
    }
}

/// The key and the value that a slot points to.
#[inline]
fn pair_at<'a>(bytes: &'a [u8], slot: &Slot) -> (&'a [u8], &'a [u8]) {
    let bytes = &bytes[slot.start as usize..slot.end()];
    let (length, pair) = bytes.split_first_chunk().expect("a pair begins with the length of its key");
    pair.split_at(u32::from_le_bytes(*length) as usize)
}

/// The key's first eight bytes as an order-preserving integer: shorter keys are padded with zeros.
#[inline]
fn head(bytes: &[u8]) -> u64 {
    if let Some(head) = bytes.first_chunk() {
        return u64::from_be_bytes(*head);
    }
    bytes.iter().fold(0u64, |head, byte| head << 8 | u64::from(*byte)).unbounded_shl(64 - 8 * bytes.len() as u32)
}

/// The order of two keys. For short keys, a call of `memcmp` would take longer than the comparison.
#[inline]
pub fn compare(mut a: &[u8], mut b: &[u8]) -> Ordering {
    while let (Some((x, rest_a)), Some((y, rest_b))) = (a.split_first_chunk::<8>(), b.split_first_chunk::<8>()) {
        if x != y {
            return u64::from_be_bytes(*x).cmp(&u64::from_be_bytes(*y));
        }
        (a, b) = (rest_a, rest_b);
    }
    a.iter().zip(b).find(|(x, y)| x != y).map_or(a.len().cmp(&b.len()), |(x, y)| x.cmp(y))
}
