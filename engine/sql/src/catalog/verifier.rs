//! The stored form of a password: a verifier of SCRAM-SHA-256 (RFC 5802 and RFC 7677).
//!
//! ```text
//! salted     = PBKDF2(password, salt, iterations)
//! client key = HMAC(salted, "Client Key")        stored key = SHA-256(client key)
//! server key = HMAC(salted, "Server Key")
//! ```
//!
//! Only the first line is slow. The client computes it for each login, and the server only when a password is set.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hmac::digest::CtOutput;
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// As in PostgreSQL. A client that wants more sends a verifier instead of a password.
const ITERATIONS: u32 = 4_096;

type Key = [u8; 32];

/// Checks that a client knows a password. It does not suffice to log in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verifier {
    pub iterations: u32,
    pub salt: Vec<u8>,
    stored_key: Key,
    server_key: Key,
}

impl Verifier {
    pub(crate) fn new(password: &str, salt: [u8; 16]) -> Self {
        let password = super::prepare_password(password);
        let salted = pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password.as_bytes(), &salt, ITERATIONS);
        Self {
            iterations: ITERATIONS,
            salt: salt.into(),
            stored_key: Sha256::digest(hmac(&salted, b"Client Key")).into(),
            server_key: hmac(&salted, b"Server Key"),
        }
    }

    /// One that no password matches. Without the `secret`, a client cannot tell its salt from a real one.
    pub(super) fn decoy(secret: &[u8], user: &str) -> Self {
        let salt = hmac(secret, user.as_bytes())[..16].into();
        Self { iterations: ITERATIONS, salt, stored_key: Key::default(), server_key: Key::default() }
    }

    /// Reads what `Display` writes.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (iterations, rest) = text.strip_prefix("SCRAM-SHA-256$")?.split_once(':')?;
        let (salt, keys) = rest.split_once('$')?;
        let (stored_key, server_key) = keys.split_once(':')?;
        let decode = |text| BASE64_STANDARD.decode(text).ok().filter(|bytes| !bytes.is_empty());
        Some(Self {
            iterations: iterations.parse().ok().filter(|iterations| *iterations > 0)?,
            salt: decode(salt)?,
            stored_key: decode(stored_key)?.try_into().ok()?,
            server_key: decode(server_key)?.try_into().ok()?,
        })
    }

    /// Checks a client's proof over the messages so far. Returns the server's own proof if it is right.
    pub fn check(&self, messages: &[u8], proof: &[u8; 32]) -> Option<[u8; 32]> {
        let signature = hmac(&self.stored_key, messages);
        let client_key: Key = std::array::from_fn(|at| proof[at] ^ signature[at]);
        // This comparison takes the same time wherever the keys differ.
        let is_right = CtOutput::<Sha256>::new(Sha256::digest(client_key)) == CtOutput::new(self.stored_key.into());
        is_right.then(|| hmac(&self.server_key, messages))
    }
}

/// As in `pg_authid`.
impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [salt, stored_key, server_key] =
            [&self.salt[..], &self.stored_key, &self.server_key].map(|bytes| BASE64_STANDARD.encode(bytes));
        write!(f, "SCRAM-SHA-256${}:{salt}${stored_key}:{server_key}", self.iterations)
    }
}

fn hmac(key: &[u8], data: &[u8]) -> Key {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(data).finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode<const N: usize>(text: &str) -> [u8; N] {
        BASE64_STANDARD.decode(text).unwrap().try_into().unwrap()
    }

    #[test]
    fn the_example_of_rfc_7677_is_accepted() {
        let (salt, nonce) = ("W22ZaJ0SNY7soEsUEjb6gQ==", "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
        let messages = format!("n=user,r={},r={nonce},s={salt},i=4096,c=biws,r={nonce}", &nonce[..20]);
        let proof = decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
        let check = |verifier: Verifier| verifier.check(messages.as_bytes(), &proof);
        let verifier = Verifier::new("pencil", decode(salt));
        assert_eq!(Verifier::parse(&verifier.to_string()), Some(verifier.clone()));
        assert_eq!(check(verifier), Some(decode("6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")));
        assert_eq!(check(Verifier::new("Pencil", decode(salt))), None);
        assert_eq!(check(Verifier::decoy(b"", "user")), None);
    }
}
