use super::*;

fn refused<T>(result: Result<T, Error>) -> KeyError {
    match result.map(drop).unwrap_err().kind {
        ErrorKind::Key(error) => error,
        other => panic!("{other}"),
    }
}

fn with(raw: &MemDisk, byte: u8) -> Result<EncryptedDisk<MemDisk>, Error> {
    EncryptedDisk::with_key(raw.clone(), &key(byte), Entropy::predictable(9))
}

#[test]
fn a_key_that_does_not_fit_changes_nothing() {
    let (encrypted, plain) = (MemDisk::new(), MemDisk::new());
    put(&open(&encrypted, 0), "a", b"data");
    encrypted.remove("encryption.lock").unwrap();
    put(&plain, "a", b"data");
    let states = || [&encrypted, &plain].map(|disk| (disk.list("").unwrap(), disk.counters().writes));
    let before = states();
    let rotate = |disk| rotate_key(disk, &key(2), &key(3), &Entropy::predictable(1));
    assert_eq!(refused(with(&encrypted, 2)), KeyError::Wrong);
    assert_eq!(refused(rotate(&encrypted)), KeyError::Wrong);
    assert_eq!(refused(EncryptedDisk::without_key(encrypted.clone())), KeyError::Missing);
    assert_eq!(refused(with(&plain, 1)), KeyError::NotEncrypted);
    assert_eq!(refused(rotate(&plain)), KeyError::NotEncrypted);
    assert_eq!(states(), before);
}

#[test]
fn after_a_rotation_only_the_new_key_opens() {
    let raw = MemDisk::new();
    let running = open(&raw, 0);
    for seed in 1..3 {
        rotate_key(&raw, &key(1), &key(2), &Entropy::predictable(seed)).unwrap();
    }
    put(&running, "a", b"data");
    assert_eq!(refused(with(&raw, 1)), KeyError::Wrong);
    assert_eq!(read(&with(&raw, 2).unwrap(), "a").unwrap(), b"data");
}

#[test]
fn one_copy_of_the_data_key_is_enough() {
    for (places, expected) in [(&[50][..], None), (&[4150], None), (&[50, 4150], Some(KeyError::Damaged))] {
        let raw = MemDisk::new();
        open(&raw, 0);
        for &place in places {
            raw.open("encryption").unwrap().write_at(b"rot", place).unwrap();
        }
        assert_eq!(with(&raw, 1).err().map(|error| error.kind), expected.map(ErrorKind::Key));
    }
}

#[test]
fn a_later_format_is_refused() {
    let raw = MemDisk::new();
    let mut bytes = envelope::seal(&key(2), &key(1), &Entropy::predictable(0));
    bytes[8] = 2;
    bytes.truncate(envelope::LENGTH - 4);
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    put(&raw, "encryption", &bytes);
    assert_eq!(refused(with(&raw, 1)), KeyError::Format(2));
}

#[test]
fn keys_have_many_spellings() {
    let hex = "fb".repeat(32);
    let base64 = format!("{}+/s", "+/v7".repeat(10));
    let utf16 = format!("\u{feff}{hex}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let texts = [
        hex.clone(),
        format!("\u{feff}{}\r\n", hex.to_uppercase()),
        format!(" 0x{hex}\n"),
        format!("{}\n{}\n", &hex[..60], &hex[60..]),
        format!("{base64}=\n"),
        base64.replace('+', "-").replace('/', "_"),
    ];
    let raw = [vec![0xfb; 32], [&[0xfb; 32][..], b"\r\n"].concat(), utf16];
    for content in texts.map(String::into_bytes).into_iter().chain(raw) {
        assert_eq!(EncryptionKey::parse(&content).unwrap().to_hex(), hex);
    }
    let ends_with_line_break = [&[0xfb; 31][..], b"\n"].concat();
    assert_eq!(EncryptionKey::parse(&ends_with_line_break).unwrap().to_hex(), "fb".repeat(31) + "0a");
    let (password, half) = ("a password of thirty-one bytes.\n", format!("{}\n", &hex[..32]));
    assert_eq!(password.len(), 32);
    for content in ["", "a password\n", password, &half, &hex[..32], &hex[1..], &format!("{hex}00")] {
        assert_eq!(EncryptionKey::parse(content.as_bytes()).unwrap_err(), KeyError::Malformed);
    }
}

#[test]
fn debug_output_shows_no_secret() {
    assert_eq!(format!("{:?} {:?}", key(1), Entropy::predictable(1)), "EncryptionKey { .. } Entropy { .. }");
}
