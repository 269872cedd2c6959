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
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sim_hardware::draw::{Dice, Draw as _, below, chance};

use super::file::File;
use super::{Change, Fault, Inode, Node, Recording, Slot};
use crate::contents::Contents;
use crate::tree::{Entry, Tree};

/// When creations, renames and removals become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Names {
    /// They survive in order, and any sync saves the earlier ones, much as with a journal
    Ordered,
    /// Each waits for a sync of its directory
    Strict,
}

/// Whether the length of an append can survive without its last sectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum ZeroTails {
    /// A file can end with zeros in place of appended data, as on ext4 with data=writeback
    On,
    /// A file grows only together with its last sector
    Off,
}

impl ZeroTails {
    /// For a stored run that does not name this setting, because it is older.
    pub fn of_old_traces() -> Self {
        Self::Off
    }
}

/// What the file system promises beyond its syncs.
#[derive(Clone, Copy)]
pub struct Model {
    pub names: Names,
    pub zero_tails: ZeroTails,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Piece {
    pub event: usize,
    /// `None` for a change of names or of a length, also for that by an append.
    pub sector: Option<usize>,
}

pub type Pieces = BTreeSet<Piece>;

/// What a power loss has done to a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    Lost,
    /// Some sectors of a write are lost.
    Torn,
    /// Of an append, only the length has survived.
    Zeros,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lost => "was lost",
            Self::Torn => "was torn",
            Self::Zeros => "left only zeros",
        })
    }
}

