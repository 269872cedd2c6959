//! Converts a WITH that contains INSERT, UPDATE or DELETE. Each of its common tables becomes a statement of its own.

use sqlparser::ast::{self, SetExpr};

use super::system::plain;
use super::{Result, dml, query, refuse};
use crate::syntax::ast::{Alias, Body, Common, From, Item, Name, Node, Query, Select, Stage};

pub(super) fn writes(with: &ast::With) -> bool {
    let mut bodies = with.cte_tables.iter().map(|common| &*common.query.body);
    bodies.any(|body| matches!(body, SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_)))
}

pub(super) fn convert(with: ast::With, rest: ast::Query) -> Result<Node> {
    query::check_tables(with.cte_tables.len())?;
    let stages = with.cte_tables.into_iter().map(|common| stage(common, with.recursive));
    Ok(Node::Staged(stages.collect::<Result<_>>()?, Box::new(dml::query(rest)?)))
}

fn stage(common: ast::Cte, recursive: bool) -> Result<Stage> {
    let Alias { name, columns, .. } = query::alias(common.alias)?;
    refuse!(common.from.is_some() => "FROM of a common table");
    let statement = match dml::query(*common.query)? {
        Node::Query(query) if recursive => {
            let with = vec![Common { name: name.clone(), columns: columns.clone(), query: *query }];
            let from = vec![From::Table { name: Name::new(&name), alias: None }];
            let all = Select { items: vec![Item::All { table: None }], from, ..Select::default() };
            Node::Query(Box::new(Query { recursive, with, ..plain(Body::Select(Box::new(all))) }))
        }
        other => other,
    };
    Ok(Stage { name, columns, statement })
}
