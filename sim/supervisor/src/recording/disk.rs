//! Plays a recording into the simulated disk, and makes the images that a power loss could leave.
//!
//! What is not synced consists of *pieces*: each sector of a write, each change of length, and each change of names. An image is
//! a moment together with the pieces that are lost (Pillai et al., "All File Systems Are Not Created Equal", 2014).
//!
//! ```text
//! create new     write new, 2 sectors     rename new to data     | power loss
//! survives       lost, survives           survives               | data has 512 zeros, and then the second sector
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sim_hardware::disk::{CachedFile, SECTOR};
use sim_hardware::draw::{Dice, Draw as _, below, chance};

use super::{Change, Fault, Inode, Node, Recording, Slot};
use crate::tree::{Contents, Entry, Tree};

/// When creations, renames and removals become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Names {
    /// They survive in order, and any sync saves the earlier ones, much as with a journal
    Ordered,
    /// Each waits for a sync of its directory
    Strict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Piece {
    pub event: usize,
    /// `None` unless the event is a write.
    pub sector: Option<usize>,
}

pub type Pieces = BTreeSet<Piece>;

#[derive(Default)]
struct File {
    contents: CachedFile,
    /// The event of each change since the last sync.
    changes: Vec<usize>,
    /// The event of the last write with `O_DSYNC`. It has saved the length of the file too.
    synced_write: usize,
    len: usize,
    /// Each change of length, with the sectors that it has added.
    growths: Vec<(usize, Range<usize>)>,
    /// No write of the whole recording touches a sector from this offset on, so the zeros there need no memory.
    extent: usize,
    /// The lengths beyond the extent. In `contents`, the length `extent + 1 + n` stands for the nth of them.
    long_lengths: Vec<usize>,
}

impl File {
    fn set_len(&mut self, len: usize) {
        if len > self.extent {
            self.long_lengths.push(len);
            self.contents.set_len(self.extent + self.long_lengths.len());
        } else {
            self.contents.set_len(len);
        }
    }

    /// A write into a file that was made longer does not change the length again, so it is lost together with that change.
    fn image(&self, lost: &Pieces) -> Contents {
        let missing: Vec<_> =
            self.growths.iter().filter(|(event, _)| lost.contains(&Piece { event: *event, sector: None })).collect();
        let bytes = self.contents.image(|nth, sector| {
            let event = self.changes[nth];
            let has_no_place =
                |sector| missing.iter().any(|(growth, added)| *growth < event && added.contains(&sector));
            !lost.contains(&Piece { event, sector }) && !sector.is_some_and(has_no_place)
        });
        let len = bytes.len().checked_sub(self.extent + 1).map_or(bytes.len(), |nth| self.long_lengths[nth]);
        Contents::new(bytes, len)
    }
}

pub struct Disk<'r> {
    recording: &'r Recording,
    model: Names,
    /// How many events have happened.
    moment: usize,
    files: BTreeMap<Inode, File>,
    /// The [`File::extent`] of each file that has a write.
    extents: BTreeMap<Inode, usize>,
    durable_names: BTreeMap<Slot, Node>,
    /// The events of the other changes of names.
    unsynced_names: Vec<usize>,
}

fn apply(names: &mut BTreeMap<Slot, Node>, changes: &[(Slot, Option<Node>)]) {
    for (slot, node) in changes {
        match node {
            Some(node) => names.insert(slot.clone(), node.clone()),
            None => names.remove(slot),
        };
    }
}

impl<'r> Disk<'r> {
    pub fn at(recording: &'r Recording, model: Names, moment: usize) -> Self {
        let (files, durable_names, unsynced_names) = Default::default();
        let mut extents = BTreeMap::new();
        for event in &recording.events {
            if let Change::Write { file, offset, data, .. } = &event.change {
                let extent = extents.entry(*file).or_default();
                *extent = (offset + data.len()).next_multiple_of(SECTOR).max(*extent);
            }
        }
        let mut disk = Self { recording, model, moment: 0, files, extents, durable_names, unsynced_names };
        disk.advance(moment);
        disk
    }

