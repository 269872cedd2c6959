//! What a plan does for each kind of statement.

use std::sync::Arc;

use super::{Environment, Result, programs, stages, system_rows, types};
use crate::algebra::Node;
use crate::binder::{
    Binder, Delete, Insert, Invocation, Load, Merge, Output as Named, Query, Returning, Target, Update,
};
use crate::catalog::{Catalog, Object};
use crate::dml::{self, Writing, Written};
use crate::error::Error;
use crate::executor::output::{Output, Write};
use crate::executor::{self, Profile};
use crate::functions::routine::Called;
use crate::optimizer::{self, Facts};
use crate::plan::explain::explain;
use crate::schema::Modifiers;
use crate::settings::Variables;
use crate::syntax::ast;
use crate::types::{Column, DataType, Value};
use crate::{ddl, locking};
use engine_mvcc::Past;

#[derive(Clone, Debug)]
pub(super) enum Body {
    Query {
        node: Node,
        columns: Vec<Column>,
        /// Those of the first columns, or of all.
        modifiers: Vec<Modifiers>,
    },
    Insert(Insert),
    Update(Update),
    Delete(Delete),
    Merge(Merge),
    Load(Load),
    /// CALL or DO, with the columns of the output parameters.
    Call(Invocation, Option<Vec<Column>>),
    /// The rows of the stages become the parameters from `first` on.
    Staged {
        stages: Vec<Self>,
        steps: Vec<stages::Step>,
        first: usize,
        body: Box<Self>,
    },
    Explain {
        analyze: bool,
        bytecode: bool,
        body: Box<Self>,
    },
    /// Executed from the syntax tree: schema changes and the like.
    Direct(ast::Node),
}

impl Body {
    pub fn new(node: &ast::Node, binder: &Binder<'_>, facts: &Facts<'_>, environment: Environment<'_>) -> Result<Self> {
        let optimized = |node: Node| if environment.options.optimize { optimizer::optimize(node, facts) } else { node };
        let with_optimized_policies = |mut target: Target| {
            for policies in target.policies.iter_mut().filter(|_| environment.options.optimize) {
                policies.conditions_mut().for_each(|condition| optimizer::optimize_condition(condition, facts));
            }
            target
        };
        Ok(match node {
            ast::Node::Transaction(kind) => unreachable!("{kind:?} is for the session"),
            ast::Node::Query(query) => {
                let Query { mut node, columns } = binder.result_with_placeholders(query)?;
                if binder.is_momentary() {
                    system_rows::fill(&mut node, &*binder.listing()?, facts.catalog(), &binder.budget, environment)?;
                }
                let modifiers = columns.iter().map(|column| column.modifiers.clone()).collect();
                Self::Query { node: optimized(node), columns: columns.iter().map(Named::column).collect(), modifiers }
            }
            ast::Node::Insert(insert) => {
                let insert = binder.insert(insert)?;
                let target = with_optimized_policies(insert.target);
                Self::Insert(Insert { target, source: optimized(insert.source), ..insert })
            }
            ast::Node::Update(update) => {
                let update = binder.update(update)?;
                let target = with_optimized_policies(update.target);
                Self::Update(Update { target, source: optimized(update.source), ..update })
            }
            ast::Node::Delete(delete) => {
                let delete = binder.delete(delete)?;
                Self::Delete(Delete { source: optimized(delete.source), ..delete })
            }
            ast::Node::Merge(merge) => {
                let merge = binder.merge(merge)?;
                let target = with_optimized_policies(merge.target);
                Self::Merge(Merge { target, source: optimized(merge.source), ..merge })
            }
            ast::Node::Load { table, columns } => Self::Load(binder.load(table, columns)?),
            ast::Node::Explain { analyze, bytecode, statement } => {
                let body = Box::new(Self::new(statement, binder, facts, environment)?);
                Self::Explain { analyze: *analyze, bytecode: *bytecode, body }
            }
            ast::Node::Call(call) => {
                let invocation = binder.procedure(call)?;
                let columns = invocation.called.columns().map(|shape| shape.columns().collect());
                Self::Call(invocation, columns)
            }
            ast::Node::Do(body) => Self::Call(
                Invocation { called: Called::anonymous(body, environment), args: Vec::new(), outputs: Vec::new() },
                None,
            ),
            ast::Node::Staged(stages, body) => {
                let plan = |stage: &ast::Stage| Self::new(&stage.statement, binder, facts, environment);
                let stages = binder.stages(stages, plan, Self::stage_columns)?;
                let (first, body) = (binder.params().len(), Box::new(Self::new(body, binder, facts, environment)?));
                Self::Staged { steps: stages::order(&stages, &binder.reads_of_stages()), stages, first, body }
            }
            ast::Node::Show(what) => show(what, facts.catalog(), environment)?,
            ast::Node::Types(statement) => types::explain(statement, binder.params(), facts, environment)?,
            ast::Node::Truncate(_)
            | ast::Node::LockTables(_)
            | ast::Node::Define(_)
            | ast::Node::Manage(_)
            | ast::Node::Routine(_)
            | ast::Node::CreateTable(_)
            | ast::Node::CreateIndex(_)
            | ast::Node::CreateView(_)
            | ast::Node::Drop(_)
            | ast::Node::AlterTable(_)
            | ast::Node::Analyze(_) => Self::Direct(node.clone()),
        })
    }

