//! Advisory locks: locks on numbers whose meaning the application chooses.
//!
//! A lock of a session is counted, and lasts until it is unlocked as often. A statement that fails takes and releases none.

use crate::functions::{Argument, Scalar};
use crate::settings::monitor::pid;
use crate::types::{DataType, Value};
use engine_mvcc::Claims;
use engine_mvcc::locks::Lock;
use engine_mvcc::locks::Mode::{self, Exclusive, Share};
use engine_mvcc::space::ADVISORY;

/// Each function takes one number or two.
macro_rules! functions {
    ($($name:literal: $result:ident = $call:ident($mode:ident) $(.$flag:ident())*,)*) => {
        pub(crate) static FUNCTIONS: &[Scalar] = &[
            $(Scalar::of_session($name, &[Argument::INTEGER], DataType::$result, |claims, args| $call(claims, named(args, $mode)))$(.$flag())*,
            Scalar::of_session($name, &[Argument::INTEGER; 2], DataType::$result, |claims, args| $call(claims, named(args, $mode)))$(.$flag())*,)*
            Scalar::of_session("pg_advisory_unlock_all", &[], DataType::Text, |claims, _| {
                for lock in std::mem::take(of_session(claims)) {
                    note_release(claims, lock);
                }
                void()
            }),
            Scalar::of_session("pg_backend_pid", &[], DataType::Integer, |claims, _| {
                Value::Integer(pid(claims.attempt.known.session).into())
            }),
        ];
    };
}

functions! {
    "pg_advisory_lock": Text = lock(Exclusive),
    "pg_advisory_lock_shared": Text = lock(Share),
    "pg_try_advisory_lock": Boolean = try_lock(Exclusive),
    "pg_try_advisory_lock_shared": Boolean = try_lock(Share),
    "pg_advisory_unlock": Boolean = unlock(Exclusive),
    "pg_advisory_unlock_shared": Boolean = unlock(Share),
    "pg_advisory_xact_lock": Text = lock_for_transaction(Exclusive).locks_for_transaction(),
    "pg_advisory_xact_lock_shared": Text = lock_for_transaction(Share).locks_for_transaction(),
    "pg_try_advisory_xact_lock": Boolean = try_lock_for_transaction(Exclusive).locks_for_transaction(),
    "pg_try_advisory_xact_lock_shared": Boolean = try_lock_for_transaction(Share).locks_for_transaction(),
}

fn named(args: &[&Value], mode: Mode) -> Lock {
    let mut key = vec![ADVISORY];
    for arg in args {
        let Value::Integer(number) = arg else { unreachable!("the function takes integers, and no NULL") };
        key.extend(number.to_be_bytes());
    }
    Lock::new(key, mode)
}

/// PostgreSQL shows the type `void` as an empty text.
fn void() -> Value {
    "".into()
}

fn of_session(claims: &mut Claims) -> &mut Vec<Lock> {
    let attempt = &mut claims.attempt;
    attempt.session.get_or_insert_with(|| attempt.known.advisory.clone())
}

fn lock(claims: &mut Claims, lock: Lock) -> Value {
    of_session(claims).push(lock);
    void()
}

fn try_lock(claims: &mut Claims, lock: Lock) -> Value {
    let is_free = claims.want_at_once(lock.clone());
    of_session(claims).extend(is_free.then_some(lock));
    is_free.into()
}

fn unlock(claims: &mut Claims, lock: Lock) -> Value {
    let Some(position) = of_session(claims).iter().rposition(|other| *other == lock) else { return false.into() };
    of_session(claims).remove(position);
    note_release(claims, lock);
    true.into()
}

/// A statement that takes and releases a lock must wait for it too.
fn note_release(claims: &mut Claims, lock: Lock) {
    if !claims.attempt.known.advisory.contains(&lock) {
        claims.attempt.momentary.push(lock);
    }
}

fn lock_for_transaction(claims: &mut Claims, Lock { key, mode, .. }: Lock) -> Value {
    claims.claim(&key, mode);
    void()
}

fn try_lock_for_transaction(claims: &mut Claims, Lock { key, mode, .. }: Lock) -> Value {
    claims.try_claim(&key, mode).into()
}
