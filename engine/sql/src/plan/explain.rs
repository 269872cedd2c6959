//! EXPLAIN: a plan as text, with one operator per line, indented below the one that pulls from it.

use std::fmt::Write as _;
use std::ops::Bound;

use crate::algebra::{
    Access, AggregateCall, BYTES_PER_PART, Expr, Is, Join, JoinKind, JoinMethod, KeyRange, Node, Quantifier, Scan,
    SetOperator, SortKey, Subquery, SubqueryKind, Unary, count_visits,
};
use crate::executor::{MAX_SHARED, Profile, Tally, have_same_answer, may_share_runs};
use crate::functions::Function;
use crate::optimizer::Facts;
use crate::syntax::edition::unmarked;
use crate::types::Value;

/// The longest expression that serves as the name of a column. Each `a + a AS a` doubles the length.
const MAX_NAME: usize = 500;

/// Renders a plan below an optional title. With facts, each line has the estimated number of rows and the estimated cost,
/// inputs included; with a profile also the measured values.
pub(crate) fn explain(
    node: &Node,
    title: Option<String>,
    facts: Option<&Facts<'_>>,
    profile: Option<&Profile>,
) -> String {
    let mut explain = Explain { text: String::new(), facts, profile, originals: originals(node, profile) };
    let mut depth = 0;
    if let Some(title) = title {
        explain.line(0, &title);
        depth = 1;
    }
    explain.node(node, depth);
    explain.text.truncate(explain.text.trim_end().len());
    explain.text
}

struct Explain<'a> {
    text: String,
    facts: Option<&'a Facts<'a>>,
    profile: Option<&'a Profile>,
    originals: Vec<(Subquery, usize)>,
}

/// The subqueries whose copies share one run, each with the address of the copy to show: the one that has run, or else the first.
fn originals(plan: &Node, profile: Option<&Profile>) -> Vec<(Subquery, usize)> {
    let mut originals: Vec<(Subquery, usize)> = Vec::new();
    plan.walk(0, &mut |_, expr| {
        let Expr::Subquery(subquery) = expr else { return };
        let (address, has_room) = (std::ptr::from_ref(&**subquery).addr(), originals.len() < MAX_SHARED);
        match originals.iter_mut().find(|(original, _)| have_same_answer(original, subquery)) {
            Some((_, shown)) if profile.is_some_and(|profile| profile.tally(&subquery.plan).starts > 0) => {
                *shown = address;
            }
            None if has_room && subquery.outer.is_empty() && may_share_runs(subquery) => {
                originals.push(((**subquery).clone(), address));
            }
            _ => {}
        }
    });
    originals
}

impl Explain<'_> {
    fn line(&mut self, depth: usize, line: &str) {
        if depth > 0 {
            self.text.push_str(&"   ".repeat(depth - 1));
            self.text.push_str("└─ ");
        }
        self.text.push_str(line);
        self.text.push('\n');
    }

    fn is_copy(&self, subquery: &Subquery) -> bool {
        self.originals.iter().any(|(original, shown)| {
            *shown != std::ptr::from_ref(subquery).addr() && have_same_answer(original, subquery)
        })
    }

    fn node(&mut self, node: &Node, depth: usize) {
        let mut line = describe(node);
        if let Some(facts) = self.facts {
            facts.budget.require(line.len() / BYTES_PER_PART);
            if !facts.budget.allows(line.len() + node.width()) {
                return;
            }
            let estimate = facts.estimate(node);
            let mark = if facts.learned_rows(node).is_some() { " learned" } else { "" };
            let _ = write!(line, " (rows≈{:.0}{mark}, cost≈{:.0})", estimate.rows, estimate.cost);
        }
        if let Some(profile) = self.profile {
            let Tally { rows, starts, time } = profile.tally(node);
            let _ = write!(line, " (rows {rows}, starts {starts}");
            if profile.has_clock() {
                let _ = write!(line, ", {:.3} ms", time.as_secs_f64() * 1e3);
            }
            line.push(')');
        }
        self.line(depth, &line);
        match node {
            // The rows go straight to the operator above.
            Node::With { common, recursive: Some(recursive), .. } if node.is_bare_recursion() => {
                self.node(common, depth + 1);
                self.node(&recursive.step, depth + 1);
            }
            _ => node.for_each_input(&mut |input, _| self.node(input, depth + 1)),
        }
        // Subqueries follow the inputs. Depth 0 leaves out nested ones, which appear below their own query.
        node.for_each_expr(&mut |expr| {
            expr.walk(0, &mut |level, expr| {
                if let (0, Expr::Subquery(subquery)) = (level, expr)
                    && !self.is_copy(subquery)
                {
                    let kind = if subquery.outer.is_empty() { "Subquery" } else { "Correlated subquery" };
                    self.line(depth + 1, kind);
                    self.node(&subquery.plan, depth + 2);
                }
            });
        });
    }
}