    /// The result columns, if the statement returns rows.
    pub fn columns(&self) -> Option<&[Column]> {
        match self {
            Self::Query { columns, .. } => Some(columns),
            Self::Insert(Insert { returning, .. })
            | Self::Update(Update { returning, .. })
            | Self::Delete(Delete { returning, .. }) => returning.as_ref().map(|returning| &returning.columns[..]),
            Self::Call(_, columns) => columns.as_deref(),
            Self::Staged { body, .. } => body.columns(),
            Self::Merge(_) | Self::Load(_) | Self::Explain { .. } | Self::Direct(_) => None,
        }
    }

    /// The modifiers of the first result columns, or of all.
    pub fn modifiers(&self) -> &[Modifiers] {
        match self {
            Self::Query { modifiers, .. } => modifiers,
            Self::Staged { body, .. } => body.modifiers(),
            _ => &[],
        }
    }

    fn stage_columns(&self) -> Option<(&[Column], &[Modifiers])> {
        match self {
            Self::Insert(Insert { returning, .. })
            | Self::Update(Update { returning, .. })
            | Self::Delete(Delete { returning, .. }) => {
                returning.as_ref().map(|returning| (&returning.columns[..], &returning.modifiers[..]))
            }
            _ => self.columns().map(|columns| (columns, self.modifiers())),
        }
    }

    pub fn run(&self, writing: &mut Writing<'_>) -> Result<Output> {
        let (write, Written { count, rows }, returning) = match self {
            Self::Query { node, columns, .. } => {
                let rows = writing.read(|context| executor::collect(node, context))?;
                return Ok(Output::Select { columns: columns.clone(), rows });
            }
            Self::Direct(ast::Node::LockTables(tables)) => {
                locking::lock_tables(tables, writing.txn, writing.environment.variables, writing.is_nested)?;
                return Ok(Output::LockTable);
            }
            Self::Direct(node) => return ddl::execute(node, writing.txn, writing.environment),
            Self::Load(load) => return Ok(Output::Insert { count: dml::load(load, writing)? }),
            Self::Merge(merge) => return Ok(Output::Merge { count: dml::merge(merge, writing)? }),
            Self::Explain { analyze, bytecode, body } => {
                let mut lines = vec![body.explain(*analyze, writing)?];
                if *bytecode && let Some((_, node)) = body.explained() {
                    programs::list(node, &mut lines);
                }
                return Ok(Output::Explain { text: lines.join("\n") });
            }
            Self::Call(invocation, columns) => return call(invocation, columns.as_deref(), writing),
            Self::Staged { stages, steps, first, body } => return stages::run(stages, body, steps, *first, writing),
            Self::Insert(insert) => (Write::Insert, dml::insert(insert, writing)?, &insert.returning),
            Self::Update(update) => (Write::Update, dml::update(update, writing)?, &update.returning),
            Self::Delete(delete) => (Write::Delete, dml::delete(delete, writing)?, &delete.returning),
        };
        Ok(match (returning, write) {
            (Some(Returning { columns, .. }), write) => {
                Output::Returning { write, count, columns: columns.clone(), rows }
            }
            (None, Write::Insert) => Output::Insert { count },
            (None, Write::Update) => Output::Update { count },
            (None, Write::Delete) => Output::Delete { count },
        })
    }

    /// The query that gives the statement its rows.
    pub fn source(&self) -> Option<&Node> {
        match self {
            Self::Query { node, .. } => Some(node),
            Self::Insert(Insert { source, .. })
            | Self::Update(Update { source, .. })
            | Self::Delete(Delete { source, .. })
            | Self::Merge(Merge { source, .. }) => Some(source),
            Self::Explain { body, .. } | Self::Staged { body, .. } => body.source(),
            Self::Load(_) | Self::Call(..) | Self::Direct(_) => None,
        }
    }

