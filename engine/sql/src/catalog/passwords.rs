//! The passwords of roles, and what a login needs to know of them.
//!
//! They have keys of their own, by the number of the role. So the built-in superuser can have one, and no plan or listing of
//! roles holds any. The bare prefix is the key of a secret, which comes with the first password and makes the salts of unknown
//! users. A transaction in the past reads the passwords of the present.

use std::ops::Bound;

use serde::{Deserialize, Serialize};

use super::verifier::Verifier;
use super::{Catalog, Result, Role};
use engine_mvcc::{Read, Transaction};
use engine_storage::encoding::value::{self, Format};

const PASSWORDS: u8 = 7;
const FORMAT: Format = Format { what: "a password", number: 1 };

/// The attribute of a stored role that has a password.
const HAS_PASSWORD: &str = "password";

/// What decides whether a client may log in under a user name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Whether any role of the database has a password.
    pub has_passwords: bool,
    /// False for a role with NOLOGIN.
    pub may_log_in: bool,
    /// No password matches it if the user is unknown or has none.
    pub verifier: Verifier,
}

impl Account {
    /// Reads the result of the function `account of`.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        value::deserialize(bytes).ok()
    }
}

fn key(role: u32) -> Vec<u8> {
    [&[PASSWORDS][..], &role.to_be_bytes()].concat()
}

impl Role {
    /// Sets or removes the password. `secret` is a random number.
    pub fn put_password(mut self, verifier: Option<&Verifier>, secret: u128, txn: &mut dyn Transaction) -> Result<()> {
        if let Some(verifier) = verifier {
            if txn.get(&[PASSWORDS], Read::Schema)?.is_none() {
                txn.set(vec![PASSWORDS], FORMAT.serialize(&secret.to_le_bytes())?)?;
            }
            txn.set(key(self.id), FORMAT.serialize(verifier)?)?;
            self.attributes.insert(HAS_PASSWORD.into());
        } else {
            self.delete_password(txn)?;
            self.attributes.remove(HAS_PASSWORD);
        }
        // Writing the role also makes a concurrent DROP ROLE conflict, so that no password outlives its role.
        if self.id == 0 { Ok(()) } else { self.put(txn) }
    }

    pub fn delete_password(&self, txn: &mut dyn Transaction) -> Result<()> {
        if self.has(HAS_PASSWORD) {
            txn.delete(key(self.id))?;
        }
        Ok(())
    }
}

impl Catalog<'_> {
    /// The caller checks who may see it.
    pub fn password(&self, role: u32) -> Result<Option<Verifier>> {
        self.fetch_as(FORMAT, key(role))
    }

    pub fn account(&self, user: &str) -> Result<Account> {
        let role = self.role(user)?;
        let secret: Option<[u8; 16]> = self.fetch_as(FORMAT, vec![PASSWORDS])?;
        let decoy = Verifier::decoy(&secret.unwrap_or_default(), user);
        let all = (Bound::Included(key(0)), Bound::Included(key(u32::MAX)));
        Ok(Account {
            has_passwords: self.txn.scan(all, Read::Data)?.next().transpose()?.is_some(),
            may_log_in: role.as_ref().is_none_or(|role| role.has("login")),
            verifier: role.map_or(Ok(None), |role| self.password(role.id))?.unwrap_or(decoy),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_of_format_1_is_read() {
        let stored = [&[1, 0x80, 0x20, 3][..], b"abc", &[0; 32], &[0xff; 32]].concat();
        let text = format!("SCRAM-SHA-256$4096:YWJj${}=:{}8=", "A".repeat(43), "/".repeat(42));
        assert_eq!(FORMAT.deserialize::<Verifier>(&stored).unwrap().to_string(), text);
        assert_eq!(key(258), [7, 0, 0, 1, 2]);
    }
}
