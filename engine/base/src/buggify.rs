//! Buggify: places where the engine does something legal but unlikely, when a simulator asks for it.
//!
//! After FoundationDB's macro of this name. A [`Site`] is active in a quarter of the runs, and an active site fires in
//! a quarter of its passes. So each run is unusual in a few ways, many times over. What a site does must be correct at
//! any moment: flush now, ask again, end a session. The seed is part of the configuration and the state is plain data,
//! so runs can be repeated. When it is [off](Buggify::OFF), a pass costs one comparison.

use crate::mix::splitmix64;

/// A place where the engine can do something unlikely.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Site {
    /// Syncs term and vote on their own, before the entries that came with them.
    SyncHardStateApart,
    /// Flushes the store after an entry, before `flush_every` is reached.
    FlushEarly,
    /// Makes a gateway send its proposals and read requests again before they are late.
    AskEarly,
    /// Ends a session as if it had been idle for long.
    EndSession,
}

/// Decides when sites fire. Plain data, so equal states decide alike.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Buggify {
    /// Decides which sites are active in this run. 0 turns all of them off.
    run: u64,
    /// Decides which passes of an active site fire. Differs each time that the node starts.
    life: u64,
    passes: u64,
}

impl Buggify {
    pub const OFF: Self = Self { run: 0, life: 0, passes: 0 };

    /// Takes the seed of the run, which decides which sites are active (0 is off), and the seed of this life of the
    /// node, which decides when they fire.
    pub fn new(run: u64, life: u64) -> Self {
        Self { run, life, passes: 0 }
    }

    /// Whether the site fires in this pass.
    #[inline]
    pub fn fires(&mut self, site: Site) -> bool {
        self.run != 0 && self.draw(site, 4)
    }

    /// Like [`Buggify::fires`], for sites where a quarter of the passes would be too many: fires in one of 64.
    #[inline]
    pub fn seldom(&mut self, site: Site) -> bool {
        self.run != 0 && self.draw(site, 64)
    }

    #[cold]
    fn draw(&mut self, site: Site, one_of: u64) -> bool {
        // Depends on the run only, so a site is active on all nodes or on none.
        let of_site = splitmix64(self.run ^ splitmix64(site as u64 + 1));
        if !of_site.is_multiple_of(4) {
            return false;
        }
        self.passes += 1;
        splitmix64(of_site ^ splitmix64(self.life ^ self.passes)).is_multiple_of(one_of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_of_the_runs_and_of_the_passes() {
        let fired = |seed| {
            let mut buggify = Buggify::new(seed, 1);
            (0..1_000).filter(|_| buggify.fires(Site::FlushEarly)).count()
        };
        let counts: Vec<usize> = (1..=1_000).map(fired).collect();
        let active = counts.iter().filter(|&&count| count > 0).count();
        assert!((200..300).contains(&active), "active in {active} of 1000 runs");
        assert!(counts.iter().all(|&count| count == 0 || (180..320).contains(&count)), "{counts:?}");
        assert!((0..1_000).all(|_| !Buggify::OFF.clone().fires(Site::FlushEarly)));
    }
}
