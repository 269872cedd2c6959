//! Jepsen's bank: clients transfer money between accounts, and read all balances at once.
//!
//! Every read must have the same total, and no account may be overdrawn. The transfers themselves are not looked at. A
//! history does not say with how much money the test began, so without that number the reads are compared with each
//! other: the total that most of them saw is taken for the right one.

use serde_json::Value;

use super::findings::{Findings, Stop};
use super::operation::{shown, whole_number};
use super::table::Table;
use super::{Anomaly, Operation};
use crate::bank::{overdrawn, repeated_account, sum};

/// What one read saw.
struct View<'a> {
    read: &'a Operation,
    balances: Vec<(String, i64)>,
    /// An account whose balance is nil.
    without_balance: Option<String>,
}

pub(super) fn check(operations: &[Operation], total: Option<i64>, findings: &mut Findings<'_>) -> Result<(), Stop> {
    // Each read with its total.
    let mut totals = Vec::new();
    for read in operations.iter().filter(|operation| operation.name == "read" && operation.is_ok()) {
        let view = View::of(read)?;
        findings.spend(view.balances.len() + 1)?;
        view.check_accounts(findings);
        if view.without_balance.is_none() {
            totals.push((read, sum(&view.balances)));
        }
    }
    let transfers = operations.iter().filter(|operation| operation.name == "transfer" && operation.is_ok()).count();
    findings.count("reads", totals.len());
    findings.count("transfers", transfers);
    let (right, witness) = match (total, most_common(&totals)) {
        (Some(total), _) => (i128::from(total), None),
        (None, Some((read, total))) => {
            findings.note(format!("the total of {total} is taken from the reads: --total gives that of the test"));
            (total, Some(read))
        }
        (None, None) => return Ok(()),
    };
    findings.compared += totals.len() - usize::from(witness.is_some());
    for &(read, seen) in totals.iter().filter(|(_, seen)| *seen != right) {
        findings.add(Anomaly::WrongTotal, || {
            (format!("the total is {seen} instead of {right}"), witness.into_iter().chain([read]))
        });
    }
    Ok(())
}

/// The most common total, with the first read that saw it. Among equally common totals, the earliest wins.
fn most_common<'a>(totals: &[(&'a Operation, i128)]) -> Option<(&'a Operation, i128)> {
    let mut reads: Table<i128, usize> = Table::default();
    for (_, total) in totals {
        *reads.entry(*total) += 1;
    }
    let (common, _) = reads.entries().iter().rev().max_by_key(|(_, reads)| *reads)?;
    totals.iter().copied().find(|(_, total)| total == common)
}

impl<'a> View<'a> {
    /// Reads a map of accounts to balances, a list of `[account balance]`, or a list of balances.
    fn of(read: &'a Operation) -> Result<Self, Stop> {
        let listed = |(place, entry): (usize, &'a Value)| match entry.as_array().map(Vec::as_slice) {
            Some([account, balance]) => (shown(account), balance),
            _ => (place.to_string(), entry),
        };
        let accounts: Vec<(String, &Value)> = match &read.answered {
            Value::Object(accounts) => accounts.iter().map(|(account, balance)| (account.clone(), balance)).collect(),
            Value::Array(entries) => entries.iter().enumerate().map(listed).collect(),
            Value::Null => Vec::new(),
            other => return Err(read.malformed("a map of accounts to balances", other)),
        };
        let mut view = Self { read, balances: Vec::with_capacity(accounts.len()), without_balance: None };
        for (account, balance) in accounts {
            match whole_number(balance) {
                Some(balance) => view.balances.push((account, balance)),
                None if balance.is_null() => view.without_balance = Some(account),
                None => return Err(read.malformed("whole numbers as balances", balance)),
            }
        }
        Ok(view)
    }

    fn check_accounts(&self, findings: &mut Findings<'_>) {
        if let Some(account) = &self.without_balance {
            findings.add(Anomaly::NilBalance, || (format!("account {account} has no balance"), [self.read]));
        }
        if let Some(account) = repeated_account(&self.balances) {
            findings.add(Anomaly::DuplicateAccount, || (format!("account {account} occurs twice"), [self.read]));
        }
        if let Some((account, balance)) = overdrawn(&self.balances) {
            findings.add(Anomaly::NegativeBalance, || (format!("account {account} has {balance}"), [self.read]));
        }
    }
}
