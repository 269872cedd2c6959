//! What the statements of a session take from outside: the time, random numbers, and values of sequences.
//!
//! Only the gateway computes these, and the log gets the finished rows. So replicas agree. A statement that runs again gets the
//! same inputs again, also from [`sequences`]. Its notices and its changes of settings wait here for the session.

mod checks;
mod sequences;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use sha2::{Digest, Sha256};

pub(crate) use self::sequences::Ahead;
use self::sequences::Sequences;
use crate::cache::QueryCaches;
use crate::cache::usage::{Ledger, StatementEnd};
use crate::error::notice::Notice;
use crate::error::{Error, SqlState};
use crate::names::SessionId;
use crate::schema::Builder;
use crate::schema::sequence::{Blocks, Sequence, Wanted};
use crate::settings::inbox::Inbox;
use crate::settings::learned::Learned;
use crate::settings::meter::Meter;
use crate::settings::monitor::{Facts, Monitored, Used};
use crate::settings::{Pending, ServerSettings};
use crate::types::{Description, TimestampTz};
use engine_base::latch::Latch;
use engine_mvcc::{Time, Version};

/// The identity of all builds of automatic indexes. The catalog stores it.
pub(crate) const AUTOMATIC_BUILDER: Builder = [u64::MAX; 3];

#[derive(Debug)]
pub struct Inputs {
    seed: [u64; 3],
    /// See [`SessionId::gateway`].
    gateway: u64,
    blocks: Arc<Blocks>,
    pub inbox: Arc<Inbox>,
    /// A host gives all its sessions the same one.
    pub learned: Arc<Learned>,
    /// `None` outside of a server.
    pub server: Option<Arc<dyn ServerSettings>>,
    /// Whether the host answers [`SqlState::VACUUM_FIRST`].
    pub can_vacuum: bool,
    /// The same for a statement that [wants a checkpoint](Inputs::wants_checkpoint).
    pub can_checkpoint: bool,
    /// When the transaction and the statement began; `u64::MAX` without a clock.
    times: [AtomicU64; 2],
    /// Whether the statement has changed `draws`. Most do not, and need not take the latch.
    has_drawn: AtomicBool,
    draws: Latch<Draws>,
    /// See [`Inputs::set_may_be_behind`].
    may_be_behind: AtomicBool,
    /// See [`Inputs::set_tables_are_locked`].
    are_tables_locked: AtomicBool,
    is_in_transaction: AtomicBool,
    has_temporary: AtomicBool,
    /// Whether `description` has a value. Most statements then need not take its latch.
    is_described: AtomicBool,
    /// The columns that the client expects of the statement.
    description: Latch<Option<Arc<Description>>>,
    /// The client's text of the last statement that could call `current_query`. Other statements do not take this latch.
    query: Latch<Option<Arc<str>>>,
    pub(super) meter: Meter,
    monitored: OnceLock<Monitored>,
    /// Whether the statement has asked the monitor for facts.
    has_facts: AtomicBool,
    /// The position of the session's last commit; 0 before the first one.
    last_commit: AtomicU64,
    /// 0 until the transaction asks for it.
    transaction_id: AtomicI64,
    /// Those of the node or the database.
    pub caches: Arc<QueryCaches>,
    ledger: OnceLock<Ledger>,
    /// See [`Inputs::take_was_asked`].
    was_asked: AtomicBool,
    /// Whether the advisor has counted the statement, which may run again.
    is_counted: AtomicBool,
    /// See [`Inputs::build_automatically`].
    automatic_limit: OnceLock<usize>,
}

#[derive(Debug, Default)]
struct Draws {
    /// The number of earlier statements that have drawn.
    statements: u64,
    /// How many random numbers the present run has taken.
    randoms: u64,
    sequences: Sequences,
    wanted: Option<Wanted>,
    maintenance: Option<Maintenance>,
    is_maintained: bool,
    /// See [`Inputs::allow_steps`].
    builder: Option<Builder>,
    /// What the statement has set, for the session to adopt.
    settings: Vec<Pending>,
    notices: Vec<Notice>,
    /// The memory of `notices`, with their copies on the way to the client.
    notice_bytes: usize,
}

/// The work on the store that a statement has stopped for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Maintenance {
    Vacuum,
    FullVacuum,
    Checkpoint,
}