pub(super) fn describe(node: &Node) -> String {
    match node {
        Node::Nothing { .. } => "Nothing".into(),
        Node::Values { rows, .. } => format!("Values: {} rows", rows.len()),
        Node::Rows { rows, .. } => format!("Rows: {}", rows.len()),
        Node::Scan(scan) => self::scan(scan),
        Node::Filter { input, predicate } => format!("Filter: {}", show(predicate, &names(input))),
        Node::Project { input, exprs } => format!("Project: {}", list(exprs, &names(input))),
        Node::Join(join) => self::join(join),
        Node::Aggregate(aggregate) => {
            let names = names(&aggregate.input);
            let calls: Vec<String> = aggregate.calls.iter().map(|each| call(each, &names)).collect();
            let calls = calls.join(", ");
            if aggregate.groups.is_empty() {
                format!("Aggregate: {calls}")
            } else {
                format!("Aggregate: {calls} by {}", list(&aggregate.groups, &names))
            }
        }
        Node::Sort { input, keys, first } => {
            let names = names(input);
            let key = |SortKey { expr, descending, nulls_first }: &SortKey| {
                let order = if *descending { " DESC" } else { "" };
                let nulls = match (descending, nulls_first) {
                    // Show NULLS only where it differs from the default: last when ascending, first when descending.
                    (false, true) => " NULLS FIRST",
                    (true, false) => " NULLS LAST",
                    _ => "",
                };
                format!("{}{order}{nulls}", show(expr, &names))
            };
            let keys: Vec<String> = keys.iter().map(key).collect();
            match first {
                Some(first) => format!("Top {}: {}", show(first, &[]), keys.join(", ")),
                None => format!("Sort: {}", keys.join(", ")),
            }
        }
        Node::Number { input, partition } => format!("Number: within {}", list(partition, &names(input))),
        Node::Window { input, calls } => format!("Window: {}", list(calls, &names(input))),
        Node::Expand { input, calls } => format!("Expand: {}", list(calls, &names(input))),
        Node::Lock { locks, .. } => {
            format!(
                "Lock rows: {}",
                locks.iter().map(|lock| lock.table.qualified_name().to_string()).collect::<Vec<_>>().join(", ")
            )
        }
        Node::Limit { offset: None, limit: None, .. } => "Limit: all".into(),
        Node::Limit { offset, limit, .. } => {
            let part =
                |name: &str, expr: &Option<Expr>| expr.as_ref().map(|expr| format!("{name}: {}", show(expr, &[])));
            [part("Limit", limit), part("Offset", offset)].into_iter().flatten().collect::<Vec<_>>().join(", ")
        }
        Node::Distinct { .. } => "Distinct".into(),
        Node::Set { operator, all, .. } => {
            let name = match operator {
                SetOperator::Union => "Union",
                SetOperator::Intersect => "Intersect",
                SetOperator::Except => "Except",
            };
            format!("{name}{}", if *all { " all" } else { "" })
        }
        Node::With { id, recursive, .. } => {
            format!("With: {id}{}", if recursive.is_some() { " (recursive)" } else { "" })
        }
        Node::Common { id, .. } => format!("Common: {id}"),
    }
}

fn scan(scan: &Scan) -> String {
    let table = &scan.table;
    let mut line = String::new();
    let Access { index, ranges, only } = &scan.access;
    let everything = ranges.len() == 1 && ranges[0] == KeyRange::all();
    let columns: Vec<usize> = match index {
        None => table.primary_key.clone(),
        Some(index) => table.indexes[*index].columns.iter().map(|by| by.column).collect(),
    };
    let way = match index {
        None if everything => "Scan",
        None => "Key lookup",
        Some(_) if *only => "Index-only lookup",
        Some(_) => "Index lookup",
    };
    let name = table.qualified_name().to_string();
    let _ = write!(line, "{way}: {name}");
    if scan.alias != name {
        let _ = write!(line, " as {}", scan.alias);
    }
    if let Some(index) = index {
        let _ = write!(line, " by {}", table.indexes[*index].name);
    }
    if !everything {
        let shown: Vec<String> = ranges.iter().map(|range| key_range(range, &columns, scan)).collect();
        let _ = write!(line, " ({})", shown.join(" or "));
    }
    if scan.reverse {
        line.push_str(" reversed");
    }
    if let Some(filter) = &scan.filter {
        let names: Vec<String> = scan.columns.iter().map(|&column| column_name(scan, column)).collect();
        let _ = write!(line, " where {}", show(filter, &names));
    }
    line
}

