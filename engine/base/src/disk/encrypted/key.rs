//! The user's key, its spellings in a file, and the derivation of one key from another.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use encoding_rs::UTF_8;
use ring::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use ring::hmac;

use super::Entropy;

/// Why a key is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    #[error("the data is encrypted, and no key was given")]
    Missing,
    #[error("the key is wrong: the data is encrypted with another one")]
    Wrong,
    #[error(
        "a key was given, but the data is not encrypted, or has lost its file `encryption`; `orrery convert --new-key-file` makes an \
         encrypted copy of a database"
    )]
    NotEncrypted,
    #[error("the sealed data key is damaged: restore a copy of this file, or a backup")]
    Damaged,
    #[error("the encryption has format {0}, but this version of Orrery reads format 1: use the version that wrote it")]
    Format(u8),
    #[error(
        "a key has 32 bytes: raw (not text), as 64 hexadecimal digits, or in base64; `orrery key new FILE` makes one"
    )]
    Malformed,
}

/// A key of 256 bits. `Debug` does not show it.
#[derive(Clone)]
pub struct EncryptionKey([u8; 32]);

impl EncryptionKey {
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub fn generate(entropy: &Entropy) -> Self {
        Self(entropy.draw())
    }

    /// Takes the content of a key file: 32 bytes in hexadecimal, in base64 or raw. Text may have a byte order mark and white
    /// space, and raw bytes may end with a line break. They must not look like text: that is a password, or half a key.
    pub fn parse(content: &[u8]) -> Result<Self, KeyError> {
        // Malformed text gets replacement characters, which neither hexadecimal nor base64 accepts.
        let text: Vec<u8> = UTF_8.decode(content).0.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let digits = text.strip_prefix(b"0x").unwrap_or(&text);
        let unpadded = text.strip_suffix(b"=").unwrap_or(&text);
        let raw = content.split_at_checked(32).filter(|(_, rest)| matches!(*rest, b"" | b"\n" | b"\r\n"));
        // One random key in 10^13 looks like text.
        let raw =
            raw.filter(|(bytes, _)| !bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()));
        let readings = [
            hex::decode(digits).ok(),
            STANDARD_NO_PAD.decode(unpadded).ok(),
            URL_SAFE_NO_PAD.decode(unpadded).ok(),
            raw.map(|(bytes, _)| bytes.to_vec()),
        ];
        readings.into_iter().flatten().find_map(|bytes| bytes.try_into().ok()).map(Self).ok_or(KeyError::Malformed)
    }

    /// The secret itself, for a key file.
    pub fn to_hex(&self) -> String {
        hex::encode(self.0)
    }

    pub(super) fn bytes(&self) -> [u8; 32] {
        self.0
    }

    pub(super) fn secret(&self) -> Secret {
        Secret::new(&self.0)
    }
}

impl fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EncryptionKey").finish_non_exhaustive()
    }
}

/// A key from which others are derived with HMAC-SHA-256.
pub(super) struct Secret(hmac::Key);

impl Secret {
    pub fn new(bytes: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, bytes))
    }

    /// Up to 32 bytes, which tell nothing about those for another purpose or salt.
    pub fn derive<const N: usize>(&self, purpose: &str, salt: &[u8]) -> [u8; N] {
        let mut context = hmac::Context::with_key(&self.0);
        for part in [purpose.as_bytes(), &[0], salt] {
            context.update(part);
        }
        *context.sign().as_ref().first_chunk().expect("at most 32 bytes are asked for")
    }

    pub fn derive_cipher(&self, purpose: &str, salt: &[u8]) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.derive::<32>(purpose, salt)).expect("it has 256 bits"))
    }
}
