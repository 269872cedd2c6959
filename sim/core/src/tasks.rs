//! The tasks of a universe, and its clock.
//!
//! A task is a future that runs until it waits: for a time, or for a [`Signal`](crate::signal::Signal). When no task is
//! ready, the clock jumps to the next timer. Of several ready tasks, a random one runs first, because a real machine
//! promises no order either.
//!
//! Each task belongs to the process of a node or to the universe itself. A process can be frozen, and killed with all
//! its tasks.
//!
//! A universe runs on a thread of its own, so its tasks are in a thread-local variable. A general executor, such as
//! that of madsim, could do the same, but its timers and its context for each poll take a third of the time of a run.

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::mem;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use crate::hardware::draw::{Dice, below};

/// Who owns a task: the process of the node with this id, or the universe.
pub type Owner = u8;

/// The owner of tasks that belong to no node.
pub const UNIVERSE: Owner = 0;

/// Identifies a task for the whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The place among the slots of all tasks.
    place: u32,
    /// A unique number, because another task can take the place later.
    number: u32,
}

type Work = Pin<Box<dyn Future<Output = ()>>>;

struct Slot {
    task: Task,
    owner: Owner,
    /// Whether the task is in `ready` or `frozen`, so that it gets there only once.
    queued: bool,
    /// `None` while the task runs.
    work: Option<Work>,
}

struct Tasks {
    slots: Vec<Option<Slot>>,
    vacant: Vec<u32>,
    /// How many tasks there were.
    spawned: u32,
    ready: Vec<Task>,
    /// The next one is the last, and of equal times the one that was set first. Most new timers are due soon and belong near
    /// the end, so this is faster than a heap.
    timers: Vec<(u64, Task)>,
    /// Owners whose tasks do not run.
    frozen: Vec<Owner>,
    /// The ready tasks of frozen owners.
    waiting: Vec<Task>,
    /// What killed tasks leave behind. It is dropped when no task runs, because a drop can use the universe.
    dead: Vec<Work>,
    dice: Dice,
}

thread_local! {
    /// In nanoseconds since the universe began.
    static NOW: Cell<u64> = const { Cell::new(0) };
    static STEPS: Cell<u64> = const { Cell::new(0) };
    static CURRENT: Cell<Option<Task>> = const { Cell::new(None) };
    static TASKS: RefCell<Option<Tasks>> = const { RefCell::new(None) };
}

fn with<T>(act: impl FnOnce(&mut Tasks) -> T) -> T {
    TASKS.with_borrow_mut(|tasks| act(tasks.as_mut().expect("a universe runs on this thread")))
}

/// Nanoseconds since the universe began.
#[inline]
pub fn now_ns() -> u64 {
    NOW.get()
}

/// How often a task has begun to run. In each such *step*, one task runs until it waits.
pub fn steps() -> u64 {
    STEPS.get()
}

/// Lets another seed decide from now on which of the ready tasks runs first.
pub fn reseed(seed: u64) {
    with(|tasks| tasks.dice = Dice::of([seed, 0, 0, 0]));
}

/// The virtual time in nanoseconds, or `None` if this thread does not run a universe.
pub fn here() -> Option<u64> {
    TASKS.with(|tasks| tasks.try_borrow().ok()?.as_ref().map(|_| now_ns()))
}

/// The task that runs now.
#[inline]
pub fn current() -> Task {
    CURRENT.get().expect("only a task can wait")
}

/// Runs a task and those that it starts, until it is done. Then the others are dropped.
pub fn run<T: 'static>(seed: u64, main: impl Future<Output = T> + 'static) -> T {
    run_interrupted(seed, main, u64::MAX, || true).expect("nothing has stopped the run")
}

/// Like [`run`], but calls `interrupt` after this many [steps]. If that returns false, the run ends there without a result.
pub fn run_interrupted<T: 'static>(
    seed: u64,
    main: impl Future<Output = T> + 'static,
    after_steps: u64,
    interrupt: impl FnOnce() -> bool,
) -> Option<T> {
    let mut interrupt = Some(interrupt);
    STEPS.set(0);
    NOW.set(0);
    let dice = Dice::of([seed, 0, 0, 0]);
    let tasks = Tasks {
        slots: Vec::new(),
        vacant: Vec::new(),
        spawned: 0,
        ready: Vec::new(),
        timers: Vec::new(),
        frozen: Vec::new(),
        waiting: Vec::new(),
        dead: Vec::new(),
        dice,
    };
    TASKS.set(Some(tasks));
    let _end = End;
    let result = Rc::new(Cell::new(None));
    let place = Rc::clone(&result);
    // In a box, because each step looks for the result, and would move all of it.
    spawn(UNIVERSE, async move { place.set(Some(Box::new(main.await))) });
    let mut context = Context::from_waker(Waker::noop());
    loop {
        if with(|tasks| !tasks.dead.is_empty()) {
            drop(with(|tasks| mem::take(&mut tasks.dead)));
        }
        if let Some(output) = result.take() {
            return Some(*output);
        }
        if steps() == after_steps && interrupt.take().is_some_and(|interrupt| !interrupt()) {
            return None;
        }
        let Some((task, mut work)) = with(Tasks::next) else {
            with(Tasks::pass_time);
            continue;
        };
        STEPS.set(steps() + 1);
        CURRENT.set(Some(task));
        let polled = work.as_mut().poll(&mut context);
        CURRENT.set(None);
        with(|tasks| tasks.put_back(task, polled.is_pending().then_some(work)));
    }
}