    /// What EXPLAIN shows: the title of a statement that writes, and the query.
    pub fn explained(&self) -> Option<(Option<String>, &Node)> {
        Some(match self {
            Self::Query { node, .. } => (None, node),
            Self::Insert(insert) => (Some(format!("Insert: {}", insert.target.table.qualified_name())), &insert.source),
            Self::Update(update) => {
                let table = &update.target.table;
                let names: Vec<&str> =
                    update.columns.iter().map(|&column| table.columns[column].name.as_str()).collect();
                (Some(format!("Update: {} ({})", table.qualified_name(), names.join(", "))), &update.source)
            }
            Self::Delete(delete) => (Some(format!("Delete: {}", delete.target.table.qualified_name())), &delete.source),
            Self::Merge(merge) => (Some(format!("Merge: {}", merge.target.table.qualified_name())), &merge.source),
            Self::Load(_) | Self::Call(..) | Self::Staged { .. } | Self::Explain { .. } | Self::Direct(_) => {
                return None;
            }
        })
    }

    fn explain(&self, analyze: bool, writing: &mut Writing<'_>) -> Result<String> {
        let (environment, savepoint) = (writing.environment, writing.txn.savepoint());
        let (title, node) = self.explained().ok_or_else(|| Error::unsupported("EXPLAIN of this statement"))?;
        let monitored = environment.variables.and_then(|variables| variables.inputs()?.monitored());
        let profile = Profile::new(environment.clock.or_else(|| monitored?.monitor.stopwatch()));
        if analyze {
            let mut start = Past::at(savepoint);
            let past = writing.txn.writer().map(|_| writing.txn.past(&mut start));
            let context =
                environment.context(past.as_deref().unwrap_or(writing.txn), &writing.params).with_profile(&profile);
            // For a statement that writes, this profiles its source; `run` below then reads the source again.
            let mut rows = executor::open(node, &context)?;
            while rows.next_batch()?.is_some() {}
        }
        let text = {
            let catalog = Catalog::of_session(&*writing.txn, environment.variables);
            let facts = Facts::within(&catalog, environment);
            let text = explain(node, title, Some(&facts), analyze.then_some(&profile));
            if let Some(failure) = facts.into_failure() {
                return Err(failure);
            }
            text
        };
        // EXPLAIN ANALYZE really writes.
        if analyze && !matches!(self, Self::Query { .. }) {
            // The earlier statements of a routine keep the inputs that they have drawn.
            environment
                .variables
                .and_then(Variables::inputs)
                .filter(|_| !writing.is_nested)
                .inspect(|inputs| inputs.rewind());
            writing.txn.rollback_to(savepoint);
            self.run(writing)?;
        }
        Ok(text)
    }
}

/// Plans SHOW. Its result is computed here and stored in the plan.
fn show(what: &str, catalog: &Catalog<'_>, environment: Environment<'_>) -> Result<Body> {
    let text = |name: &str| Column { name: name.to_string(), datatype: Some(DataType::Text) };
    let variables = environment.variables();
    let (columns, rows) = match what {
        "tables" => {
            let objects = catalog.objects(catalog.to_show())?;
            let names = objects.into_iter().filter(|(_, object)| matches!(object, Object::Table(_) | Object::View(_)));
            (vec![text("table_name")], names.map(|(name, _)| vec![name.to_string().into()]).collect())
        }
        "storage" => {
            let rows = catalog.storage()?.into_iter().map(|(name, value)| vec![name.into(), value.into()]);
            (vec![text("name"), text("value")], rows.collect())
        }
        "all" => (["name", "setting", "description"].map(text).to_vec(), variables.show_all()),
        other => {
            let (name, value) = variables.show(other, catalog.modes())?;
            (vec![text(name)], vec![vec![value.into()]])
        }
    };
    let node = Node::Rows { rows: Arc::new(rows), width: columns.len() };
    Ok(Body::Query { node, columns, modifiers: Vec::new() })
}

fn call(
    Invocation { called, args, .. }: &Invocation,
    columns: Option<&[Column]>,
    writing: &mut Writing<'_>,
) -> Result<Output> {
    let args = writing.read(|context| args.iter().map(|arg| executor::evaluate(arg, &[], context)).collect())?;
    let results = called.call(args, writing.txn, writing.environment)?;
    let Some(columns) = columns else {
        return Ok(Output::Define { tag: if called.routine.id == 0 { "DO" } else { "CALL" }.into() });
    };
    let mut row = results[0].shown_in(writing.environment.variables().zone()).parts().to_vec();
    row.resize(columns.len(), Value::Null);
    Ok(Output::Select { columns: columns.to_vec(), rows: vec![row] })
}
