//! Encodings: order-preserving keys ([`keycode`]) and compact values ([`value`]).

pub mod keycode;
pub mod value;

/// Why encoding or decoding failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The bytes are no key of the expected layout.
    #[error("invalid key: {0}")]
    Key(String),
    #[error("invalid value: {0}")]
    Value(String),
    /// A later version of the program has written the data.
    #[error("{what} has format {found}, and this version reads formats up to {known}: use the version that wrote it")]
    Format {
        /// What the data is, like `a command`.
        what: &'static str,
        found: u8,
        known: u8,
    },
}
