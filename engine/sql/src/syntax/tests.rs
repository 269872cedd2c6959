//! The texts that the schema stores: how they are spelled, and that those of earlier versions keep their meaning.

use super::ast::{Node, Query};
use super::{parse, parse_query};

/// The query of a new view, and the text that is stored for it.
fn view(query: &str) -> (Query, String) {
    match parse(&format!("CREATE VIEW v AS {query}")).map(|statement| statement.node) {
        Ok(Node::CreateView(view)) => (view.query, view.text),
        other => panic!("{other:?}: {query}"),
    }
}

#[test]
fn a_stored_text_has_a_regular_spelling_and_the_same_meaning() {
    for (written, stored) in [
        (
            "select Price p,t . * from T where a!=1/* b */and not\"C\"",
            "SELECT Price AS p, t.* FROM T WHERE a <> 1 AND NOT \"C\"",
        ),
        (
            "select count (*), cast (a as numeric (5, -2)) :: text [ ]",
            "SELECT count(*), CAST(a AS NUMERIC(5,-2))::TEXT[]",
        ),
        ("select E'it\\'s'\n'!', $$a$$, TRUE, null, a isnull", "SELECT 'it''s!', 'a', true, NULL, a IS NULL"),
        ("select - - 1, 3 ! !, a [1 : 2], a = any (b), a ?| b", "SELECT - -1, 3! !, a[1:2], a = ANY(b), a ?| b"),
        ("select ~ 8 + 2, ~ (8 + 2), @ @ 1 * 2 - 3", "SELECT ~(8 + 2), ~(8 + 2), @ @(1 * 2 - 3)"),
        ("select a = b ~ c, a ~ b || c, a || b ~ c and d", "SELECT a = (b ~ c), (a ~ b) || c, a || b ~ c AND d"),
        ("select a || b ^@ c::text, (a || b) ^@ c", "SELECT (a || b) ^@ (c::TEXT), (a || b) ^@ c"),
        ("select not exists (select 1) is null", "SELECT NOT (EXISTS (SELECT 1) IS NULL)"),
        ("select char 'abc'", "SELECT CAST('abc' AS bpchar)"),
        ("table only t", "SELECT * FROM t"),
    ] {
        let (query, text) = view(written);
        assert_eq!(text, stored);
        assert_eq!(parse_query(&text), Ok(query), "{text}");
    }
}

/// Each first text is what revision 12b0a83 has stored for a view with the meaning of the second one.
#[test]
fn a_released_text_keeps_its_meaning() {
    for (stored, meaning) in [
        ("SELECT ~8 + 2, @3 - 10", "SELECT (~8) + 2, (@3) - 10"),
        ("SELECT a ~ b || c, a = b ~ c, a || b ^@ c", "SELECT a ~ (b || c), (a = b) ~ c, a || (b ^@ c)"),
        ("SELECT NOT EXISTS (SELECT 1) IS NULL", "SELECT (NOT EXISTS (SELECT 1)) IS NULL"),
        ("SELECT CHAR 'abc'", "SELECT CHAR(1) 'abc'"),
        ("SELECT k FROM t, u FOR SHARE OF \"$key\".t.u", "SELECT k FROM t, u FOR KEY SHARE OF t, u"),
        ("SELECT k FROM t FOR UPDATE OF \"$key\" NOWAIT", "SELECT k FROM t FOR NO KEY UPDATE NOWAIT"),
        (
            "SELECT sum(a) OVER (PARTITION BY \"$exclude ties\", b ROWS 1 PRECEDING)",
            "SELECT sum(a) OVER (PARTITION BY b ROWS 1 PRECEDING EXCLUDE TIES)",
        ),
    ] {
        assert_eq!(parse_query(stored), Ok(view(meaning).0), "{stored}");
    }
    let twice = "SELECT * FROM a JOIN b USING(id, id)";
    assert!(parse_query(twice).is_ok() && parse(twice).is_err());
}
