//! Reads and writes at any position of a file that consists of sealed blocks.
//!
//! A file has no header, because the loss of that one sector would hide all others, and a log would pass for empty. Its id
//! is that of its first authentic block, and its last block tells its length. If that first block is a stray one of another
//! file, the true blocks read as poison. They look just like old blocks in a torn tail, so only the layer above can tell: by
//! a header that it has synced, or by its records in [`File::remains`].
//!
//! | A sector that is | reads as | A write to a part of it |
//! |---|---|---|
//! | missing, or of another file | poison | keeps poison in the other part |
//! | damaged, or of another place in this file | [`ErrorKind::Damaged`] | fails alike, and leaves it |
//! | unreadable | [`ErrorKind::Io`] | fails with [`ErrorKind::Unreadable`], and leaves it |
//!
//! Poison fails the checksums of the layers above. They know what was synced, and so tell a torn tail from a loss. A write of
//! a whole block repairs it in each case. A sector counts as bad only after [`READ_TRIES`] reads, because sealing one wrong
//! read would destroy the synced bytes beside a write.
//!
//! A cut takes two steps: it drops whole blocks, and then seals the new last one again. A crash can keep either step alone.
//! So the bytes behind an unsynced cut may also be there in part, or be zeros.

use std::ops::Range;
use std::sync::Arc;

use super::block::{BLOCK, Block, Cipher, DATA, FileId, Found, PAYLOAD};
use crate::disk::{Error, ErrorKind, Extent, File, READ_TRIES, Writing, read_again};
use crate::latch::Latch;

/// How many blocks are read or written at once.
pub(super) const PIECE: usize = 512;
/// One read of so many blocks is cheaper than two reads of the first and the last one. A page of 4 KiB has 9 or 10.
const SHORT_SPAN: usize = 10;

/// A file of an [`EncryptedDisk`](super::EncryptedDisk).
pub struct EncryptedFile<F> {
    file: F,
    /// `None` if the disk has no key.
    inode: Option<Arc<Inode>>,
}

/// What all handles of a file share.
pub(super) struct Inode {
    cipher: Arc<Cipher>,
    /// For errors.
    path: Latch<String>,
    /// `None` until the first use, and after a change that has failed. Reads hold the latch too, because a write also changes
    /// the ciphertext of the bytes beside it.
    state: Latch<Option<State>>,
}

struct State {
    id: FileId,
    length: u64,
    /// The index and payload of the block that was written last. It saves the next append a read.
    written: Option<(u64, [u8; PAYLOAD])>,
}

impl Inode {
    pub fn new(cipher: &Arc<Cipher>, path: &str) -> Arc<Self> {
        Arc::new(Self { cipher: Arc::clone(cipher), path: Latch::new(path.to_owned()), state: Latch::default() })
    }

    pub fn rename(&self, path: &str) {
        path.clone_into(&mut self.path.write());
    }
}

/// The indexes of the blocks that hold these bytes.
fn blocks_of(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAYLOAD as u64..bytes.end.div_ceil(PAYLOAD as u64)
}

/// Cuts a range of indexes into pieces that fit in memory.
fn pieces(indexes: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let end = indexes.end;
    indexes.step_by(PIECE).map(move |first| first..end.min(first + PIECE as u64))
}

/// What a block has of these bytes: its place in the payload, and its place among the bytes.
fn overlap(index: u64, bytes: &Range<u64>) -> (Range<usize>, Range<usize>) {
    let base = index * PAYLOAD as u64;
    let (start, end) = (bytes.start.max(base), bytes.end.min(base + PAYLOAD as u64));
    if start >= end {
        return (0..0, 0..0);
    }
    ((start - base) as usize..(end - base) as usize, (start - bytes.start) as usize..(end - bytes.start) as usize)
}

/// A handle of a file on a disk with a key.
struct Handle<'a, F> {
    file: &'a F,
    inode: &'a Inode,
}

