//! PASSWORD in CREATE ROLE and ALTER ROLE.

use super::{Change, Result};
use crate::catalog::{Caller, Verifier};
use crate::error::Error;
use crate::error::notice::Severity;
use crate::names::SUPERUSER;
use crate::syntax::ast::Password;

impl Change<'_> {
    /// Each role may change its own password. Only a superuser may remove one, because a database without any trusts its
    /// local clients.
    pub(super) fn set_password(&mut self, name: &str, Password(text): &Password) -> Result<()> {
        let role = self.role(name)?;
        if text.as_deref() == Some("") {
            self.notice("an empty text is no password, so the role now has none".into());
        }
        let text = text.as_deref().filter(|text| !text.is_empty());
        if text.is_none() {
            self.session().require_superuser("removing a password")?;
        } else if role.id != self.session().user()?.id {
            self.session().require_superuser("a change of another role's password")?;
        }
        let inputs = Caller::new(&*self.txn, self.environment.variables).inputs()?;
        let (salt, secret) = (inputs.random(), inputs.random());
        let verifier = text.map(|text| verifier(text, salt)).transpose()?;
        role.put_password(verifier.as_ref(), secret, self.txn)?;
        let superuser = self.catalog().account(SUPERUSER)?;
        if superuser.has_passwords && self.catalog().password(0)?.is_none() {
            let warning = format!(
                "all clients of a server now need a password, but the superuser {SUPERUSER} has none: \
                 set one with ALTER ROLE {SUPERUSER} PASSWORD '...' before you disconnect"
            );
            self.environment.variables().tell(Severity::Warning, warning);
        }
        Ok(())
    }
}

/// A client can send a verifier, so that the server never sees the password.
fn verifier(text: &str, salt: u128) -> Result<Verifier> {
    let is_md5 = |digits: &str| digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    if text.strip_prefix("md5").is_some_and(is_md5) {
        let error = Error::unsupported("a password that is hashed with MD5");
        return Err(error.with_hint("give the password itself, or a verifier of SCRAM-SHA-256").into());
    }
    Ok(Verifier::parse(text).unwrap_or_else(|| Verifier::new(text, salt.to_le_bytes())))
}
