//! The engine on a simulated disk, which loses power, fails, fills up and damages data.

use engine::storage::{Batch, Error, Files, KeyRange, Pairs, PluginEngine, PluginStore, Status};
use sim::systems::{Overrides, Store};
use sim_core::report::{Counts, Report};
use sim_core::{Purpose, System};

use crate::journal::{self, Journal};

fn play(engine: PluginEngine, seed: u64) -> Report {
    let mut short = Overrides::default();
    short.ops = Some(90);
    Store::play_plugin(&Store::draw(seed, &short), Purpose::Verdict, engine).report
}

#[test]
fn the_journal_keeps_what_it_has_flushed() {
    let mut counts = Counts::default();
    for seed in 0..effort::scaled(200).max(20) {
        let report = play(journal::ENGINE, seed);
        assert!(report.outcome.is_pass(), "{}", report.text());
        counts.add(&report.counts);
    }
    assert!(counts.faults.contains_key("power loss") && counts.committed > 0, "{counts:?}");
}

/// A journal whose flush forgets to sync.
struct Forgetful(Journal);

impl PluginStore for Forgetful {
    fn get(&self, files: &dyn Files, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.0.get(files, key)
    }

    fn scan<'a>(&'a self, files: &'a dyn Files, range: KeyRange) -> Pairs<'a> {
        self.0.scan(files, range)
    }

    fn apply(&mut self, files: &dyn Files, batch: Batch) -> Result<(), Error> {
        self.0.apply(files, batch)
    }

    fn flush(&mut self, _: &dyn Files) -> Result<(), Error> {
        Ok(())
    }

    fn status(&self) -> Status {
        self.0.status()
    }
}

#[test]
fn a_journal_that_forgets_to_sync_is_caught() {
    let forgetful = PluginEngine::new("forgetful", |files| Ok(Box::new(Forgetful(Journal::open(files)?))));
    let failure = (0..20).map(|seed| play(forgetful, seed).outcome).find(|outcome| !outcome.is_pass()).unwrap();
    let lost_flushes = ["safety/recovery/lost-last-flush", "safety/recovery/rolled-back"];
    assert!(lost_flushes.contains(&failure.signature().as_str()), "{failure:?}");
}
