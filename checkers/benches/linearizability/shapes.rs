//! Generates histories of certain shapes, as clients of a correct object would see them.

use checkers::history::Operation;
use checkers::linearizability::{cas_register, key_value};
use rand_core::{Rng as _, SeedableRng as _};
use rand_xoshiro::SplitMix64;
use stateright::semantics::SequentialSpec;

/// Pseudorandom numbers from a seed (`SplitMix64`).
pub struct Dice(SplitMix64);

impl Dice {
    pub fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }
}

/// Runs `count` operations of sequential clients on `model`. At each step, a random client makes its next invocation,
/// takes effect or completes. One call in `crash` never completes, and may take effect later or never; its client
/// continues under another name. With `crash` = 0, all calls complete.
pub fn run<M: SequentialSpec>(
    mut model: M,
    clients: u64,
    count: usize,
    crash: u64,
    dice: &mut Dice,
    mut ask: impl FnMut(&mut Dice, u64, usize) -> M::Op,
) -> Vec<Operation<M::Op, M::Ret>> {
    let mut operations: Vec<Operation<M::Op, M::Ret>> = Vec::new();
    let mut names: Vec<u64> = (0..clients).collect();
    // By client: its open call, and whether the call has taken effect.
    let mut open: Vec<Option<(usize, bool)>> = vec![None; clients as usize];
    // Crashed calls that may still take effect.
    let mut late = Vec::new();
    let (mut now, mut returned) = (0, 0);
    while returned < count {
        now += 1;
        if !late.is_empty() && dice.below(20) == 0 {
            let at: usize = late.swap_remove(dice.below(late.len() as u64) as usize);
            if dice.below(2) == 0 {
                model.invoke(&operations[at].input);
            }
        }
        let client = dice.below(clients) as usize;
        match open[client] {
            None => {
                let input = ask(dice, client as u64, operations.len());
                open[client] = Some((operations.len(), false));
                operations.push(Operation { client: names[client], invoke: now, complete: None, input, output: None });
            }
            Some((at, false)) if crash > 0 && dice.below(crash) == 0 => {
                late.push(at);
                open[client] = None;
                names[client] = clients + at as u64;
                returned += 1;
            }
            Some((at, false)) => {
                let answer = model.invoke(&operations[at].input);
                operations[at].output = Some(answer);
                open[client] = Some((at, true));
            }
            Some((at, true)) => {
                operations[at].complete = Some(now);
                open[client] = None;
                returned += 1;
            }
        }
    }
    for operation in &mut operations {
        if operation.complete.is_none() {
            operation.output = None;
        }
    }
    operations
}

/// Resembles the logs of Jepsen's etcd test: five clients, a register with five values, and one timeout in eleven
/// calls.
pub fn etcd(dice: &mut Dice) -> Vec<Operation<cas_register::Op, cas_register::Ret>> {
    run(cas_register::CasRegister(None), 5, 85, 11, dice, |dice, _, _| {
        let (a, b) = (dice.below(5) as i64, dice.below(5) as i64);
        match dice.below(3) {
            0 => cas_register::Op::Read,
            1 => cas_register::Op::Write(a),
            _ => cas_register::Op::CompareAndSet { from: a, to: b },
        }
    })
}

/// Like [`etcd`], with the result of one read replaced. The history may still be linearizable.
pub fn etcd_changed(dice: &mut Dice) -> Vec<Operation<cas_register::Op, cas_register::Ret>> {
    let mut operations = etcd(dice);
    let reads: Vec<usize> = (0..operations.len())
        .filter(|at| matches!(operations[*at].output, Some(cas_register::Ret::Value(_))))
        .collect();
    if let Some(at) = reads.get(dice.below(reads.len().max(1) as u64) as usize) {
        operations[*at].output = Some(cas_register::Ret::Value(Some(dice.below(5) as i64)));
    }
    operations
}

/// Resembles Porcupine's key-value histories: ten keys; about half of the calls are appends, nearly half are gets, and
/// a few are puts.
pub fn key_value(clients: u64, count: usize, dice: &mut Dice) -> Vec<Operation<key_value::Op, key_value::Ret>> {
    run(key_value::KeyValue::default(), clients, count, 0, dice, |dice, client, serial| {
        let key = dice.below(10).to_string();
        let value = format!("x {client} {serial} y");
        match dice.below(1712) {
            0..843 => key_value::Op::Append { key, value },
            843..1636 => key_value::Op::Get { key },
            _ => key_value::Op::Put { key, value },
        }
    })
}
