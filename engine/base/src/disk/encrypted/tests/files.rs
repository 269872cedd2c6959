use std::cell::Cell;
use std::collections::BTreeSet;

use super::*;
use crate::disk::{MemFile, OsDisk};
use crate::mix::splitmix64;

/// Ten million operations with `TEST_EFFORT=2000`.
#[test]
fn files_behave_like_plain_ones() {
    let mut draws = (0..).map(splitmix64);
    let mut below = |limit: usize| draws.next().unwrap() as usize % limit;
    let (raw, model) = (MemDisk::new(), MemDisk::new());
    for life in 0..effort::scaled(10_000) {
        let disk = open(&raw, life);
        let mut handles = Vec::new();
        for _ in 0..50 {
            let (name, other) = (["a", "b"][below(2)], ["a", "b"][below(2)]);
            if handles.len() < 2 || below(8) == 0 {
                handles.push((disk.open(name).unwrap(), model.open(name).unwrap()));
            }
            let (file, plain) = &handles[below(handles.len())];
            // Often at the border of a block.
            let mut size = |blocks| if below(3) == 0 { below(blocks) * PAYLOAD } else { below(blocks * PAYLOAD) };
            let (offset, length) = (size(6) as u64, size(3));
            match below(12) {
                0 => assert_eq!(file.set_len(offset), plain.set_len(offset)),
                1 => assert_eq!(disk.rename(name, other), model.rename(name, other)),
                2 if below(4) == 0 => assert_eq!(disk.remove(name), model.remove(name)),
                3 => {
                    let extent = |at| (offset + (at * length) as u64, vec![at as u8; length].into());
                    let write = |file: &dyn File| file.write_behind([0, 1, 3].map(extent).into())?.wait();
                    assert_eq!(write(file), write(plain));
                }
                2..7 => {
                    let data = vec![below(256) as u8; length];
                    assert_eq!(file.write_at(&data, offset), plain.write_at(&data, offset));
                }
                _ => {
                    let read = |file: &dyn File| {
                        let mut bytes = vec![0; length];
                        file.read_at(&mut bytes, offset).map(|()| bytes).map_err(|error| error.kind)
                    };
                    assert!(length == 0 || read(file) == read(plain));
                }
            }
            assert_eq!((file.len(), file.is_empty()), (plain.len(), plain.is_empty()));
        }
    }
}

#[test]
fn long_writes_and_gaps_go_in_pieces() {
    let (raw, length) = (MemDisk::new(), 2 * file::PIECE * PAYLOAD + 7);
    let file = open(&raw, 0).open("a").unwrap();
    file.write_at(b"start", 0).unwrap();
    file.write_at(&text(length), 5 + length as u64).unwrap();
    assert_eq!(read(&open(&raw, 1), "a").unwrap(), [b"start".to_vec(), vec![0; length], text(length)].concat());
}

#[test]
fn without_a_key_the_bytes_are_plain() {
    let raw = MemDisk::new();
    put(&EncryptedDisk::without_key(raw.clone()).unwrap(), "a", b"plain");
    assert_eq!((raw.list("").unwrap(), read(&raw, "a").unwrap()), (vec!["a".to_owned()], b"plain".to_vec()));
}

#[test]
fn no_nonce_repeats_when_a_place_is_written_again() {
    let (raw, mut nonces) = (MemDisk::new(), BTreeSet::new());
    for life in 0..3 {
        let disk = open(&raw, life);
        for _ in 0..3 {
            put(&disk, "a", &text(3 * PAYLOAD));
            for block in read(&raw, "a").unwrap().chunks(BLOCK) {
                assert!(nonces.insert(block[4..24].to_vec()));
                assert!(!block.windows(6).any(|window| window == b"secret"));
            }
        }
    }
    assert_eq!(nonces.len(), 27);
}

#[test]
fn a_subkey_is_replaced_before_its_counter_wraps() {
    let raw = MemDisk::new();
    let disk = open(&raw, 0);
    disk.encryption.as_ref().unwrap().cipher.reserve(u32::MAX - 1);
    let file = disk.open("a").unwrap();
    file.write_at(&text(PAYLOAD), 0).unwrap();
    file.write_at(&text(PAYLOAD), PAYLOAD as u64).unwrap();
    let sealed = read(&raw, "a").unwrap();
    assert_ne!(sealed[4..20], sealed[BLOCK + 4..BLOCK + 20]);
    assert_eq!(read(&open(&raw, 1), "a").unwrap(), text(PAYLOAD).repeat(2));
}

#[test]
fn a_flipped_bit_is_an_error_or_changes_nothing() {
    let (raw, content) = (MemDisk::new(), text(PAYLOAD + 100));
    put(&open(&raw, 0), "a", &content);
    let (sealed, disk) = (read(&raw, "a").unwrap(), open(&raw, 1));
    for at in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[at] ^= 1 << (at % 8);
        put(&raw, "a", &changed);
        let damaged = Error::new("read", "a", ErrorKind::Damaged { offset: (at / BLOCK * BLOCK) as u64 });
        let is_in_mark = at % BLOCK < 4;
        assert_eq!(read(&disk, "a"), if is_in_mark { Ok(content.clone()) } else { Err(damaged) }, "byte {at}");
    }
}

