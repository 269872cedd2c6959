//! Binds the uses of a *reference*: a cast to a type such as `regclass`, which is both a name and an OID.
//!
//! Orrery has no such types. The cast is a function that turns a name into an OID, or an OID into a name. Where its direct
//! context needs the other form, the binder converts it again. A subquery does not pass that on.

use super::{Binder, Query, Result, Typed, select};
use crate::algebra::{Binary, Expr};
use crate::catalog::Object;
use crate::names::{CATALOG, QualifiedName};
use crate::syntax::ast::{self, Body, Item, Name, Position};
use crate::syntax::{Lexer, Token, TokenKind};
use crate::system::{is_built_in_type, system_table};
use crate::types::{DataType, Value};

/// Vectors are texts, so only their names tell them from the texts of arrays.
const VECTORS: [&str; 6] = ["indclass", "indcollation", "indkey", "indoption", "proargtypes", "tgattr"];

/// The functions whose first parameter is a `regclass` in PostgreSQL, besides those that draw from sequences.
const OF_RELATION: [&str; 5] =
    ["pg_indexes_size", "pg_relation_size", "pg_sequence_last_value", "pg_table_size", "pg_total_relation_size"];

/// The type of the reference that a function returns.
pub(super) fn kind(function: &str) -> Option<&str> {
    let kind = function.strip_prefix("to_").unwrap_or(function);
    matches!(kind, "regclass" | "regnamespace" | "regproc" | "regprocedure" | "regrole" | "regtype").then_some(kind)
}

fn kind_of(written: &ast::Expr) -> Option<&str> {
    if let ast::Expr::Call(call) = written { kind(&call.name) } else { None }
}

fn is_oid(typed: &Typed) -> bool {
    typed.datatype.is_some_and(DataType::is_integer)
}

