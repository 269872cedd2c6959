//! Binds literals, the names of types, and CAST.

use super::call::built_in;
use super::expression::Scoped;
use super::once::{is_copyable, variable, with_values};
use super::{Binder, Check, Result, Typed};
use crate::algebra::{Expr, Is};
use crate::catalog::Object;
use crate::error::{Error, SqlState};
use crate::functions::Function;
use crate::functions::checked::UNCHECKED_CAST;
use crate::schema::{ANY_LENGTH, Column, Modifiers, Rule, Table};
use crate::syntax::ast::{self, BaseType, TypeName};
use crate::syntax::parse_expression;
use crate::types::{DataType, Element, Value};

fn integer(n: impl Into<i64>) -> Typed {
    Typed::constant(Value::Integer(n.into()))
}

/// Prepares a value for its output as text: a CHAR gets its padding, and a timestamp the time zone of the session.
pub(super) fn shown(typed: Typed) -> Result<Expr> {
    Ok(match typed.datatype {
        Some(datatype) if datatype.has_zone() => built_in("in local time", [typed])?,
        _ => padded(typed)?,
    }
    .expr)
}

impl Binder<'_> {
    pub(super) fn literal(&self, value: &Value) -> Typed {
        match value {
            Value::Integer(n) if self.is_postgres() && DataType::Int4.has_integer(*n) => {
                Typed::new(Expr::Constant(value.clone()), Some(DataType::Int4))
            }
            Value::Numeric(number) if !self.is_postgres() => Typed::constant(number.to_f64().into()),
            _ => Typed::constant(value.clone()),
        }
    }

    /// A column of a type, without a name and without constraints of its own.
    pub fn column_of(&self, TypeName { base, is_array, max_length, digits }: &TypeName) -> Result<Column> {
        let mut column = match base {
            BaseType::BuiltIn(DataType::Char(0)) if self.is_strict() => Column::new("", DataType::Padded),
            BaseType::BuiltIn(datatype) => Column::new("", self.dialect.get().type_for(*datatype)),
            BaseType::Named(name) => match self.catalog.object(&self.catalog.resolve(name)?)? {
                Some(Object::Enum(id)) => Column::new("", DataType::Enum(id)),
                Some(Object::Domain(_)) if *is_array => return Err(Error::unsupported("an array of a domain").into()),
                Some(Object::Domain(mut domain)) => {
                    let mut column = Column { nullable: true, default: None, ..domain.columns.remove(0) };
                    column.details.domain = Some(domain.name);
                    return Ok(column);
                }
                _ if let Some(datatype) = DataType::special(&name.name) => {
                    self.choose_built_in(name.position, &name.name);
                    Column::new("", datatype)
                }
                _ => {
                    return Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no type {:?}", name.name))
                        .at(name.position.0)
                        .into());
                }
            },
        };
        (column.max_length, column.details.digits) =
            (max_length.filter(|most| *most != ANY_LENGTH || self.is_strict()), *digits);
        column.datatype = column.datatype.array().filter(|_| *is_array).unwrap_or(column.datatype);
        Ok(column)
    }

    /// The domain of a column, and those that it rests on.
    pub(super) fn domains(&self, column: &Column) -> Result<Vec<Table>> {
        let mut all: Vec<Table> = Vec::new();
        while let Some(name) = &all.last().map_or(column, |domain| &domain.columns[0]).details.domain_name() {
            let Some(Object::Domain(domain)) = self.catalog.object(name)? else {
                unreachable!("a domain in use cannot be dropped")
            };
            all.push(domain);
        }
        Ok(all)
    }

    /// Whether the domain of a column is NOT NULL, or rests on one that is.
    pub fn forbids_null(&self, column: &Column) -> Result<bool> {
        Ok(self.domains(column)?.iter().any(|domain| !domain.columns[0].nullable))
    }

    /// The constraints of a column's domain, as conditions on the first column of a row. They have PostgreSQL's order: NOT
    /// NULL, and then the checks of each domain by name, beginning with the innermost domain.
    pub fn domain_checks(&self, column: &Column) -> Result<Vec<Check>> {
        let Some(name) = column.details.domain_name() else { return Ok(Vec::new()) };
        let mut checks = Vec::new();
        if self.forbids_null(column)? {
            let condition = Expr::Is { expr: Box::new(Expr::Column(0)), what: Is::Null, negated: true };
            checks.push(Check { rule: Rule::DomainNotNull { domain: name.clone() }, condition, is_unvalidated: false });
        }
        for mut domain in self.domains(column)?.into_iter().rev() {
            domain.checks.sort_by(|a, b| a.name.cmp(&b.name));
            for check in &domain.checks {
                checks.push(Check {
                    rule: Rule::DomainCheck { domain: name.clone(), name: check.name.clone() },
                    condition: self.check(&domain, &parse_expression(&check.condition)?)?,
                    is_unvalidated: domain.options(&check.name).is_unvalidated,
                });
            }
        }
        Ok(checks)
    }

    #[inline(never)]
    fn cast(&self, written: &ast::Expr, typed: Typed, to: &TypeName) -> Result<Typed> {
        let to = self.column_of(to)?;
        let modifiers = Modifiers::of_column(&to);
        self.casts_to_domain.update(|before| before || to.details.domain.is_some());
        // A value of the domain is not checked again. It may be the NULL of an outer join.
        if to.details.domain.is_some() && typed.modifiers == modifiers {
            return Ok(typed);
        }
        Ok(Typed { modifiers, ..self.convert(written, typed, &to)? })
    }

    /// The session decides whether a cast checks the range of a float. A stored text without such checks keeps its meaning in each session.
    fn own_cast(&self, typed: Typed, to: DataType) -> Result<Typed> {
        let may_be_lost = typed.datatype.is_some_and(|of| !of.is_integer() && of != DataType::Real);
        let keeps_meaning = may_be_lost && self.is_in_stored.get() && !self.is_strict();
        let mut cast = typed.cast(to)?;
        if let Expr::Cast(value, DataType::Float | DataType::Real) = &cast.expr
            && keeps_meaning
        {
            let args = vec![(**value).clone(), Expr::Constant(Value::Integer(0).cast(to)?)];
            cast.expr = Expr::Call(Function::Scalar(&UNCHECKED_CAST[0]), args);
        }
        Ok(cast)
    }

    pub(super) fn convert(&self, written: &ast::Expr, typed: Typed, to: &Column) -> Result<Typed> {
        // The text of an array shows the padding of its elements.
        let typed = if typed.datatype.is_some_and(DataType::is_array) && !to.datatype.is_array() {
            padded(typed)?
        } else {
            typed
        };
        let mut typed = self.own_cast(self.before_cast(written, typed, to.datatype)?, to.datatype)?;
        if let Some((precision, scale)) = to.details.digits {
            typed = built_in("with digits", [typed, integer(precision), integer(scale)])?;
        }
        // A CAST to VARCHAR(n) cuts a text that is too long, whereas an assignment fails.
        if let Some(length) = to.length_limit() {
            // The cast back to CHAR drops the spaces that the cut has left at the end.
            let args = [typed.cast(to.datatype.widest())?, integer(length.try_into().unwrap_or(i64::MAX))];
            typed = built_in(if to.datatype.is_array() { "cut elements" } else { "left" }, args)?.cast(to.datatype)?;
        }
        let checks = self.domain_checks(to)?;
        if checks.is_empty() {
            return Ok(typed);
        }
        // The conditions repeat the value.
        let value = (!is_copyable(&typed.expr)).then(|| std::mem::replace(&mut typed.expr, variable(0)));
        let mut violated = first_violated(checks);
        put_value(&mut violated, &typed.expr);
        let violated = Typed::new(violated, Some(DataType::Text));
        let forbids_null = Typed::constant(self.forbids_null(to)?.into());
        let domain = Typed::constant(to.details.domain_name().map(|name| name.to_short_sql()).into());
        let checked = built_in("check domain", [typed, violated, domain, forbids_null])?;
        Ok(match value {
            Some(value) => Typed { expr: with_values(vec![value], checked.expr), ..checked },
            None => checked,
        })
    }
}

