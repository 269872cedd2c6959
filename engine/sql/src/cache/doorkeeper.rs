//! Tells the texts that come again from those that come once, so that a cache need not take the latter.
//!
//! A client that writes its values into its statements sends few texts twice. To keep each for a while costs more than it saves:
//! its memory is freed long after its use, when it has left the processor's cache. The name is from the policy `TinyLFU` (Einziger et al., 2017).

/// The checksums of the latest texts. Each text has one place, so it can be forgotten early.
pub struct Doorkeeper(Vec<u32>);

impl Doorkeeper {
    pub fn new(places: usize) -> Self {
        Self(vec![0; places.max(1)])
    }

    /// Notes a text, and returns whether it was probably here before.
    pub fn admits(&mut self, text: &str) -> bool {
        let checksum = crc32fast::hash(text.as_bytes());
        let place = checksum as usize % self.0.len();
        std::mem::replace(&mut self.0[place], checksum) == checksum
    }
}