/// Drops all tasks when a run ends, also by a panic.
struct End;

impl Drop for End {
    fn drop(&mut self) {
        // Taken out first, because what a task drops may look for the tasks.
        let tasks = TASKS.take();
        drop(tasks);
    }
}

/// Starts a task. It runs for the first time after the present one.
pub fn spawn(owner: Owner, work: impl Future<Output = ()> + 'static) -> Task {
    let work: Work = Box::pin(work);
    with(|tasks| {
        let place = tasks.vacant.pop().unwrap_or_else(|| {
            tasks.slots.push(None);
            (tasks.slots.len() - 1) as u32
        });
        tasks.spawned += 1;
        let task = Task { place, number: tasks.spawned };
        tasks.slots[place as usize] = Some(Slot { task, owner, queued: true, work: Some(work) });
        tasks.ready.push(task);
        task
    })
}

/// Lets a task run again. It does nothing if the task has ended.
pub fn wake(task: Task) {
    with(|tasks| tasks.wake(task));
}

/// Ends a task where it waits. If it runs now, it ends when it waits next.
pub fn kill(task: Task) {
    with(|tasks| tasks.kill(|slot| slot.task == task));
}

/// Ends all tasks of an owner, as [`kill`] does, and lets its next tasks run even if it was frozen.
pub fn kill_all(owner: Owner) {
    with(|tasks| {
        tasks.kill(|slot| slot.owner == owner);
        tasks.frozen.retain(|frozen| *frozen != owner);
    });
}

/// Lets no task of the owner run until it is [thawed](thaw).
pub fn freeze(owner: Owner) {
    with(|tasks| tasks.frozen.push(owner));
}

pub fn thaw(owner: Owner) {
    with(|tasks| {
        tasks.frozen.retain(|frozen| *frozen != owner);
        // Those of other frozen owners come back here when it is their turn.
        tasks.ready.append(&mut tasks.waiting);
    });
}

/// Waits until the time `at`, in nanoseconds. Returns at once if it has passed.
pub async fn sleep_until_ns(at: u64) {
    let mut alarm = Alarm::at(at);
    poll_fn(|_| alarm.ring()).await;
}

pub async fn sleep_ns(ns: u64) {
    sleep_until_ns(now_ns().saturating_add(ns)).await;
}

/// Runs a future until the time `end`. If it is not ready by then, the result is `None`, and the future can be continued
/// later.
pub async fn before<F: Future>(end: u64, mut future: Pin<&mut F>) -> Option<F::Output> {
    let mut alarm = Alarm::at(end);
    poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => alarm.ring().map(|()| None),
    })
    .await
}

/// A timer for the task that asks it. It can be asked many times, and wakes the task once.
pub struct Alarm {
    at: u64,
    set: bool,
}

impl Alarm {
    pub fn at(at: u64) -> Self {
        Self { at, set: false }
    }

    /// Whether the alarm has yet to ring, and does so by the time `due`.
    pub fn is_set_before(&self, due: u64) -> bool {
        now_ns() < self.at && self.at <= due
    }

    /// Ready when the time has come. Otherwise the present task is woken then.
    pub fn ring(&mut self) -> Poll<()> {
        if self.at <= now_ns() {
            return Poll::Ready(());
        }
        if !mem::replace(&mut self.set, true) {
            with(|tasks| tasks.set_timer(self.at, current()));
        }
        Poll::Pending
    }
}

impl Tasks {
    fn slot(&mut self, task: Task) -> Option<&mut Slot> {
        self.slots[task.place as usize].as_mut().filter(|slot| slot.task == task)
    }

    fn wake(&mut self, task: Task) {
        if let Some(slot) = self.slot(task)
            && !mem::replace(&mut slot.queued, true)
        {
            self.ready.push(task);
        }
    }

    fn set_timer(&mut self, at: u64, task: Task) {
        let place = self.timers.iter().rposition(|&(due, _)| due > at).map_or(0, |later| later + 1);
        self.timers.insert(place, (at, task));
    }

