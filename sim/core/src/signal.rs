//! Wakes a task that waits for a change of shared state.
//!
//! A signal holds no state of its own. The waiting task has a condition, which it checks before it waits and after each
//! notification. So a notification that comes too early is not missed.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::Poll;

use crate::tasks::{self, Alarm, Task, now_ns};

/// Wakes one task. If several wait, only the last one is woken.
#[derive(Default)]
pub struct Signal {
    task: Cell<Option<Task>>,
}

impl Signal {
    pub fn notify(&self) {
        if let Some(task) = self.task.take() {
            tasks::wake(task);
        }
    }

    /// Waits until `condition` returns something. It is called at once, and again after each [`Signal::notify`].
    pub async fn wait<T>(&self, mut condition: impl FnMut() -> Option<T>) -> T {
        poll_fn(|_| {
            let value = condition();
            if value.is_none() {
                self.wake_me();
            }
            value.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Waits until the time that `due` returns. The time can change with each [`Signal::notify`]; `None` waits for the
    /// next one.
    pub async fn wait_until(&self, due: impl Fn() -> Option<u64>) {
        let mut alarm: Option<Alarm> = None;
        poll_fn(|_| {
            self.wake_me();
            let Some(due) = due() else { return Poll::Pending };
            if due <= now_ns() {
                return Poll::Ready(());
            }
            // An alarm that rings too early only causes one more check. So it is kept, and not set anew each time.
            let alarm = match &mut alarm {
                Some(alarm) if alarm.is_set_before(due) => alarm,
                slot => slot.insert(Alarm::at(due)),
            };
            alarm.ring()
        })
        .await;
    }

    /// Lets the next [`Signal::notify`] wake the present task.
    pub fn wake_me(&self) {
        self.task.set(Some(tasks::current()));
    }
}