impl Binder<'_> {
    /// The object of a user that a literal of a reference type names.
    fn referent(&self, kind: &str, literal: &str, position: Position) -> Result<Option<QualifiedName>> {
        let name = Name { position, ..Name::parse(literal) };
        let is_built_in = |is_one: bool| is_one && name.schema.as_deref().is_none_or(|schema| schema == CATALOG);
        let full = match kind {
            "regclass" if system_table(name.schema.as_deref(), &name.name).is_none() => self.catalog.resolve(&name)?,
            "regtype" if !is_built_in(is_built_in_type(&name.name)) => self.catalog.resolve(&name)?,
            "regproc" if !is_built_in(self.functions.is_scalar(&name.name)) => self.catalog.resolve_routine(&name)?,
            _ => return Ok(None),
        };
        self.catalog.amend(|mention| mention.is_string |= position.0 == Some(mention.position));
        let is_key = |object: &Option<Object>| object.is_none() && kind == "regclass";
        let object = self.catalog.object(&full)?;
        Ok((object.is_some() || is_key(&object) && self.catalog.table_of_key(&full)?.is_some()).then_some(full))
    }

    /// Gives the literal in `'name'::regclass` of a stored text its schema. The cast itself uses the search path of the session.
    #[inline(never)]
    pub(super) fn settle_reference(&self, call: &ast::Call, args: &mut [Typed]) -> Result<()> {
        let ([ast::Expr::Literal(Value::Text(literal)), ..], [arg, ..]) = (&call.args[..], args) else { return Ok(()) };
        let (kind, position) = match kind(&call.name) {
            Some(kind) if kind == call.name => (kind, Position::default()),
            _ if OF_RELATION.contains(&&*call.name) => ("regclass", call.position),
            _ => return Ok(()),
        };
        if (!self.catalog.is_of_session() || self.catalog.takes_mentions())
            && let Some(full) = self.referent(kind, literal, position)?
        {
            arg.expr = Expr::Constant(full.to_sql().into());
        }
        Ok(())
    }

    /// Lets the catalog note the objects that a text names in such literals. They have no position in its syntax tree.
    pub(super) fn mention_references(&self, text: &str) -> Result<()> {
        let tokens: Vec<Token<'_>> = Lexer::new(text).filter(|token| !token.is(CATALOG) && !token.is(".")).collect();
        for window in tokens.windows(3) {
            if let [literal, cast, to] = window
                && literal.kind == TokenKind::String
                && literal.text.starts_with('\'')
                && (cast.is("::") || cast.is("AS"))
                && let Some(to) = to.name()
            {
                let name = literal.text[1..literal.text.len() - 1].replace("''", "'");
                self.referent(&to, &name, Position(literal.position()))?;
            }
        }
        Ok(())
    }

    /// Converts an expression to its name, if it is a reference.
    pub(super) fn as_name(&self, written: &ast::Expr, typed: Typed) -> Result<Typed> {
        match kind_of(written) {
            Some(kind) if is_oid(&typed) && self.is_postgres() => self.function(kind, vec![typed]),
            _ => Ok(typed),
        }
    }

    /// Converts an expression to its OID, if it is a reference.
    fn as_oid(&self, written: &ast::Expr, typed: Typed) -> Result<Typed> {
        match kind_of(written).filter(|_| !is_oid(&typed)) {
            Some("regproc") => self.function("regprocedure", vec![typed]),
            Some(_)
                if let Expr::Call(_, args) = &typed.expr
                    && let [oid] = &args[..] =>
            {
                Ok(Typed::new(oid.clone(), Some(DataType::Integer)))
            }
            _ => Ok(typed),
        }
    }

    /// Converts the operand of a cast, if it is a reference or a vector of the system catalog.
    pub(super) fn before_cast(&self, written: &ast::Expr, typed: Typed, to: DataType) -> Result<Typed> {
        match written {
            ast::Expr::Column { name, .. }
                if to.is_array() && typed.datatype == Some(DataType::Text) && VECTORS.contains(&name.as_str()) =>
            {
                self.function("vector elements", vec![typed])
            }
            _ if to.is_integer() => self.as_oid(written, typed),
            _ => self.as_name(written, typed),
        }
    }

    /// Converts a reference for an operator with another operand.
    pub(super) fn as_operand(&self, op: Binary, written: &ast::Expr, typed: Typed, other: &Typed) -> Result<Typed> {
        match op {
            Binary::Concat => self.as_name(written, typed),
            _ if is_oid(other) => self.as_oid(written, typed),
            // The other side is the name of a type or of an object.
            _ if other.argument() == Some(DataType::Text) => self.as_name(written, typed),
            _ => Ok(typed),
        }
    }

    /// Binds an operator whose operands may be references.
    #[inline(never)]
    pub(super) fn with_references(
        &self,
        op: Binary,
        written: [&ast::Expr; 2],
        mut a: Typed,
        mut b: Typed,
    ) -> Result<Typed> {
        if written.iter().any(|side| kind_of(side).is_some()) {
            a = self.as_operand(op, written[0], a, &b)?;
            b = self.as_operand(op, written[1], b, &a)?;
        }
        self.binary(op, a, b)
    }

    /// Converts the arguments of a function, if they are references or of the type `name`.
    #[inline(never)]
    pub(super) fn as_arguments<'c>(&self, call: &'c ast::Call, args: &mut Vec<Typed>) -> Result<&'c str> {
        // The characters of a name count from 0. Other texts with a subscript are vectors.
        if let ("array_element", [ast::Expr::Column { name, .. }, _]) = (&*call.name, &call.args[..])
            && name.ends_with("name")
            && args[0].datatype == Some(DataType::Text)
        {
            args[1] = self.binary(Binary::Add, args[1].clone(), Typed::constant(1.into()))?;
            args.push(Typed::constant(1.into()));
            return Ok("substr");
        }
        for (written, arg) in call.args.iter().zip(args).filter(|(written, _)| kind_of(written).is_some()) {
            *arg = match &*call.name {
                "concat" | "concat_ws" | "format" => self.as_name(written, arg.clone())?,
                name if name.starts_with("pg_") || name.ends_with("_description") || name == "format_type" => {
                    self.as_oid(written, arg.clone())?
                }
                _ => continue,
            };
        }
        Ok(&call.name)
    }

    /// Binds a query whose references go to the client, as names.
    pub(super) fn with_names(&self, written: &ast::Query) -> Result<Query> {
        let mut query = self.query(written)?;
        let Body::Select(select) = &written.body else { return Ok(query) };
        let mut exprs: Option<Vec<Expr>> = None;
        for (at, item) in select.items.iter().enumerate() {
            let Item::Expr { expr, .. } = item else { break };
            if kind_of(expr).is_some() {
                let name = self.as_name(expr, Typed::new(Expr::Column(at), query.columns[at].datatype))?;
                let exprs = exprs.get_or_insert_with(|| (0..query.columns.len()).map(Expr::Column).collect());
                (exprs[at], query.columns[at].datatype) = (name.expr, name.datatype);
            }
        }
        if let Some(exprs) = exprs {
            query.node = select::project(query.node, exprs);
        }
        Ok(query)
    }
}
