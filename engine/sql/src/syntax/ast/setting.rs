//! SET and RESET.

/// A SET or RESET.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// `None` is RESET ALL.
    pub name: Option<String>,
    /// `None` restores the initial value.
    pub value: Option<String>,
    /// Whether it is SET LOCAL, which lasts until the end of the transaction.
    pub local: bool,
}

impl Setting {
    /// A SET that is not local, or without a value a RESET.
    pub(crate) fn of_session(name: &str, value: Option<&str>) -> Self {
        Self { name: Some(name.into()), value: value.map(Into::into), local: false }
    }
}

/// A setting that names the user of the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UserSetting {
    Login,
    Authorization,
    Role,
}

impl UserSetting {
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "login" => Some(Self::Login),
            "session_authorization" => Some(Self::Authorization),
            "role" => Some(Self::Role),
            _ => None,
        }
    }
}