/// Inputs are no settings, so they do not count in a comparison of these.
impl PartialEq for Inputs {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Inputs {}

impl Inputs {
    /// No other session may ever have the same seed.
    pub fn new(seed: [u64; 3], blocks: Arc<Blocks>) -> Self {
        Self {
            seed,
            gateway: 0,
            blocks,
            inbox: Arc::default(),
            learned: Arc::default(),
            server: None,
            can_vacuum: false,
            can_checkpoint: false,
            times: [u64::MAX; 2].map(AtomicU64::new),
            has_drawn: AtomicBool::new(false),
            draws: Latch::default(),
            may_be_behind: false.into(),
            are_tables_locked: false.into(),
            is_in_transaction: false.into(),
            has_temporary: false.into(),
            is_described: false.into(),
            description: Latch::default(),
            query: Latch::default(),
            meter: Meter::default(),
            monitored: OnceLock::new(),
            has_facts: false.into(),
            last_commit: 0.into(),
            transaction_id: 0.into(),
            caches: Arc::default(),
            ledger: OnceLock::new(),
            was_asked: false.into(),
            is_counted: false.into(),
            automatic_limit: OnceLock::new(),
        }
    }

    /// Names the session, so that its temporary tables can be told from those of other nodes.
    #[must_use]
    pub fn of_session(self, session: SessionId) -> Self {
        Self { gateway: session.gateway(), ..self }
    }

    /// Whether a temporary schema with this number was left by an incarnation of `node` other than that of this session.
    pub(crate) fn is_orphan_of(&self, node: u8, schema: u128) -> bool {
        let gateway = (schema >> 64) as u64;
        SessionId(gateway).node() == node && gateway != self.gateway
    }

    /// The end of the name of the session's schema for temporary tables, once it has used that.
    pub fn temporary_schema(&self) -> Option<u128> {
        Some(u128::from(self.gateway) << 64 | u128::from(self.temporary()?))
    }

    /// A new statement begins.
    #[inline]
    pub fn begin(&self, time: Option<Time>, is_in_transaction: bool) {
        if !is_in_transaction {
            self.transaction_id.store(0, Relaxed);
        }
        self.is_in_transaction.store(is_in_transaction, Relaxed);
        self.may_be_behind.store(false, Relaxed);
        self.meter.begin();
        self.is_counted.store(false, Relaxed);
        if self.has_facts.load(Relaxed)
            && let Some(monitored) = self.monitored()
        {
            self.has_facts.store(false, Relaxed);
            *monitored.used.write() = Used::default();
        }
        self.rewind_effects();
        for place in &self.times[usize::from(is_in_transaction)..] {
            place.store(time.unwrap_or(u64::MAX), Relaxed);
        }
        if self.has_drawn.load(Relaxed) {
            let draws = &mut *self.draws.write();
            self.has_drawn.store(false, Relaxed);
            (draws.statements, draws.randoms, draws.wanted) = (draws.statements + 1, 0, None);
            (draws.is_maintained, draws.builder) = (false, None);
            draws.sequences.begin();
        }
        if should_check!("a statement inherits nothing from the one before") {
            self.check_new_statement();
        }
    }

    /// The statement runs again.
    pub fn rewind(&self) {
        self.ledger().rewind();
        self.meter.rewind();
        self.rewind_effects();
        if self.has_drawn.load(Relaxed) {
            let draws = &mut *self.draws.write();
            (draws.randoms, draws.wanted) = (0, None);
            draws.sequences.rewind(&self.blocks);
        }
        if should_check!("a statement that runs again gets the same inputs") {
            self.check_new_run();
        }
    }

    /// Forgets the settings and notices of the last run.
    #[inline]
    pub fn rewind_effects(&self) {
        if self.has_drawn() {
            self.take_settings();
            self.take_notices();
        }
    }

    #[inline]
    pub fn has_drawn(&self) -> bool {
        self.has_drawn.load(Relaxed)
    }

    pub fn is_in_transaction(&self) -> bool {
        self.is_in_transaction.load(Relaxed)
    }

    /// The number of the session's schema for temporary tables, once it has used that.
    pub fn temporary(&self) -> Option<u64> {
        self.has_temporary.load(Relaxed).then(|| self.hash([u64::MAX; 2]) as u64)
    }

    pub fn use_temporary(&self) {
        self.has_temporary.store(true, Relaxed);
    }

