//! A data key, sealed with the user's key.
//!
//! ```text
//! magic "ORRERYEK" | format u8 | salt (32) | sealed data key (32) | tag (16) | crc u32
//! ```
//!
//! The checksum tells damage from a wrong key, which both fail the tag. Later formats must keep the magic, the format and the
//! checksum in their places.

use ring::aead::{Aad, Nonce};

use super::{EncryptionKey, Entropy, KeyError};

pub(super) const MAGIC: &[u8; 8] = b"ORRERYEK";
const FORMAT: u8 = 1;
pub(super) const LENGTH: usize = 93;

/// Each salt gives another key, which seals only once. So the nonce can be constant.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

pub(super) fn seal(data_key: &EncryptionKey, key: &EncryptionKey, entropy: &Entropy) -> Vec<u8> {
    let salt: [u8; 32] = entropy.draw();
    let mut sealed = data_key.bytes().to_vec();
    let cipher = key.secret().derive_cipher("envelope", &salt);
    cipher.seal_in_place_append_tag(nonce(), Aad::from([FORMAT]), &mut sealed).expect("a key is short");
    let mut envelope = [&MAGIC[..], &[FORMAT], &salt, &sealed].concat();
    envelope.extend(crc32fast::hash(&envelope).to_be_bytes());
    envelope
}

pub(super) fn open(envelope: &[u8; LENGTH], key: &EncryptionKey) -> Result<EncryptionKey, KeyError> {
    let (checked, crc) = envelope.split_at(LENGTH - 4);
    let intact = checked.strip_prefix(MAGIC).filter(|_| crc32fast::hash(checked).to_be_bytes() == crc);
    let (&format, rest) = intact.and_then(<[u8]>::split_first).ok_or(KeyError::Damaged)?;
    if format != FORMAT {
        return Err(KeyError::Format(format));
    }
    let (salt, sealed) = rest.split_at(32);
    let (cipher, mut sealed) = (key.secret().derive_cipher("envelope", salt), sealed.to_vec());
    let data_key = cipher.open_in_place(nonce(), Aad::from([FORMAT]), &mut sealed).map_err(|_| KeyError::Wrong)?;
    Ok(EncryptionKey::from_bytes(*data_key.first_chunk().expect("an envelope has a fixed length")))
}
