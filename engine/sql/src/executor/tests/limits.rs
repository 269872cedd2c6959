//! Limits on memory, temporary files and steps, and the cleanup of temporary files.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::{collect, column, rows};
use crate::algebra::{
    Aggregate, AggregateCall, AggregateMethod, Join, JoinKind, JoinMethod, Node, SetOperator, SortKey,
};
use crate::error::{Failure, SqlState};
use crate::executor::{Context, DiskSpill, Spill, SpillFile, open};
use crate::functions::AggregateFunction;
use crate::settings::Settings;
use crate::types::Value;
use engine_base::disk::{self, Disk, File, MemDisk};

/// `count` distinct rows.
fn many(count: i64) -> Node {
    rows((0..count).map(|n| vec![Value::Integer(n * 7919 % count), Value::from(format!("row {n}"))]).collect())
}

fn sort(input: Node) -> Node {
    let keys = vec![SortKey { expr: column(0), descending: true, nulls_first: false }];
    Node::Sort { input: Box::new(input), keys, first: None }
}

/// A plan for each operator that keeps rows, over many of them.
fn keepers() -> Vec<Node> {
    let count = 3000;
    let keys = vec![(column(0), column(0))];
    let join = |method| Join { left: many(10), right: many(count), kind: JoinKind::Full, on: None, method };
    let call =
        AggregateCall { function: AggregateFunction::Count, args: vec![column(1)], distinct: true, filter: None };
    let aggregate = |groups| {
        let (calls, method) = (vec![call.clone()], AggregateMethod::Hash);
        Node::Aggregate(Box::new(Aggregate { input: many(count), groups, calls, method }))
    };
    vec![
        sort(many(count)),
        Node::Distinct { input: Box::new(many(count)) },
        Node::Set {
            operator: SetOperator::Intersect,
            all: false,
            left: Box::new(many(10)),
            right: Box::new(many(count)),
        },
        Node::Join(Box::new(join(JoinMethod::NestedLoop))),
        Node::Join(Box::new(join(JoinMethod::Hash { keys, residual: None }))),
        aggregate(vec![column(0)]),
        aggregate(vec![]),
        Node::With {
            id: 0,
            common: Box::new(many(count)),
            recursive: None,
            body: Box::new(Node::Common { id: 0, width: 2 }),
        },
    ]
}

fn state(result: Result<impl Sized, Failure>) -> SqlState {
    match result {
        Err(Failure::Sql(error)) => error.state,
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("it did not fail"),
    }
}

const TIGHT: Settings = Settings { memory: 20_000, temporary: 1 << 30, ..Settings::UNLIMITED };

#[test]
fn memory_is_limited() {
    for node in keepers() {
        let ctx = Context::without_data(&[]).with_settings(TIGHT);
        assert_eq!(state(collect(&node, &ctx)), SqlState::OUT_OF_MEMORY, "{node:.40?}");
        drop(ctx);
        let spill = DiskSpill::open(MemDisk::new(), "tmp").unwrap();
        let ctx = Context::without_data(&[]).with_settings(TIGHT).with_spill(&spill);
        assert_eq!(collect(&node, &ctx).unwrap().len(), super::run(&node).len());
        let settings = Settings { temporary: 30_000, ..TIGHT };
        let ctx = Context::without_data(&[]).with_settings(settings).with_spill(&spill);
        assert_eq!(state(collect(&node, &ctx)), SqlState::OUT_OF_MEMORY, "{node:.40?}");
    }
}

#[test]
fn steps_are_limited() {
    for node in keepers() {
        let ctx = Context::without_data(&[]).with_settings(Settings { steps: 1000, ..Settings::default() });
        assert_eq!(state(collect(&node, &ctx)), SqlState::QUERY_CANCELED);
        let cancelled = AtomicBool::new(true);
        let ctx = Context::without_data(&[]).with_cancellation(&cancelled);
        assert_eq!(state(collect(&node, &ctx)), SqlState::QUERY_CANCELED);
        cancelled.store(false, Ordering::Relaxed);
        assert!(collect(&node, &ctx).is_ok());
    }
}

#[test]
fn temporary_files_go_when_a_statement_ends() {
    let disk = MemDisk::new();
    let spill = DiskSpill::open(disk.clone(), "tmp").unwrap();
    let files = || disk.list("tmp").unwrap().len();
    for node in keepers() {
        let ctx = Context::without_data(&[]).with_settings(TIGHT).with_spill(&spill);
        let mut rows = open(&node, &ctx).unwrap();
        rows.next_batch().unwrap();
        // A statement that is dropped halfway.
        drop(rows);
        drop(ctx);
        assert_eq!(files(), 0);
        let settings = Settings { temporary: 60_000, ..TIGHT };
        let ctx = Context::without_data(&[]).with_settings(settings).with_spill(&spill);
        drop(collect(&node, &ctx));
        drop(ctx);
        assert_eq!(files(), 0);
    }
}

