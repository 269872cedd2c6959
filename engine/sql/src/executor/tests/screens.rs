//! Scans that look at an integer before they decode the row give the same rows and errors as those that do not.

use std::sync::Arc;

use bolero::check;

use super::scans::{store, table};
use super::{Dice, collect, column, compare, integer};
use crate::algebra::{Binary, Expr, Node, Scan, SortKey};
use crate::executor::Context;
use crate::schema::Table;
use crate::types::Value;
use engine_mvcc::View;

fn unindexed() -> Arc<Table> {
    Arc::new(Table { indexes: Vec::new(), ..table(false) })
}

fn scan(table: &Arc<Table>, filter: Option<Expr>) -> Node {
    Node::Scan(Box::new(Scan { filter, ..Scan::all(Arc::clone(table), "t".to_string()) }))
}

/// A condition on one of two columns. Some conditions fail for some rows.
fn condition(dice: &mut Dice<'_>) -> Expr {
    use Binary::{Divide, Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let number = |dice: &mut Dice<'_>| match dice.below(12) {
        0 => Expr::Constant(Value::Null),
        1 => Expr::Constant(Value::Float(2.5)),
        2 => integer(i64::MIN),
        3 => integer(i64::MAX),
        4 => Expr::Parameter(0),
        n => integer(n as i64 - 6),
    };
    let tested = column(dice.below(2));
    match dice.below(8) {
        0 => {
            let (low, high) = (Box::new(number(dice)), Box::new(number(dice)));
            Expr::Between { expr: Box::new(tested), low, high, negated: dice.flip() }
        }
        1 => compare(Greater, compare(Divide, integer(6), tested), number(dice)),
        _ => {
            let op = [Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual][dice.below(6)];
            if dice.flip() { compare(op, tested, number(dice)) } else { compare(op, number(dice), tested) }
        }
    }
}

#[test]
fn a_filter_gives_the_same_within_a_scan_as_behind_it() {
    check!().with_type::<Vec<u8>>().with_iterations(effort::scaled(20_000)).with_max_len(100).for_each(|bytes| {
        let mut dice = Dice::new(bytes);
        let value = |dice: &mut Dice<'_>| match dice.below(10) {
            0 => Value::Null,
            1 => Value::Float(1.5),
            2 => Value::Integer(i64::MIN),
            3 => Value::Integer(i64::MAX),
            n => Value::Integer(n as i64 - 6),
        };
        // Numbers are read in other ways from rows that are shorter than a word.
        let text = |dice: &mut Dice<'_>| if dice.flip() { Value::Null } else { Value::from("eight bytes") };
        let rows = (0..dice.below(8)).map(|n| vec![Value::Integer(n as i64), value(&mut dice), text(&mut dice)]);
        let rows: Vec<_> = rows.collect();
        let table = unindexed();
        let (store, mut txn) = store(&table, &rows, 0);
        let view = View::new(&store, &mut txn);
        let filter =
            (0..dice.below(3)).fold(condition(&mut dice), |all, _| compare(Binary::And, all, condition(&mut dice)));
        let params = [Value::Integer(1)];
        let within = collect(&scan(&table, Some(filter.clone())), &Context::new(&view, &params));
        let behind = Node::Filter { input: Box::new(scan(&table, None)), predicate: filter };
        let behind = collect(&behind, &Context::new(&view, &params));
        assert_eq!(format!("{within:?}"), format!("{behind:?}"), "{behind:#?}");
    });
}

#[test]
fn the_first_rows_of_a_sort_are_those_of_the_whole_sort() {
    let value = |n: i64| if n % 50 == 0 { Value::Null } else { Value::Integer(n * 7919 % 1000) };
    let rows: Vec<_> = (0..4000).map(|n| vec![Value::Integer(n), value(n), Value::from("eight bytes")]).collect();
    let table = unindexed();
    let (store, mut txn) = store(&table, &rows, 0);
    let view = View::new(&store, &mut txn);
    for (descending, nulls_first) in [(false, false), (false, true), (true, false), (true, true)] {
        let sort = |first: Option<Expr>| {
            let keys = vec![SortKey { expr: column(1), descending, nulls_first }];
            let sort = Node::Sort { input: Box::new(scan(&table, None)), keys, first };
            collect(&sort, &Context::new(&view, &[])).unwrap()
        };
        assert_eq!(sort(Some(integer(100))), sort(None)[..100]);
    }
}
