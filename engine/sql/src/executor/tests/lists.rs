//! Hashed lists give the same results as a search item by item.

use bolero::check;

use super::{Dice, column, integer};
use crate::algebra::Binary;
use crate::algebra::Expr;
use crate::executor::{Context, comparison, truth};
use crate::functions::operators::or;
use crate::types::Value;

#[test]
fn a_hashed_list_gives_what_its_comparisons_give() {
    check!().with_type::<Vec<u8>>().with_iterations(effort::scaled(10_000)).with_max_len(80).for_each(|bytes| {
        let mut dice = Dice::new(bytes);
        let mut items: Vec<Value> = (0..20).map(|_| Value::Integer(dice.below(40) as i64)).collect();
        items.extend(dice.flip().then(|| dice.value()));
        let list = items.iter().cloned().map(Expr::Constant).collect();
        let (is_in, ctx) = (Expr::In { expr: Box::new(column(0)), list, negated: false }, Context::without_data(&[]));
        for value in (0..8).map(|_| dice.value()) {
            let meant = items.iter().map(|item| comparison(Binary::Equal, &value, item)).fold(Some(false), or);
            assert_eq!(truth(&is_in, std::slice::from_ref(&value), &ctx).unwrap(), meant, "{value:?} in {items:?}");
        }
    });
}

#[test]
fn a_list_that_reads_the_row_is_not_hashed() {
    let list = (100..120).map(integer).chain([column(1)]).collect();
    let (is_in, ctx) = (Expr::In { expr: Box::new(column(0)), list, negated: false }, Context::without_data(&[]));
    for n in 0..4 {
        assert_eq!(truth(&is_in, &[n.into(), n.into()], &ctx).unwrap(), Some(true));
    }
}
