//! A set that only grows. No write hides another one, so each lost write shows.

use serde_json::Value;
use sim_hardware::draw::Dice;

use super::{Call, Generator, Shared, number};

pub(super) struct Set;

impl Generator for Set {
    /// A read costs more with each element.
    fn functions(&self) -> &'static [&'static str] {
        &["read", "add"]
    }

    fn read_percent(&self) -> u64 {
        10
    }

    fn read<'a>(&self, _: &'a Shared, _: &mut Dice) -> Call<'a> {
        read()
    }

    fn write<'a>(&self, shared: &'a Shared, _: &mut Dice) -> Call<'a> {
        let element = shared.next_value();
        Call::new("add", element.into(), move |store| store.add(element).map(|()| None))
    }

    fn read_all<'a>(&self, _: &'a Shared) -> Vec<Call<'a>> {
        vec![read()]
    }
}

fn read() -> Call<'static> {
    Call::new("read", Value::Null, |store| {
        let mut elements: Vec<Value> = store.elements()?.iter().map(|text| number(text)).collect();
        elements.sort_by_key(Value::as_u64);
        Ok(Some(elements.into()))
    })
}
