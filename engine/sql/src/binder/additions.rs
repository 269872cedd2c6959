//! Binds the words and functions that PostgreSQL does not have. A column or a routine of the user comes before them.
//!
//! A stored text must keep its meaning when such a column or routine appears later, so there the addition comes first. A new
//! text is therefore stored with a [`Spelling`] that leaves no doubt: `"nan"` for `nan`, and `public.total` for `total`.
//!
//! The function of a plugin is stored as `pg_catalog.name`, where no routine can be. So a stored text means the same on all
//! nodes, or fails on those that lack the plugin.

use super::expression::Scoped;
use super::routine::named;
use super::{Binder, Result, Typed};
use crate::algebra::Is;
use crate::error::{Error, SqlState};
use crate::names::{self, QualifiedName};
use crate::schema::Declared;
use crate::syntax::ast;
use crate::system::system_table;
use crate::types::{DataType, Value};

/// The functions and aggregates that PostgreSQL has only with an extension, or not at all.
const FUNCTIONS: &str = "\
    array_element array_slice digest group_concat hmac ifnull iif instr isnan log2 ltree2text nlevel padded similarity \
    subltree subpath text2ltree total typeof unaccent uuid_generate_v1 uuid_generate_v1mc uuid_generate_v3 \
    uuid_generate_v4 uuid_generate_v5 uuid_nil uuid_ns_dns uuid_ns_url";

/// How a stored text must write the name at a position.
pub(crate) struct Spelling {
    pub position: (u64, u64),
    pub written: String,
}

