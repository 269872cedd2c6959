//! Answers a server's requests for a password. The nonce of SCRAM comes from the operating system, so no universe uses this.

use std::io;

use bytes::BytesMut;
use engine::sql::prepare_password;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend::{password_message, sasl_initial_response, sasl_response};
use sha2::{Digest, Sha256};

pub struct Login<'a> {
    user: &'a str,
    password: Option<&'a str>,
    /// Whether a server may ask for the plain password, or for its MD5 hash.
    pub allows_weak_methods: bool,
    /// An exchange in which the server still owes its proof.
    scram: Option<ScramSha256>,
}

/// What the transport does next.
pub enum LoginStep {
    Receive,
    Send(BytesMut),
    Done,
}

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoginError {
    #[error("the server wants a password: put it into the URL, or into the variable PGPASSWORD")]
    NoPassword,
    #[error("the server wants another method than SCRAM-SHA-256: allow that one")]
    Method,
    #[error("the server does not prove that it knows the password: {0}")]
    Unproven(io::Error),
    #[error(transparent)]
    Malformed(#[from] io::Error),
}

impl<'a> Login<'a> {
    pub fn new(user: &'a str, password: Option<&'a str>) -> Self {
        Self { user, password, allows_weak_methods: false, scram: None }
    }

    /// Takes the first message out of `input`, if it is whole. It must be one of the login, with the letter `R`.
    pub fn take(&mut self, input: &mut BytesMut) -> Result<LoginStep, LoginError> {
        let Some(request) = Message::parse(input)? else { return Ok(LoginStep::Receive) };
        let password = self.password.ok_or(LoginError::NoPassword);
        let mut answer = BytesMut::new();
        match (request, &mut self.scram) {
            (Message::AuthenticationOk, None) => return Ok(LoginStep::Done),
            (Message::AuthenticationCleartextPassword, None) if self.allows_weak_methods => {
                password_message(password?.as_bytes(), &mut answer)?;
            }
            (Message::AuthenticationMd5Password(challenge), None) if self.allows_weak_methods => {
                let hash = md5_hash(self.user.as_bytes(), password?.as_bytes(), challenge.salt());
                password_message(hash.as_bytes(), &mut answer)?;
            }
            (Message::AuthenticationSasl(_), None) => {
                let scram = self.scram.insert(ScramSha256::new(&scram_key(password?), ChannelBinding::unsupported()));
                sasl_initial_response(SCRAM_SHA_256, scram.message(), &mut answer)?;
            }
            (Message::AuthenticationSaslContinue(challenge), Some(scram)) => {
                scram.update(challenge.data()).map_err(LoginError::Unproven)?;
                sasl_response(scram.message(), &mut answer)?;
            }
            (Message::AuthenticationSaslFinal(proof), Some(scram)) => {
                scram.finish(proof.data()).map_err(LoginError::Unproven)?;
                self.scram = None;
            }
            (_, Some(_)) => return Err(LoginError::Unproven(io::Error::other("it leaves the exchange"))),
            (_, None) => return Err(LoginError::Method),
        }
        Ok(LoginStep::Send(answer))
    }
}

/// The password as libpq prepares it, in a form that the library does not prepare again by its own rules.
///
/// The library leaves alone what has a zero byte. The password is only a key of HMAC, which hashes a key that is longer than its
/// block, and fills the block with zeros. So doing that here changes no result.
fn scram_key(password: &str) -> Vec<u8> {
    let (prepared, block_length) = (prepare_password(password).into_bytes(), 64);
    let mut key = if prepared.len() > block_length { Sha256::digest(prepared).to_vec() } else { prepared };
    key.resize(block_length, 0);
    key
}
