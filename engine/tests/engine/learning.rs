//! Learned estimates, on data that is skewed and correlated.

use std::collections::BTreeSet;

use engine::Database;
use engine::storage::Memory;
use engine_base::mix::splitmix64;

use crate::plans::Client;

/// Low numbers of cities and of customers are far more frequent than high ones. The city determines the country, incomes
/// rise with the age, the young order most, and an order is shipped within ten days.
fn shop() -> (Database<Memory>, Client) {
    let database = Database::in_memory();
    database.renew_statistics(None);
    let mut client = Client(database.session());
    client.run(
        "CREATE TABLE customers (id int PRIMARY KEY, city int, country int, age int, income int);
         CREATE TABLE orders (id int PRIMARY KEY, customer int, country int, placed int, shipped int);
         CREATE INDEX ON orders (customer);
         INSERT INTO customers SELECT i, city, city / 8, 20 + i / 20, i / 10 + floor(random() * 10)
             FROM (SELECT i, floor(120 * random() ^ 2)::int AS city FROM generate_series(0, 999) i) drawn;
         INSERT INTO orders SELECT i, customer, country, day, day + floor(random() * 10) FROM customers JOIN
             (SELECT i, floor(1000 * random() ^ 4)::int AS customer, floor(365 * sqrt(random()))::int AS day
              FROM generate_series(1, 3000) i) drawn ON id = customer;
         ANALYZE",
    );
    (database, client)
}

const JOINED: &str = "customers c JOIN orders o ON c.id = o.customer";
const KINDS: u64 = 6;

fn query(kind: u64, seed: u64) -> String {
    let [x, y] = [splitmix64(seed), splitmix64(!seed)];
    let (city, age, day) = (x % 120, 20 + x % 45, x % 340);
    let ages = format!("age BETWEEN {age} AND {}", age + 1 + y % 5);
    let from = match kind {
        0 => format!("customers WHERE city = {city} AND country = {}", city / 8),
        1 => format!("customers WHERE {ages} AND income < {}", y % 110),
        2 => format!("orders WHERE placed >= {day} AND shipped <= {}", day + 10 + y % 20),
        3 => format!("{JOINED} WHERE {ages}"),
        4 => format!("{JOINED} WHERE city = {city} AND o.country = {}", city / 8),
        // Here the statistics are right, and learning can only do harm.
        _ => format!("orders WHERE placed > {day} AND id < {}", y % 3000),
    };
    format!("SELECT 1 FROM {from}")
}

fn median(errors: &[f64]) -> f64 {
    let mut errors = errors.to_vec();
    errors.sort_by(f64::total_cmp);
    errors[errors.len() / 2]
}

#[test]
fn learning_halves_the_median_error_of_unseen_queries() {
    let (_, mut client) = shop();
    let (mut training, mut unseen) = (Vec::new(), Vec::new());
    for kind in 0..KINDS {
        let mut known = BTreeSet::new();
        let mut distinct = (kind << 32..).map(|seed| query(kind, seed)).filter(|query| known.insert(query.clone()));
        training.extend(distinct.by_ref().take(40));
        unseen.extend(distinct.take(25));
    }
    let before: Vec<f64> = unseen.iter().map(|query| client.error(query)).collect();
    client.run("SET learned_estimates = on");
    for query in &training {
        client.run(query);
    }
    let after: Vec<f64> = unseen.iter().map(|query| client.error(query)).collect();
    for (kind, (before, after)) in before.chunks(25).zip(after.chunks(25)).enumerate() {
        eprintln!("kind {kind}: {:.2} before, {:.2} after", median(before), median(after));
    }
    let (before, after) = (median(&before), median(&after));
    eprintln!("all: {before:.2} before, {after:.2} after");
    assert!(after <= before / 2.0);
}

#[test]
fn a_cached_plan_follows_what_another_session_has_learned() {
    let (database, mut client) = shop();
    // These few customers have a third of all orders.
    let query = format!("SELECT sum(placed) FROM {JOINED} WHERE age = 20");
    let (rows, plain) = (client.rows(&query), client.plan(&query));
    client.run("SET learned_estimates = on");
    let explain = client.0.prepare(&format!("EXPLAIN {query}")).unwrap();
    let before = format!("{:?}", client.0.run(&explain, &[]));
    assert!(before.contains("Lateral join") && !before.contains("learned"), "{before}");

    Client(database.session()).run(&format!("SET learned_estimates = on; {query}"));
    let after = format!("{:?}", client.0.run(&explain, &[]));
    assert!(after.contains("Hash join") && after.contains("learned"), "{after}");
    assert_eq!(client.rows(&query), rows);
    // The hash join has not kept any orders from being counted.
    client.expect("SELECT * FROM orders", "rows≈3000 learned");

    client.run("RESET learned_estimates");
    assert_eq!(client.plan(&query), plain);
}

#[test]
fn partial_counts_and_hidden_rows_teach_nothing() {
    let (_, mut client) = shop();
    let query = "SELECT * FROM orders WHERE placed > 100";
    client.run(&format!("SET learned_estimates = on; {query} LIMIT 5"));
    assert!(!client.plan(query).contains("learned"));
    client.run(query);
    client.expect(query, "learned");

    client.run(
        "CREATE ROLE clerk; GRANT SELECT ON orders TO clerk; ALTER TABLE orders ENABLE ROW LEVEL SECURITY;
         CREATE POLICY own ON orders USING (country = 1); SET ROLE clerk",
    );
    client.run(query);
    assert!(!client.plan(query).contains("learned"));
}
