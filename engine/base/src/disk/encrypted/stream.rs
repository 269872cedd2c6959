//! Encrypts a file that is written once from front to back, such as a backup.
//!
//! ```text
//! stream = envelope | chunk… | last chunk          chunk = 65,536 encrypted bytes | tag (16)
//! ```
//!
//! Each stream has a data key of its own, so the number of a chunk can be its nonce. The last chunk is shorter, and may be
//! empty. So no chunk can be moved, and a stream that was cut does not pass for whole. This is the construction STREAM of
//! Hoang, Reyhanitabar, Rogaway and Vizár (CRYPTO 2015).

use std::io::{self, Read, Write};

use ring::aead::{Aad, LessSafeKey, Nonce};

use super::{EncryptionKey, Entropy, KeyError, envelope};

const CHUNK: usize = 64 << 10;
const TAG: usize = 16;

/// Whether a file that begins with these bytes is an encrypted stream. Eight bytes are enough.
pub fn is_encrypted_stream(beginning: &[u8]) -> bool {
    beginning.starts_with(envelope::MAGIC)
}

struct Chunks {
    cipher: LessSafeKey,
    /// How many have been sealed or opened.
    count: u64,
    buffer: Vec<u8>,
}

impl Chunks {
    fn new(data_key: &EncryptionKey) -> Self {
        Self { cipher: data_key.secret().derive_cipher("stream", &[]), count: 0, buffer: Vec::new() }
    }

    fn next_nonce(&mut self, is_last: bool) -> Nonce {
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&self.count.to_be_bytes());
        nonce[11] = is_last.into();
        self.count += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

/// Encrypts what is written to it. The stream is complete only after [`EncryptingWriter::finish`].
pub struct EncryptingWriter<W> {
    output: W,
    chunks: Chunks,
}

impl<W: Write> EncryptingWriter<W> {
    pub fn new(mut output: W, key: &EncryptionKey, entropy: &Entropy) -> io::Result<Self> {
        let data_key = EncryptionKey::generate(entropy);
        output.write_all(&envelope::seal(&data_key, key, entropy))?;
        Ok(Self { output, chunks: Chunks::new(&data_key) })
    }

    pub fn finish(mut self) -> io::Result<W> {
        self.seal(true).map(|()| self.output)
    }

    fn seal(&mut self, is_last: bool) -> io::Result<()> {
        let nonce = self.chunks.next_nonce(is_last);
        let Chunks { cipher, buffer, .. } = &mut self.chunks;
        cipher.seal_in_place_append_tag(nonce, Aad::empty(), buffer).expect("a chunk is short");
        let written = self.output.write_all(buffer);
        buffer.clear();
        written
    }
}

impl<W: Write> Write for EncryptingWriter<W> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let count = data.len().min(CHUNK - self.chunks.buffer.len());
        self.chunks.buffer.extend_from_slice(&data[..count]);
        if self.chunks.buffer.len() == CHUNK {
            self.seal(false)?;
        }
        Ok(count)
    }

    /// Keeps a chunk that is not full yet.
    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// Reads what an [`EncryptingWriter`] has written. It returns only bytes that are authentic.
pub struct DecryptingReader<R> {
    input: R,
    chunks: Chunks,
    /// How much of the present chunk has been returned.
    position: usize,
    has_ended: bool,
}

impl<R: Read> DecryptingReader<R> {
    /// If the key is refused, the error holds a [`KeyError`].
    pub fn new(mut input: R, key: &EncryptionKey) -> io::Result<Self> {
        let mut bytes = [0; envelope::LENGTH];
        input.read_exact(&mut bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => damaged(0),
            _ => error,
        })?;
        let data_key = envelope::open(&bytes, key).map_err(|error| match error {
            KeyError::Damaged => damaged(0),
            error => io::Error::other(error),
        })?;
        Ok(Self { input, chunks: Chunks::new(&data_key), position: 0, has_ended: false })
    }

    fn open_next(&mut self) -> io::Result<()> {
        let mut chunk = std::mem::take(&mut self.chunks.buffer);
        chunk.clear();
        self.position = 0;
        self.input.by_ref().take((CHUNK + TAG) as u64).read_to_end(&mut chunk)?;
        let is_last = chunk.len() < CHUNK + TAG;
        let offset = envelope::LENGTH as u64 + self.chunks.count * (CHUNK + TAG) as u64;
        let nonce = self.chunks.next_nonce(is_last);
        let Ok(opened) = self.chunks.cipher.open_in_place(nonce, Aad::empty(), &mut chunk) else {
            // A further read must not go on with the chunk after this one.
            self.chunks.count -= 1;
            return Err(damaged(offset));
        };
        let length = opened.len();
        chunk.truncate(length);
        (self.chunks.buffer, self.has_ended) = (chunk, is_last);
        Ok(())
    }
}

impl<R: Read> Read for DecryptingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.position == self.chunks.buffer.len() && !self.has_ended {
            self.open_next()?;
        }
        let count = (&self.chunks.buffer[self.position..]).read(buffer)?;
        self.position += count;
        Ok(count)
    }
}

fn damaged(offset: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("it is damaged or incomplete after byte {offset}"))
}
