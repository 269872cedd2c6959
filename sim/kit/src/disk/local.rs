//! Makes a handle that is `Send` and `Sync` for a value that is neither.
//!
//! Engines demand both of their files, even if they start no thread. So the value stays in a table of the thread that
//! plays the universe, and the handle is only its number. Any other thread finds no such number, and gets an error.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fmt, io};

/// Shared by all threads, so that a handle never finds a value of another universe.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static VALUES: RefCell<BTreeMap<u64, Rc<dyn Any>>> = const { RefCell::new(BTreeMap::new()) };
}

pub(super) struct Local<T> {
    number: u64,
    value: PhantomData<fn() -> T>,
}

impl<T: 'static> Local<T> {
    pub fn new(value: T) -> Self {
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        VALUES.with_borrow_mut(|values| values.insert(number, Rc::new(value)));
        Self { number, value: PhantomData }
    }

    pub fn get(&self) -> io::Result<Rc<T>> {
        VALUES.with_borrow(|values| Rc::clone(values.get(&self.number)?).downcast().ok()).ok_or_else(|| {
            io::Error::other("a simulated disk works only on the thread of its universe: turn background threads off")
        })
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        // While the thread ends, the table may be gone already, and the value with it.
        let _ = VALUES.try_with(|values| values.borrow_mut().remove(&self.number));
    }
}

/// Hides the number, which differs from run to run, and could reach the digest through the text of an error.
impl<T> fmt::Debug for Local<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}
