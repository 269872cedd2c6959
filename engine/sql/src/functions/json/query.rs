//! Evaluates SQL/JSON paths.
//!
//! Each step turns a list of items into the next list, so a long path needs no deep stack. The items before an error go
//! on through the later steps, because silent mode returns them. `keyvalue()` gives every object the id 0.

use std::cmp::Ordering;

use super::path::{self, Expression, Predicate, Step};
use super::tree::as_string;
use super::{Work, bad_argument};
use crate::error::{Error, SqlState};
use crate::functions::pattern;
use crate::types::{Jsonb, Numeric, Value};

/// The maximum length of a list of items.
const MAX_ITEMS: usize = 1 << 20;

/// `None` is unknown.
type Truth = Option<bool>;

/// Without `variables`, each variable is null. PostgreSQL's operators work that way.
pub(super) fn query(root: &Jsonb, path: &str, variables: Option<&Jsonb>, silent: bool) -> Result<Found, Error> {
    let (mut search, expression, scope) = begin(root, path, variables)?;
    Ok(search.find(&expression, scope, silent))
}

pub(super) fn plain_query(root: &Jsonb, path: &str) -> Result<Found, Error> {
    query(root, path, Some(&Jsonb::Object([].into())), false)
}

/// Whether a path has any item. The arguments are those of [`query`].
pub(super) fn path_exists(root: &Jsonb, path: &str, variables: Option<&Jsonb>, silent: bool) -> Result<Truth, Error> {
    let (mut search, expression, scope) = begin(root, path, variables)?;
    search.exists(&expression, scope, silent)
}

fn begin<'a>(
    root: &'a Jsonb,
    path: &str,
    variables: Option<&'a Jsonb>,
) -> Result<(Search<'a>, Expression, Scope<'a>), Error> {
    let path::Path { strict, expression } = path::parse(path)?;
    if !matches!(variables, None | Some(Jsonb::Object(_))) {
        return Err(bad_argument("the variables of a JSON path must be an object"));
    }
    let search = Search { root, variables, strict, work: Work::default() };
    Ok((search, expression, Scope { current: root, last: 0, lenient: !strict }))
}

/// The items of a path, up to its first error.
pub(super) struct Found {
    items: Vec<Jsonb>,
    end: Result<(), Error>,
    silent: bool,
}

impl Found {
    fn is_complete(&self) -> Result<bool, Error> {
        let end = self.end.clone();
        if self.silent { Ok(silenced(end)?.is_some()) } else { end.map(|()| true) }
    }

    pub(super) fn truth(self) -> Result<Truth, Error> {
        self.is_complete()?;
        match self.items[..] {
            [Jsonb::Boolean(truth)] => Ok(Some(truth)),
            [Jsonb::Null] => Ok(None),
            _ if self.silent => Ok(None),
            _ => Err(misfit("must give a single boolean")),
        }
    }

    pub(super) fn rows(self) -> Result<impl Iterator<Item = Result<Value, Error>>, Error> {
        self.is_complete()?;
        Ok(self.items.into_iter().map(|item| item.checked().map(Value::from)))
    }

    pub(super) fn first(self) -> Result<Option<Value>, Error> {
        self.rows()?.next().transpose()
    }

    pub(super) fn array(self) -> Result<Jsonb, Error> {
        self.is_complete()?;
        Jsonb::Array(self.items.into()).checked()
    }
}

#[derive(Clone, Copy)]
struct Scope<'a> {
    /// The value of `@`.
    current: &'a Jsonb,
    /// The value of `last`.
    last: i64,
    /// Whether missing parts are skipped. That holds in lax mode, and after `.**`.
    lenient: bool,
}

struct Search<'a> {
    root: &'a Jsonb,
    variables: Option<&'a Jsonb>,
    strict: bool,
    work: Work,
}