impl Binder<'_> {
    fn spell(&self, position: ast::Position, written: String) {
        self.uses.spellings.borrow_mut().extend(position.0.map(|position| Spelling { position, written }));
    }

    /// Whether a call may mean a routine of the user, though a built-in function has its name. The calls that the parser
    /// makes up have no position.
    pub(super) fn may_be_own(&self, call: &ast::Call) -> bool {
        call.schema.is_none() && call.position.0.is_some() && self.catalog.is_of_session()
    }

    /// Binds a call as a routine of the user, if one fits and PostgreSQL has no such function.
    pub(super) fn own_function(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<Typed>> {
        let rounds_float =
            call.name == "round" && matches!(args, [Typed { datatype: Some(DataType::Float | DataType::Real), .. }, _]);
        if !(rounds_float || is_added(&call.name)) || !self.may_be_own(call) {
            return Ok(None);
        }
        self.spelled_routine(call, args)
    }

    /// Binds a call as a routine of the user that has exactly the types of the arguments. As in PostgreSQL, such a routine
    /// comes before a built-in function for any type.
    pub(super) fn exact_overload(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<Typed>> {
        let is_syntax = matches!(&*call.name, "array" | "greatest" | "least" | "nullif" | "row");
        if is_syntax || !self.may_be_own(call) {
            return Ok(None);
        }
        let given: Option<Vec<Declared>> = args.iter().map(|arg| arg.argument().map(Declared::Plain)).collect();
        let Some(given) = given else { return Ok(None) };
        for schema in self.catalog.searched_for_routines()? {
            let routines = self.routines(&QualifiedName::of_routine(&schema, &call.name))?;
            if routines.iter().any(|routine| routine.signature().eq(&given)) {
                return self.spelled_routine(&ast::Call { schema: Some(schema), ..call.clone() }, args);
            }
        }
        Ok(None)
    }

    /// Binds a call that fits the function of a plugin as a routine, if one fits too: a node without the plugin would call that.
    #[inline(never)]
    pub(super) fn routine_before_plugin(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<Typed>> {
        let routine = if call.schema.is_none() { self.user_function(call, args)? } else { None };
        if routine.is_none() && call.position.0.is_some() && self.catalog.is_of_session() {
            self.spell(call.position, format!("{}.{}", names::CATALOG, names::quote::name(&call.name)));
        }
        Ok(routine)
    }

    /// Whether a stored text calls the function of a plugin that this program does not have.
    pub(super) fn lacks_plugin(&self, call: &ast::Call) -> bool {
        call.schema.as_deref() == Some(names::CATALOG)
            && !self.catalog.is_of_session()
            && !self.functions.is_scalar(&call.name)
    }

    /// The schema in which a name may mean a system table. A stored text has no search path, so it must name that schema.
    pub(super) fn system_schema<'n>(&self, name: &'n ast::Name) -> Result<Option<&'n str>> {
        let is_in_information = || system_table(Some(names::INFORMATION), &name.name).is_some();
        if name.schema.is_some() || !is_in_information() || !self.catalog.reaches_information(&name.name)? {
            return Ok(name.schema.as_deref());
        }
        self.spell(name.position, QualifiedName::new(names::INFORMATION, &name.name).to_sql());
        Ok(Some(names::INFORMATION))
    }

    pub(super) fn spelled_routine(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<Typed>> {
        let typed = self.user_function(call, args)?;
        if typed.is_some() {
            self.spell(call.position, self.routine_name(call)?.to_sql());
        }
        Ok(typed)
    }
}

pub(super) fn missing_plugin(call: &ast::Call) -> Error {
    let message = format!("the schema uses the function {}, and this program lacks its plugin", call.name);
    Error::new(SqlState::UNDEFINED_FUNCTION, message)
        .with_hint("run a program with that plugin on every node; the table orrery_plugins shows those of this one")
}

fn has_clauses(call: &ast::Call) -> bool {
    call.star || call.distinct || !call.order_by.is_empty() || call.filter.is_some() || call.over.is_some()
}

fn is_added(function: &str) -> bool {
    FUNCTIONS.split(' ').any(|name| name == function)
}

impl Scoped<'_, '_> {
    /// The column that `nan` or `infinity` means, if there is one.
    pub(super) fn own_column(&self, expr: &ast::Expr) -> Option<ast::Expr> {
        let ast::Expr::NumberWord { name, position } = expr else { return None };
        let column = ast::Expr::Column { table: None, name: name.clone(), position: *position };
        let is_unknown = || self.bind(&column).is_err_and(|failure| failure.is(SqlState::UNDEFINED_COLUMN));
        if !self.binder.catalog.is_of_session() || is_unknown() {
            return None;
        }
        self.binder.spell(*position, format!("\"{name}\""));
        Some(column)
    }

    #[inline(never)]
    pub(super) fn number_word(&self, expr: &ast::Expr, name: &str) -> Result<Typed> {
        match self.own_column(expr) {
            Some(column) => self.bind(&column),
            None => Ok(Typed::constant(Value::float(if name == "nan" { f64::NAN } else { f64::INFINITY }))),
        }
    }

    /// Binds a call of an aggregate, unless a routine of the user with its name comes first.
    #[inline(never)]
    pub(super) fn aggregate_or_rival(&self, call: &ast::Call) -> Result<Typed> {
        if !matches!(&*call.name, "min" | "max") {
            self.binder.check_built_in_has_schema(call, &[])?;
        }
        if !has_clauses(call)
            && self.binder.may_have_rival(call)
            && self.binder.has_routine(&call.name)?
            && let Some(typed) = self.binder.rival(call, &self.bind_all(&call.args)?)?
        {
            return Ok(typed);
        }
        self.aggregate(call)
    }

    /// Binds the calls that are no scalar functions, unless the user has one with their name: `iif`, `isnan`, and the added
    /// aggregates. `None` leaves the call to the usual rules.
    #[inline(never)]
    pub(super) fn added_call(&self, call: &ast::Call) -> Result<Option<Typed>> {
        if has_clauses(call) || !matches!(&*call.name, "iif" | "isnan" | "total" | "group_concat") {
            return Ok(None);
        }
        let is_qualified = call.schema.as_deref().is_some_and(|schema| !names::is_system(schema));
        if (is_qualified || self.binder.may_be_own(call))
            && !self.binder.routines(&self.binder.routine_name(call)?)?.is_empty()
        {
            let args = call.args.iter().map(|arg| self.bind(named(arg).1)).collect::<Result<Vec<_>>>()?;
            let own = if is_qualified {
                self.binder.user_function(call, &args)
            } else {
                self.binder.own_function(call, &args)
            }?;
            if own.is_some() {
                return Ok(own);
            }
        }
        self.binder.check_built_in_has_schema(call, &[])?;
        match (&*call.name, &call.args[..]) {
            // As a CASE, only the chosen argument is evaluated.
            ("iif", [condition, then, otherwise]) => {
                self.case(None, &[(condition.clone(), then.clone())], Some(otherwise)).map(Some)
            }
            ("isnan", [number]) => self.is(number, Is::Nan, false).map(Some),
            ("isnan", args) => {
                let message = format!("isnan does not take {} arguments", args.len());
                Err(Error::new(SqlState::UNDEFINED_FUNCTION, message).into())
            }
            _ => Ok(None),
        }
    }
}