impl Scoped<'_, '_> {
    pub(super) fn cast(&self, operand: &ast::Expr, to: &TypeName) -> Result<Typed> {
        self.binder.cast(operand, self.bind(operand)?, to).map_err(|error| error.at(operand.position()))
    }
}

/// An expression for the name of the first CHECK of a domain that is false. It is NULL if there is none.
fn first_violated(checks: Vec<Check>) -> Expr {
    let branch = |Check { rule, condition, .. }| {
        let Rule::DomainCheck { name, .. } = rule else { return None };
        Some((Expr::Is { expr: Box::new(condition), what: Is::False, negated: false }, Expr::Constant(name.into())))
    };
    let branches: Vec<_> = checks.into_iter().filter_map(branch).collect();
    if branches.is_empty() {
        Expr::Constant(Value::Null)
    } else {
        Expr::Case { operand: None, branches, otherwise: None }
    }
}

/// Puts a value in place of the column that the conditions of a domain read.
fn put_value(expr: &mut Expr, value: &Expr) {
    match expr {
        Expr::Column(_) => expr.clone_from(value),
        other => other.for_each_operand_mut(&mut |operand| put_value(operand, value)),
    }
}

/// A CHAR, or an array of them, with its padding. Other values stay as they are.
pub(super) fn padded(typed: Typed) -> Result<Typed> {
    match typed.datatype {
        Some(DataType::Char(length @ 1..) | DataType::Array(Element::Char(length @ 1..))) => {
            built_in("padded", [typed, integer(length)])
        }
        Some(of) if of.element() == DataType::Padded => {
            let texts = if of.is_array() { DataType::Array(Element::Text) } else { DataType::Text };
            Ok(Typed::new(built_in("with spaces", [typed])?.expr, Some(texts)))
        }
        _ => Ok(typed),
    }
}