    pub fn expect_columns(&self, description: Option<Arc<Description>>) {
        let was_described = self.is_described.swap(description.is_some(), Relaxed);
        if was_described || description.is_some() {
            *self.description.write() = description;
        }
    }

    #[inline]
    pub fn description(&self) -> Option<Arc<Description>> {
        if self.is_described.load(Relaxed) { self.description.read().clone() } else { None }
    }

    /// Gives the session a monitor. It keeps its first one.
    pub fn monitor(&self, monitored: Monitored) {
        self.monitored.get_or_init(|| monitored);
    }

    #[inline]
    pub fn monitored(&self) -> Option<&Monitored> {
        self.monitored.get()
    }

    /// What the statement knows of its server; `None` without a monitor.
    pub(crate) fn facts(&self) -> Result<Option<Arc<Facts>>, Error> {
        self.has_facts.store(true, Relaxed);
        self.monitored().map(Monitored::facts).transpose()
    }

    /// It is made at its first use, because the host sets `caches` after [`Inputs::new`].
    #[inline]
    pub(crate) fn ledger(&self) -> &Ledger {
        self.ledger.get_or_init(|| Ledger::new(&self.caches.usage))
    }

    /// About how long the present run has taken, in rows of a scan: what it has read of tables, and its planning and functions.
    #[doc(hidden)]
    pub fn work_of_run(&self) -> u64 {
        self.ledger().work_of_run() + self.meter.steps()
    }

    /// Lets a statement count in the statistics views. `is_in_transaction` is the state after it.
    #[doc(hidden)]
    pub fn end_statement(&self, end: StatementEnd, is_in_transaction: bool) {
        self.ledger().end_statement(end, is_in_transaction);
    }

    /// Notes that the session has committed writes.
    pub fn committed(&self, position: Version) {
        self.last_commit.store(position, Relaxed);
    }

    pub(crate) fn last_commit(&self) -> Option<Version> {
        Some(self.last_commit.load(Relaxed)).filter(|&position| position > 0)
    }

    pub(crate) fn note_asked(&self) {
        // The threads of a query share the cache line for as long as they only read it.
        if !self.was_asked.load(Relaxed) {
            self.was_asked.store(true, Relaxed);
        }
    }

    /// Whether a function or a cast has asked the session for more than its time zone and styles, since the last call.
    pub(crate) fn take_was_asked(&self) -> bool {
        self.was_asked.swap(false, Relaxed)
    }

    /// Returns true once for each statement.
    pub(crate) fn count_once(&self) -> bool {
        !self.is_counted.swap(true, Relaxed)
    }

    /// Declares that the session builds automatic indexes, of which the database may have `limit`. It keeps its first limit.
    pub fn build_automatically(&self, limit: usize) {
        self.automatic_limit.get_or_init(|| limit);
    }

    pub(crate) fn automatic_limit(&self) -> Option<usize> {
        self.automatic_limit.get().copied()
    }

    pub fn set_query(&self, text: Option<Arc<str>>) {
        *self.query.write() = text;
    }

    /// `current_query`.
    pub fn query(&self) -> Option<Arc<str>> {
        self.query.read().clone()
    }

    /// See also `Variables::notice`.
    pub fn notice(&self, notice: Notice) {
        self.draw(|draws| {
            draws.notice_bytes += 160 + 2 * notice.text.len();
            draws.notices.push(notice);
        });
    }

    /// The memory of what the statement has left here, roughly: its notices and its changes of settings.
    pub(crate) fn collected(&self) -> usize {
        if !self.has_drawn() {
            return 0;
        }
        let draws = self.draws.read();
        // Each running routine has copies of a setting.
        draws.notice_bytes + 4 * draws.settings.iter().map(Pending::memory).sum::<usize>()
    }

    pub fn take_notices(&self) -> Vec<Notice> {
        self.take(|draws| {
            draws.notice_bytes = 0;
            &mut draws.notices
        })
    }

    /// Changes a setting once the statement has succeeded. The caller has checked it.
    pub fn set(&self, pending: impl Into<Pending>) {
        let pending: Pending = pending.into();
        let new = &pending.setting;
        self.draw(|draws| {
            draws.settings.retain(|Pending { setting: old, .. }| (&old.name, old.local) != (&new.name, new.local));
            draws.settings.push(pending.clone());
        });
    }

