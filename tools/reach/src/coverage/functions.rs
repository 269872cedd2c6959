//! Finds the functions of a file. LLVM knows them too, but once for each instance of a generic one, and with all closures.

use std::ops::RangeInclusive;

use syn::visit::{self, Visit};

pub struct Function {
    pub name: String,
    pub lines: RangeInclusive<usize>,
}

/// Returns the functions and methods that have a body.
pub fn functions(source: &str) -> syn::Result<Vec<Function>> {
    let mut found = Found(Vec::new());
    found.visit_file(&syn::parse_file(source)?);
    Ok(found.0)
}

struct Found(Vec<Function>);

impl Found {
    fn add(&mut self, syn::Signature { ident, .. }: &syn::Signature, body: &syn::Block) {
        let lines = ident.span().start().line..=body.brace_token.span.close().end().line;
        self.0.push(Function { name: ident.to_string(), lines });
    }
}

impl Visit<'_> for Found {
    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        self.add(&function.sig, &function.block);
        visit::visit_item_fn(self, function);
    }

    fn visit_impl_item_fn(&mut self, method: &syn::ImplItemFn) {
        self.add(&method.sig, &method.block);
        visit::visit_impl_item_fn(self, method);
    }

    fn visit_trait_item_fn(&mut self, method: &syn::TraitItemFn) {
        if let Some(body) = &method.default {
            self.add(&method.sig, body);
        }
    }
}