pub struct Disk<'r> {
    recording: &'r Recording,
    model: Model,
    /// How many events have happened.
    moment: usize,
    files: BTreeMap<Inode, File>,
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
    pub fn at(recording: &'r Recording, model: Model, moment: usize) -> Self {
        let (files, durable_names, unsynced_names) = Default::default();
        let mut disk = Self { recording, model, moment: 0, files, durable_names, unsynced_names };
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
                Change::Write { file, offset, ref data, .. } => {
                    self.files.entry(file).or_default().write(event, offset, data, self.model.zero_tails);
                }
                Change::SetLen { file, len } => self.files.entry(file).or_default().set_len(event, len),
                Change::Sync { inode, ref range, began } => {
                    for (_, file) in self.files.range_mut(inode.unwrap_or(0)..=inode.unwrap_or(Inode::MAX)) {
                        file.sync(began, range);
                    }
                    self.sync_names(inode, began);
                }
                Change::Failed { fault: Fault::Drop, inode: Some(inode), .. }
                    if let Some(file) = self.files.get_mut(&inode) =>
                {
                    // A write that waits for its own sync would have got the error too.
                    file.drop_pages(|event| matches!(events[event].change, Change::Write { is_synced: false, .. }));
                }
                Change::Failed { .. } | Change::Acknowledged(_) => {}
            }
        }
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
            let is_needed = match self.model.names {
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

    fn sync_names(&mut self, synced: Option<Inode>, began: usize) {
        let only = synced.filter(|_| self.model.names == Names::Strict);
        let saved = self.surviving_names(|event| {
            event < began
                && only.is_none_or(|only| self.names_of(event).iter().any(|((directory, _), _)| *directory == only))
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
        let mut pieces = self.unsynced_names.iter().map(|&event| Piece { event, sector: None }).collect();
        for file in self.named_files().filter_map(|inode| self.files.get(&inode)) {
            file.add_unsynced(&mut pieces);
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
        match below(dice, 12) {
            0 => {}
            1 => pieces.clear(),
            2 => pieces.retain(|piece| piece.event >= chosen),
            3 => pieces.retain(|piece| piece.event == chosen),
            4 => pieces.retain(|piece| piece.event != chosen),
            5..=7 => pieces.retain(|piece| chance(&mut Dice::of([salt, piece.event as u64, 0, 0]), ppm)),
            // The device has stopped at some sector, with or without the later lengths and names.
            way @ (8 | 9) => {
                let first = pieces.iter().nth(below(dice, pieces.len() as u64) as usize).copied();
                pieces.retain(|piece| match piece.sector {
                    Some(_) => Some(*piece) >= first,
                    None => way == 8 && first.is_some_and(|first| piece.event >= first.event),
                });
            }
            _ => pieces.retain(|_| chance(dice, ppm)),
        }
        pieces
    }

    /// The events that an image lacks, in whole or in part.
    pub fn damage(&self, lost: &Pieces) -> BTreeMap<usize, Damage> {
        // The sectors of an append bring their length along.
        let is_write = |event: usize| matches!(self.recording.events[event].change, Change::Write { .. });
        let missed = lost.iter().filter(|piece| piece.sector.is_some() || !is_write(piece.event));
        let mut damage: BTreeMap<_, _> = missed.map(|piece| (piece.event, Damage::Lost)).collect();
        for piece in self.unsynced().difference(lost) {
            let partial = if piece.sector.is_some() { Damage::Torn } else { Damage::Zeros };
            damage.entry(piece.event).and_modify(|damage| *damage = partial);
        }
        for event in self.surviving_names(|event| !lost.contains(&Piece { event, sector: None })) {
            damage.remove(&event);
        }
        damage
    }

    /// What an image lacks, in words.
    pub fn describe(&self, lost: &Pieces) -> Vec<(usize, String)> {
        let events = &self.recording.events[..self.moment];
        let dropped =
            events.iter().enumerate().filter(|(_, it)| matches!(it.change, Change::Failed { fault: Fault::Drop, .. }));
        let dropped =
            dropped.map(|(at, it)| (at, format!("the pages of {} that a failed sync dropped were lost", it.subject)));
        dropped
            .chain(self.damage(lost).into_iter().map(|(at, damage)| (at, format!("{} {damage}", events[at]))))
            .collect()
    }

    /// The directory after a power loss. A lost change of names survives all the same if a surviving one needs it.
    pub fn image(&self, lost: &Pieces) -> Tree {
        self.tree(lost, |file| file.image(lost))
    }

    /// The directory as the program sees it. Unlike any image, it has the pages that a failed sync has dropped.
    pub fn cached(&self) -> Tree {
        self.tree(&Pieces::new(), |file| file.cache.clone())
    }

    fn tree(&self, lost: &Pieces, contents: impl Fn(&File) -> Contents) -> Tree {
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
                Node::Attributes(attributes) => Entry::Attributes(attributes.clone()),
                Node::Symlink(target) => Entry::Symlink(target.into()),
                Node::File(inode) if let Some(first) = first_names.get(inode) => Entry::Link(first.clone()),
                Node::File(inode) => {
                    first_names.insert(*inode, path.clone());
                    unvisited.extend(entries_of(*inode, &path));
                    Entry::File(self.files.get(inode).map_or_else(Contents::default, &contents))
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
    use sim_hardware::disk::SECTOR;

    use super::*;
    use crate::recording::{Event, WHOLE_FILE};

    const ROOT: Inode = 0;

    fn create(name: &str, file: Inode) -> Change {
        Change::Names(vec![((ROOT, name.into()), Some(Node::File(file)))])
    }

    fn rename(from: &str, to: &str, file: Inode) -> Change {
        Change::Names(vec![((ROOT, from.into()), None), ((ROOT, to.into()), Some(Node::File(file)))])
    }

    /// Fills a sector with each letter.
    fn write(file: Inode, sector: usize, letters: &str) -> Change {
        let data = letters.bytes().flat_map(|letter| [letter; SECTOR]).collect();
        Change::Write { file, offset: sector * SECTOR, data, is_synced: false }
    }

    fn sync(inode: Option<Inode>) -> Change {
        Change::Sync { inode, range: WHOLE_FILE, began: usize::MAX }
    }

    fn sync_sector(file: Inode, sector: usize) -> Change {
        Change::Sync { inode: Some(file), range: sector * SECTOR..(sector + 1) * SECTOR, began: usize::MAX }
    }

    /// All images at the end. Each has `name=sectors` for its files, with `0` for a sector of zeros.
    fn images(names: Names, changes: &[Change]) -> Vec<String> {
        let events = changes.iter().map(|change| Event { call: 0, subject: String::new(), change: change.clone() });
        let recording = Recording { root: ROOT, events: events.collect(), ..Recording::default() };
        let disk = Disk::at(&recording, Model { names, zero_tails: ZeroTails::On }, changes.len());
        let images = (0..1_u32 << disk.unsynced().len()).map(|mask| {
            let lost = disk.unsynced().into_iter().zip(0..).filter(|(_, bit)| mask >> bit & 1 == 1);
            let files = disk.image(&lost.map(|(piece, _)| piece).collect()).0.into_iter().map(|(path, entry)| {
                let Entry::File(contents) = entry else { panic!("{entry:?}") };
                let bytes = contents.get(0..contents.len);
                let sectors: String = bytes.chunks(SECTOR).map(|sector| char::from(sector[0].max(b'0'))).collect();
                format!("{}={sectors}", path.display())
            });
            files.collect::<Vec<_>>().join(" ")
        });
        images.collect::<BTreeSet<_>>().into_iter().collect()
    }

    #[test]
    fn a_write_tears_until_it_is_synced() {
        let changes = [create("a", 1), sync(None), write(1, 0, "xy"), sync(Some(1))];
        assert_eq!(images(Names::Strict, &changes[..3]), ["a=", "a=00", "a=0y", "a=x", "a=x0", "a=xy"]);
        assert_eq!(images(Names::Strict, &changes), ["a=xy"]);
    }

    #[test]
    fn a_file_has_its_old_length_or_its_new_one() {
        let changes = [create("a", 1), sync(None), Change::SetLen { file: 1, len: 2 * SECTOR }, write(1, 0, "x")];
        assert_eq!(images(Names::Ordered, &changes), ["a=", "a=00", "a=x0"]);
    }

    #[test]
    fn strict_names_wait_for_their_directory() {
        let changes = [create("a", 1), create("b", 2), sync(Some(2)), sync(Some(ROOT))];
        assert_eq!(images(Names::Ordered, &changes[..2]), ["", "a=", "a= b="]);
        assert_eq!(images(Names::Ordered, &changes[..3]), ["a= b="]);
        assert_eq!(images(Names::Strict, &changes[..3]), ["", "a=", "a= b=", "b="]);
        assert_eq!(images(Names::Strict, &changes), ["a= b="]);
    }

    #[test]
    fn a_reused_name_destroys_no_renamed_file() {
        let changes = [create("a", 1), write(1, 0, "x"), sync(None), rename("a", "b", 1), create("a", 2)];
        assert_eq!(images(Names::Strict, &changes), ["a= b=x", "a=x", "b=x"]);
    }

    #[test]
    fn a_sync_saves_only_its_range_and_the_length_for_that() {
        let changes = [create("a", 1), write(1, 0, "xyz"), sync_sector(1, 1)];
        assert_eq!(images(Names::Ordered, &changes), ["a=0y", "a=0y0", "a=0yz", "a=xy", "a=xy0", "a=xyz"]);
        let changes = [
            create("a", 1),
            write(1, 0, "xx"),
            Change::SetLen { file: 1, len: 0 },
            write(1, 0, "y"),
            sync_sector(1, 0),
        ];
        assert_eq!(images(Names::Ordered, &changes), ["a=y"]);
    }

    #[test]
    fn a_sync_saves_only_what_came_before_its_beginning() {
        let end = Change::Sync { inode: Some(1), range: WHOLE_FILE, began: 2 };
        let changes = [create("a", 1), write(1, 0, "x"), write(1, 0, "y"), rename("a", "b", 1), end];
        assert_eq!(images(Names::Ordered, &changes), ["a=x", "a=y", "b=x", "b=y"]);
    }

    #[test]
    fn no_later_sync_writes_dropped_pages() {
        for (fault, image) in [(Fault::Sync, "a=xy"), (Fault::Drop, "a=0y")] {
            let (first, second) = (write(1, 0, "x"), write(1, 1, "y"));
            let changes =
                [create("a", 1), first, Change::Failed { fault, inode: Some(1), moved: 0 }, second, sync(Some(1))];
            assert_eq!(images(Names::Ordered, &changes), [image]);
        }
    }
}
