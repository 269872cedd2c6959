//! Read-ahead and write-back: work of the device for which the process does not wait.
//!
//! Each takes as long as a read or a sync, from the moment at which it is asked for. A later read or sync waits for what is
//! left of that time. A write-back can fail and drop pages like a sync, and the next sync reports that. It makes nothing
//! durable, so a power loss can still keep any subset of the writes.

use std::collections::VecDeque;
use std::ops::Range;

/// How many requests to read ahead a file remembers. The pages of older ones have left the cache.
const REQUESTS: usize = 64;

/// What the device does for one open file. Times are in microseconds.
#[derive(Default)]
pub(super) struct Background {
    /// Ranges of bytes, each with the time at which it has arrived.
    reads: VecDeque<(Range<u64>, u64)>,
    /// The write-back since the last sync.
    pub write_back: Option<WriteBack>,
}

#[derive(Clone, Copy)]
pub(super) struct WriteBack {
    pub end_us: u64,
    pub has_failed: bool,
}

impl Background {
    pub fn request(&mut self, bytes: Range<u64>, end_us: u64) {
        self.reads.truncate(REQUESTS - 1);
        self.reads.push_front((bytes, end_us));
    }

    /// When these bytes have arrived, if they were requested.
    pub fn arrival_us(&self, offset: u64, len: usize) -> Option<u64> {
        let covers = |bytes: &Range<u64>| bytes.contains(&offset) && len as u64 <= bytes.end - offset;
        self.reads.iter().find(|(bytes, _)| covers(bytes)).map(|(_, end_us)| *end_us)
    }
}

#[cfg(test)]
mod tests {
    use engine_base::disk::{Disk as _, ErrorKind, File as _};
    use rand_chacha::ChaCha8Rng;
    use rand_core::SeedableRng as _;

    use super::super::{DiskOptions, SimDisk, SimFile};

    fn written() -> (SimDisk, SimFile) {
        let options = DiskOptions { read_us: 1_000, sync_us: 1_000, ..DiskOptions::default() };
        let disk = SimDisk::new(options, ChaCha8Rng::seed_from_u64(1));
        let file = disk.open("a").unwrap();
        file.write_at(&[1; 100], 0).unwrap();
        disk.take_busy_us();
        (disk, file)
    }

    #[test]
    fn a_read_waits_only_for_what_is_left_of_a_read_ahead() {
        let (disk, file) = written();
        disk.tell_time_us(10_000);
        file.read_ahead(0, 50);
        disk.tell_time_us(10_700);
        let time = |offset| file.read_at(&mut [0; 25], offset).map(|()| disk.take_busy_us()).unwrap();
        assert_eq!((time(0), time(25)), (300, 0));
        assert!(time(26) >= 1_000);
    }

    #[test]
    fn a_write_back_takes_time_apart_and_the_next_sync_reports_its_error() {
        let (disk, file) = written();
        disk.fail_sync(1);
        file.write_back();
        assert_eq!(disk.take_busy_us(), 0);
        assert!(file.is_writing_back());
        disk.tell_time_us(10_000);
        assert!(!file.is_writing_back());
        assert_eq!(file.sync().unwrap_err().kind, ErrorKind::Io);
    }
}
