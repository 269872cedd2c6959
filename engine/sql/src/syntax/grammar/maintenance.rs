//! VACUUM, CLUSTER and REINDEX. Each takes only its own options, so that a misspelled one is no silent success.

use super::names;
use crate::syntax::ast::{Managed, Name, ObjectKind};
use crate::syntax::{Origin, Parser, Result};

/// The options in parentheses, and those of `bare` behind them. `enclosed` has the ones that need the parentheses.
fn options(parser: &mut Parser<'_>, bare: &[&'static str], enclosed: &[&'static str]) -> Result<Vec<&'static str>> {
    let option = |parser: &mut Parser<'_>| {
        let start = parser.mark();
        let name = parser.identifier()?;
        if !parser.at_end() && !parser.at_any(&[",", ")"]) {
            return Err(parser.unsupported(format!("a value for the option {name}")));
        }
        bare.iter().chain(enclosed).copied().find(|known| *known == name).ok_or_else(|| {
            parser.rewind(start);
            parser.expected(&format!("one of the options {}", [bare, enclosed].concat().join(", ")))
        })
    };
    let mut options = parser.enclosed(option)?.unwrap_or_default();
    options.extend(std::iter::from_fn(|| parser.eat_any(bare)));
    Ok(options)
}

fn objects(parser: &mut Parser<'_>) -> Result<Vec<Name>> {
    if parser.at_end() { Ok(Vec::new()) } else { parser.list(names::user_object) }
}

pub(super) fn vacuum(parser: &mut Parser<'_>) -> Result<Managed> {
    const TUNING: [&str; 7] = [
        "disable_page_skipping",
        "index_cleanup",
        "process_main",
        "process_toast",
        "skip_database_stats",
        "skip_locked",
        "truncate",
    ];
    let options = options(parser, &["full", "freeze", "verbose", "analyze", "analyse"], &TUNING)?;
    parser.eat("TABLE");
    let tables = objects(parser)?;
    if parser.at("(") {
        return Err(parser.unsupported("VACUUM of single columns"));
    }
    Ok(Managed::Vacuum {
        tables,
        is_full: options.contains(&"full"),
        analyzes: options.contains(&"analyze") || options.contains(&"analyse"),
        is_in_routine: parser.origin == Origin::Routine,
    })
}

pub(super) fn cluster(parser: &mut Parser<'_>) -> Result<Managed> {
    options(parser, &["verbose"], &[])?;
    let tables = objects(parser)?;
    if parser.at("ON") {
        return Err(parser.unsupported("CLUSTER index ON table"));
    }
    Ok(Managed::Cluster { tables, index: parser.after("USING", Parser::identifier)? })
}

/// As in `SQLite`, the kind and the name can be left out.
pub(super) fn reindex(parser: &mut Parser<'_>) -> Result<Managed> {
    let options = options(parser, &["verbose", "concurrently"], &[])?;
    if let Some(scope) = ["DATABASE", "SCHEMA", "SYSTEM"].into_iter().find(|scope| parser.at(scope)) {
        return Err(parser.unsupported(format!("REINDEX {scope}")));
    }
    let kind = parser.choose(&[("INDEX", ObjectKind::Index), ("TABLE", ObjectKind::Table)]);
    let is_concurrent = parser.eat("CONCURRENTLY") || options.contains(&"concurrently");
    let names = if kind.is_some() { parser.list(names::user_object)? } else { objects(parser)? };
    Ok(Managed::Reindex { kind: kind.unwrap_or(ObjectKind::Table), names, is_concurrent })
}