impl<F: File> Handle<'_, F> {
    fn error(&self, operation: &'static str, kind: ErrorKind) -> Error {
        Error::new(operation, self.inode.path.read().as_str(), kind)
    }

    fn damaged(&self, index: u64) -> Error {
        self.error("read", ErrorKind::Damaged { offset: index * BLOCK as u64 })
    }

    /// Reads and opens one block, until it is authentic or the tries are used up. `file` is the id, if it is known.
    fn read_steadily(&self, block: &mut Block, index: u64, file: Option<FileId>) -> Result<Found, Error> {
        let (mut recent, mut verdict, mut misplaced, mut similar) = (None, Found::Missing, [0; 2], 0);
        let mut other_id = None;
        for _ in 0..READ_TRIES {
            read_again(self.file, block, index * BLOCK as u64).map_err(|error| match error.kind {
                ErrorKind::Io => Error { kind: ErrorKind::Unreadable, ..error },
                _ => error,
            })?;
            match self.inode.cipher.open(block, index, &mut recent) {
                found @ Found::Authentic { id, .. } => {
                    // One read can go astray to an old block that had this index in another file.
                    if Some(id) == file || other_id.replace(id) == Some(id) {
                        return Ok(found);
                    }
                }
                Found::Damaged => verdict = Found::Damaged,
                found @ Found::Misplaced { id } => {
                    // A read can go astray too, but not most of the time. Old blocks of other files must not vote for it.
                    let count = &mut misplaced[usize::from(Some(id) == file)];
                    *count += 1;
                    if *count > READ_TRIES / 2 {
                        verdict = found;
                    }
                }
                Found::Missing => similar += u32::from(self.inode.cipher.resembles(block, index, file)),
            }
        }
        Ok(if similar > READ_TRIES / 2 { Found::Damaged } else { verdict })
    }

    /// Puts the payload of a block in place, or poison. Returns how much of it is used.
    fn fetch(&self, block: &mut Block, index: u64, file: FileId) -> Result<usize, Error> {
        match self.read_steadily(block, index, Some(file))? {
            Found::Authentic { id, used } if id == file => Ok(used),
            Found::Misplaced { id } if id == file => Err(self.damaged(index)),
            Found::Authentic { .. } | Found::Misplaced { .. } | Found::Missing => {
                block[DATA].copy_from_slice(&self.inode.cipher.poison);
                Ok(PAYLOAD)
            }
            Found::Damaged => Err(self.damaged(index)),
        }
    }

    fn empty(&self) -> State {
        State { id: self.inode.cipher.new_id(), length: 0, written: None }
    }

    fn load(&self) -> Result<State, Error> {
        // A full disk can leave a part of a sector at the end.
        let count = self.file.len()? / BLOCK as u64;
        let Some(last) = count.checked_sub(1) else { return Ok(self.empty()) };
        let id = self.find_id(count)?;
        let used = self.fetch(&mut [0; BLOCK], last, id)?;
        Ok(State { id, length: last * PAYLOAD as u64 + used as u64, written: None })
    }

    fn find_id(&self, count: u64) -> Result<FileId, Error> {
        let mut loss = None;
        for index in 0..count {
            match self.read_steadily(&mut [0; BLOCK], index, None) {
                Ok(Found::Authentic { id, .. }) => return Ok(id),
                Ok(Found::Missing | Found::Misplaced { .. }) => {}
                Ok(Found::Damaged) => loss = Some(self.damaged(index)),
                Err(error) if error.kind == ErrorKind::Unreadable => loss = Some(error),
                Err(error) => return Err(error),
            }
        }
        // Under a new id, a damaged block could be poison, and so would one that a later read gets.
        loss.map_or_else(|| Ok(self.inode.cipher.new_id()), Err)
    }

    fn look<T>(&self, look: impl FnOnce(&State) -> Result<T, Error>) -> Result<T, Error> {
        if let Some(state) = &*self.inode.state.read() {
            return look(state);
        }
        let mut slot = self.inode.state.write();
        let state = slot.take().map_or_else(|| self.load(), Ok)?;
        look(slot.insert(state))
    }

    /// After a failure, only the file itself can tell what has happened to it.
    fn change(&self, change: impl FnOnce(&mut State) -> Result<(), Error>) -> Result<(), Error> {
        let slot = &mut *self.inode.state.write();
        let state = match slot {
            Some(state) => state,
            None => slot.insert(self.load()?),
        };
        change(state).inspect_err(|_| *slot = None)
    }

    fn read(&self, state: &State, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        if buf.is_empty() {
            return Ok(());
        }
        let end = offset.checked_add(buf.len() as u64).filter(|&end| end <= state.length);
        let bytes = offset..end.ok_or_else(|| self.error("read", ErrorKind::UnexpectedEof))?;
        let mut recent = None;
        for piece in pieces(blocks_of(&bytes)) {
            let mut sectors = vec![0; (piece.end - piece.start) as usize * BLOCK];
            self.file.read_at(&mut sectors, piece.start * BLOCK as u64)?;
            for (block, index) in sectors.as_chunks_mut().0.iter_mut().zip(piece) {
                let found = self.inode.cipher.open(block, index, &mut recent);
                if !matches!(found, Found::Authentic { id, .. } if id == state.id) {
                    self.fetch(block, index, state.id)?;
                }
                let (inside, outside) = overlap(index, &bytes);
                buf[outside].copy_from_slice(&block[DATA][inside]);
            }
        }
        Ok(())
    }

    /// Needs neither the id nor the length, because damage can have taken them.
    fn remains(&self) -> Result<Vec<u8>, Error> {
        let _no_writes = self.inode.state.read();
        let (mut bytes, mut block) = (Vec::new(), [0; BLOCK]);
        for index in 0..self.file.len()? / BLOCK as u64 {
            let is_authentic = matches!(self.read_steadily(&mut block, index, None)?, Found::Authentic { .. });
            bytes.extend_from_slice(if is_authentic { &block[DATA] } else { &self.inode.cipher.poison });
        }
        Ok(bytes)
    }

    /// The present payload of a block that is to change in part.
    fn recall(&self, state: &State, block: &mut Block, index: u64) -> Result<(), Error> {
        match &state.written {
            Some((written, payload)) if *written == index => block[DATA].copy_from_slice(payload),
            _ => _ = self.fetch(block, index, state.id)?,
        }
        Ok(())
    }

    /// Tries to [recall](Self::recall) the first and the last block with one read. The blocks between them are left undefined.
    fn recall_ends(&self, state: &State, blocks: &mut [Block], first: u64) -> Result<bool, Error> {
        let knows_first = state.written.as_ref().is_some_and(|(written, _)| *written == first);
        if knows_first || !(2..=SHORT_SPAN).contains(&blocks.len()) {
            return Ok(false);
        }
        match self.file.read_at(blocks.as_flattened_mut(), first * BLOCK as u64) {
            // The write may be about to repair the sector that has failed.
            Err(error) if error.kind == ErrorKind::Io => return Ok(false),
            result => result?,
        }
        let mut recent = None;
        Ok([0, blocks.len() - 1].into_iter().all(|at| {
            let found = self.inode.cipher.open(&mut blocks[at], first + at as u64, &mut recent);
            matches!(found, Found::Authentic { id, .. } if id == state.id)
        }))
    }

    /// Writes `data`, and zeros between the end of the file and `offset`.
    fn write(&self, state: &mut State, data: &[u8], offset: u64) -> Result<(), Error> {
        let end = offset.checked_add(data.len() as u64).filter(|&end| end < 1 << 62);
        let bytes = offset..end.ok_or_else(|| self.error("write", ErrorKind::NoSpace))?;
        let (old, length) = (0..state.length, state.length.max(bytes.end));
        for piece in pieces(blocks_of(&(offset.min(old.end)..bytes.end))) {
            let mut sectors = vec![0; (piece.end - piece.start) as usize * BLOCK];
            let blocks = sectors.as_chunks_mut().0;
            let has_ends = if bytes.end < old.end { self.recall_ends(state, blocks, piece.start)? } else { false };
            for (block, index) in blocks.iter_mut().zip(piece.clone()) {
                let ((inside, outside), (kept, _)) = (overlap(index, &bytes), overlap(index, &old));
                let is_replaced = inside.start == 0 && inside.end >= kept.end;
                if !kept.is_empty() && !is_replaced && !has_ends {
                    self.recall(state, block, index)?;
                }
                block[DATA][inside].copy_from_slice(&data[outside]);
            }
            self.put(state, blocks, piece.start, length)?;
        }
        state.length = length;
        Ok(())
    }

    fn put(&self, state: &mut State, blocks: &mut [Block], first: u64, length: u64) -> Result<(), Error> {
        let last = blocks.len() - 1;
        state.written = Some((first + last as u64, blocks[last][DATA].try_into().expect("it is a payload")));
        self.inode.cipher.seal(blocks, first, state.id, length);
        self.file.write_at(blocks.as_flattened(), first * BLOCK as u64)
    }

    fn cut(&self, state: &mut State, length: u64) -> Result<(), Error> {
        let (index, used) = (length / PAYLOAD as u64, (length % PAYLOAD as u64) as usize);
        let mut block = [0; BLOCK];
        if used > 0 {
            self.recall(state, &mut block, index)?;
        }
        self.file.set_len(length.div_ceil(PAYLOAD as u64) * BLOCK as u64)?;
        (state.length, state.written) = (length, None);
        if used > 0 {
            // If the file grows again, these bytes must not come back.
            block[DATA][used..].fill(0);
            self.put(state, &mut [block], index, length)?;
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), Error> {
        if length == 0 {
            // This reads nothing, so that a damaged file can be emptied.
            let mut state = self.inode.state.write();
            *state = None;
            return self.file.set_len(0);
        }
        self.change(|state| match length.cmp(&state.length) {
            std::cmp::Ordering::Less => self.cut(state, length),
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Greater => self.write(state, &[], length),
        })
    }
}

