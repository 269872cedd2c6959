//! Uses the plugin as a program would.

mod crashes;
mod embedded;
mod manual;
mod servers;

use std::path::Path;
use std::sync::mpsc;

use engine::disk::{Disk, OsDisk};
use engine::plugin::{Plugin, Plugins, Registrar, StartError};
use engine::storage::Engine;

use crate::{Ledger, journal};

/// A table with an index of its valid numbers. One of its two rows is valid.
const CARDS: &str = "
    CREATE TABLE cards (id int PRIMARY KEY, number text);
    CREATE INDEX valid ON cards (number) WHERE luhn(number);
    INSERT INTO cards VALUES (1, '79927398713'), (2, '79927398710')";

const LACKS_FUNCTION: &str = "the schema uses the function luhn, and this program lacks its plugin";
const LACKS_ENGINE: &str = "needs the storage engine journal, which this program lacks";

fn ledger() -> Plugins {
    Plugins::start(vec![Box::new(Ledger)]).unwrap()
}

fn journal() -> Engine {
    Engine::Plugin(journal::ENGINE.name())
}

/// Tells at its shutdown whether a store is closed.
struct Witness {
    store: OsDisk,
    is_closed: mpsc::Sender<bool>,
}

impl Plugin for Witness {
    fn name(&self) -> &'static str {
        "witness"
    }

    fn version(&self) -> &'static str {
        "2"
    }

    fn start(&mut self, _: &mut Registrar) -> Result<(), StartError> {
        Ok(())
    }

    fn shutdown(&mut self) {
        self.is_closed.send(self.store.lock("lock").is_ok()).unwrap();
    }
}

fn ledger_and_witness(store: &Path) -> (Plugins, mpsc::Receiver<bool>) {
    let (is_closed, shutdowns) = mpsc::channel();
    let witness = Witness { store: OsDisk::new(store.into()), is_closed };
    (Plugins::start(vec![Box::new(Ledger), Box::new(witness)]).unwrap(), shutdowns)
}
