//! Registers: read, write, and compare-and-set, each on one key.

use serde_json::{Value, json};
use sim_hardware::draw::{Dice, below};

use super::{Call, Generator, Shared, number, pick};

const UNPOISONED: &str = "no session panics";

pub(super) struct Registers;

impl Generator for Registers {
    fn functions(&self) -> &'static [&'static str] {
        &["read", "write", "cas"]
    }

    fn read_percent(&self) -> u64 {
        45
    }

    fn read<'a>(&self, shared: &'a Shared, dice: &mut Dice) -> Call<'a> {
        read(shared, pick(&shared.next_window(), dice))
    }

    fn write<'a>(&self, shared: &'a Shared, dice: &mut Dice) -> Call<'a> {
        let (key, new) = (pick(&shared.next_window(), dice), shared.next_value());
        let compares = below(dice, 2) == 0;
        let old = shared.seen.lock().expect(UNPOISONED).get(&key).copied().filter(|_| compares);
        let (function, value) = old.map_or(("write", json!(new)), |old| ("cas", json!([old, new])));
        let call = Call::new(function, value, move |store| {
            match old {
                Some(old) => store.compare_and_set(key, &old.to_string(), &new.to_string())?,
                None => store.put(key, &new.to_string())?,
            }
            shared.seen.lock().expect(UNPOISONED).insert(key, new);
            Ok(None)
        });
        call.on(key)
    }

    fn read_all<'a>(&self, shared: &'a Shared) -> Vec<Call<'a>> {
        shared.all_keys().map(|key| read(shared, key)).collect()
    }
}

fn read(shared: &Shared, key: u64) -> Call<'_> {
    let call = Call::new("read", Value::Null, move |store| {
        let value = store.get(&[key])?.get(&key).map_or(Value::Null, |text| number(text));
        shared.seen.lock().expect(UNPOISONED).extend(value.as_u64().map(|value| (key, value)));
        Ok(Some(value))
    });
    call.on(key)
}