    pub fn settings(&self) -> Vec<Pending> {
        self.draws.read().settings.clone()
    }

    pub fn take_settings(&self) -> Vec<Pending> {
        self.take(|draws| &mut draws.settings)
    }

    #[inline]
    fn take<T>(&self, list: fn(&mut Draws) -> &mut Vec<T>) -> Vec<T> {
        if self.has_drawn.load(Relaxed) { std::mem::take(list(&mut self.draws.write())) } else { Vec::new() }
    }

    pub fn transaction_time(&self) -> Result<TimestampTz, Error> {
        time(&self.times[0])
    }

    pub fn statement_time(&self) -> Result<TimestampTz, Error> {
        time(&self.times[1])
    }

    fn draw<T>(&self, f: impl FnOnce(&mut Draws) -> T) -> T {
        let draws = &mut self.draws.write();
        self.has_drawn.store(true, Relaxed);
        f(draws)
    }

    /// A hash of the seed and a count, so that one result does not reveal the next one.
    pub fn random(&self) -> u128 {
        self.hash(self.draw(|draws| {
            draws.randoms += 1;
            [draws.statements, draws.randoms]
        }))
    }

    fn hash(&self, [statement, count]: [u64; 2]) -> u128 {
        let words = [self.seed[0], self.seed[1], self.seed[2], statement, count];
        let hash = Sha256::digest(words.map(u64::to_le_bytes).as_flattened());
        u128::from_le_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
    }

    /// `txid_current`. The id stays if the statement runs again or is rolled back to a savepoint.
    pub(crate) fn transaction_id(&self) -> Result<i64, Error> {
        self.draw(|draws| {
            if self.transaction_id.load(Relaxed) == 0 {
                let sequence = Sequence::of_transaction_ids();
                let Some((_, id)) = self.blocks.take(&sequence) else {
                    draws.wanted = Some(Wanted { sequence, position: None, used: 0 });
                    return Err(Error::new(SqlState::SEQUENCE_FIRST, "the transaction needs an id"));
                };
                self.transaction_id.store(id.first, Relaxed);
            }
            Ok(self.transaction_id.load(Relaxed))
        })
    }

    /// Stops the statement, unless the host has done its VACUUM.
    pub(crate) fn vacuum(&self, is_full: bool) -> Result<(), Error> {
        self.stop_for(if is_full { Maintenance::FullVacuum } else { Maintenance::Vacuum })
    }

    /// Stops the statement, unless the host has done its CHECKPOINT.
    pub(crate) fn checkpoint(&self) -> Result<(), Error> {
        self.stop_for(Maintenance::Checkpoint)
    }

    fn stop_for(&self, maintenance: Maintenance) -> Result<(), Error> {
        self.draw(|draws| {
            draws.maintenance = Some(maintenance);
            if draws.is_maintained {
                Ok(())
            } else {
                Err(Error::new(SqlState::VACUUM_FIRST, "the host has to maintain the store"))
            }
        })
    }

    pub fn wants_full_vacuum(&self) -> bool {
        self.draws.read().maintenance == Some(Maintenance::FullVacuum)
    }

    /// Whether the statement has stopped for a checkpoint instead of a VACUUM. [`Inputs::grant_vacuum`] answers both.
    pub fn wants_checkpoint(&self) -> bool {
        self.draws.read().maintenance == Some(Maintenance::Checkpoint)
    }

    pub fn grant_vacuum(&self) {
        self.draw(|draws| draws.is_maintained = true);
    }

    /// Promises to run the statement again after the commit of each of its steps. No other statement may ever have this identity.
    pub fn allow_steps(&self, identity: [u64; 3]) {
        let identity = if self.automatic_limit().is_some() { AUTOMATIC_BUILDER } else { identity };
        self.draw(|draws| draws.builder = Some(identity));
    }

    /// The identity of a statement that may take steps.
    pub(crate) fn builder(&self) -> Option<Builder> {
        self.draws.read().builder
    }
}

fn time(place: &AtomicU64) -> Result<TimestampTz, Error> {
    match place.load(Relaxed) {
        u64::MAX => Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the database has no clock")
            .with_hint("give it one in DatabaseOptions::time")),
        time => Ok(TimestampTz::from_unix_millis(time)),
    }
}
