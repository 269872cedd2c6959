use std::ops::RangeBounds;

use bolero::check;

use super::*;

#[test]
fn byte_strings_with_zeros_keep_their_order() {
    check!().with_type::<(Vec<u8>, Vec<u8>)>().with_iterations(effort::scaled(4_000)).for_each(|(a, b)| {
        let encode = |content: &[u8]| {
            let mut bytes = Vec::new();
            escape_into(&mut bytes, content);
            bytes
        };
        let (x, y) = (encode(a), encode(b));
        assert_eq!(a.cmp(b), x.cmp(&y));
        let mut content = Vec::new();
        assert_eq!(unescape_into(&mut content, &x), Ok(&[][..]));
        assert_eq!(&content, a);
    });
}

#[test]
fn prefix_ranges_hold_exactly_the_keys_with_the_prefix() {
    check!().with_type::<(Vec<u8>, Vec<u8>)>().with_iterations(effort::scaled(4_000)).for_each(|(prefix, key)| {
        assert_eq!(prefix_range(prefix).contains(key), key.starts_with(prefix));
        let longer = [prefix.as_slice(), key].concat();
        assert!(prefix_range(prefix).contains(&longer));
    });
    for prefix in [&[][..], &[0xff], &[0xff, 0xff], &[0x01, 0xff], &[0x01, 0xff, 0xff]] {
        for tail in [&[][..], &[0x00], &[0xff], &[0xff, 0xff]] {
            let key = [prefix, tail].concat();
            assert!(prefix_range(prefix).contains(&key), "{prefix:x?} {key:x?}");
        }
    }
    assert!(!prefix_range(&[0x01, 0xff]).contains(&vec![0x02]));
}

#[test]
fn a_byte_string_has_only_one_encoding() {
    check!().with_type::<Vec<u8>>().with_iterations(effort::scaled(20_000)).for_each(|bytes| {
        let (mut content, mut again) = (Vec::new(), Vec::new());
        if let Ok(rest) = unescape_into(&mut content, bytes) {
            escape_into(&mut again, &content);
            assert_eq!(&[&again, rest].concat(), bytes);
        }
    });
    let message = |bytes| unescape_into(&mut Vec::new(), bytes).unwrap_err().to_string();
    assert_eq!(message(b"abc"), "invalid key: a byte string does not end");
    assert_eq!(message(b"a\0\x01"), "invalid key: 0x00 is followed by 0x01");
}
