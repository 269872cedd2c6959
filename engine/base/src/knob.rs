//! Knobs: sizes and thresholds that a simulation can change.
//!
//! Many bugs are in the second piece of something: the second leaf, the second batch, the second chunk of a file. With
//! sizes that are good for speed, small runs never reach it. So each such size is a knob, and a simulator draws small
//! ones. The idea comes from FoundationDB (Zhou et al., "FoundationDB", SIGMOD 2021).
//!
//! A knob changes how work is divided, never what comes out. So it needs no configuration, and servers use the defaults.
//! Values belong to a thread. A simulator that runs each cluster in its own thread changes them for that cluster alone,
//! and all nodes of the cluster have the same.

use std::cell::Cell;
use std::thread::LocalKey;

pub struct Knob {
    /// Unique in the program, like `mvcc.sweep_batch`.
    pub name: &'static str,
    pub default: usize,
    /// The smallest legal value.
    pub least: usize,
    #[doc(hidden)]
    pub value: &'static LocalKey<Cell<usize>>,
}

/// All knobs that are linked into the program, in no particular order.
#[doc(hidden)]
#[linkme::distributed_slice]
pub static KNOBS: [Knob];

/// The value with which a knob starts in each thread, instead of its default.
#[doc(hidden)]
pub struct Preset {
    pub knob: &'static str,
    pub value: usize,
}

/// Only the programs of unit tests link presets in. Unlike `cfg(test)`, these reach the layers below the tested crate.
#[doc(hidden)]
#[linkme::distributed_slice]
pub static PRESETS: [&'static [Preset]];

/// The value of a knob in a thread that has not changed it.
#[doc(hidden)]
pub fn initial(name: &str, default: usize) -> usize {
    PRESETS.iter().copied().flatten().find(|preset| preset.knob == name).map_or(default, |preset| preset.value)
}

/// Defines a knob: `knob!(SWEEP_BATCH = "mvcc.sweep_batch", 4096, at least 1)`. Read it with `SWEEP_BATCH.get()`, and
/// outside of hot loops, because that reads a thread-local number.
#[doc(hidden)]
#[macro_export]
macro_rules! knob {
    ($(#[$about:meta])* $visibility:vis $NAME:ident = $name:literal, $default:expr, at least $least:expr) => {
        ::std::thread_local! {
            $(#[$about])*
            $visibility static $NAME: ::std::cell::Cell<usize> = ::std::cell::Cell::new($crate::knob::initial($name, $default));
        }
        const _: () = {
            // The linker builds the slice from one section of each object file. `linkme` checks the types.
            #[allow(unsafe_code, reason = "a static is placed in a named section; nothing is called or dereferenced")]
            #[$crate::probe::linkme::distributed_slice($crate::knob::KNOBS)]
            #[linkme(crate = $crate::probe::linkme)]
            static KNOB: $crate::knob::Knob =
                $crate::knob::Knob { name: $name, default: $default, least: $least, value: &$NAME };
        };
    };
}

impl Knob {
    /// Changes the value for this thread.
    ///
    /// # Panics
    /// If the value is less than [`Knob::least`].
    pub fn set(&self, value: usize) {
        assert!(value >= self.least, "{} is at least {}, not {value}", self.name, self.least);
        self.value.set(value);
    }
}

/// All knobs of the program, sorted by name.
pub fn all() -> Vec<&'static Knob> {
    let mut knobs: Vec<&Knob> = KNOBS.iter().collect();
    knobs.sort_by_key(|knob| knob.name);
    knobs
}

#[cfg(test)]
mod tests {
    use super::*;

    knob!(TESTED = "test.tested", 7, at least 2);

    #[test]
    #[expect(clippy::disallowed_methods, reason = "another thread has other values")]
    fn a_knob_changes_for_its_thread_only() {
        let knob = all().into_iter().find(|knob| knob.name == "test.tested").unwrap();
        assert_eq!((TESTED.get(), knob.default, knob.least), (7, 7, 2));
        knob.set(2);
        assert_eq!(TESTED.get(), 2);
        assert_eq!(std::thread::spawn(|| TESTED.get()).join().unwrap(), 7);
        assert!(std::panic::catch_unwind(|| knob.set(1)).is_err());
    }
}
