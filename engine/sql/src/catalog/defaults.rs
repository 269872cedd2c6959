//! The session defaults that ALTER ROLE and ALTER DATABASE store.
//!
//! They have keys of their own, by the number of the role, so they follow a new name, and a release that does not know them reads
//! its roles as before. If such a release drops the role, the key stays without an effect, because no number is used twice.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Catalog, EVERYBODY, Result, Role};
use crate::error::Failure;
use crate::error::notice::Severity;
use crate::settings::{Pending, Source, Variables};
use crate::syntax::ast::Setting;
use engine_mvcc::{Read, Transaction};
use engine_storage::encoding::keycode;
use engine_storage::encoding::value::Format;

const DEFAULTS: u8 = 10;
const FORMAT: Format = Format { what: "the session defaults of a role", number: 1 };

/// Names and values for a role, or for [`EVERYBODY`]. With one database, the two lists differ only in their precedence.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Defaults {
    pub anywhere: Vec<(String, String)>,
    pub in_database: Vec<(String, String)>,
}

fn key(role: u32) -> Vec<u8> {
    [&[DEFAULTS][..], &role.to_be_bytes()].concat()
}

impl Defaults {
    pub fn put(&self, role: u32, txn: &mut dyn Transaction) -> Result<()> {
        if *self == Self::default() {
            return Ok(txn.delete(key(role))?);
        }
        Ok(txn.set(key(role), FORMAT.serialize(self)?)?)
    }
}

impl Catalog<'_> {
    pub fn session_defaults(&self, role: u32) -> Result<Defaults> {
        Ok(self.fetch_as(FORMAT, key(role))?.unwrap_or_default())
    }

    /// By the numbers of their roles.
    pub fn all_session_defaults(&self) -> Result<BTreeMap<u32, Defaults>> {
        let mut all = BTreeMap::new();
        for pair in self.txn.scan(keycode::prefix_range(&[DEFAULTS]), Read::Data)? {
            let (key, bytes) = pair?;
            all.insert(key.last_chunk().map_or(0, |id| u32::from_be_bytes(*id)), FORMAT.deserialize(&bytes)?);
        }
        Ok(all)
    }

    /// The defaults for a login, in the order of precedence. One that is no longer valid causes only a warning.
    pub(super) fn login_defaults(&self, user: &Role, variables: &Variables) -> Result<Vec<(Source, Pending)>> {
        let own = self.session_defaults(user.id)?;
        let common = self.session_defaults(EVERYBODY)?;
        let lists = [
            (Source::RoleInDatabase, own.in_database),
            (Source::Role, own.anywhere),
            (Source::Database, common.in_database),
            (Source::AllRoles, common.anywhere),
        ];
        let mut defaults = Vec::new();
        for (source, list) in lists {
            for (name, value) in list {
                match self.checked_default(user, &name, &value, variables) {
                    Ok(default) => defaults.push((source, default)),
                    Err(Failure::Sql(error)) => {
                        variables
                            .tell(Severity::Warning, format!("the default of {name} is skipped: {}", error.message));
                    }
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(defaults)
    }

    fn checked_default(&self, user: &Role, name: &str, value: &str, variables: &Variables) -> Result<Pending> {
        variables.check_default(name, Some(value))?;
        let setting = Setting::of_session(name, Some(value));
        let identity = self.identify(&setting)?;
        if identity.is_some() {
            self.require_member(user, &self.must_role(value)?)?;
        }
        Ok(Pending { identity, ..setting.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_of_format_1_are_read() {
        let defaults = Defaults { anywhere: vec![("a.b".into(), "on".into())], in_database: Vec::new() };
        assert_eq!(FORMAT.deserialize::<Defaults>(b"\x01\x01\x03a.b\x02on\x00").unwrap(), defaults);
        assert_eq!(key(258), [10, 0, 0, 1, 2]);
    }
}
