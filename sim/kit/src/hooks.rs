//! What the code under test can ask of the simulator: probes, and FoundationDB's *buggify*.

use std::cell::RefCell;
use std::collections::BTreeMap;

use engine_base::probe::Probe;
use sim_core::hardware::draw::below;
use sim_core::hardware::streams::stream;

thread_local! {
    /// The seed of this thread's universe, and how often each place was passed. `None` outside of the simulator.
    static UNIVERSE: RefCell<Option<(u64, BTreeMap<&'static str, u64>)>> = const { RefCell::new(None) };
}

pub(crate) fn begin_universe(seed: u64) {
    UNIVERSE.set(Some((seed, BTreeMap::new())));
}

/// Whether your code should now do something that is legal but unlikely, such as an early flush.
///
/// A place is active in a quarter of the universes, and then fires in a quarter of its passes. Outside of the simulator it never fires.
///
/// ```
/// let (buffered, limit) = (10, 4096);
/// if buffered >= limit || sim_kit::buggify("flush early") {
///     sim_kit::probe!("the buffer is flushed");
///     unreachable!("this is no simulation");
/// }
/// ```
pub fn buggify(place: &'static str) -> bool {
    UNIVERSE.with_borrow_mut(|universe| {
        let Some((seed, passes)) = universe else { return false };
        let passes = passes.entry(place).and_modify(|passes| *passes += 1).or_insert(1);
        [0, *passes].into_iter().all(|index| below(&mut stream(*seed, place, index), 4) == 0)
    })
}

/// The kit links one crate that has probes itself. It is in one of these folders, in the repository and in a registry.
pub(crate) fn is_of_user(probe: &Probe) -> bool {
    !["engine/base/src/", "/engine-base-"].iter().any(|folder| probe.file.replace('\\', "/").contains(folder))
}