impl Search<'_> {
    fn find(&mut self, expression: &Expression, scope: Scope, silent: bool) -> Found {
        let mut items = Vec::new();
        let end = self.evaluate(expression, scope, &mut items);
        Found { items, end, silent }
    }

    fn exists(&mut self, expression: &Expression, scope: Scope, silent: bool) -> Result<Truth, Error> {
        // In lax mode, PostgreSQL does not apply an outermost sign here. It only looks for a number among the operands.
        if let (Expression::Sign(_, operand), false) = (expression, self.strict) {
            let has_number =
                self.operand(operand, scope).map(|items| items.iter().any(|item| matches!(item, Jsonb::Number(_))));
            return if silent { silenced(has_number) } else { has_number.map(Some) };
        }
        let found = self.find(expression, scope, silent);
        if !self.strict && !found.items.is_empty() {
            return Ok(Some(true));
        }
        Ok(found.is_complete()?.then_some(!found.items.is_empty()))
    }

    fn emit(&mut self, item: Jsonb, out: &mut Vec<Jsonb>) -> Result<(), Error> {
        if out.len() == MAX_ITEMS {
            let message = format!("a JSON path selects more than {MAX_ITEMS} items");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.work.visit(&item)?;
        out.push(item);
        Ok(())
    }

    fn emit_all<'a>(&mut self, items: impl IntoIterator<Item = &'a Jsonb>, out: &mut Vec<Jsonb>) -> Result<(), Error> {
        items.into_iter().try_for_each(|item| self.emit(item.clone(), out))
    }

    /// Fills `out`, which must be empty.
    fn evaluate(&mut self, expression: &Expression, scope: Scope, out: &mut Vec<Jsonb>) -> Result<(), Error> {
        let item = match expression {
            Expression::Root => self.root.clone(),
            Expression::Current => scope.current.clone(),
            Expression::Last => Jsonb::Number(scope.last.into()),
            Expression::Literal(value) => value.clone(),
            Expression::Variable(name) => self.variable(name)?,
            Expression::Predicate(predicate) => self.test(predicate, scope)?.map_or(Jsonb::Null, Jsonb::Boolean),
            Expression::Steps(start, steps) => return self.walk(start, steps, scope, out),
            Expression::Sign(sign, operand) => {
                let items = self.operand(operand, scope)?;
                return items.iter().try_for_each(|item| self.emit(Jsonb::Number(sign(number(item)?)), out));
            }
            Expression::Arithmetic(first, rest) => {
                *out = rest.iter().try_fold(self.operand(first, scope)?, |mut left, (operator, right)| {
                    let right = self.operand(right, scope)?;
                    left[0] = Jsonb::Number(operator(single(&left)?, single(&right)?)?);
                    self.work.visit(&left[0]).map(|()| left)
                })?;
                return Ok(());
            }
        };
        self.emit(item, out)
    }

    fn variable(&self, name: &str) -> Result<Jsonb, Error> {
        let value = self.variables.map_or(Some(&Jsonb::Null), |variables| variables.get(name)).cloned();
        value.ok_or_else(|| Error::new(SqlState::UNDEFINED_OBJECT, format!("the JSON path has no value for ${name}")))
    }

    fn items(&mut self, expression: &Expression, scope: Scope) -> Result<Vec<Jsonb>, Error> {
        let mut items = Vec::new();
        self.evaluate(expression, scope, &mut items).map(|()| items)
    }

    /// The items of an operand. Lax mode unwraps arrays.
    fn operand(&mut self, expression: &Expression, scope: Scope) -> Result<Vec<Jsonb>, Error> {
        let items = self.items(expression, scope)?;
        if self.strict || items.iter().all(Jsonb::is_scalar) {
            return Ok(items);
        }
        let mut elements = Vec::new();
        self.emit_all(items.iter().flat_map(Jsonb::elements), &mut elements).map(|()| elements)
    }

    fn walk(
        &mut self,
        start: &Expression,
        steps: &[Step],
        mut scope: Scope,
        out: &mut Vec<Jsonb>,
    ) -> Result<(), Error> {
        let mut end = self.evaluate(start, scope, out);
        for step in steps {
            if out.is_empty() {
                break;
            }
            let whole = self.strict
                || matches!(
                    step,
                    Step::Elements | Step::Subscripts(_) | Step::Descendants(..) | Step::Type | Step::Size
                );
            let items = std::mem::take(out);
            let mut items =
                items.iter().flat_map(|item| if whole { std::slice::from_ref(item) } else { item.elements() });
            // The error of a later step wins, because it belongs to an earlier item.
            end = items.try_for_each(|item| self.step(step, item, scope, out)).and(end);
            scope.lenient |= matches!(step, Step::Descendants(..));
        }
        end
    }

    fn step(&mut self, step: &Step, item: &Jsonb, scope: Scope, out: &mut Vec<Jsonb>) -> Result<(), Error> {
        self.work.visit(item)?;
        let missing = |kind| if scope.lenient { Ok(()) } else { Err(needs(kind, item)) };
        let is_array = !self.strict || matches!(item, Jsonb::Array(_));
        match step {
            Step::Member(_) | Step::Members if !matches!(item, Jsonb::Object(_)) => missing("an object"),
            Step::Elements | Step::Subscripts(_) | Step::Size if !is_array => missing("an array"),
            Step::Member(key) => match item.get(key) {
                None if !scope.lenient => Err(misfit(&format!("finds no key \"{key:.64}\""))),
                value => self.emit_all(value, out),
            },
            Step::Members => self.emit_all(item.children(), out),
            Step::Elements => self.emit_all(item.elements(), out),
            Step::Subscripts(ranges) => ranges.iter().try_for_each(|range| self.slice(item, range, scope, out)),
            Step::Descendants(first, last) => self.descend(item, 0, (*first, *last), out),
            Step::Filter(predicate) => {
                let holds = self.test(predicate, Scope { current: item, ..scope })? == Some(true);
                self.emit_all(holds.then_some(item), out)
            }
            Step::Type => self.emit(Jsonb::String(item.kind().into()), out),
            Step::Size => self.emit(Jsonb::Number((item.elements().len() as i64).into()), out),
            Step::Double => self.emit(double(item)?, out),
            Step::Numeric(method) => self.emit(Jsonb::Number(method(number(item)?)), out),
            Step::KeyValue => self.pairs(item, out),
        }
    }

    fn pairs(&mut self, item: &Jsonb, out: &mut Vec<Jsonb>) -> Result<(), Error> {
        let Jsonb::Object(members) = item else { return Err(needs("an object", item)) };
        members.iter().cloned().try_for_each(|(key, value)| {
            let pair = [("id", Jsonb::Number(0_i64.into())), ("key", Jsonb::String(key)), ("value", value)];
            // Counted by size, to bound the memory of the new objects.
            self.work.add(size_of_val(&pair) / 8)?;
            self.emit(Jsonb::Object(pair.map(|(name, value)| (name.into(), value)).into()), out)
        })
    }

    fn slice(
        &mut self,
        item: &Jsonb,
        (first, last): &(Expression, Option<Expression>),
        scope: Scope,
        out: &mut Vec<Jsonb>,
    ) -> Result<(), Error> {
        let elements = item.elements();
        let scope = Scope { last: elements.len() as i64 - 1, ..scope };
        let first = self.index(first, scope)?;
        let last = last.as_ref().map_or(Ok(first), |last| self.index(last, scope))?;
        if !scope.lenient && (first < 0 || first > last || last > scope.last) {
            return Err(misfit("has a subscript outside of the array"));
        }
        self.emit_all((first.max(0)..=last.min(scope.last)).map(|place| &elements[place as usize]), out)
    }

    fn index(&mut self, expression: &Expression, scope: Scope) -> Result<i64, Error> {
        let items = self.items(expression, scope)?;
        let index = single(&items)?;
        let whole = if *index < 0_i64.into() { index.ceil() } else { index.floor() };
        whole
            .to_i64()
            .ok()
            .filter(|&index| i32::try_from(index).is_ok())
            .ok_or_else(|| misfit("has too large a subscript"))
    }

    fn descend(
        &mut self,
        item: &Jsonb,
        level: u32,
        (first, last): (u32, u32),
        out: &mut Vec<Jsonb>,
    ) -> Result<(), Error> {
        self.work.add(1)?;
        // `.**{last}` selects the leaves.
        if level >= first || (first.min(last) == u32::MAX && level > 0 && item.is_scalar()) {
            self.emit(item.clone(), out)?;
        }
        if level < last {
            for child in item.children() {
                self.descend(child, level + 1, (first, last), out)?;
            }
        }
        Ok(())
    }

    fn test(&mut self, predicate: &Predicate, scope: Scope) -> Result<Truth, Error> {
        self.work.add(1)?;
        Ok(silenced(self.decide(predicate, scope))?.flatten())
    }

    fn decide(&mut self, predicate: &Predicate, scope: Scope) -> Result<Truth, Error> {
        match predicate {
            Predicate::And(operands) => combine(operands.iter().map(|one| self.test(one, scope)), true, Some(false)),
            Predicate::Or(operands) => combine(operands.iter().map(|one| self.test(one, scope)), false, Some(true)),
            Predicate::Not(inner) => Ok(self.test(inner, scope)?.map(|truth| !truth)),
            Predicate::IsUnknown(inner) => Ok(Some(self.test(inner, scope)?.is_none())),
            Predicate::Exists(path) => self.exists(path, scope, true),
            Predicate::Compare(left, holds, right) => {
                let (left, right) = (self.operand(left, scope)?, self.operand(right, scope)?);
                self.any(&left, |search, a| {
                    search.any(&right, |search, b| search.work.visit(a).map(|()| compare(a, *holds, b)))
                })
            }
            Predicate::StartsWith(text, prefix) => {
                let (texts, prefix) = (self.operand(text, scope)?, self.items(prefix, scope)?);
                let prefix = prefix.first().and_then(as_string);
                self.any(&texts, |_, text| {
                    Ok(as_string(text).zip(prefix).map(|(text, prefix)| text.starts_with(prefix)))
                })
            }
            Predicate::Like { text, regex, insensitive } => {
                let texts = self.operand(text, scope)?;
                self.any(&texts, |_, text| {
                    as_string(text).map(|text| pattern::matches(text, regex, *insensitive)).transpose()
                })
            }
        }
    }

    /// Whether any item passes. In strict mode, unknown wins over true.
    fn any(
        &mut self,
        items: &[Jsonb],
        test: impl Fn(&mut Self, &Jsonb) -> Result<Truth, Error>,
    ) -> Result<Truth, Error> {
        let decisive = (!self.strict).then_some(true);
        combine(items.iter().map(|item| self.work.visit(item).and_then(|()| test(self, item))), false, decisive)
    }
}