#[test]
fn a_sort_that_just_fits_leaves_half_of_the_memory_to_what_cannot_spill() {
    let spill = DiskSpill::open(MemDisk::new(), "tmp").unwrap();
    let collect_sorted = |count: usize| {
        let function = AggregateFunction::Collect;
        let calls = vec![AggregateCall { function, args: vec![column(0)], distinct: false, filter: None }];
        let (input, method) = (sort(many(count as i64)), AggregateMethod::Hash);
        let node = Node::Aggregate(Box::new(Aggregate { input, groups: Vec::new(), calls, method }));
        collect(&node, &Context::without_data(&[]).with_settings(TIGHT).with_spill(&spill))
    };
    let values_that_fit = TIGHT.memory / size_of::<Value>();
    for count in (1..values_that_fit / 2).step_by(10) {
        collect_sorted(count).unwrap_or_else(|error| panic!("{count} rows: {error}"));
    }
    assert_eq!(state(collect_sorted(values_that_fit + 1)), SqlState::OUT_OF_MEMORY);
}

/// Temporary files that keep their names, as in earlier versions.
struct Named(MemDisk, Cell<u64>);

impl Spill for Named {
    fn create(&self) -> Result<Box<dyn SpillFile>, disk::Error> {
        let number = self.1.replace(self.1.get() + 1);
        Ok(Box::new(Changed(self.0.open(&format!("tmp/{number:08}"))?, Rc::default())))
    }
}

/// A temporary file whose first byte reads back changed while the flag is set.
struct Changed<F>(F, Rc<Cell<bool>>);

impl<F: File> SpillFile for Changed<F> {
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), disk::Error> {
        self.0.write_at(data, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<(), disk::Error> {
        self.0.read_at(buffer, offset)?;
        buffer[0] ^= u8::from(self.1.get());
        Ok(())
    }
}

#[test]
fn files_that_were_left_go_when_their_place_is_opened() {
    for node in keepers() {
        let disk = MemDisk::new();
        disk.create_dir("tmp").unwrap();
        let left = Named(disk.clone(), Cell::new(0));
        let ctx = Context::without_data(&[]).with_settings(TIGHT).with_spill(&left);
        collect(&node, &ctx).unwrap();
        let bytes = || -> u64 {
            let names = disk.list("tmp").unwrap();
            names.iter().map(|name| disk.open(&format!("tmp/{name}")).unwrap().len().unwrap()).sum()
        };
        assert_ne!(bytes(), 0, "{node:.40?}");
        DiskSpill::open(disk.clone(), "tmp").unwrap();
        // Empty files stay, because nothing shows that they belong to the database.
        assert_eq!(bytes(), 0, "{node:.40?}");
    }
}

#[test]
fn a_temporary_file_has_no_name_that_a_crash_could_leave() {
    let disk = MemDisk::new();
    let spill = DiskSpill::open(disk.clone(), "tmp").unwrap();
    disk.open("tmp/00000001").unwrap().write_at(b"mine", 0).unwrap();
    let files: Vec<_> = (0..3).map(|_| spill.create().unwrap()).collect();
    files.iter().zip(["a", "b", "c"]).for_each(|(file, text)| file.write_at(text.as_bytes(), 0).unwrap());
    assert_eq!(disk.list("tmp").unwrap(), ["00000001"]);
    let read = |file: &dyn SpillFile| {
        let mut byte = [0];
        file.read_at(&mut byte, 0).unwrap();
        byte[0]
    };
    assert_eq!(files.iter().map(|file| read(&**file)).collect::<Vec<_>>(), b"abc");
    assert_eq!(disk.open("tmp/00000001").unwrap().len().unwrap(), 4);
}

#[test]
fn a_temporary_file_that_comes_back_changed_fails_the_statement() {
    struct Changing(Rc<Cell<bool>>);

    impl Spill for Changing {
        fn create(&self) -> Result<Box<dyn SpillFile>, disk::Error> {
            Ok(Box::new(Changed(MemDisk::new().open("file")?, Rc::clone(&self.0))))
        }
    }

    let changed = Rc::new(Cell::new(false));
    let spill = Changing(Rc::clone(&changed));
    let node = sort(many(20_000));
    // Runs of several blocks. Only the first block of each has been read when the first rows come.
    let settings = Settings { memory: 500_000, ..TIGHT };
    let ctx = Context::without_data(&[]).with_settings(settings).with_spill(&spill);
    let mut rows = open(&node, &ctx).unwrap();
    rows.next_batch().unwrap();
    changed.set(true);
    assert_eq!(state(rows.collect()), SqlState::IO_ERROR);
}

#[test]
fn operators_over_one_another_are_limited() {
    let mut node = many(1);
    for _ in 0..1000 {
        node = Node::Distinct { input: Box::new(node) };
    }
    let ctx = Context::without_data(&[]);
    assert_eq!(state(collect(&node, &ctx)), SqlState::STATEMENT_TOO_COMPLEX);
}
