//! The certificates of a server that runs. It reads them again at each reload of the settings, and watches their expiry.
//!
//! A connection takes one [`Tls`] and keeps it. So a renewal ends no connection, and cannot come between a handshake and the
//! login that is bound to its certificate.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use jiff::Timestamp;

use crate::certificates::Error;
use crate::expiry::{Stage, Validity};
use crate::hub::Hub;
use crate::tls::Tls;

/// The pause between two looks at the clock. One long sleep would miss that the clock is set.
const PAUSE: Duration = Duration::from_secs(1);

/// [`Tls::load`] or [`Tls::load_for_peer`].
type Loader = fn(&Path) -> Result<Tls, Error>;

/// Clones share the certificates.
#[derive(Clone)]
pub struct SharedTls {
    directory: PathBuf,
    load: Loader,
    current: Arc<RwLock<Tls>>,
}

impl SharedTls {
    pub fn new(directory: &Path, load: Loader) -> Result<Self, Error> {
        Ok(Self { directory: directory.into(), load, current: Arc::new(RwLock::new(load(directory)?)) })
    }

    pub fn get(&self) -> Tls {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reports the expiry now. Returns the task that keeps doing so, and follows reloads.
    pub fn watch(self, hub: Hub) -> impl Future<Output = ()> {
        let mut logged = [None; 2];
        self.report(&mut logged, &hub);
        async move {
            loop {
                if hub.runtime.timeout(PAUSE, hub.settings.reload_requested()).await.is_some() {
                    match self.reload(now(&hub)) {
                        Ok(()) => logged = [None; 2],
                        Err(error) => tracing::error!(%error, "the certificates stay as they were"),
                    }
                }
                self.report(&mut logged, &hub);
            }
        }
    }

    fn reload(&self, now: Timestamp) -> Result<(), Error> {
        let new = (self.load)(&self.directory)?;
        let is_invalid = |validity: &&Validity| matches!(validity.stage(now), Stage::Early | Stage::Expired { .. });
        if let Some(validity) = new.validities.iter().find(is_invalid) {
            return Err(Error::invalid(&self.directory, validity));
        }
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = new;
        tracing::info!("the certificates are reloaded");
        Ok(())
    }

    fn report(&self, logged: &mut [Option<Stage>; 2], hub: &Hub) {
        for (validity, logged) in self.get().validities.iter().zip(logged) {
            let stage = validity.stage(now(hub));
            if logged.replace(stage) != Some(stage) {
                hub.observation.note_expiry(validity);
                validity.log(stage);
            }
        }
    }
}

fn now(hub: &Hub) -> Timestamp {
    Timestamp::UNIX_EPOCH.checked_add(hub.runtime.exact_time()).unwrap_or(Timestamp::MAX)
}
