use std::io::{self, Read as _, Write as _};

use super::*;

const SEALED_CHUNK: usize = (64 << 10) + 16;

fn encrypt(content: &[u8]) -> Vec<u8> {
    let mut writer = EncryptingWriter::new(Vec::new(), &key(1), &Entropy::predictable(0)).unwrap();
    for piece in content.chunks(10_000) {
        writer.write_all(piece).unwrap();
    }
    writer.finish().unwrap()
}

fn decrypt(stream: &[u8], byte: u8) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    DecryptingReader::new(stream, &key(byte))?.read_to_end(&mut content).map(|_| content)
}

#[test]
fn streams_of_any_length_come_back() {
    for length in [0, 1, 65_535, 65_536, 65_537, 131_072, 200_000] {
        let stream = encrypt(&text(length));
        assert!(is_encrypted_stream(&stream) && !stream.windows(6).any(|window| window == b"secret"));
        assert_eq!(decrypt(&stream, 1).unwrap(), text(length));
        assert_eq!(decrypt(&stream, 2).unwrap_err().to_string(), KeyError::Wrong.to_string());
    }
}

#[test]
fn a_stream_that_was_cut_extended_or_reordered_is_refused() {
    let stream = encrypt(&text(140_000));
    let (envelope, chunks) = stream.split_at(envelope::LENGTH);
    let chunks: Vec<&[u8]> = chunks.chunks(SEALED_CHUNK).collect();
    let changed = [
        envelope[..50].to_vec(),
        envelope.to_vec(),
        [envelope, chunks[0], chunks[1]].concat(),
        [envelope, chunks[1], chunks[0], chunks[2]].concat(),
        stream[..stream.len() - 1].to_vec(),
        [&stream[..], b"x"].concat(),
    ];
    for stream in changed {
        assert_eq!(decrypt(&stream, 1).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}

#[test]
fn the_stored_sample_opens() {
    assert_eq!(decrypt(include_bytes!("format-1.stream"), 1).unwrap(), text(50));
}
