//! Keeps the modules of this crate in layers.

use engine_testing::layers::{assert_layered, violations_in};

/// The top-level modules, the lowest first. Each may use only those before it. The root of the crate says what they do.
const LAYERS: &[&str] = &[
    "names",
    "error",
    "memory",
    "types",
    "schema",
    "syntax",
    "cache",
    "settings",
    "catalog",
    "locking",
    "system",
    "functions",
    "algebra",
    "binder",
    "executor",
    "optimizer",
    "dml",
    "ddl",
    "plan",
    "routine",
    "session",
];

#[test]
fn modules_use_only_lower_layers() {
    // The version is the only item that the root defines itself.
    assert_layered(env!("CARGO_MANIFEST_DIR"), LAYERS, &["crate::VERSION"]);
}

#[test]
fn each_way_upward_is_found() {
    let lower = r##"struct Table; // crate::plan
        use crate::{error::{Error, plan}, binder};
        const TEXTS: (&str, &str, char) = ("\"crate::plan", r#""crate::plan"#, '"');
        fn f<'a>(table: &'a Table) -> super::super::plan::Plan { super::g(crate::Output) }
        fn g(table: Table) { table.lock(); Table::load() }"##;
    let higher = "impl<'a> Table<'a> { pub fn lock(self) {} pub(crate) fn load() {} }";
    let sources = [("schema/keys.rs".into(), lower.into()), ("ddl/mod.rs".into(), higher.into())];
    let expected = [
        "schema/keys.rs:2: binder is above schema",
        "schema/keys.rs:4: take Output from the module that defines it",
        "schema/keys.rs:4: plan is above schema",
        "schema/keys.rs:5: Table::lock is in ddl/mod.rs",
        "schema/keys.rs:5: Table::load is in ddl/mod.rs",
    ];
    assert_eq!(violations_in(LAYERS, &sources), expected);
}
