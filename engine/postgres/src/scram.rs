//! The server's side of SCRAM-SHA-256 (RFC 5802), with and without channel binding.
//!
//! ```text
//! client: n,,n=,r=abc              a header about channel binding, an unused name, and a nonce
//! server: r=abcXYZ,s=...,i=4096    both nonces, the salt and the iterations
//! client: c=biws,r=abcXYZ,p=...    the header again, with the binding if any, and a proof over all of the above
//! server: v=...                    a proof that it has the verifier
//! ```

use base64::prelude::{BASE64_STANDARD, Engine as _};
use engine::sql::{SqlState, Verifier};

use crate::failure::Failure;
use crate::message::{Backend, Sasl};
use crate::report::Report;
use crate::wire::Wire;

const PLAIN: &str = "SCRAM-SHA-256";
const BOUND: &str = "SCRAM-SHA-256-PLUS";

/// Returns whether the client knows the password.
pub async fn exchange(
    wire: &mut Wire,
    verifier: &Verifier,
    nonce: &[u8],
    binding: Option<&[u8]>,
) -> Result<bool, Failure> {
    let mechanisms = binding.map(|_| BOUND).into_iter().chain([PLAIN]);
    wire.put(&Backend::AuthenticationSasl(mechanisms.map(Into::into).collect()))?;
    // A client without a password leaves here, and asks its user.
    let (mechanism, first) = wire.decode(Sasl::decode_first).await?.ok_or(Failure::Closed)?;
    let first = First::parse(&mechanism, text(&first)?, binding)?;

    let nonces = format!("{}{}", first.nonce, BASE64_STANDARD.encode(nonce));
    let challenge = format!("r={nonces},s={},i={}", BASE64_STANDARD.encode(&verifier.salt), verifier.iterations);
    wire.put(&Backend::AuthenticationContinue(challenge.clone().into()))?;
    let last = wire.decode(Sasl::decode_next).await?.ok_or(Failure::Closed)?;
    let (signed, proof) = parse_last(text(&last)?, &first.channel, &nonces)?;

    let messages = [first.bare, &challenge, signed].join(",");
    let Some(signature) = verifier.check(messages.as_bytes(), &proof) else { return Ok(false) };
    wire.put(&Backend::AuthenticationFinal(format!("v={}", BASE64_STANDARD.encode(signature)).into()))?;
    Ok(true)
}

/// The first message of the client.
struct First<'m> {
    /// What its last message must repeat: the header, and the channel binding if it uses that.
    channel: Vec<u8>,
    /// All behind the header.
    bare: &'m str,
    nonce: &'m str,
}

impl<'m> First<'m> {
    fn parse(mechanism: &str, message: &'m str, binding: Option<&[u8]>) -> Result<Self, Failure> {
        let Some((flag, bare)) = message.split_once(",,") else {
            return Err(violation("the first message has no header, or one with an authorization identity"));
        };
        let bound = match (mechanism, flag, binding) {
            (BOUND, "p=tls-server-end-point", Some(binding)) => binding,
            (PLAIN, "n", _) | (PLAIN, "y", None) => &[],
            // The client would bind, but has seen no offer. So somebody has removed that.
            (PLAIN, "y", Some(_)) => return Err(violation("the client has missed the offer of channel binding")),
            _ => return Err(violation("the mechanism or its channel binding is none that the server has offered")),
        };
        // The user is the one of the startup message.
        let mut attributes = bare.split(',');
        let (name, nonce) = (attribute(attributes.next(), "n="), attribute(attributes.next(), "r="));
        let is_valid = |nonce: &&str| !nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic());
        let nonce = name.and(nonce).filter(is_valid);
        let nonce = nonce.ok_or_else(|| violation("the first message does not go on with a name and a nonce"))?;
        Ok(Self { channel: [flag.as_bytes(), b",,", bound].concat(), bare, nonce })
    }
}

/// Checks the last message of the client. Returns its part before the proof, and the proof.
fn parse_last<'m>(message: &'m str, channel: &[u8], nonces: &str) -> Result<(&'m str, [u8; 32]), Failure> {
    let parts = message.rsplit_once(",p=");
    let parts = parts.and_then(|(signed, proof)| Some((signed, BASE64_STANDARD.decode(proof).ok()?.try_into().ok()?)));
    let (signed, proof) = parts.ok_or_else(|| violation("the last message does not end with a proof"))?;
    let mut attributes = signed.split(',');
    if attribute(attributes.next(), "c=") != Some(&BASE64_STANDARD.encode(channel)) {
        return Err(violation("the channel binding differs, so the client may see another certificate than ours"));
    }
    if attribute(attributes.next(), "r=") != Some(nonces) {
        return Err(violation("the last message has another nonce"));
    }
    Ok((signed, proof))
}

fn attribute<'m>(text: Option<&'m str>, name: &str) -> Option<&'m str> {
    text?.strip_prefix(name)
}

fn text(message: &[u8]) -> Result<&str, Failure> {
    str::from_utf8(message).map_err(|_| violation("a message is not valid UTF-8"))
}

fn violation(reason: &str) -> Failure {
    Failure::End(Report::error(SqlState::PROTOCOL_VIOLATION, format!("the login with SCRAM has failed: {reason}")))
}
