//! Converts GROUP BY. ROLLUP and CUBE become lists of grouping sets, and several items multiply.

use sqlparser::ast;

use super::{Result, expression};
use crate::error::{Error, SqlState};
use crate::syntax::ast::Expr;

/// The most grouping sets of a query, as in PostgreSQL.
const MAX_SETS: usize = 4096;

/// Lists of positions among the keys.
type Sets = Vec<Vec<usize>>;

/// Returns the keys, and their sets unless there is just the set of all.
pub(super) fn convert(items: Vec<ast::Expr>) -> Result<(Vec<Expr>, Option<Sets>)> {
    let (mut keys, has_items) = (Vec::new(), !items.is_empty());
    let sets = product(items, &mut keys)?;
    let is_plain = sets.len() == 1 && has_items != keys.is_empty();
    Ok((keys, (!is_plain).then_some(sets)))
}

fn product(items: Vec<ast::Expr>, keys: &mut Vec<Expr>) -> Result<Sets> {
    items.into_iter().try_fold(vec![Vec::new()], |all, item| times(&all, &sets(item, keys)?))
}

fn times(a: &Sets, b: &Sets) -> Result<Sets> {
    check(a.len() * b.len())?;
    Ok(a.iter().flat_map(|a| b.iter().map(move |b| [&a[..], b].concat())).collect())
}

fn check(count: usize) -> Result<()> {
    if count > MAX_SETS {
        return Err(Error::new(
            SqlState::STATEMENT_TOO_COMPLEX,
            format!("a query has at most {MAX_SETS} grouping sets"),
        ));
    }
    Ok(())
}

fn sets(item: ast::Expr, keys: &mut Vec<Expr>) -> Result<Sets> {
    let mut each = |lists: Vec<Vec<ast::Expr>>| -> Result<Sets> {
        let mut all = Vec::new();
        for list in lists {
            all.extend(product(list, keys)?);
            check(all.len())?;
        }
        Ok(all)
    };
    match item {
        ast::Expr::GroupingSets(lists) => each(lists),
        ast::Expr::Rollup(lists) => {
            each(lists).map(|parts| (0..=parts.len()).rev().map(|count| parts[..count].concat()).collect())
        }
        ast::Expr::Cube(lists) => {
            each(lists)?.into_iter().try_fold(vec![Vec::new()], |all, part| times(&all, &vec![part, Vec::new()]))
        }
        ast::Expr::Tuple(items) => product(items, keys),
        // Within GROUPING SETS, the parser takes these for functions.
        ast::Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. })
            if let name @ ("rollup" | "cube") = &*name.to_string().to_ascii_lowercase() =>
        {
            let lists = list.args.into_iter().map(|arg| match arg {
                ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(key)) => Ok(vec![key]),
                other => Err(Error::unsupported(format!("{other} in GROUP BY"))),
            });
            sets(if name == "cube" { ast::Expr::Cube } else { ast::Expr::Rollup }(lists.collect::<Result<_>>()?), keys)
        }
        key => {
            keys.push(expression::convert(key)?);
            Ok(vec![vec![keys.len() - 1]])
        }
    }
}
