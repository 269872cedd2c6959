//! One sealed sector.
//!
//! ```text
//! mark u32 | salt (16) | counter u32 | file id (6) | used u16 | encrypted payload (464) | tag (16)
//! ```
//!
//! The tag also covers the id, `used` and the block's index. So a block is valid only in its own place, and the id ties it to
//! its file under any name. `used` says where a file ends in its last block. The payload is a multiple of AES's 16 bytes,
//! because a rest would add half to the time.
//!
//! **Nonces.** GCM breaks if a key meets a nonce twice. A nonce from the position or from a stored counter would repeat: pages
//! are overwritten, and a disk can come back with an older image. So each process draws a random salt, derives a subkey from
//! it, and counts its blocks in memory. After 2^32 blocks it draws the next salt. With 2^48 salts for one data key, the odds
//! that two are equal are 2^-33.
//!
//! **Torn or damaged.** A power loss can leave zeros, noise or foreign blocks where a file grew, but never half a block. The
//! mark is the index, masked with a secret. So a sector that has the mark of its place and fails its tag was a block once, and
//! is [damaged](Found::Damaged). One that is authentic for the index in its mark is [misplaced](Found::Misplaced): a write has
//! gone astray, and may have destroyed synced data. Any other bad sector is [missing](Found::Missing).
//!
//! Damage can hit the mark too. So a missing block still counts as damaged if the sector [resembles](Cipher::resembles) a
//! block of its place more than noise could.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ring::aead::{Aad, LessSafeKey, Nonce, Tag};

use super::key::Secret;
use super::{EncryptionKey, Entropy};
use crate::latch::Latch;

pub(super) const BLOCK: usize = 512;
/// How many bytes of a file a block holds.
pub(super) const PAYLOAD: usize = 464;

const MARK: Range<usize> = 0..4;
const SALT: Range<usize> = 4..20;
const COUNTER: Range<usize> = 20..24;
const ID: Range<usize> = 24..30;
const USED: Range<usize> = 30..32;
pub(super) const DATA: Range<usize> = 32..32 + PAYLOAD;
const TAG: Range<usize> = DATA.end..BLOCK;

/// How many subkeys are kept for reads. Deriving one again takes about as long as opening a few blocks.
const CACHED_SUBKEYS: usize = 1024;

/// How many of the 80 bits of its mark and id a damaged block can lose. Noise comes so near once in 2^45 times.
const WRONG_BITS: u32 = 8;
/// The same for the mark alone. Noise comes so near, and has a valid `used`, once in 2^23 times.
const WRONG_BITS_OF_MARK: u32 = 4;

pub(super) type Block = [u8; BLOCK];
pub(super) type FileId = [u8; 6];
type Salt = [u8; 16];

/// How many bytes of files fit into so many bytes of the disk below.
pub(super) fn capacity(bytes: u64) -> u64 {
    bytes / BLOCK as u64 * PAYLOAD as u64
}

/// What a sector holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// A block that was sealed for this index. Its payload is decrypted now.
    Authentic { id: FileId, used: usize },
    /// A block that was sealed for another index.
    Misplaced { id: FileId },
    /// No block at all.
    Missing,
    /// A block of this index that has changed since it was sealed.
    Damaged,
}

pub(super) struct Subkey {
    salt: Salt,
    cipher: LessSafeKey,
}

impl Subkey {
    /// Decrypts a block in place, if it was sealed for this index.
    fn opens(&self, block: &mut Block, index: u64) -> bool {
        let tag = Tag::from(field::<16>(block, TAG));
        self.cipher.open_in_place_separate_tag(nonce(block), aad(block, index), tag, &mut block[DATA], 0..).is_ok()
    }
}

/// Seals and opens the blocks of one disk.
pub(super) struct Cipher {
    data_key: Secret,
    entropy: Entropy,
    mask: u32,
    /// What a missing block reads as. It is secret, so that nobody can store data whose checksum it would pass.
    pub poison: [u8; PAYLOAD],
    /// The subkey for new blocks, and its first counter that is not given out yet.
    writing: Latch<(Arc<Subkey>, u32)>,
    reading: Latch<BTreeMap<Salt, Arc<Subkey>>>,
}

impl Cipher {
    #[expect(clippy::needless_pass_by_value, reason = "only the cipher keeps the data key")]
    pub fn new(data_key: EncryptionKey, entropy: Entropy) -> Self {
        let data_key = data_key.secret();
        // The highest bit keeps a sector of zeros from having a mark.
        let mask = u32::from_be_bytes(data_key.derive("mark", &[])) | (1 << 31);
        let pattern: [u8; 32] = data_key.derive("poison", &[]);
        let poison = std::array::from_fn(|at| pattern[at % pattern.len()]);
        let writing = Latch::new((subkey(&data_key, entropy.draw()), 0));
        Self { data_key, entropy, mask, poison, writing, reading: Latch::default() }
    }

