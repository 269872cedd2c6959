//! The hashes of `pgcrypto`. There are no ciphers, password hashes or random bytes.

use hmac::{EagerHash, Hmac, KeyInit, Mac};
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use crate::error::{Error, SqlState};
use crate::functions::{Scalar, functions};

pub static FUNCTIONS: &[Scalar] = functions! {
    "digest"(data: Text, algorithm: Text) -> Bytes = hash(algorithm, data.as_bytes(), None)?;
    "digest"(data: Bytes, algorithm: Text) -> Bytes = hash(algorithm, data, None)?;
    "hmac"(data: Text, key: Text, algorithm: Text) -> Bytes = hash(algorithm, data.as_bytes(), Some(key.as_bytes()))?;
    "hmac"(data: Bytes, key: Bytes, algorithm: Text) -> Bytes = hash(algorithm, data, Some(key))?;
};

fn hash(algorithm: &str, data: &[u8], key: Option<&[u8]>) -> Result<Vec<u8>, Error> {
    Ok(match &*algorithm.to_ascii_lowercase() {
        "md5" => hash_with::<Md5>(data, key),
        "sha1" => hash_with::<Sha1>(data, key),
        "sha224" => hash_with::<Sha224>(data, key),
        "sha256" => hash_with::<Sha256>(data, key),
        "sha384" => hash_with::<Sha384>(data, key),
        "sha512" => hash_with::<Sha512>(data, key),
        _ => {
            let error = Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("there is no hash \"{algorithm:.256}\""));
            return Err(error.with_hint("use md5, sha1, sha224, sha256, sha384 or sha512"));
        }
    })
}

fn hash_with<D: EagerHash + Digest>(data: &[u8], key: Option<&[u8]>) -> Vec<u8> {
    let Some(key) = key else { return D::digest(data).to_vec() };
    let mac = Hmac::<D>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(data).finalize().into_bytes().to_vec()
}
