//! Divides the open files and the memory of a process, so that no client can take what the node needs.
//!
//! `machine` reads the limits of a real process. `port` and the [gate](crate::gate) keep the connections within their
//! [`Shares`], and the engine keeps the sessions within [`client_memory`].

pub(crate) mod machine;
pub(crate) mod port;

use engine::storage::Engine;

use crate::settings::Settings;

/// For the standard streams, the executors, the listeners, the logs, the store, and a connection to each peer.
/// A node of five has 34 open at rest.
const OWN_FILES: usize = 64;

/// How many connections of each kind can be open at once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shares {
    pub clients: usize,
    /// Clients that may say what they want before they are refused.
    pub surplus: usize,
    /// Operators, and peers before their greeting. The peer port has so many, and so has the control socket.
    pub operators: usize,
    pub metrics: usize,
}

impl Shares {
    pub fn new(open_file_limit: Option<usize>, engine: Option<Engine>) -> Self {
        let limit = open_file_limit.unwrap_or(usize::MAX);
        let surplus = (limit / 32).clamp(1, 64);
        let operators = (limit / 24).clamp(1, 256);
        let metrics = (limit / 32).clamp(1, 64);
        // The engine's own shares are those of `Disk::open_file_limit`.
        let temporary_files = limit / 16;
        let rest = limit.saturating_sub(OWN_FILES + temporary_files + surplus + 2 * operators + metrics);
        let clients = match engine {
            Some(Engine::BTree | Engine::BitCask) => rest,
            // The job of each client can be reading a table that is not kept open.
            _ => rest.saturating_sub(limit / 8) / 2,
        };
        Self { clients: clients.max(1), surplus, operators, metrics }
    }
}

/// The memory for all sessions together, on a machine with so much. They get a third of what the caches leave: vectors grow by
/// doubling, the allocator keeps freed memory for a while, and the node needs some for its log and its peers.
pub(crate) fn client_memory(settings: &Settings, machine: Option<usize>) -> usize {
    let caches = settings.pool_size + 2 * settings.memtable_size + settings.result_cache_size.unwrap_or(0);
    let share = machine.map(|bytes| (bytes.saturating_sub(caches) / 3).max(bytes / 8));
    settings.max_client_memory.or(share).unwrap_or(usize::MAX)
}
