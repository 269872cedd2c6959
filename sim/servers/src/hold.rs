//! Holds up a part of a machine, such as its disk, for the time of a fault.

use std::cell::Cell;
use std::time::Duration;

use madsim::time::sleep;

use super::network::elapsed;

#[derive(Default)]
pub(super) struct Hold {
    until: Cell<Option<Duration>>,
}

impl Hold {
    /// Holds for so long from now on, unless another fault holds for longer.
    pub fn extend(&self, duration: Duration) {
        self.until.update(|until| until.max(Some(elapsed() + duration)));
    }

    pub fn release(&self) {
        self.until.set(None);
    }

    pub fn is_held(&self) -> bool {
        self.until.get().is_some_and(|until| elapsed() < until)
    }

    pub async fn wait(&self) {
        while self.is_held() {
            sleep(Duration::from_millis(20)).await;
        }
        self.release();
    }
}
