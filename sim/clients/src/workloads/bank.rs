//! A bank: transfers between accounts, and reads of all balances. The client computes the new balances, so a lost update changes
//! the total.

use serde_json::{Value, json};
use sim_hardware::draw::{Dice, below};

use super::{Call, Generator, Shared};
use crate::protocols::{Failure, Store, Values};

const ACCOUNTS: [u64; 6] = [0, 1, 2, 3, 4, 5];
const FIRST_BALANCE: i64 = 100;
const MAX_AMOUNT: u64 = 20;
pub(crate) const TOTAL: i64 = FIRST_BALANCE * ACCOUNTS.len() as i64;

pub(super) struct Bank;

impl Generator for Bank {
    fn prepare(&self, store: &mut dyn Store) -> Result<(), Failure> {
        store.update(&ACCOUNTS, &mut |_| Ok(ACCOUNTS.map(|account| (account, FIRST_BALANCE.to_string())).into()))
    }

    fn functions(&self) -> &'static [&'static str] {
        &["read", "transfer"]
    }

    fn read_percent(&self) -> u64 {
        40
    }

    fn read<'a>(&self, _: &'a Shared, _: &mut Dice) -> Call<'a> {
        Call::new("read", Value::Null, |store| match store.get(&ACCOUNTS)? {
            // A replica may be that far behind. If the accounts are lost, the final phase fails.
            values if values.is_empty() => Err(Failure::Refused("there are no accounts".to_owned())),
            values => Ok(Some(balances(&values))),
        })
    }

    fn write<'a>(&self, _: &'a Shared, dice: &mut Dice) -> Call<'a> {
        let count = ACCOUNTS.len() as u64;
        let from = below(dice, count);
        let to = (from + 1 + below(dice, count - 1)) % count;
        let amount = 1 + below(dice, MAX_AMOUNT) as i64;
        Call::new("transfer", json!({ "from": from, "to": to, "amount": amount }), move |store| {
            store.update(&[from, to], &mut |values| match (balance(&values, from), balance(&values, to)) {
                (Some(payer), Some(payee)) if payer >= amount => {
                    Ok([(from, (payer - amount).to_string()), (to, (payee + amount).to_string())].into())
                }
                (Some(_), Some(_)) => Err(format!("account {from} has too little")),
                _ => Err(format!("account {from} or {to} has no balance")),
            })?;
            Ok(None)
        })
    }

    fn read_all<'a>(&self, _: &'a Shared) -> Vec<Call<'a>> {
        vec![Call::new("read", Value::Null, |store| Ok(Some(balances(&store.get(&ACCOUNTS)?))))]
    }
}

fn balance(values: &Values, account: u64) -> Option<i64> {
    values.get(&account)?.parse::<i32>().ok().map(i64::from)
}

fn balances(values: &Values) -> Value {
    json!(ACCOUNTS.map(|account| balance(values, account)))
}