    pub fn new_id(&self) -> FileId {
        self.entropy.draw()
    }

    fn mark(&self, index: u64) -> [u8; 4] {
        ((index as u32 & (u32::MAX >> 1)) ^ self.mask).to_be_bytes()
    }

    /// A subkey, and the first of so many counters that it has never had.
    pub fn reserve(&self, count: u32) -> (Arc<Subkey>, u32) {
        let mut writing = self.writing.write();
        if writing.1.checked_add(count).is_none() {
            *writing = (subkey(&self.data_key, self.entropy.draw()), 0);
        }
        writing.1 += count;
        (Arc::clone(&writing.0), writing.1 - count)
    }

    /// Seals blocks whose payloads are in place, and whose indexes begin at `first`. `length` is that of their file.
    pub fn seal(&self, blocks: &mut [Block], first: u64, id: FileId, length: u64) {
        let (subkey, counter) = self.reserve(u32::try_from(blocks.len()).expect("writes come in pieces"));
        for ((block, index), counter) in blocks.iter_mut().zip(first..).zip(counter..=u32::MAX) {
            let used = (length - index * PAYLOAD as u64).min(PAYLOAD as u64) as u16;
            block[MARK].copy_from_slice(&self.mark(index));
            block[SALT].copy_from_slice(&subkey.salt);
            block[COUNTER].copy_from_slice(&counter.to_be_bytes());
            block[ID].copy_from_slice(&id);
            block[USED].copy_from_slice(&used.to_be_bytes());
            let tag = subkey.cipher.seal_in_place_separate_tag(nonce(block), aad(block, index), &mut block[DATA]);
            block[TAG].copy_from_slice(tag.expect("a block is short").as_ref());
        }
    }

    /// Decrypts a block in place. `recent` saves the search for a subkey that the block before has had too.
    pub fn open(&self, block: &mut Block, index: u64, recent: &mut Option<Arc<Subkey>>) -> Found {
        let salt: Salt = field(block, SALT);
        let has_mark = block[MARK] == self.mark(index);
        let subkey = match recent {
            Some(subkey) if subkey.salt == salt => subkey,
            _ => recent.insert(self.subkey_for(salt, has_mark)),
        };
        if !has_mark {
            let marked =
                index ^ u64::from(u32::from_be_bytes(field(block, MARK)) ^ u32::from_be_bytes(self.mark(index)));
            // On a copy, because a failure wipes the payload, and only the mark may be wrong.
            if subkey.opens(&mut { *block }, marked) {
                return Found::Misplaced { id: field(block, ID) };
            }
        }
        if subkey.opens(block, index) {
            Found::Authentic { id: field(block, ID), used: u16::from_be_bytes(field(block, USED)).into() }
        } else if has_mark {
            Found::Damaged
        } else {
            Found::Missing
        }
    }

    /// Whether a sector that does not open was the block with this index once. `file` is `None` while the id is unknown.
    pub fn resembles(&self, block: &Block, index: u64, file: Option<FileId>) -> bool {
        let in_mark = different_bits(&block[MARK], &self.mark(index));
        let used = usize::from(u16::from_be_bytes(field(block, USED)));
        match file {
            Some(id) => block[ID] == id || in_mark + different_bits(&block[ID], &id) <= WRONG_BITS,
            None => in_mark <= WRONG_BITS_OF_MARK && (1..=PAYLOAD).contains(&used),
        }
    }

    fn subkey_for(&self, salt: Salt, is_worth_keeping: bool) -> Arc<Subkey> {
        if let Some(known) = self.reading.read().get(&salt) {
            return Arc::clone(known);
        }
        let new = subkey(&self.data_key, salt);
        if is_worth_keeping {
            let mut reading = self.reading.write();
            if reading.len() >= CACHED_SUBKEYS {
                reading.clear();
            }
            reading.insert(salt, Arc::clone(&new));
        }
        new
    }
}

fn subkey(data_key: &Secret, salt: Salt) -> Arc<Subkey> {
    Arc::new(Subkey { salt, cipher: data_key.derive_cipher("blocks", &salt) })
}

fn different_bits(left: &[u8], right: &[u8]) -> u32 {
    left.iter().zip(right).map(|(left, right)| (left ^ right).count_ones()).sum()
}

fn field<const N: usize>(block: &Block, range: Range<usize>) -> [u8; N] {
    block[range].try_into().expect("the field has this size")
}

fn nonce(block: &Block) -> Nonce {
    let mut nonce = [0; 12];
    nonce[8..].copy_from_slice(&block[COUNTER]);
    Nonce::assume_unique_for_key(nonce)
}

fn aad(block: &Block, index: u64) -> Aad<[u8; 16]> {
    let mut covered = [0; 16];
    covered[..8].copy_from_slice(&block[ID.start..USED.end]);
    covered[8..].copy_from_slice(&index.to_be_bytes());
    Aad::from(covered)
}
