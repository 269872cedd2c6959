//! Finds the places of a file where a mechanical mistake can be made, and makes it behind a switch.
//!
//! The syntax alone decides, so each mistake is written in a way that compiles whatever the types are. The arguments of macros
//! are not parsed, so assertions, probes and logging are never changed.

use std::ops::Range;

use serde::Serialize;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, Stmt};

/// The variable of the environment that switches one mutant on, by its number.
pub const SWITCH: &str = "MUTANT";

/// When a mutant could first make a difference in a process, the process prints this and the number on standard error.
pub const REACHED: &str = "reached mutant ";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    pub line: usize,
    pub bytes: Range<usize>,
    pub mistake: Mistake,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum Mistake {
    /// `if a` becomes `if !a`.
    NegatedCondition,
    /// `a && b` becomes `b`, because `a` always has this value. For `a || b` the value is false.
    DroppedCondition { value: bool },
    /// `a < b` becomes `a <= b`, or the reverse.
    OffByOne { becomes: String },
    /// A statement that only calls something is left out.
    SkippedCall,
}

impl Mistake {
    pub fn name(&self) -> &'static str {
        match self {
            Self::NegatedCondition => "negated",
            Self::DroppedCondition { .. } => "dropped",
            Self::OffByOne { .. } => "off by one",
            Self::SkippedCall => "skipped",
        }
    }
}

/// Returns the source with the mistakes of these sites, each with the number that switches it on. They must not overlap.
pub fn mutate(source: &str, mut sites: Vec<(usize, &Site)>) -> String {
    sites.sort_by_key(|(_, site)| site.bytes.start);
    let (mut mutated, mut from) = (String::new(), 0);
    for (number, Site { bytes, mistake, .. }) in sites {
        // `bool::from` stands for parentheses, of which the compiler would warn hundreds of times.
        let once = |value: String| {
            format!(
                "bool::from({{ static ONCE: ::std::sync::LazyLock<bool> = ::std::sync::LazyLock::new(|| {value}); *ONCE }})"
            )
        };
        let is_on = once(format!("::std::env::var(\"{SWITCH}\").is_ok_and(|number| number == \"{number}\")"));
        let tell = once(format!("{{ eprintln!(\"{REACHED}{number}\"); true }}"));
        let on = format!("bool::from({tell} && {is_on})");
        let code = &source[bytes.clone()];
        mutated.push_str(&source[from..bytes.start]);
        let switched = match mistake {
            Mistake::NegatedCondition => format!("bool::from({on} != ({code}))"),
            // It makes a difference only where the condition has the other value.
            Mistake::DroppedCondition { value } => {
                format!(
                    "bool::from(if {is_on} {{ {value} }} else if ({code}) == {value} {{ {value} }} else {{ {tell} != {value} }})"
                )
            }
            Mistake::OffByOne { becomes } => format!("bool::from(if {on} {{ {becomes} }} else {{ {code} }})"),
            Mistake::SkippedCall => format!("if !{on} {{ {code} }}"),
        };
        mutated.push_str(&switched);
        from = bytes.end;
    }
    mutated + &source[from..]
}

pub fn sites(source: &str) -> syn::Result<Vec<Site>> {
    let mut finder = Finder { source, sites: Vec::new() };
    finder.visit_file(&syn::parse_file(source)?);
    Ok(finder.sites)
}

struct Finder<'s> {
    source: &'s str,
    sites: Vec<Site>,
}

impl Finder<'_> {
    fn add(&mut self, code: &impl Spanned, mistake: Mistake) {
        let span = code.span();
        self.sites.push(Site { line: span.start().line, bytes: span.byte_range(), mistake });
    }

    fn text(&self, code: &impl Spanned) -> &str {
        &self.source[code.span().byte_range()]
    }
}

impl Visit<'_> for Finder<'_> {
    fn visit_expr_if(&mut self, choice: &syn::ExprIf) {
        // A step check tests the engine, and is not tested itself.
        if self.text(&choice.cond).contains("should_check!") {
            return;
        }
        if !binds(&choice.cond) {
            self.add(&choice.cond, Mistake::NegatedCondition);
        }
        visit::visit_expr_if(self, choice);
    }