    pub fn recording(&self) -> &'r Recording {
        self.recording
    }

    pub fn moment(&self) -> usize {
        self.moment
    }

    pub fn advance(&mut self, moment: usize) {
        assert!(moment >= self.moment, "a disk does not go back in time");
        let events = &self.recording.events;
        for event in std::mem::replace(&mut self.moment, moment)..moment {
            match events[event].change {
                Change::Names(_) => self.unsynced_names.push(event),
                Change::Write { file, offset, ref data, is_synced } => {
                    let own = self.change(file, event);
                    own.contents.write(offset, data);
                    own.len = own.len.max(offset + data.len());
                    if is_synced {
                        own.synced_write = event;
                        self.sync_names(Some(file));
                    }
                }
                Change::SetLen { file, len } => {
                    let own = self.change(file, event);
                    own.set_len(len);
                    own.growths
                        .push((event, std::mem::replace(&mut own.len, len).div_ceil(SECTOR)..len.div_ceil(SECTOR)));
                }
                Change::Sync(inode) => {
                    for (_, file) in self.files.range_mut(inode.unwrap_or(0)..=inode.unwrap_or(Inode::MAX)) {
                        file.contents.sync(|_| true);
                        file.changes.clear();
                    }
                    self.sync_names(inode);
                }
                Change::Failed(Fault::Drop, inode)
                    if let Some(File { contents, changes, .. }) = self.files.get_mut(&inode) =>
                {
                    // The length is not in a page.
                    contents.sync(|nth| !matches!(events[changes[nth]].change, Change::Write { is_synced: false, .. }));
                    changes.clear();
                }
                Change::Failed(..) | Change::Acknowledged(_) => {}
            }
        }
    }

    fn change(&mut self, file: Inode, event: usize) -> &mut File {
        let extent = self.extents.get(&file).copied().unwrap_or(0);
        let file = self.files.entry(file).or_insert_with(|| File { extent, ..File::default() });
        file.changes.push(event);
        file
    }

    fn names_of(&self, event: usize) -> &'r [(Slot, Option<Node>)] {
        let Change::Names(names) = &self.recording.events[event].change else { unreachable!("it changes names") };
        names
    }

    /// The chosen changes of names, with the earlier ones that they need. A change needs at least those of the same name.
    fn surviving_names(&self, is_chosen: impl Fn(usize) -> bool) -> BTreeSet<usize> {
        let (mut surviving, mut used) = (BTreeSet::new(), BTreeSet::new());
        for &event in self.unsynced_names.iter().rev() {
            let slots = self.names_of(event).iter().map(|(slot, _)| slot);
            let is_needed = match self.model {
                Names::Ordered => !surviving.is_empty(),
                Names::Strict => slots.clone().any(|slot| used.contains(slot)),
            };
            if is_needed || is_chosen(event) {
                surviving.insert(event);
                used.extend(slots);
            }
        }
        surviving
    }

    fn sync_names(&mut self, synced: Option<Inode>) {
        let only = synced.filter(|_| self.model == Names::Strict);
        let saved = self.surviving_names(|event| {
            only.is_none_or(|only| self.names_of(event).iter().any(|((directory, _), _)| *directory == only))
        });
        self.unsynced_names.retain(|event| !saved.contains(event));
        let mut unnamed = BTreeSet::new();
        for event in saved {
            let changes = self.names_of(event);
            unnamed.extend(changes.iter().filter_map(|(slot, _)| self.durable_names.get(slot)?.file()));
            apply(&mut self.durable_names, changes);
        }
        // Each check forks this process, which takes time for each page of its memory.
        for inode in unnamed {
            if !self.named_files().any(|named| named == inode) {
                self.files.remove(&inode);
            }
        }
    }

    /// The files that some image has.
    fn named_files(&self) -> impl Iterator<Item = Inode> {
        let new = self.unsynced_names.iter().flat_map(|&event| self.names_of(event)).flat_map(|(_, node)| node);
        self.durable_names.values().chain(new).filter_map(Node::file)
    }

    /// All that a power loss can take now.
    pub fn unsynced(&self) -> Pieces {
        let files = self.named_files().filter_map(|inode| self.files.get(&inode));
        let mut pieces = Pieces::new();
        for &event in files.flat_map(|file| &file.changes).chain(&self.unsynced_names) {
            match &self.recording.events[event].change {
                Change::Write { is_synced: true, .. } => {}
                Change::SetLen { file, .. } if event < self.files[file].synced_write => {}
                Change::Write { offset, data, .. } => {
                    let sectors = offset / SECTOR..(offset + data.len()).div_ceil(SECTOR);
                    pieces.extend(sectors.map(|sector| Piece { event, sector: Some(sector) }));
                }
                _ => drop(pieces.insert(Piece { event, sector: None })),
            }
        }
        pieces
    }

    /// Chooses what a power loss takes.
    pub fn draw_lost(&self, dice: &mut Dice) -> Pieces {
        let mut pieces = self.unsynced();
        let mut events: Vec<usize> = pieces.iter().map(|piece| piece.event).collect();
        events.dedup();
        let Some(&chosen) = events.get(below(dice, events.len() as u64) as usize) else { return pieces };
        let (ppm, salt) = ([100_000, 500_000, 900_000][below(dice, 3) as usize], dice.draw());
        match below(dice, 10) {
            0 => {}
            1 => pieces.clear(),
            2 => pieces.retain(|piece| piece.event >= chosen),
            3 => pieces.retain(|piece| piece.event == chosen),
            4 => pieces.retain(|piece| piece.event != chosen),
            5..=7 => pieces.retain(|piece| chance(&mut Dice::of([salt, piece.event as u64, 0, 0]), ppm)),
            _ => pieces.retain(|_| chance(dice, ppm)),
        }
        pieces
    }

    /// What an image lacks, in words.
    pub fn describe(&self, lost: &Pieces) -> Vec<String> {
        let events = &self.recording.events[..self.moment];
        let mut fates: BTreeMap<_, _> = lost.iter().map(|piece| (piece.event, "was lost")).collect();
        for piece in self.unsynced().difference(lost) {
            fates.entry(piece.event).and_modify(|fate| *fate = "was torn");
        }
        for event in self.surviving_names(|event| !lost.contains(&Piece { event, sector: None })) {
            fates.remove(&event);
        }
        let dropped = events.iter().filter(|event| matches!(event.change, Change::Failed(Fault::Drop, _)));
        let dropped =
            dropped.map(|event| format!("the pages of {} that a failed sync dropped were lost", event.subject));
        dropped.chain(fates.into_iter().map(|(event, fate)| format!("{} {fate}", events[event]))).collect()
    }

    /// The directory after a power loss. A lost change of names survives all the same if a surviving one needs it.
    pub fn image(&self, lost: &Pieces) -> Tree {
        let mut names = self.durable_names.clone();
        for event in self.surviving_names(|event| !lost.contains(&Piece { event, sector: None })) {
            apply(&mut names, self.names_of(event));
        }
        let entries_of = |directory: Inode, path: &Path| {
            let entries = names.range((directory, OsString::new())..(directory + 1, OsString::new()));
            entries.rev().map(|((_, name), node)| (path.join(name), node)).collect::<Vec<_>>()
        };
        let (mut tree, mut first_names) = (Tree::default(), BTreeMap::<Inode, PathBuf>::new());
        let mut unvisited = entries_of(self.recording.root, Path::new(""));
        while let Some((path, node)) = unvisited.pop() {
            let entry = match node {
                Node::Symlink(target) => Entry::Symlink(target.into()),
                Node::File(inode) if let Some(first) = first_names.get(inode) => Entry::Link(first.clone()),
                Node::File(inode) => {
                    first_names.insert(*inode, path.clone());
                    Entry::File(self.files.get(inode).map_or_else(Contents::default, |file| file.image(lost)))
                }
                // A directory has one name in each image, so this meets no cycle.
                Node::Directory(inode) => {
                    unvisited.extend(entries_of(*inode, &path));
                    Entry::Directory
                }
            };
            tree.0.insert(path, entry);
        }
        tree
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recording::Event;

    const ROOT: Inode = 0;

    fn create(name: &str, file: Inode) -> Change {
        Change::Names(vec![((ROOT, name.into()), Some(Node::File(file)))])
    }

    fn rename(from: &str, to: &str, file: Inode) -> Change {
        Change::Names(vec![((ROOT, from.into()), None), ((ROOT, to.into()), Some(Node::File(file)))])
    }

    /// Fills a sector with each letter.
    fn write(file: Inode, sector: usize, letters: &str, is_synced: bool) -> Change {
        let data = letters.bytes().flat_map(|letter| [letter; SECTOR]).collect();
        Change::Write { file, offset: sector * SECTOR, data, is_synced }
    }

    /// All images at the end. Each has `name=sectors` for its files, with `0` for a sector of zeros.
    fn images(model: Names, changes: &[Change]) -> Vec<String> {
        let events = changes.iter().map(|change| Event { call: 0, subject: String::new(), change: change.clone() });
        let recording = Recording { root: ROOT, events: events.collect(), ..Recording::default() };
        let disk = Disk::at(&recording, model, changes.len());
        let images = (0..1_u32 << disk.unsynced().len()).map(|mask| {
            let lost = disk.unsynced().into_iter().zip(0..).filter(|(_, bit)| mask >> bit & 1 == 1);
            let files = disk.image(&lost.map(|(piece, _)| piece).collect()).0.into_iter().map(|(path, entry)| {
                let Entry::File(Contents { head: mut bytes, len }) = entry else { panic!("{entry:?}") };
                bytes.resize(len, 0);
                let sectors: String = bytes.chunks(SECTOR).map(|sector| char::from(sector[0].max(b'0'))).collect();
                format!("{}={sectors}", path.display())
            });
            files.collect::<Vec<_>>().join(" ")
        });
        images.collect::<BTreeSet<_>>().into_iter().collect()
    }

    #[test]
    fn a_write_tears_until_it_is_synced() {
        let changes = [create("a", 1), Change::Sync(None), write(1, 0, "xy", false), Change::Sync(Some(1))];
        assert_eq!(images(Names::Strict, &changes[..3]), ["a=", "a=0y", "a=x", "a=xy"]);
        assert_eq!(images(Names::Strict, &changes), ["a=xy"]);
    }

    #[test]
    fn a_file_has_its_old_length_or_its_new_one() {
        let changes =
            [create("a", 1), Change::Sync(None), Change::SetLen { file: 1, len: 2 * SECTOR }, write(1, 0, "x", false)];
        assert_eq!(images(Names::Ordered, &changes), ["a=", "a=00", "a=x0"]);
    }

    #[test]
    fn strict_names_wait_for_their_directory() {
        let changes = [create("a", 1), create("b", 2), Change::Sync(Some(2)), Change::Sync(Some(ROOT))];
        assert_eq!(images(Names::Ordered, &changes[..2]), ["", "a=", "a= b="]);
        assert_eq!(images(Names::Ordered, &changes[..3]), ["a= b="]);
        assert_eq!(images(Names::Strict, &changes[..3]), ["", "a=", "a= b=", "b="]);
        assert_eq!(images(Names::Strict, &changes), ["a= b="]);
    }

    #[test]
    fn a_reused_name_destroys_no_renamed_file() {
        let changes =
            [create("a", 1), write(1, 0, "x", false), Change::Sync(None), rename("a", "b", 1), create("a", 2)];
        assert_eq!(images(Names::Strict, &changes), ["a= b=x", "a=x", "b=x"]);
    }

    #[test]
    fn a_synced_write_saves_only_itself_and_the_length() {
        let changes =
            [create("a", 1), write(1, 0, "xx", true), Change::SetLen { file: 1, len: 0 }, write(1, 0, "y", true)];
        assert_eq!(images(Names::Ordered, &changes), ["a=y"]);
        let changes = [create("a", 1), write(1, 0, "x", false), write(1, 1, "y", true)];
        assert_eq!(images(Names::Ordered, &changes), ["a=0y", "a=xy"]);
    }

    #[test]
    fn no_later_sync_writes_dropped_pages() {
        for (fault, image) in [(Fault::Sync, "a=xy"), (Fault::Drop, "a=0y")] {
            let (first, second) = (write(1, 0, "x", false), write(1, 1, "y", false));
            let changes = [create("a", 1), first, Change::Failed(fault, 1), second, Change::Sync(Some(1))];
            assert_eq!(images(Names::Ordered, &changes), [image]);
        }
    }
}
