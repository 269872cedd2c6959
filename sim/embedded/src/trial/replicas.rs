//! What replicas do in steps while the store changes: they copy it, and compute checksums to compare.

use anyhow::{Context as _, Result, ensure};
use engine::mvcc::{Checksum, ChecksumScan, Error, Isolation, Outgoing, Read, StageId, Txn, Version, View};
use sim_core::machine::scaled;

use super::model::{check_read, compare, draw_ranks, key};
use super::{Host, Store, Trial};
use sim_hardware::draw::below;
use sim_harness::swarm::choose;

pub struct PendingChecksum {
    position: Version,
    scan: ChecksumScan,
    /// Computed in one step when the scan began.
    expected: Checksum,
}

impl Trial {
    pub fn continue_copy(&mut self) -> Result<()> {
        let (mut export, mut copy) = match self.copy.take() {
            Some(begun) => begun,
            None if self.host == Host::Node => {
                let cleared = self.cleared_store()?;
                (self.store.read().export()?, cleared)
            }
            None => return Ok(()),
        };
        let bytes = choose(&mut self.dice, &[30, 300, usize::MAX]);
        let (part, is_last) = self.store.read().export_part(&mut export, bytes)?;
        copy.import_part(part)?;
        let at = copy.applied();
        if !is_last {
            self.copy = Some((export, copy));
        } else if at == self.store.read().applied() {
            compare("the digest of a copy", &copy.digest()?, &self.store.read().digest()?)?;
            self.replace_store(copy);
        } else {
            let mut txn = Txn::new(at, Isolation::Snapshot, true);
            let view = View::new(&copy, &mut txn);
            check_read(&mut self.dice, &view, self.history.readable(at), Read::Data, self.history.at(at))?;
            self.history.check_times(&mut self.dice, &copy)?;
        }
        Ok(())
    }

    /// A transaction that has spilled into an earlier store must fail: its writes are gone, and another may have their key space.
    pub fn check_displaced(&mut self) -> Result<()> {
        let Some(mut txn) = self.displaced.clone() else { return Ok(()) };
        let mut store = self.store.write();
        for result in [store.spill(&mut txn), store.next_part(&mut Outgoing::new(StageId(0), txn), 1).map(drop)] {
            ensure!(matches!(result, Err(Error::SnapshotTooOld { .. })), "a spill outlives its store: {result:?}");
        }
        Ok(())
    }

    /// A second store with the same data, and with space on its disk.
    pub fn cloned_store(&self) -> Result<Store> {
        let mut storage = self.store.read().storage().clone();
        storage.refuse(0, 0);
        Ok(Store::new(storage)?)
    }

    /// The receiver of a copy, which first has to remove data of its own.
    fn cleared_store(&mut self) -> Result<Store> {
        let mut store = self.cloned_store()?;
        while !store.clear_part(1 + scaled(&mut self.dice, 255) as usize)? {}
        Ok(store)
    }

    pub fn continue_checksum(&mut self) -> Result<()> {
        let (dice, store) = (&mut self.dice, self.store.read());
        if let Some(mut pending) = self.checksum.take().filter(|pending| pending.position >= store.watermark()) {
            match store.continue_checksum(&mut pending.scan, 1 + below(dice, 2_000) as usize)? {
                Some(found) => compare("a checksum in steps", &found, &pending.expected)?,
                None => self.checksum = Some(pending),
            }
            return Ok(());
        }
        let position = store.applied();
        let after = draw_ranks(dice).start.checked_sub(4).map(key);
        let size = choose(dice, &[40, u64::MAX]);
        let scan = || ChecksumScan::new(position, after.clone(), size);
        let expected = store.continue_checksum(&mut scan(), usize::MAX)?.context("a checksum does not end")?;
        self.checksum = Some(PendingChecksum { position, scan: scan(), expected });
        Ok(())
    }
}