fn key_range(KeyRange { prefix, low, high }: &KeyRange, columns: &[usize], scan: &Scan) -> String {
    let name = |position: usize| columns.get(position).map_or_else(String::new, |&column| column_name(scan, column));
    let mut parts: Vec<String> = prefix
        .iter()
        .enumerate()
        .map(|(position, value)| {
            if *value == KeyRange::IS_NULL {
                format!("{} IS NULL", name(position))
            } else {
                format!("{} = {}", name(position), show(value, &[]))
            }
        })
        .collect();
    let next = name(prefix.len());
    match low {
        Bound::Included(value) => parts.push(format!("{next} >= {}", show(value, &[]))),
        Bound::Excluded(value) => parts.push(format!("{next} > {}", show(value, &[]))),
        Bound::Unbounded => {}
    }
    match high {
        Bound::Included(value) => parts.push(format!("{next} <= {}", show(value, &[]))),
        Bound::Excluded(value) => parts.push(format!("{next} < {}", show(value, &[]))),
        Bound::Unbounded => {}
    }
    parts.join(" and ")
}

fn column_name(scan: &Scan, column: usize) -> String {
    match (scan.table.columns.get(column), scan.table.extras.generated.get(&column)) {
        (None, _) => "#row".to_string(),
        (Some(hidden), Some(expression)) if hidden.dropped => format!("[{}]", unmarked(expression)),
        (Some(column), _) => column.name.clone(),
    }
}

fn join(join: &Join) -> String {
    let mut names = names(&join.left);
    let left = names.len();
    names.extend(self::names(&join.right));
    let kind = match join.kind {
        JoinKind::Inner => "inner",
        JoinKind::Left => "left",
        JoinKind::Right => "right",
        JoinKind::Full => "full",
        JoinKind::Semi => "semi",
        JoinKind::Anti => "anti",
    };
    let (method, keys) = match &join.method {
        JoinMethod::NestedLoop => ("Nested loop", None),
        JoinMethod::Lateral => ("Lateral", None),
        JoinMethod::Hash { keys, .. } => ("Hash", Some(keys)),
        JoinMethod::Merge { keys, .. } => ("Merge", Some(keys)),
    };
    let mut line = format!("{method} join ({kind})");
    if let Some(keys) = keys {
        let pair = |(a, b): &(Expr, Expr)| format!("{} = {}", show(a, &names[..left]), show(b, &names[left..]));
        let _ = write!(line, " by {}", keys.iter().map(pair).collect::<Vec<_>>().join(", "));
    }
    if let Some(on) = &join.on {
        let _ = write!(line, " on {}", show(on, &names));
    }
    line
}

/// Names for the columns of an operator's rows: those of tables where possible, else the expressions.
pub(super) fn names(node: &Node) -> Vec<String> {
    match node {
        Node::Scan(scan) => scan
            .columns
            .iter()
            .map(|&column| match scan.alias.as_str() {
                "" => column_name(scan, column),
                alias => format!("{alias}.{}", column_name(scan, column)),
            })
            .collect(),
        Node::Filter { input, .. }
        | Node::Sort { input, .. }
        | Node::Limit { input, .. }
        | Node::Lock { input, .. }
        | Node::Distinct { input } => names(input),
        Node::Window { input, calls } | Node::Expand { input, calls } => {
            let name =
                |call: &Expr| if let Expr::Call(function, _) = call { format!("{function:?}") } else { "NULL".into() };
            names(input).into_iter().chain(calls.iter().map(name)).collect()
        }
        Node::Number { input, .. } => {
            let mut names = names(input);
            names.push("row_number".to_string());
            names
        }
        Node::Project { input, exprs } => {
            let inner = names(input);
            short_names(exprs.iter().map(|expr| show(expr, &inner)))
        }
        Node::Join(join) if matches!(join.kind, JoinKind::Semi | JoinKind::Anti) => names(&join.left),
        Node::Join(join) => names(&join.left).into_iter().chain(names(&join.right)).collect(),
        Node::Aggregate(aggregate) => {
            let inner = names(&aggregate.input);
            let groups = aggregate.groups.iter().map(|expr| show(expr, &inner));
            short_names(groups.chain(aggregate.calls.iter().map(|each| call(each, &inner))))
        }
        Node::Set { left, .. } => names(left),
        Node::With { body, .. } => names(body),
        Node::Nothing { width }
        | Node::Values { width, .. }
        | Node::Rows { width, .. }
        | Node::Common { width, .. } => (0..*width).map(|position| format!("#{}", position + 1)).collect(),
    }
}

/// Replaces the names that are too long by their positions.
fn short_names(names: impl Iterator<Item = String>) -> Vec<String> {
    let short = |(name, position): (String, usize)| {
        count_visits(name.len());
        if name.len() > MAX_NAME { format!("#{position}") } else { name }
    };
    names.zip(1..).map(short).collect()
}

