use super::*;

fn book() -> Item {
    Item::new(ItemKind::Transaction, "book")
}

fn write(line: u32) -> Item {
    Item::new(ItemKind::Write, "book").at(format!("a.toml:{line}"))
}

#[test]
fn one_item_does_not_vouch_for_another() {
    let mut run = Account::default();
    run.count(Item::new(ItemKind::Transaction, "visit")).succeed(9);
    run.count(write(7));
    for error in ["a conflict", "no such guest", "no such guest"] {
        run.count(book()).stop(error);
    }
    assert_eq!(run.vacuity(), None);
    assert_eq!(run.missing(), [r#"the transaction "book" never succeeded, most often because of this: no such guest"#]);

    let mut other = Account::default();
    other.count(book()).succeed(1);
    run.add(&other);
    assert_eq!(run.missing(), [r#"the write of "book" at a.toml:7 never committed a change"#]);
    run.count(write(7)).expected = Expectation::Rare;
    assert_eq!((run.missing().len(), run.tolerated().len()), (0, 1));
}

#[test]
fn an_expected_failure_must_run_and_be_no_mistake() {
    let mut run = Account::default();
    run.count(book()).expected = Expectation::Failure;
    assert_eq!(run.missing().len(), 1);
    run.count(book()).stop("refused");
    assert!(run.missing().is_empty() && run.vacuity().is_none());
    run.count(book()).is_wrong = true;
    assert_eq!(run.vacuity().unwrap().anomaly, "failed-statements");
}

#[test]
fn a_repair_may_move_a_write_but_not_lose_it() {
    let (mut failure, mut repair) = (Account::default(), Account::default());
    failure.count(write(7)).succeed(2);
    failure.count(Item::new(ItemKind::Invariant, "one seat"));
    repair.count(write(9));
    let unmet = repair.unmet(&failure.needs());
    assert!(unmet[0].contains("a.toml:9") && unmet[1].contains("one seat"), "{unmet:?}");
    repair.count(write(9)).succeed(1);
    repair.count(Item::new(ItemKind::Invariant, "one seat")).check(true);
    assert_eq!(repair.unmet(&failure.needs()), [""; 0]);
}

#[test]
fn a_sum_stays_small_and_keeps_its_most_frequent_error() {
    let mut sum = Account::default();
    for value in 0..100 {
        let mut run = Account::default();
        run.count(book()).stop(&format!("bad value {value}"));
        run.count(book()).stop("no table");
        sum.add(&serde_json::from_str(&serde_json::to_string(&run).unwrap()).unwrap());
    }
    assert!(sum.count(book()).errors.len() < 20 && sum.missing()[0].ends_with("no table"));
}