    fn visit_expr_binary(&mut self, binary: &syn::ExprBinary) {
        let syn::ExprBinary { left, op, right, .. } = binary;
        if let BinOp::And(_) | BinOp::Or(_) = op {
            for operand in [left, right].into_iter().filter(|operand| !binds(operand)) {
                self.add(operand, Mistake::DroppedCondition { value: matches!(op, BinOp::And(_)) });
            }
        }
        if let Some(other) = off_by_one(op) {
            // Without the parentheses, `a as u64 < b` would begin generic arguments.
            let becomes = format!("({}) {other} ({})", self.text(left), self.text(right));
            self.add(binary, Mistake::OffByOne { becomes });
        }
        visit::visit_expr_binary(self, binary);
    }

    fn visit_stmt(&mut self, statement: &Stmt) {
        if matches!(statement, Stmt::Expr(expression, Some(_)) if is_call(expression)) {
            self.add(statement, Mistake::SkippedCall);
        }
        visit::visit_stmt(self, statement);
    }

    // The compiler evaluates constants and constant functions, so they cannot read a switch.

    fn visit_item(&mut self, item: &syn::Item) {
        match item {
            syn::Item::Const(_) | syn::Item::Static(_) => {}
            syn::Item::Mod(module) if module.ident == "tests" => {}
            syn::Item::Fn(function) if function.sig.constness.is_some() => {}
            _ => visit::visit_item(self, item),
        }
    }

    fn visit_impl_item(&mut self, item: &syn::ImplItem) {
        if matches!(item, syn::ImplItem::Fn(method) if method.sig.constness.is_none()) {
            visit::visit_impl_item(self, item);
        }
    }

    fn visit_expr_const(&mut self, _: &syn::ExprConst) {}
}

/// Whether a condition has a `let`, which cannot stand in parentheses.
fn binds(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(both) => binds(&both.left) || binds(&both.right),
        _ => false,
    }
}

fn is_call(expression: &Expr) -> bool {
    match expression {
        Expr::Try(inner) => is_call(&inner.expr),
        Expr::Await(inner) => is_call(&inner.base),
        // A value that is dropped only sometimes stays borrowed until the end of its block.
        Expr::Call(call) => !matches!(&*call.func, Expr::Path(function) if function.path.is_ident("drop")),
        Expr::MethodCall(_) => true,
        _ => false,
    }
}

fn off_by_one(comparison: &BinOp) -> Option<&'static str> {
    match comparison {
        BinOp::Lt(_) => Some("<="),
        BinOp::Le(_) => Some("<"),
        BinOp::Gt(_) => Some(">="),
        BinOp::Ge(_) => Some(">"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "
        // Größe: offsets count bytes, and not letters.
        const fn constant(a: u8) -> bool { a < 3 }
        fn check(a: u8, b: Option<u8>) -> Result<(), ()> {
            if a as u64 <= 3 { sync()?; }
            if let Some(b) = b && b != a { assert!(a < b); drop(b); }
            if should_check!(NAME) { compare(); }
            Ok(())
        }";

    #[test]
    fn sites_are_where_a_switch_compiles() {
        let sites = sites(SOURCE).unwrap();
        let found: Vec<_> =
            sites.iter().map(|site| (site.line, site.mistake.name(), &SOURCE[site.bytes.clone()])).collect();
        let expected = [
            (5, "negated", "a as u64 <= 3"),
            (5, "off by one", "a as u64 <= 3"),
            (5, "skipped", "sync()?;"),
            (6, "dropped", "b != a"),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn a_mutated_file_parses_and_keeps_its_lines() {
        let sites = sites(SOURCE).unwrap();
        let mutated = mutate(SOURCE, vec![(7, &sites[3]), (8, &sites[1]), (9, &sites[2])]);
        syn::parse_file(&mutated).unwrap();
        assert_eq!(mutated.lines().count(), SOURCE.lines().count());
        assert!(
            mutated.contains(r#"number == "8")); *ONCE })) { (a as u64) < (3) } else { a as u64 <= 3 })"#),
            "{mutated}"
        );
        assert!(
            mutated.contains(r#"number == "7")); *ONCE }) { true } else if (b != a) == true { true }"#),
            "{mutated}"
        );
    }
}
