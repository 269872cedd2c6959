//! `bank`: clients move money between accounts, and open and close accounts. The total never changes.
//!
//! Every balance is computed from what the same transaction has read, so a lost update creates or destroys money.

use std::collections::BTreeMap;

use engine::sql::types::Value;

use super::session::{Ended, Finish, Session, Stop};
use super::{Bank, Definition, Operation, Tables, distinct, key, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Accounts between which money moves.
        Bank = "bank" {
            /// How many accounts there are. They count from 0.
            accounts: u32 = numbers of "account",
            /// The first balance of each account.
            balance: i64,
        }

        /// Moves money if the balance suffices. Opens the receiving account if it does not exist.
        Transfer {
            /// The account that pays.
            from: u32,
            /// The account that receives.
            to: u32,
            amount: i64,
        }
        /// Deletes an account after moving all its money to another.
        Close {
            account: u32,
            /// The account that receives the money.
            heir: u32,
        }
        /// Inserts an account with money from another.
        Open {
            account: u32,
            /// The account that pays.
            from: u32,
            amount: i64,
        }
        /// Reads all accounts in one transaction.
        ReadAccounts {
            /// How many log indexes to go back from the newest one that the client has seen. `None` reads the present.
            back: Option<u64>,
        }
    } } };
}
pub(super) use declaration;

const INSERT: &str = "INSERT INTO accounts (id, balance) VALUES ($1, $2)";
const SELECT_ALL: &str = "SELECT id, balance FROM accounts";
const SELECT: &str = "SELECT balance FROM accounts WHERE id = $1";
const UPDATE: &str = "UPDATE accounts SET balance = $1 WHERE id = $2";
const DELETE: &str = "DELETE FROM accounts WHERE id = $1";

/// The largest balance or amount that a scenario may contain.
const MOST_MONEY: i64 = 1_000_000_000;

impl Definition for Bank {
    fn weight() -> u64 {
        3
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { accounts: drawn.count, balance: drawn.balance }
    }

    fn describe(&self) -> String {
        format!("{} accounts with {} each, and money moving between them", self.accounts, self.balance)
    }

    fn tables(&self) -> Tables {
        Tables {
            create: vec!["CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)".to_owned()],
            insert: "INSERT INTO accounts (id, balance) VALUES",
            rows: (0..self.accounts).map(|account| [key(account), Value::Integer(self.balance)]).collect(),
            select_all: SELECT_ALL.to_owned(),
        }
    }

    fn rows(&self) -> u32 {
        self.accounts
    }

    fn validate(&self) -> Result<(), (&'static str, String)> {
        if (0..=MOST_MONEY).contains(&self.balance) {
            Ok(())
        } else {
            Err(("balance", format!("{} is not within 0 to {MOST_MONEY}", self.balance)))
        }
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let account = choices.row(self.accounts);
        let other = choices.another_row(account, self.accounts);
        let amount = choices.range(1, 25) as i64;
        let back = choices.percent(30).then_some(choices.below(60));
        let kind = choices.kind;
        match kind {
            // A single account has nobody to exchange money with.
            _ if account == other => Operation::ReadAccounts { back },
            0 => Operation::ReadAccounts { back },
            1 if choices.percent(50) => Operation::Close { account, heir: other },
            1 => Operation::Open { account, from: other, amount },
            _ => Operation::Transfer { from: account, to: other, amount },
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::Transfer { .. } => "transfer",
            Operation::Close { .. } => "close",
            Operation::Open { .. } => "open",
            Operation::ReadAccounts { back: None } => "read all",
            Operation::ReadAccounts { back: Some(_) } => crate::Told::PAST_ACCOUNTS,
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::Transfer { from, to, amount } => format!("transfer {amount} from {from} to {to}"),
            Operation::Close { account, heir } => format!("close {account} in favour of {heir}"),
            Operation::Open { account, from, amount } => format!("open {account} with {amount} from {from}"),
            Operation::ReadAccounts { back: None } => "read all accounts".to_owned(),
            Operation::ReadAccounts { back: Some(back) } => format!("read all accounts as of {back} positions ago"),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::Transfer { from: a, to: b, .. }
            | Operation::Close { account: a, heir: b }
            | Operation::Open { account: a, from: b, .. } => {
                f(0, a);
                f(0, b);
            }
            Operation::ReadAccounts { .. } => {}
            other => undeclared(other),
        }
    }

