//! Decides whether a client is the user that it names.
//!
//! 1. The connection asks the node for the user's [`Account`]. The client has had no say in the session so far.
//! 2. The client proves its password, unless it is on this machine and the database has no passwords. An unknown user goes
//!    through the same messages, and fails like a wrong password.
//! 3. After the client's settings, [`Ticket::log_in`] gives the session its user, if the account is still the same.

use engine::sql::types::Value;
use engine::sql::{Account, Output, SqlState};

use crate::client::quoted;
use crate::failure::Failure;
use crate::guard::{Guard, Locality};
use crate::report::Report;
use crate::scram;
use crate::session::Session;
use crate::wire::Wire;

/// A user name, and the encoded account that is checked for it.
pub struct Ticket([Value; 2]);

pub async fn authenticate(
    wire: &mut Wire,
    session: &mut Session,
    guard: &Guard,
    user: &str,
    channel_binding: Option<&[u8]>,
) -> Result<Ticket, Failure> {
    let (account, ticket) = look_up(session, user).await?;
    if account.has_passwords {
        if !scram::exchange(wire, &account.verifier, &guard.nonce, channel_binding).await? {
            // Tools look for these words.
            let message = format!("password authentication failed for user {user:?}");
            return Err(Failure::End(Report::error(SqlState::INVALID_PASSWORD, message)));
        }
    } else if guard.locality != Locality::ThisMachine {
        return Err(lack_of_passwords());
    }
    if !account.may_log_in {
        let hint = "a superuser can allow it with ALTER ROLE ... LOGIN";
        return Err(refusal(format!("role {user:?} is not permitted to log in"), hint));
    }
    Ok(ticket)
}

/// See [`Connection::securing`](crate::Connection::securing).
pub async fn secure(mut session: Session, password: Option<String>, needs_password: bool) -> Result<(), Failure> {
    if let Some(password) = password {
        let query = "SELECT rolpassword IS NULL FROM pg_catalog.pg_authid WHERE rolname = current_user";
        if value_of(&mut session, query, &[]).await? == Value::Boolean(true) {
            set_password(&mut session, &password).await?;
        }
    }
    if needs_password && !look_up(&mut session, "orrery").await?.0.has_passwords {
        return Err(lack_of_passwords());
    }
    Ok(())
}

/// Gives the superuser a password.
pub async fn set_password(session: &mut Session, password: &str) -> Result<(), Failure> {
    session.run_or_end(&format!("ALTER ROLE orrery PASSWORD {}", quoted(password, "'")), &[]).await.map(drop)
}

async fn look_up(session: &mut Session, user: &str) -> Result<(Account, Ticket), Failure> {
    let encoded = value_of(session, r#"SELECT pg_catalog."account of"($1)"#, &[user.into()]).await?;
    let Value::Bytes(bytes) = &encoded else { unreachable!("an account is never NULL") };
    Ok((Account::decode(bytes).expect("the node is of the same program"), Ticket([user.into(), encoded])))
}

async fn value_of(session: &mut Session, query: &str, params: &[Value]) -> Result<Value, Failure> {
    let answer = session.run_or_end(query, params).await?;
    let Output::Select { rows, .. } = &*answer else { unreachable!("a query returns rows") };
    Ok(rows[0][0].clone())
}

fn lack_of_passwords() -> Failure {
    let message = "clients on other machines need a password, but no role has one";
    refusal(message.into(), "on the server's machine, run ALTER ROLE orrery PASSWORD '...'")
}

fn refusal(message: String, hint: &str) -> Failure {
    Failure::End(Report::error(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message).with_hint(hint))
}

impl Ticket {
    pub async fn log_in(self, session: &mut Session) -> Result<(), Failure> {
        session.run_or_end(r#"SELECT pg_catalog."log in"($1, $2)"#, &self.0).await.map(drop)
    }
}