/// Combines truths. `decisive` wins at once, and `neutral` loses to both other values.
fn combine(truths: impl Iterator<Item = Result<Truth, Error>>, neutral: bool, decisive: Truth) -> Result<Truth, Error> {
    let mut result = Some(neutral);
    for truth in truths {
        match truth? {
            truth if truth == decisive => return Ok(truth),
            truth if truth != Some(neutral) => result = truth,
            _ => {}
        }
    }
    Ok(result)
}

fn compare(a: &Jsonb, holds: fn(Ordering) -> bool, b: &Jsonb) -> Truth {
    if a.kind() == b.kind() {
        a.is_scalar().then(|| holds(a.cmp(b)))
    } else {
        // Null differs from other values, but is neither less nor greater.
        (*a == Jsonb::Null || *b == Jsonb::Null).then(|| holds(Ordering::Less) && holds(Ordering::Greater))
    }
}

fn number(item: &Jsonb) -> Result<&Numeric, Error> {
    if let Jsonb::Number(number) = item { Ok(number) } else { Err(needs("a number", item)) }
}

fn single(items: &[Jsonb]) -> Result<&Numeric, Error> {
    if let [item] = items { number(item) } else { Err(misfit("needs a single number")) }
}

/// Converts a string. A number is only checked.
fn double(item: &Jsonb) -> Result<Jsonb, Error> {
    let float = |text: &str| {
        let is_zero = || text.chars().take_while(|c| !c.is_alphabetic()).all(|c| !matches!(c, '1'..='9'));
        let float = text.trim_ascii().parse::<f64>().ok().filter(|&x| x.is_finite() && (x != 0.0 || is_zero()));
        float.ok_or_else(|| misfit("needs a number in the range of double precision"))
    };
    match item {
        Jsonb::String(text) => Ok(Jsonb::Number(Numeric::from_f64(float(text)?)?)),
        _ => float(&number(item)?.to_string()).map(|_| item.clone()),
    }
}