    fn simplify(operation: &mut Operation) {
        if let Operation::Transfer { amount, .. } | Operation::Open { amount, .. } = operation {
            *amount = 1;
        }
    }

    fn check(operation: &Operation) -> Result<(), String> {
        let positive = |amount: i64| {
            if (1..=MOST_MONEY).contains(&amount) { Ok(()) } else { Err(format!("an amount of {amount}")) }
        };
        match *operation {
            Operation::Transfer { from, to, amount } => distinct("accounts", from, to).and(positive(amount)),
            Operation::Close { account, heir } => distinct("accounts", account, heir),
            Operation::Open { account, from, amount } => distinct("accounts", account, from).and(positive(amount)),
            _ => Ok(()),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match *operation {
            Operation::Transfer { from, to, amount } => {
                let body = async |session: &mut Session<'_, C>| {
                    let (source, target) = (balance(session, from).await?, balance(session, to).await?);
                    let Some(source) = source.filter(|&source| source >= amount) else {
                        return Ok(Finish::Rollback);
                    };
                    write(session, from, source - amount).await?;
                    match target {
                        Some(target) => write(session, to, target + amount).await?,
                        None => open(session, to, amount).await?,
                    }
                    Ok(Finish::Commit)
                };
                session.transaction("BEGIN", body).await
            }
            Operation::Close { account, heir } => {
                let body = async |session: &mut Session<'_, C>| {
                    let (Some(money), Some(target)) = (balance(session, account).await?, balance(session, heir).await?)
                    else {
                        return Ok(Finish::Rollback);
                    };
                    session.note_write(account, None);
                    session.change_one(DELETE, &[key(account)]).await?;
                    write(session, heir, target + money).await?;
                    Ok(Finish::Commit)
                };
                session.transaction("BEGIN", body).await
            }
            Operation::Open { account, from, amount } => {
                let body = async |session: &mut Session<'_, C>| {
                    let (old, source) = (balance(session, account).await?, balance(session, from).await?);
                    match source {
                        Some(source) if old.is_none() && source >= amount => {
                            write(session, from, source - amount).await?;
                            open(session, account, amount).await?;
                            Ok(Finish::Commit)
                        }
                        // Some transactions that have only read should commit too.
                        _ => Ok(Finish::Commit),
                    }
                };
                session.transaction("BEGIN", body).await
            }
            Operation::ReadAccounts { back } => {
                let begin = match back {
                    None => "BEGIN READ ONLY".to_owned(),
                    Some(back) => {
                        // A read of the past need not see the newest commits.
                        session.record().historic = true;
                        let position = session.position.saturating_sub(back).max(oldest);
                        format!("BEGIN READ ONLY AS OF SYSTEM TIME {position}")
                    }
                };
                session
                    .transaction(&begin, async |session: &mut Session<'_, C>| read_all(session, self.accounts).await)
                    .await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.total(i64::from(self.accounts) * self.balance)]
    }
}

async fn read_all<C: Client>(session: &mut Session<'_, C>, accounts: u32) -> Result<Finish, Stop> {
    let mut balances = BTreeMap::new();
    for row in session.query(SELECT_ALL, &[]).await? {
        let new = match row[..] {
            [Value::Integer(id), Value::Integer(balance)] if (0..i64::from(accounts)).contains(&id) => {
                balances.insert(id as u64, balance).is_none()
            }
            _ => false,
        };
        if !new {
            return Err(session.surprise(SELECT_ALL, format!("the row {}, or another with its key", row.shown())));
        }
    }
    session.note_all(&balances, accounts);
    Ok(Finish::Commit)
}

async fn balance<C: Client>(session: &mut Session<'_, C>, account: u32) -> Result<Option<i64>, Stop> {
    let value = session.query_one(SELECT, &[key(account)]).await?;
    session.note_read(account, value);
    Ok(value)
}

async fn write<C: Client>(session: &mut Session<'_, C>, account: u32, balance: i64) -> Result<(), Stop> {
    session.note_write(account, Some(balance));
    session.change_one(UPDATE, &[Value::Integer(balance), key(account)]).await
}

async fn open<C: Client>(session: &mut Session<'_, C>, account: u32, balance: i64) -> Result<(), Stop> {
    session.note_write(account, Some(balance));
    session.change_one(INSERT, &[key(account), Value::Integer(balance)]).await
}