#[test]
fn zeros_and_blocks_of_other_files_read_as_poison() {
    let raw = MemDisk::new();
    let (disk, content) = (open(&raw, 0), text(3 * PAYLOAD));
    put(&disk, "a", &content);
    put(&disk, "b", &content);
    let (a, b) = (read(&raw, "a").unwrap(), read(&raw, "b").unwrap());
    let poison = disk.encryption.as_ref().unwrap().cipher.poison;
    for (index, stranger) in [(0, &[0; BLOCK][..]), (1, &b[..BLOCK]), (1, &b[BLOCK..2 * BLOCK]), (2, &[7; BLOCK])] {
        put(&raw, "a", &a);
        raw.open("a").unwrap().write_at(stranger, (index * BLOCK) as u64).unwrap();
        let mut expected = content.clone();
        expected[index * PAYLOAD..][..PAYLOAD].copy_from_slice(&poison);
        assert_eq!(read(&disk, "a").unwrap(), expected);
        disk.open("a").unwrap().write_at(b"new", (index * PAYLOAD + 5) as u64).unwrap();
        expected[index * PAYLOAD + 5..][..3].copy_from_slice(b"new");
        assert_eq!(read(&disk, "a").unwrap(), expected);
    }
}

#[test]
fn only_a_write_of_all_of_it_repairs_a_damaged_block() {
    let raw = MemDisk::new();
    let (disk, content) = (open(&raw, 0), text(3 * PAYLOAD));
    put(&disk, "a", &content);
    raw.open("a").unwrap().write_at(b"rot", 700).unwrap();
    let (before, file) = (read(&raw, "a").unwrap(), disk.open("a").unwrap());
    assert_eq!(file.write_at(&[0; 100], 400).unwrap_err().kind, ErrorKind::Damaged { offset: 512 });
    assert_eq!(read(&raw, "a").unwrap(), before);
    file.write_at(&content[400..1000], 400).unwrap();
    assert_eq!(read(&disk, "a").unwrap(), content);
}

/// Garbles two reads in a row alike, and returns the third as it is.
struct Garbling {
    file: MemFile,
    garble: fn(&mut [u8]),
    reads: Cell<u32>,
}

impl File for Garbling {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        self.file.read_at(buf, offset)?;
        if self.reads.replace(self.reads.get() + 1) % 3 < 2 {
            (self.garble)(buf);
        }
        Ok(())
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        self.file.write_at(data, offset)
    }

    fn len(&self) -> Result<u64, Error> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        self.file.set_len(len)
    }

    fn sync(&self) -> Result<(), Error> {
        self.file.sync()
    }
}

#[test]
fn a_garbled_read_is_neither_returned_nor_sealed() {
    let garbles: [fn(&mut [u8]); 2] = [|bytes| bytes.fill(0), |bytes| bytes[100] ^= 1];
    for garble in garbles {
        let (raw, mut content) = (MemDisk::new(), text(2000));
        let disk = open(&raw, 0);
        put(&disk, "a", &content);
        let inode = Inode::new(&disk.encryption.as_ref().unwrap().cipher, "a");
        let file = Garbling { file: raw.open("a").unwrap(), garble, reads: Cell::new(0) };
        let file = EncryptedFile::new(file, Some(inode));
        file.write_at(&[0; 500], 600).unwrap();
        content[600..1100].fill(0);
        let mut found = vec![0; file.len().unwrap() as usize];
        file.read_at(&mut found, 0).unwrap();
        assert_eq!((found, read(&disk, "a").unwrap()), (content.clone(), content));
    }
}

#[test]
fn a_reader_never_sees_half_of_a_write_beside_it() {
    let place = tempfile::tempdir().unwrap();
    let disk = open(&OsDisk::new(place.path().into()), 0);
    put(&disk, "a", &text(4000));
    std::thread::scope(|scope| {
        for start in [1000, 3000] {
            let file = disk.open("a").unwrap();
            scope.spawn(move || {
                for round in 0..1000 {
                    file.write_at(&[round as u8; 1000], start).unwrap();
                    let mut bytes = [0; 2000];
                    file.read_at(&mut bytes, start - 1000).unwrap();
                    assert_eq!(bytes[..1000], text(4000)[start as usize - 1000..start as usize]);
                    assert_eq!(bytes[1000..], [round as u8; 1000]);
                }
            });
        }
    });
}

#[test]
fn the_stored_sample_opens() {
    let raw = MemDisk::new();
    let (envelope, blocks) = include_bytes!("format-1.blocks").split_at(envelope::LENGTH);
    put(&raw, "encryption", envelope);
    put(&raw, "a", blocks);
    assert_eq!(read(&open(&raw, 1), "a").unwrap(), text(500));
}
