//! The files of a [`super::DeferringDisk`].

use std::sync::Arc;

use super::shadow::Shadow;
use super::{Change, State};
use crate::disk::{Error, ErrorKind, Extent, File, Writing, write_now};
use crate::latch::Latch;

/// A file, whatever its name is. All its handles share this.
pub(super) struct Inode<F> {
    /// `None` until the disk has created the file.
    pub file: Option<F>,
    /// `None` if the disk has all changes.
    pub shadow: Option<Shadow>,
}

pub(super) type SharedInode<F> = Arc<Latch<Inode<F>>>;

impl<F> Inode<F> {
    pub fn real(&self) -> &F {
        self.file.as_ref().expect("a file is created before the disk gets its changes")
    }
}

/// An open file of a [`super::DeferringDisk`].
pub struct DeferringFile<F> {
    pub(super) path: String,
    pub(super) inode: SharedInode<F>,
    pub(super) state: Arc<Latch<State<F>>>,
}

impl<F: File> DeferringFile<F> {
    /// Changes the file on the disk. Returns false if the change has to be deferred.
    fn try_now(&self, change: impl FnOnce(&F) -> Result<(), Error>) -> Result<bool, Error> {
        if self.state.read().defers() {
            return Ok(false);
        }
        super::fits(change(self.inode.read().real()))
    }

    fn defer(&self, change: Change<F>, show: impl FnOnce(&mut Shadow)) -> Result<(), Error> {
        let mut state = self.state.write();
        let mut inode = self.inode.write();
        if inode.shadow.is_none() {
            inode.shadow = Some(Shadow::new(inode.real().len()?));
            state.shadowed.push(Arc::clone(&self.inode));
        }
        show(inode.shadow.as_mut().expect("it was just set"));
        state.push(change);
        Ok(())
    }
}

impl<F: File> File for DeferringFile<F> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        let inode = self.inode.read();
        let Some(shadow) = &inode.shadow else { return inode.real().read_at(buf, offset) };
        if !buf.is_empty() && offset.saturating_add(buf.len() as u64) > shadow.len {
            return Err(Error::new("read", &self.path, ErrorKind::UnexpectedEof));
        }
        let count = shadow.on_disk.saturating_sub(offset).min(buf.len() as u64);
        let (on_disk, beyond) = buf.split_at_mut(count as usize);
        if !on_disk.is_empty() {
            inode.real().read_at(on_disk, offset)?;
        }
        beyond.fill(0);
        shadow.patch(buf, offset);
        Ok(())
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        if self.try_now(|file| file.write_at(data, offset))? {
            return Ok(());
        }
        self.defer(Change::Write(Arc::clone(&self.inode), data.to_vec(), offset), |shadow| shadow.write(data, offset))
    }

    fn len(&self) -> Result<u64, Error> {
        let inode = self.inode.read();
        inode.shadow.as_ref().map_or_else(|| inode.real().len(), |shadow| Ok(shadow.len))
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        if self.try_now(|file| file.set_len(len))? {
            return Ok(());
        }
        self.defer(Change::SetLen(Arc::clone(&self.inode), len), |shadow| shadow.set_len(len))
    }

    fn sync(&self) -> Result<(), Error> {
        if self.state.write().push_if_deferring(|| Change::Sync(Arc::clone(&self.inode))) {
            return Ok(());
        }
        // A sync that finds no space has lost data, so it is never repeated.
        self.inode.read().real().sync()
    }

    fn is_synced(&self) -> Option<bool> {
        // The sync may be among the changes that wait.
        if self.state.read().defers() {
            return None;
        }
        self.inode.read().real().is_synced()
    }

    fn remains(&self) -> Result<Option<Vec<u8>>, Error> {
        let inode = self.inode.read();
        // With changes that wait, the disk has an outdated file.
        if inode.shadow.is_some() { Ok(None) } else { inode.real().remains() }
    }

    fn read_ahead(&self, offset: u64, len: u64) {
        if let Some(file) = &self.inode.read().file {
            file.read_ahead(offset, len);
        }
    }

    /// Writes that fail for lack of space are not deferred here. The caller can repeat them with [`File::write_at`].
    fn write_behind(&self, extents: Vec<Extent>) -> Result<Writing, Error> {
        // They must not overtake a change that waits, such as the sync of a log.
        if self.state.read().defers() {
            return write_now(self, &extents);
        }
        self.inode.read().real().write_behind(extents)
    }

    fn write_back(&self) {
        if !self.state.read().defers() {
            self.inode.read().real().write_back();
        }
    }

    fn is_writing_back(&self) -> bool {
        self.inode.read().file.as_ref().is_some_and(File::is_writing_back)
    }
}