/// Drops an error that the data caused. Limits and missing variables remain errors.
fn silenced<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.state.has_class_of(SqlState::DATA_EXCEPTION) => Ok(None),
        result => result.map(Some),
    }
}

fn misfit(problem: &str) -> Error {
    Error::new(SqlState::JSON_PATH_MISMATCH, format!("the JSON path {problem}"))
}

fn needs(kind: &str, item: &Jsonb) -> Error {
    misfit(&format!("needs {kind}, but finds a JSON {}", item.kind()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_hold_in_silent_mode() {
        let json = Jsonb::Array(vec![Jsonb::String("x".repeat(1000).into()); 100].into());
        let failure = |path: &str| query(&json, path, None, true).and_then(Found::array).unwrap_err().state;
        for opening in ["(", "-", "!(", "$[", "$?(", "exists("] {
            assert_eq!(failure(&opening.repeat(1000)), SqlState::STATEMENT_TOO_COMPLEX);
        }
        assert_eq!(failure(&format!("1{}", "[0,0]".repeat(64))), SqlState::PROGRAM_LIMIT_EXCEEDED);
        assert_eq!(failure("$ ? (exists($ ? (exists($ ? ($ != $)))))"), SqlState::PROGRAM_LIMIT_EXCEEDED);
    }

    #[test]
    fn long_chains_need_no_stack() {
        let path = format!("0{}{}", "[0]".repeat(5000), "+1".repeat(5000));
        assert_eq!(plain_query(&Jsonb::Null, &path).unwrap().array().unwrap().to_string(), "[5000]");
    }
}
