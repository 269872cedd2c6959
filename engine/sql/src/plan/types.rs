//! EXPLAIN (TYPES): the types of a statement's parameters and result columns, without running it.
//!
//! Clients ask for them before they send values. A parameter whose type nobody has given is bound as TEXT, and a text
//! parameter takes on the type that its context asks for. The plan shows that type as a cast, which is read here.

use std::borrow::Cow;
use std::sync::Arc;

use super::{Body, Environment, Options, Result};
use crate::algebra::{Expr, Node};
use crate::binder::{Binder, Delete, Insert, Merge, Update};
use crate::optimizer::Facts;
use crate::syntax::ast;
use crate::types::{Column, DataType, Value};

/// The most parameters of a statement, as in PostgreSQL.
const MAX_PARAMETERS: usize = 65_535;

/// The types of parameters without values. Most statements come without values, and need no copy of this.
static TEXTS: [Option<DataType>; MAX_PARAMETERS] = [Some(DataType::Text); MAX_PARAMETERS];

/// Plans EXPLAIN (TYPES). Its result is computed here and stored in the plan. `given` are the types of the values that
/// came with it, `None` for NULL; each of them is taken as it is.
pub(super) fn explain(
    statement: &ast::Node,
    given: &[Option<DataType>],
    facts: &Facts<'_>,
    environment: Environment<'_>,
) -> Result<Body> {
    let mut rows = Vec::new();
    // The session handles these itself. They have neither parameters nor results.
    if !matches!(statement, ast::Node::Transaction(_)) {
        let mut params = Cow::Borrowed(&TEXTS[..]);
        for (position, given) in given.iter().enumerate().take(MAX_PARAMETERS).filter(|(_, given)| given.is_some()) {
            params.to_mut()[position] = *given;
        }
        let binder = Binder::within(facts.catalog(), environment, &params).with_dialect(environment.dialect());
        let options = Options { optimize: false, ..environment.options };
        let body = Body::new(statement, &binder, facts, Environment { options, ..environment })?;
        let params = body.params().into_iter().enumerate().map(|(position, wanted)| {
            let datatype = given.get(position).copied().flatten().or(wanted).unwrap_or(DataType::Text);
            row("parameter", &format!("${}", position + 1), Some(datatype))
        });
        rows.extend(params);
        match (&body, body.columns()) {
            (Body::Load(load), _) => {
                let columns = load.columns.iter().map(|&position| &load.target.table.columns[position]);
                rows.extend(columns.map(|column| row("parameter", &column.name, Some(column.datatype))));
            }
            (Body::Explain { .. }, _) => rows.push(row("column", "QUERY PLAN", Some(DataType::Text))),
            (_, columns) => {
                rows.extend(columns.into_iter().flatten().map(|column| row("column", &column.name, column.datatype)));
            }
        }
    }
    let column = |name: &str, datatype| Column { name: name.into(), datatype: Some(datatype) };
    let [kind, name, datatype] = ["kind", "name", "type"].map(|name| column(name, DataType::Text));
    let columns = [kind, name, datatype, column("oid", DataType::Integer)];
    Ok(Body::Query {
        node: Node::Rows { rows: Arc::new(rows), width: columns.len() },
        columns: columns.to_vec(),
        modifiers: Vec::new(),
    })
}

fn row(kind: &str, name: &str, datatype: Option<DataType>) -> Vec<Value> {
    let oid = Value::Integer(datatype.unwrap_or(DataType::Text).oid().into());
    vec![kind.into(), name.into(), datatype.map(|datatype| datatype.to_string()).into(), oid]
}

impl Body {
    /// The type that each parameter is cast to first; `None` if it is used as it is.
    fn params(&self) -> Vec<Option<DataType>> {
        let mut params: Vec<Option<DataType>> = Vec::new();
        self.walk(&mut |_, expr| {
            let (position, to) = match expr {
                // Further ones are the rows of stages.
                Expr::Parameter(position @ ..MAX_PARAMETERS) => (*position, None),
                Expr::Cast(operand, to) => match **operand {
                    Expr::Parameter(position) => (position, Some(*to)),
                    _ => return,
                },
                _ => return,
            };
            if params.len() <= position {
                params.resize(position + 1, None);
            }
            params[position] = params[position].or(to);
        });
        params
    }

    /// Walks the expressions of the statement, but not the DEFAULTs and CHECKs of its table, which have no parameters.
    fn walk(&self, f: &mut dyn FnMut(usize, &Expr)) {
        let returning = match self {
            Self::Query { node, .. } | Self::Merge(Merge { source: node, .. }) => return node.walk(0, f),
            Self::Explain { body, .. } => return body.walk(f),
            Self::Direct(_) | Self::Load(_) => return,
            Self::Call(invocation, _) => return invocation.args.iter().for_each(|arg| arg.walk(0, f)),
            Self::Staged { stages, body, .. } => return stages.iter().chain([&**body]).for_each(|part| part.walk(f)),
            Self::Insert(Insert { source, conflict, returning, .. }) => {
                source.walk(0, f);
                if let Some((assignments, filter)) = conflict.as_ref().and_then(|conflict| conflict.update.as_ref()) {
                    assignments.exprs().chain(filter).for_each(|expr| expr.walk(0, f));
                }
                returning
            }
            Self::Update(Update { source, returning, .. }) | Self::Delete(Delete { source, returning, .. }) => {
                source.walk(0, f);
                returning
            }
        };
        returning.iter().flat_map(|returning| &returning.exprs).for_each(|expr| expr.walk(0, f));
    }
}
