//! The checksum of `node.json`: its last key, with the CRC-32 of all bytes before that key.
//!
//! Earlier releases skip the key, and write the file without it. So a file without the key is taken as it is.

const KEY: &str = ",\n  \"checksum\": ";

/// Adds the checksum to a pretty-printed object.
pub fn add(object: &str) -> String {
    let fields = object.strip_suffix("\n}").expect("the object has fields");
    format!("{fields}{KEY}{}\n}}\n", crc32fast::hash(fields.as_bytes()))
}

pub fn verify(content: &[u8]) -> Result<(), serde_json::Error> {
    let text = String::from_utf8_lossy(content);
    let Some((fields, rest)) = text.rsplit_once(KEY) else { return Ok(()) };
    let stored = rest.split_whitespace().next().and_then(|number| number.parse().ok());
    if stored == Some(crc32fast::hash(fields.as_bytes())) {
        Ok(())
    } else {
        Err(serde::de::Error::custom("its checksum is wrong"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_flipped_bit_changes_a_value_unnoticed() {
        let released = "{\n  \"id\": 2\n}";
        let sample = "{\n  \"id\": 2,\n  \"checksum\": 3219046684\n}\n";
        assert_eq!(add(released), sample);
        assert!(verify(released.as_bytes()).is_ok() && verify(sample.as_bytes()).is_ok());
        for bit in 0..8 * sample.len() {
            let mut content = sample.as_bytes().to_vec();
            content[bit / 8] ^= 1 << (bit % 8);
            if let Ok(value) = verify(&content).and_then(|()| serde_json::from_slice::<serde_json::Value>(&content)) {
                assert_eq!(value["id"], 2, "bit {bit}");
            }
        }
    }
}