    /// Takes a ready task to run it.
    fn next(&mut self) -> Option<(Task, Work)> {
        while !self.ready.is_empty() {
            let place = below(&mut self.dice, self.ready.len() as u64) as usize;
            let task = self.ready.swap_remove(place);
            // A killed task can still be in the list.
            let Some(owner) = self.slot(task).map(|slot| slot.owner) else { continue };
            if self.frozen.contains(&owner) {
                self.waiting.push(task);
                continue;
            }
            let slot = self.slot(task)?;
            slot.queued = false;
            let work = slot.work.take().expect("a task that is ready does not run");
            return Some((task, work));
        }
        None
    }

    /// Keeps a task that waits, or ends it.
    fn put_back(&mut self, task: Task, work: Option<Work>) {
        match (self.slot(task), work) {
            (Some(slot), Some(work)) => slot.work = Some(work),
            (Some(_), None) => self.vacate(task.place),
            // It was killed while it ran.
            (None, work) => self.dead.extend(work),
        }
    }

    fn kill(&mut self, condemned: impl Fn(&Slot) -> bool) {
        for place in 0..self.slots.len() {
            if let Some(slot) = self.slots[place].take_if(|slot| condemned(slot)) {
                self.dead.extend(slot.work);
                self.vacant.push(place as u32);
            }
        }
    }

    fn vacate(&mut self, place: u32) {
        self.slots[place as usize] = None;
        self.vacant.push(place);
    }

    /// Jumps to the next time for which there is a timer, and wakes its tasks.
    fn pass_time(&mut self) {
        let (at, _) = *self.timers.last().expect("a task that waits for nothing would wait forever");
        NOW.set(at);
        while let Some((_, task)) = self.timers.pop_if(|(due, _)| *due <= at) {
            self.wake(task);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    type Log = Rc<RefCell<Vec<(u64, &'static str)>>>;

    async fn step(log: Log, name: &'static str, pause: u64, times: usize) {
        for _ in 0..times {
            sleep_ns(pause).await;
            log.borrow_mut().push((now_ns(), name));
        }
    }

    #[test]
    fn time_jumps_to_the_next_timer() {
        let log = Log::default();
        let shared = Rc::clone(&log);
        run(1, async move {
            spawn(UNIVERSE, step(Rc::clone(&shared), "slow", 50, 2));
            step(shared, "quick", 30, 4).await;
        });
        let expected = [(30, "quick"), (50, "slow"), (60, "quick"), (90, "quick"), (100, "slow"), (120, "quick")];
        assert_eq!(*log.borrow(), expected);
    }

    #[test]
    fn the_seed_decides_which_ready_task_runs_first() {
        let order = |seed| {
            let log = Log::default();
            let shared = Rc::clone(&log);
            run(seed, async move {
                for name in ["a", "b", "c"] {
                    spawn(UNIVERSE, step(Rc::clone(&shared), name, 10, 1));
                }
                sleep_ns(11).await;
            });
            log.take()
        };
        assert_eq!(order(3), order(3));
        assert!((0..20).any(|seed| order(seed) != order(3)));
    }

    #[test]
    fn a_frozen_owner_continues_where_it_was() {
        let log = Log::default();
        let shared = Rc::clone(&log);
        run(1, async move {
            spawn(2, step(shared, "frozen", 10, 2));
            sleep_ns(15).await;
            freeze(2);
            sleep_ns(100).await;
            thaw(2);
            sleep_ns(1).await;
        });
        assert_eq!(*log.borrow(), [(10, "frozen"), (115, "frozen")]);
    }

    #[test]
    fn a_killed_task_is_dropped_and_does_not_run_again() {
        let log = Log::default();
        let shared = Rc::clone(&log);
        run(1, async move {
            spawn(2, step(Rc::clone(&shared), "killed", 10, 5));
            // A task can kill itself. It runs until it waits.
            let own = Rc::clone(&shared);
            spawn(3, async move {
                kill_all(3);
                own.borrow_mut().push((now_ns(), "last words"));
                step(own, "never", 1, 1).await;
            });
            sleep_ns(25).await;
            kill_all(2);
            sleep_ns(100).await;
            assert_eq!(Rc::strong_count(&shared), 2, "the killed tasks are dropped");
        });
        assert_eq!(*log.borrow(), [(0, "last words"), (10, "killed"), (20, "killed")]);
    }

    #[test]
    fn a_future_can_continue_after_its_time_is_up() {
        let (first, second) = run(1, async {
            let mut work = pin!(async {
                sleep_ns(30).await;
                now_ns()
            });
            (before(20, work.as_mut()).await, before(100, work.as_mut()).await)
        });
        assert_eq!((first, second), (None, Some(30)));
    }
}