impl<F> EncryptedFile<F> {
    pub(super) fn new(file: F, inode: Option<Arc<Inode>>) -> Self {
        Self { file, inode }
    }

    fn sealed(&self) -> Option<Handle<'_, F>> {
        self.inode.as_deref().map(|inode| Handle { file: &self.file, inode })
    }
}

impl<F: File> File for EncryptedFile<F> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        let Some(sealed) = self.sealed() else { return self.file.read_at(buf, offset) };
        sealed.look(|state| sealed.read(state, buf, offset))
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        let Some(sealed) = self.sealed() else { return self.file.write_at(data, offset) };
        if data.is_empty() { Ok(()) } else { sealed.change(|state| sealed.write(state, data, offset)) }
    }

    fn len(&self) -> Result<u64, Error> {
        self.sealed().map_or_else(|| self.file.len(), |sealed| sealed.look(|state| Ok(state.length)))
    }

    fn is_empty(&self) -> Result<bool, Error> {
        if self.inode.is_some() { Ok(self.file.len()? < BLOCK as u64) } else { self.file.is_empty() }
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        self.sealed().map_or_else(|| self.file.set_len(len), |sealed| sealed.set_len(len))
    }

    fn sync(&self) -> Result<(), Error> {
        self.file.sync()
    }

    fn is_synced(&self) -> Option<bool> {
        self.file.is_synced()
    }

    fn remains(&self) -> Result<Option<Vec<u8>>, Error> {
        self.sealed().map_or_else(|| self.file.remains(), |sealed| sealed.remains().map(Some))
    }

    fn read_ahead(&self, offset: u64, len: u64) {
        if self.inode.is_none() {
            return self.file.read_ahead(offset, len);
        }
        let blocks = blocks_of(&(offset..offset.saturating_add(len)));
        let position = |index: u64| index.saturating_mul(BLOCK as u64);
        self.file.read_ahead(position(blocks.start), position(blocks.end - blocks.start));
    }

    /// A sealed block also holds bytes beside an extent, which the caller may use meanwhile. So those writes are done at once.
    fn write_behind(&self, extents: Vec<Extent>) -> Result<Writing, Error> {
        if self.inode.is_none() {
            return self.file.write_behind(extents);
        }
        // Neighbours are joined, so that the block between two of them is sealed once, and never read.
        for run in extents.chunk_by(|(offset, bytes), (next, _)| next.checked_sub(*offset) == Some(bytes.len() as u64))
        {
            match run {
                [(offset, bytes)] => self.write_at(bytes, *offset)?,
                _ => self.write_at(&run.iter().map(|(_, bytes)| &bytes[..]).collect::<Vec<_>>().concat(), run[0].0)?,
            }
        }
        Ok(Writing::done())
    }

    fn write_back(&self) {
        self.file.write_back();
    }

    fn is_writing_back(&self) -> bool {
        self.file.is_writing_back()
    }
}
