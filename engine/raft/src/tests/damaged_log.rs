//! Losses that must not pass for a torn write, with and without encryption and compression.

use super::durable_log::{COMPRESSIONS, DIR, PATH, entry, formatted, open, voted};
use crate::{Log, Nonce, Opened};
use engine_base::disk::{Disk, EncryptedDisk};
use engine_storage::Compression;
use engine_testing::damage::{misdirected, rot, ruin, unlock};
use engine_testing::faulty::{FaultyDisk, Random};

const ENTRIES: usize = 20;

/// An open log whose entries were synced one by one.
struct Fixture {
    disk: FaultyDisk,
    log: Log<EncryptedDisk<FaultyDisk>>,
    is_encrypted: bool,
}

fn fixtures() -> impl Iterator<Item = Fixture> {
    COMPRESSIONS
        .into_iter()
        .flat_map(|compression| [false, true].map(|is_encrypted| Fixture::new(is_encrypted, compression)))
}

impl Fixture {
    fn new(is_encrypted: bool, compression: Compression) -> Self {
        let disk = FaultyDisk::default();
        let files = unlock(&disk, is_encrypted, &mut Random(0)).unwrap();
        Log::format(files.clone(), DIR).unwrap();
        let Ok(Opened::Whole(mut log, _)) = Log::open(files, DIR) else { panic!("a new log is whole") };
        log.compress(compression);
        for index in 1..=ENTRIES as u64 {
            let size = if index.is_multiple_of(7) { 600 } else { 20 };
            log.append((index == 1).then(|| voted(1)), &[entry(index, 1, size)]).and_then(|()| log.sync()).unwrap();
        }
        Self { disk, log, is_encrypted }
    }

    fn bytes(&self) -> Vec<u8> {
        self.disk.bytes(PATH).unwrap()
    }

    /// How many entries a start after a power loss finds if the file has these bytes. `None` if it reports a loss.
    fn recover(&self, bytes: &[u8]) -> Option<usize> {
        let disk = self.disk.fork();
        disk.crash(|| false);
        disk.put(PATH, bytes);
        match Log::open(unlock(&disk, self.is_encrypted, &mut Random(1)).unwrap(), DIR).unwrap() {
            Opened::Whole(_, recovered) => Some(recovered.entries.len()),
            Opened::Lost(..) => None,
        }
    }

    fn assert_no_silent_loss(&self, damage: impl Fn(&mut [u8], &mut Random)) {
        for seed in 0..effort::scaled(4_000) {
            let mut bytes = self.bytes();
            damage(&mut bytes, &mut Random(seed));
            assert!(matches!(self.recover(&bytes), None | Some(ENTRIES)), "seed {seed}");
        }
    }
}

#[test]
fn no_rot_in_an_encrypted_log_is_silent() {
    for fixture in fixtures().filter(|fixture| fixture.is_encrypted) {
        fixture.assert_no_silent_loss(rot);
    }
}

#[test]
fn no_damage_before_the_last_sync_is_silent() {
    for fixture in fixtures() {
        let vouched = fixture.bytes().len() - if fixture.is_encrypted { 1024 } else { 100 };
        fixture.assert_no_silent_loss(|bytes, random| ruin(&mut bytes[..vouched], random));
    }
}

#[test]
fn a_last_write_that_lands_on_synced_records_is_reported() {
    for mut fixture in fixtures() {
        let before = fixture.bytes();
        fixture.log.compress(Compression::None);
        fixture.log.append(None, &[entry(ENTRIES as u64 + 1, 1, 1_500)]).unwrap();
        assert_eq!(fixture.recover(&misdirected(&before, &fixture.bytes())), None);
    }
}

#[test]
fn a_closed_log_misses_each_of_its_bytes_and_no_later_one() {
    for mut fixture in fixtures() {
        fixture.log.close().unwrap();
        fixture.assert_no_silent_loss(ruin);
        let closed = fixture.bytes().len();
        fixture.log.compress(Compression::None);
        fixture.log.append(None, &[entry(ENTRIES as u64 + 1, 1, 600)]).unwrap();
        let bytes = fixture.bytes();
        for length in 0..bytes.len() {
            assert_eq!(fixture.recover(&bytes[..length]), (length >= closed).then_some(ENTRIES), "{length} bytes");
        }
    }
}

#[test]
fn a_marker_counts_only_for_its_own_file() {
    let disk = formatted();
    let markers = || engine_storage::closed::labels(&disk, DIR).unwrap();
    disk.put("node/raft/closed.7.1000", &[]);
    open(&disk).0.close().unwrap();
    assert_eq!(markers(), ["0.42"]);
    disk.rename("node/raft/closed.0.42", "node/raft/closed.0.1000").unwrap();
    let Ok(Opened::Lost(lost, error)) = Log::open(disk.clone(), DIR) else { panic!("the log is too short") };
    assert!(error.to_string().ends_with("the log had 1000 bytes when it was closed"), "{error}");
    lost.begin(Nonce::MAX).unwrap();
    assert!(markers().is_empty());
}
