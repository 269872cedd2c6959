//! The two steps of a login, which a connection calls before it serves its client. In between, it checks the password.

use super::{Caller, Scalar, functions};
use crate::error::{Error, Failure, SqlState};
use crate::names::User;
use crate::syntax::ast::Setting;
use engine_storage::encoding::value;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "account of"[caller](user: Text) -> Bytes, volatile = account(caller, user)?;
    "log in"[caller](user: Text, checked: Bytes) -> Boolean, volatile = log_in(caller, user, checked).map(|()| true)?;
};

/// An encoded [`Account`](crate::Account). A session that has not logged in has the powers of a superuser, so it may see that.
fn account(caller: Caller<'_>, user: &str) -> Result<Vec<u8>, Failure> {
    if caller.variables()?.lookup().login != User::default() {
        let message = "permission denied: the session has logged in already";
        return Err(Error::new(SqlState::INSUFFICIENT_PRIVILEGE, message).into());
    }
    Ok(value::serialize(&caller.catalog()?.account(user)?)?)
}

/// Sets `login`, if the account is still the one that was `checked`. Otherwise a role that was dropped meanwhile would be an
/// unknown user, and so the superuser.
fn log_in(caller: Caller<'_>, user: &str, checked: &[u8]) -> Result<(), Failure> {
    if account(caller, user)? != checked {
        let message = format!("the role {user:?} or a password has changed during the login");
        let error = Error::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message);
        return Err(error.with_hint("connect again").into());
    }
    caller.set(Setting { name: Some("login".into()), value: Some(user.into()), local: false })
}
