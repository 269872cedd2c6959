//! The command line of Orrery with a plugin, which adds the function `luhn` and the storage engine `journal`.
//!
//! ```text
//! cargo run -p cli --example plugin -- serve --data d --engine journal
//! cargo run -p cli --example plugin -- sql d -c "SELECT luhn('79927398713'), * FROM orrery_plugins"
//! cargo test -p cli --example plugin
//! ```
//!
//! The tests put the engine through the simulator's crashes, and use the plugin in an embedded database and in servers.

mod journal;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use engine::plugin::{Plugin, Registrar, StartError};
use engine::sql::functions::{Argument, Scalar};
use engine::sql::types::{DataType, Value};

/// Whether the last digit of a number, such as that of a credit card, is its check digit by Luhn's algorithm.
static LUHN: Scalar = Scalar::new("luhn", &[Argument::TEXT], DataType::Boolean, |args| {
    let [Value::Text(number)] = args else { unreachable!("the arguments have the declared types") };
    let weighted = number.chars().rev().enumerate().map(|(at, digit)| {
        let product = digit.to_digit(10)? << (at % 2);
        Some(u64::from(product / 10 + product % 10))
    });
    Ok(Value::Boolean(!number.is_empty() && weighted.sum::<Option<u64>>().is_some_and(|sum| sum.is_multiple_of(10))))
});

struct Ledger;

impl Plugin for Ledger {
    fn name(&self) -> &'static str {
        "ledger"
    }

    fn version(&self) -> &'static str {
        "1.0.0"
    }

    fn start(&mut self, registrar: &mut Registrar) -> Result<(), StartError> {
        registrar.add_function(&LUHN);
        registrar.add_engine(journal::ENGINE);
        Ok(())
    }
}

fn main() -> ExitCode {
    cli::main(vec![Box::new(Ledger)])
}
