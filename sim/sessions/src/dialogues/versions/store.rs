//! What happens to the store beside the transactions, and the checks of the store itself.

use std::ops::Bound;

use engine::encoding::keycode::prefix_range;
use engine::mvcc::{Error, Store, Time, Version, space};
use engine::storage::{AnyStorage, Pair, Storage as _};

use super::keys::{self, ALTERED, KEYS, KeySet, OBJECT, TABLES};
use super::model::{Commit, Write};
use super::{Checked, Round};

impl Round<'_> {
    /// A new value, or a removal.
    pub fn draw_value(&mut self) -> Option<u32> {
        (!self.scene.one_in(3)).then(|| self.unique())
    }

    /// Clocks can be missing, stand still, or be behind.
    pub fn draw_time(&mut self) -> Option<Time> {
        let time = self.history.latest().time.saturating_sub(1) + self.scene.below(5) as Time;
        (!self.scene.one_in(4)).then_some(time)
    }

    pub fn draw_readable(&mut self) -> Version {
        self.history.watermark
            + self.scene.below((self.history.applied - self.history.watermark) as usize + 1) as Version
    }

    /// Commits writes that need no validation.
    pub fn commit_blindly(&mut self, count: usize) -> Checked {
        let chosen = keys::set_of((0..count).map(|_| match keys::draw_key(self.scene, TABLES) {
            OBJECT => self.scene.choose(&[OBJECT, ALTERED]),
            key => key,
        }));
        let writes: Vec<Write> =
            keys::members(chosen & !self.history.latest().retired).map(|key| (key, self.draw_value())).collect();
        let (time, position) = (self.draw_time(), self.history.next_position());
        self.record(format!("{writes:?} are committed at {position}"));
        self.history.commit(time, &writes, 0);
        let writes = writes.iter().map(|&(key, value)| (KEYS[key].clone(), value.map(keys::encode)));
        Ok(self.store.write().commit_at(time, position, writes, [])?)
    }

    /// Moves the watermark. It seldom passes the position that is `needed`.
    pub fn move_watermark(&mut self, needed: Version) -> Checked {
        let limit = if self.scene.one_in(8) { Version::MAX } else { needed.max(self.history.watermark) };
        let position = self.history.next_position();
        self.history.watermark = self.draw_readable().min(limit);
        self.record(format!("the watermark moves to {} at {position}", self.history.watermark));
        Ok(self.store.write().move_watermark(position, self.history.watermark)?)
    }

    pub fn maintain(&self) -> Checked {
        let mut store = self.store.write();
        store.end_dropped_spills();
        store.discard_step(None)?;
        store.maintain()?;
        Ok(())
    }

    /// One of the things that can happen while somebody reads at a position.
    pub fn interfere(&mut self, position: Version) -> Checked {
        match self.scene.below(3) {
            0 => self.commit_blindly(2),
            1 => self.move_watermark(position),
            _ => self.maintain(),
        }
    }

    pub fn restart(&self) -> Checked {
        self.record("the store restarts".into());
        let mut store = self.store.write();
        let AnyStorage::Memory(memory) = store.storage() else { unreachable!("the store is in memory") };
        *store = Store::new(AnyStorage::Memory(memory.clone()))?;
        Ok(())
    }

    /// Retires the prefix of a table, of its rows or of its index.
    pub fn retire(&mut self) -> Checked {
        let part = self.scene.choose::<&[u8]>(&[b"", b"\x18", b"\x19\x01"]);
        let prefix = [keys::prefix(self.scene.below(TABLES)), part].concat();
        let position = self.history.next_position();
        self.record(format!("the prefix {prefix:?} is retired at {position}"));
        self.history.commit(None, &[], keys::within(&prefix_range(&prefix)));
        Ok(self.store.write().commit(position, [(space::retired(&prefix), None)], [])?)
    }

    /// Copies the store while it changes. The copy then collects its garbage, which no digest may depend on.
    pub fn copy(&mut self) -> Checked {
        let digest = self.store.read().digest()?;
        let mut export = self.store.read().export()?;
        let mut copy = Store::new(AnyStorage::in_memory())?;
        loop {
            let (part, is_last) = self.store.read().export_part(&mut export, 1 + self.scene.below(1_000))?;
            copy.import_part(part)?;
            if is_last {
                break;
            }
            self.interfere(Version::MAX)?;
        }
        while copy.maintain()? {}
        self.compare("the digest of a copy", &copy.digest()?, &digest)
    }

    /// Reads a position, and asks what has changed since.
    pub fn audit(&mut self) -> Checked {
        let at = if self.scene.one_in(3) { self.history.watermark } else { self.draw_readable() };
        let range =
            if self.scene.one_in(3) { keys::draw_wide_range(self.scene) } else { keys::draw_range(self.scene, TABLES) };
        let time = self.scene.below(self.history.latest().time as usize + 1) as Time;
        self.record(format!("position {at} is audited"));
        let (store, history) = (self.store.read(), &self.history);
        let kept = !history.at(history.watermark).retired;
        let mut found =
            store.snapshot_scan((Bound::Unbounded, Bound::Unbounded), at)?.collect::<Result<Vec<Pair>, _>>()?;
        found.retain(|(key, _)| keys::named(key) & !kept == 0);
        self.compare("the pairs at a position", &found, &keys::pairs(&history.at(at).values, kept).collect())?;
        if history.latest().retired == 0 {
            let key = keys::members(history.changed_since(at) & keys::within(&range)).next();
            let first = key.and_then(|key| history.since(at).iter().find(|commit| commit.changed & 1 << key != 0));
            self.compare(
                "the first change of a range",
                &store.changed_since(&range, at)?,
                &first.map(|commit| commit.position),
            )?;
        }
        self.compare("the last time", &store.time(), &history.latest().time)?;
        self.compare("the time of a position", &store.time_up_to(at)?, &history.at(at).time)?;
        if let Some(later) = history.commits.iter().find(|commit| commit.time > time) {
            let watermark = history.watermark;
            let expected =
                if later.position > watermark { Ok(later.position - 1) } else { Err(Error::TimeTooOld { watermark }) };
            self.compare("the position of a time", &store.position_at(time), &expected)?;
        }
        Ok(())
    }

    /// Lets garbage collection end. Nothing may be left that the watermark has passed.
    pub fn finish_collection(&self) -> Checked {
        let mut store = self.store.write();
        while store.maintain()? {}
        let Commit { position, values, retired, .. } = self.history.at(self.history.watermark);
        let stored = store.storage().scan((Bound::Unbounded, Bound::Unbounded)).map(|pair| pair.map(|pair| pair.1));
        let stored: Vec<_> = stored.collect::<Result<_, _>>().map_err(Error::from)?;
        for commit in self.history.commits.iter().take_while(|commit| commit.position <= *position) {
            let replaced = keys::set_of(keys::members(commit.changed).filter(|&key| commit.values[key] != values[key]));
            for pair in keys::pairs(&commit.values, replaced | (commit.changed & retired)) {
                self.require(!stored.contains(&pair.1), "old versions are collected", &pair)?;
            }
        }
        let unchanged: KeySet = !self.history.changed_since(*position);
        for key in keys::members(unchanged).filter(|&key| values[key].is_none()) {
            self.require(store.latest_version(&KEYS[key])?.is_none(), "old tombstones are collected", &key)?;
        }
        Ok(())
    }
}