fn call(call: &AggregateCall, names: &[String]) -> String {
    let distinct = if call.distinct { "DISTINCT " } else { "" };
    let mut text = if call.args.is_empty() {
        "count(*)".to_string()
    } else {
        format!("{}({distinct}{})", format!("{:?}", call.function).to_ascii_lowercase(), list(&call.args, names))
    };
    if let Some(filter) = &call.filter {
        let _ = write!(text, " FILTER (WHERE {})", show(filter, names));
    }
    text
}

fn list(exprs: &[Expr], names: &[String]) -> String {
    exprs.iter().map(|expr| show(expr, names)).collect::<Vec<_>>().join(", ")
}

/// Renders an expression over columns with these names.
pub(super) fn show(expr: &Expr, names: &[String]) -> String {
    let show = |expr: &Expr| show(expr, names);
    let not = |negated: bool| if negated { "NOT " } else { "" };
    match expr {
        Expr::Constant(Value::Text(text)) => format!("'{}'", text.replace('\'', "''")),
        Expr::Constant(value) if let Some(of) = value.datatype().filter(|of| !of.is_basic() && !of.is_number()) => {
            format!("{of} '{}'", value.to_string().replace('\'', "''"))
        }
        Expr::Constant(value) => value.to_string(),
        Expr::Parameter(position) => format!("${}", position + 1),
        Expr::Column(column) => names.get(*column).cloned().unwrap_or_else(|| format!("#{}", column + 1)),
        Expr::Outer { level, column } => format!("outer({level}, #{})", column + 1),
        Expr::Unary(Unary::Plus, expr) => format!("+{}", show(expr)),
        Expr::Unary(Unary::Minus, expr) => format!("-{}", show(expr)),
        Expr::Unary(Unary::Not, expr) => format!("NOT {}", show(expr)),
        Expr::Unary(Unary::Factorial, expr) => format!("{}!", show(expr)),
        Expr::Binary(op, a, b) => format!("({} {} {})", show(a), op.symbol(), show(b)),
        Expr::Is { expr, what, negated } => {
            let what = match what {
                Is::Null => "NULL",
                Is::True => "TRUE",
                Is::False => "FALSE",
                Is::Unknown => "UNKNOWN",
                Is::Nan => "NAN",
            };
            format!("({} IS {}{what})", show(expr), not(*negated))
        }
        Expr::In { expr, list, negated } => {
            let list: Vec<String> = list.iter().map(show).collect();
            format!("({} {}IN ({}))", show(expr), not(*negated), list.join(", "))
        }
        Expr::Between { expr, low, high, negated } => {
            format!("({} {}BETWEEN {} AND {})", show(expr), not(*negated), show(low), show(high))
        }
        Expr::Like { expr, pattern, insensitive, negated, .. } => {
            let like = if *insensitive { "ILIKE" } else { "LIKE" };
            format!("({} {}{like} {})", show(expr), not(*negated), show(pattern))
        }
        Expr::Case { operand, branches, otherwise } => {
            let mut text = "CASE".to_string();
            if let Some(operand) = operand {
                let _ = write!(text, " {}", show(operand));
            }
            for (condition, result) in branches {
                let _ = write!(text, " WHEN {} THEN {}", show(condition), show(result));
            }
            if let Some(otherwise) = otherwise {
                let _ = write!(text, " ELSE {}", show(otherwise));
            }
            text + " END"
        }
        Expr::Cast(expr, to) => format!("CAST({} AS {to})", show(expr)),
        Expr::Call(..) if let Some((_, original)) = expr.as_indexed() => show(original),
        Expr::Call(function, args)
            if let [a, b] = &args[..]
                && !function.name().starts_with(char::is_alphabetic) =>
        {
            format!("({} {} {})", show(a), function.name(), show(b))
        }
        Expr::Call(function, args) => {
            let args = if let Function::Window(window) = function { window.operands(args).args } else { args };
            format!("{function:?}({})", args.iter().map(show).collect::<Vec<_>>().join(", "))
        }
        Expr::Subquery(subquery) => match &subquery.kind {
            SubqueryKind::Scalar => "(subquery)".into(),
            SubqueryKind::Exists => "EXISTS (subquery)".into(),
            SubqueryKind::In { row } => {
                format!("(({}) IN (subquery))", row.iter().map(show).collect::<Vec<_>>().join(", "))
            }
            SubqueryKind::Quantified { expr, op, quantifier } => {
                let quantifier = match quantifier {
                    Quantifier::Any => "ANY",
                    Quantifier::All => "ALL",
                };
                format!("({} {} {quantifier} (subquery))", show(expr), op.symbol())
            }
        },
    }
}
