//! Measures how pages get into the pool of the B+ tree: `cargo bench -p bench --bench pool [-- DIR]`. It needs two idle cores.
//!
//! The first table has the lookups of two threads against those of one. The second one compares the way in which the store
//! reads a page, `pread` through the page cache, with a mapped file and with direct I/O. Each way copies the page and computes
//! its checksum, as the store has to. A cold file was dropped from the page cache before. Times are wall-clock times, with CPU
//! time in brackets, and each is the median of five turns.

#![expect(
    clippy::print_stdout,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a report about files and times of the host"
)]

use std::path::{Path, PathBuf};
use std::time::Instant;

use bench::Numbers;
use engine_base::disk::OsDisk;
use engine_storage::{BTree, BTreeOptions, Batch, Storage};
use mimalloc::MiMalloc;

/// As in the command `orrery`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const KEYS: u64 = 1_000_000;
const LOOKUPS: u64 = 200_000;
const TURNS: u64 = 5;

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// The microseconds that pass for each lookup, of all threads together.
fn lookups(store: &BTree<OsDisk>, threads: u64, turn: u64) -> f64 {
    let start = Instant::now();
    std::thread::scope(|scope| {
        for thread in 0..threads {
            let mut numbers = Numbers(turn * 100 + threads * 10 + thread);
            scope.spawn(move || {
                for _ in 0..LOOKUPS {
                    assert!(store.get(&numbers.below(KEYS).to_be_bytes()).expect("reads").is_some());
                }
            });
        }
    });
    start.elapsed().as_secs_f64() * 1e6 / (threads * LOOKUPS) as f64
}

fn compare_threads(directory: &Path) -> Result<()> {
    let open = |memory| {
        BTree::open(OsDisk::new(directory.into()), "store", BTreeOptions { memory, ..BTreeOptions::default() })
    };
    let mut store = open(64 << 20)?;
    for first in (0..KEYS).step_by(10_000) {
        let operations = (first..first + 10_000).map(|key| (key.to_be_bytes().to_vec(), Some(vec![key as u8; 100])));
        store.apply(Batch { operations: operations.collect() })?;
    }
    store.close()?;
    drop(store);
    println!("microseconds for a lookup   1 thread  2 threads  work of 2  page reads");
    for megabytes in [4, 256] {
        let store = open(megabytes << 20)?;
        lookups(&store, 1, TURNS);
        let before = store.pool_use().reads;
        let (one, two) = (0..TURNS).map(|turn| (lookups(&store, 1, turn), lookups(&store, 2, turn))).unzip();
        let (one, two) = (median(one), median(two));
        let reads = (store.pool_use().reads - before) as f64 / (3 * TURNS * LOOKUPS) as f64;
        println!("pool of {megabytes:>3} MiB            {one:>10.2} {two:>10.2} {:>10.2} {reads:>11.2}", one / two);
    }
    Ok(())
}

#[cfg(target_os = "linux")]
mod ways {
    use std::fs::File;
    use std::hint::black_box;
    use std::os::unix::fs::FileExt as _;

    use bench::cpu_seconds;
    use memmap2::Mmap;
    use rustix::fs::{Advice, Mode, OFlags};

    use super::{Instant, Numbers, Path, Result, TURNS, median};

    const PAGE: usize = 4096;

    /// Direct I/O needs an aligned buffer.
    #[repr(align(4096))]
    struct Buffer([u8; PAGE]);

    #[derive(Clone, Copy, PartialEq, Eq)]
    enum Way {
        Pread,
        Mapped,
        Direct,
    }

    /// The microseconds for each page, by the clock and of CPU time.
    fn read(path: &Path, way: Way, pages: &[u64], is_random: bool, is_cold: bool) -> Result<(f64, f64)> {
        let flags = if way == Way::Direct { OFlags::DIRECT } else { OFlags::empty() };
        let file = File::from(rustix::fs::open(path, flags | OFlags::RDONLY, Mode::empty())?);
        if is_cold {
            rustix::fs::fadvise(&file, 0, None, Advice::DontNeed)?;
        }
        #[expect(unsafe_code, reason = "a mapped file must not change, and only this program knows the closed store")]
        let map = unsafe { Mmap::map(&file)? };
        if is_random {
            // Otherwise each fault reads the pages around it too.
            map.advise(memmap2::Advice::Random)?;
        }
        let mut buffer = Box::new(Buffer([0; PAGE]));
        let mut pass = || -> Result<(f64, f64)> {
            let (start, cpu) = (Instant::now(), cpu_seconds());
            for offset in pages.iter().map(|page| page * PAGE as u64) {
                match way {
                    Way::Mapped => buffer.0.copy_from_slice(&map[offset as usize..][..PAGE]),
                    Way::Pread | Way::Direct => file.read_exact_at(&mut buffer.0, offset)?,
                }
                black_box(crc32fast::hash(&buffer.0));
            }
            let each = 1e6 / pages.len() as f64;
            Ok((start.elapsed().as_secs_f64() * each, (cpu_seconds() - cpu) * each))
        };
        if !is_cold {
            pass()?;
        }
        pass()
    }

    pub fn compare(path: &Path) -> Result<()> {
        let (count, mut numbers) = (path.metadata()?.len() / PAGE as u64, Numbers(1));
        let random: Vec<u64> = (0..count).map(|_| numbers.below(count)).collect();
        let in_order: Vec<u64> = (0..count).collect();
        println!("\nmicroseconds for a page              pread           mapped           direct");
        for (state, is_cold) in [("cached", false), ("cold", true)] {
            for (order, pages, is_random) in [("random", &random, true), ("in order", &in_order, false)] {
                print!("{:<25}", format!("{order}, {state}"));
                for way in [Way::Pread, Way::Mapped, Way::Direct] {
                    // The processor's caches must not hold all pages, but a wait for the device for each takes too long.
                    let waits = way == Way::Direct || is_cold && is_random;
                    let pages = if waits { &pages[..2_000] } else { pages };
                    let times = (0..TURNS).map(|_| read(path, way, pages, is_random, is_cold));
                    let (wall, cpu) = times.collect::<Result<_>>()?;
                    print!(" {:>8.2} ({:>5.2})", median(wall), median(cpu));
                }
                println!();
            }
        }
        Ok(())
    }
}

fn main() -> Result<()> {
    let parent = std::env::args().skip(1).find(|argument| argument != "--bench");
    let directory = tempfile::tempdir_in(parent.map_or_else(std::env::temp_dir, PathBuf::from))?;
    compare_threads(directory.path())?;
    #[cfg(target_os = "linux")]
    ways::compare(&directory.path().join("store/data"))?;
    Ok(())
}
