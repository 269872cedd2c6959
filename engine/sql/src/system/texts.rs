//! Shows stored SQL texts: the queries of views, and expressions.
//!
//! A text is bound to learn where it names objects, and these names get a schema where the session needs one. Expressions
//! also get PostgreSQL's spelling and outer parentheses, because tools match them with patterns. Unlike PostgreSQL, this
//! adds no inner parentheses and no implicit casts.

use std::collections::BTreeMap;
use std::panic::RefUnwindSafe;
use std::sync::atomic::Ordering;

use super::{Item, Listing, Reader, Result, extensions, types, when, with_commas};
use crate::catalog::{Catalog, Mention, View};
use crate::error::no_session;
use crate::names::{QualifiedName, name_parts, quote};
use crate::schema::{Binding, Column, Routine, Table};
use crate::syntax::edition::unmarked;
use crate::types::{DataType, Dialect, Value};

/// The words that continue the name of a type.
const OF_TYPES: [&str; 6] = ["precision", "time", "varying", "with", "without", "zone"];

/// What a text is.
#[derive(Clone, Copy)]
pub(crate) enum Text<'t> {
    /// Over the columns of a table.
    Expression(&'t Table),
    /// With the shapes of its view.
    Query(&'t [(QualifiedName, usize)]),
    /// Of a routine with this name.
    Body(&'t QualifiedName, &'t Routine),
}

/// What binding tells of a stored text. With an error, it has only the mentions before that.
#[derive(Default)]
pub(crate) struct Described {
    pub mentions: Vec<Mention>,
    /// The numbers of the routines that it calls, also through views.
    pub routines: Vec<u32>,
    /// The positions of the columns that an expression reads.
    pub reads: Vec<usize>,
    /// The columns that a query returns.
    pub columns: Vec<Column>,
    /// The [probes](super::PROBE) that have found a type of an extension.
    pub probed: BTreeMap<usize, DataType>,
}

/// Binds stored texts. The binder reads system tables, so it is in a higher layer, and hands this to each [`Listing`].
pub(crate) trait TextBinder: Send + Sync + RefUnwindSafe {
    /// `depth` is how deeply the statement is nested already.
    fn describe(
        &self,
        catalog: &Catalog<'_>,
        text: &str,
        kind: Text<'_>,
        dialect: Dialect,
        depth: usize,
    ) -> Result<Described>;
}

impl Reader<'_> {
    pub(super) fn bind(self, catalog: &Catalog<'_>, text: &str, kind: Text<'_>, dialect: Dialect) -> Result<Described> {
        let binder = self.binder.as_ref().ok_or_else(no_session)?;
        let mut described = binder.describe(catalog, text, kind, dialect, self.depth.load(Ordering::Relaxed))?;
        described.mentions.retain(|mention| self.named(&mention.name).is_some());
        Ok(described)
    }

    /// It searches `public` only, like a stored text.
    pub(super) fn catalog(&self) -> Result<Catalog<'_>> {
        Ok(self.caller.public_catalog()?)
    }

    pub fn describe(self, table: Option<&Table>, expression: &str) -> Result<Described> {
        let empty = Table::new("", Dialect::Postgres);
        let table = table.unwrap_or(&empty);
        self.bind(&self.catalog()?, expression, Text::Expression(table), table.dialect)
    }

    /// The objects that an expression uses. A single word or literal needs no binding for that.
    pub fn uses(self, table: Option<&Table>, expression: &str) -> Result<Described> {
        if expression.contains(['(', ':', ' ']) { self.describe(table, expression) } else { Ok(Described::default()) }
    }

    pub fn describe_view(self, view: &View) -> Result<Described> {
        self.bind(&self.catalog()?, &view.query, Text::Query(&view.shapes), view.dialect)
    }

    /// The types are not stored. A view that cannot be used now must not hide other objects, so it shows texts.
    pub fn view_columns(self, view: &View) -> Result<Vec<Column>> {
        let mut bound = self.describe_view(view)?.columns.into_iter();
        let column = |name: &String| match bound.next() {
            Some(column) => Column { name: name.clone(), ..column },
            None => Column::new(name, DataType::Text),
        };
        Ok(view.columns.iter().map(column).collect())
    }

    /// Whether the GROUP BY of a view is only valid because of the primary key of a table.
    pub fn needs_key(self, view: &View, table: &Table) -> Result<bool> {
        if table.primary_key.is_empty() || !view.query.contains("GROUP BY") {
            return Ok(false);
        }
        let (catalog, without) = (self.catalog()?, Table { primary_key: Vec::new(), ..table.clone() });
        catalog.pretend(without);
        Ok(self.bind(&catalog, &view.query, Text::Query(&view.shapes), view.dialect)?.columns.is_empty())
    }

    /// A query that defines the same view today.
    pub fn query(self, view: &View) -> Result<String> {
        let query = self.with_operators(&view.query, Text::Query(&view.shapes), view.dialect)?;
        let view = &View { query, ..view.clone() };
        let Described { mentions, columns, .. } = self.describe_view(view)?;
        // Later columns of its tables can widen a `*`, or make a name ambiguous.
        let today = self.bind(&self.catalog()?, &view.query, Text::Query(&[]), view.dialect)?;
        let query = self.with_shapes(&view.query, &mentions, &view.shapes, today.columns.len() != columns.len());
        if columns.iter().zip(&view.columns).all(|(column, name)| column.name == *name) {
            return Ok(query);
        }
        let all = with_commas(view.columns.iter().map(|name| quote::name(name)));
        Ok(format!("SELECT {all} FROM ({query}) AS {} ({all})", quote::name(&view.name.name)))
    }

    pub fn describe_body(self, name: &QualifiedName, routine: &Routine) -> Result<Described> {
        self.bind(&self.catalog()?, &routine.body, Text::Body(name, routine), routine.dialect)
    }

    /// `RETURN expression` with the same meaning today; `None` if the body is a string.
    pub fn body(self, name: &QualifiedName, routine: &Routine) -> Result<Option<String>> {
        let Binding::AtCreation(shapes) = &routine.binding else { return Ok(None) };
        let body = self.with_operators(&routine.body, Text::Body(name, routine), routine.dialect)?;
        let routine = &Routine { body, ..routine.clone() };
        let query = self.with_shapes(&routine.body, &self.describe_body(name, routine)?.mentions, shapes, true);
        Ok(Some(query.replacen("SELECT", "RETURN", 1)))
    }

    /// A query with the names that the session needs. `hides_added` replaces a table that has gained columns by a subquery.
    fn with_shapes(
        self,
        query: &str,
        mentions: &[Mention],
        shapes: &[(QualifiedName, usize)],
        hides_added: bool,
    ) -> String {
        self.renamed(query, mentions, |mention| {
            // A common table could hide a bare name.
            let name = if query.contains("WITH ") { mention.name.to_sql() } else { self.shown(&mention.name) };
            match self.named(&mention.name).and_then(|item| earlier_columns(shapes, item)) {
                Some(earlier) if hides_added => {
                    let alias = format!(" AS {}", quote::name(&mention.name.name));
                    format!("(SELECT {earlier} FROM {name}){}", when(mention.is_alias, &alias))
                }
                _ => name,
            }
        })
    }

    /// An expression, or several with commas. `is_pretty` leaves the outer parentheses out.
    pub fn expression(self, table: Option<&Table>, text: &str, is_pretty: bool) -> Result<String> {
        let one = |pieces: &[Piece<'_>]| {
            let text: String = pieces.iter().map(|piece| piece.text).collect();
            let empty = Table::new("", Dialect::Postgres);
            let of = table.unwrap_or(&empty);
            let text = self.with_operators(text.trim(), Text::Expression(of), of.dialect)?;
            let text = self.renamed(&text, &self.uses(table, &text)?.mentions, |mention| self.shown(&mention.name));
            Ok(if self.is_postgres { spelled(text.trim(), is_pretty) } else { text.trim().into() })
        };
        let pieces = pieces(text);
        let all = pieces.split(|piece| piece.depth == 0 && piece.text == ",").map(one);
        Ok(all.collect::<Result<Vec<_>>>()?.join(", "))
    }

    /// The default of a column or a domain.
    pub fn default(self, column: &Column) -> Result<Option<String>> {
        typed_default(&self, column).map(|text| self.expression(None, &text, false)).transpose()
    }

    fn renamed(self, text: &str, mentions: &[Mention], name: impl Fn(&Mention) -> String) -> String {
        let (pieces, mut written, mut in_string) = (pieces(text), String::new(), None);
        for (at, piece) in pieces.iter().enumerate() {
            let next = pieces.get(at + 1).map_or("", |next| next.text);
            let found = mentions.binary_search_by_key(&piece.position, |mention| mention.position);
            let found = found.ok().map(|at| &mentions[at]);
            in_string = in_string.or(found.filter(|mention| mention.is_string));
            let new = match found {
                Some(mention) if !mention.is_string => Some(name(mention)),
                _ if piece.text.starts_with('\'') => in_string
                    .take()
                    .map(|of| quote::text(&self.shown(&of.name)) + when(self.is_postgres && next == ")", "::regclass")),
                _ if next == "(" || written.ends_with("::") || written.ends_with(" AS ") && next == ")" => {
                    extensions::shown(&self, &name_parts(piece.text).1)
                }
                _ => None,
            };
            written += new.as_deref().unwrap_or(piece.text);
        }
        written
    }
}

/// The columns that a table or view had when a text was stored, if it has more now.
fn earlier_columns(shapes: &[(QualifiedName, usize)], item: &Item) -> Option<String> {
    let (_, count) = shapes.iter().find(|(name, _)| *name == item.name)?;
    let all: Vec<Option<&String>> = match item.table() {
        Some(table) => table.columns.iter().map(|column| (!column.dropped).then_some(&column.name)).collect(),
        None => item.view.as_ref()?.columns.iter().map(Some).collect(),
    };
    (all.len() > *count).then(|| with_commas(all[..*count].iter().flatten().map(|name| quote::name(name))))
}

/// A default as a stored text, in which a literal has its type. Tools tell literals from expressions by that.
pub(super) fn typed_default(listing: &Listing, column: &Column) -> Option<String> {
    let text = column.default.as_deref().filter(|_| column.details.identity.is_none())?;
    if !listing.is_postgres {
        return Some(unmarked(text).into());
    }
    if text.parse::<i32>().is_ok_and(i32::is_negative) {
        return Some(format!("'{text}'::integer"));
    }
    if !text.starts_with('\'') || pieces(text).len() > 1 {
        return (text != "NULL" || column.details.domain.is_some()).then(|| unmarked(text).into());
    }
    Some(match (column.datatype, column.datatype.element()) {
        (of @ (DataType::Boolean | DataType::Int4), _)
            if let Ok(value @ (Value::Boolean(_) | Value::Integer(0..))) =
                Value::from(text.trim_matches('\'')).cast(of) =>
        {
            value.cast(DataType::Text).ok()?.to_string()
        }
        (of, DataType::Enum(id)) => {
            format!("{text}::{}{}", listing.item(super::oid(id))?.name.to_sql(), when(of.is_array(), "[]"))
        }
        _ => format!("{text}::{}", types::format(listing, types::base(listing, column).oid, Some(-1))),
    })
}

/// A string, a name with all its parts, a number, or another character.
struct Piece<'t> {
    text: &'t str,
    /// The line and the column.
    position: (u64, u64),
    /// How many pairs of brackets are around it.
    depth: usize,
}

fn pieces(text: &str) -> Vec<Piece<'_>> {
    let mut rest = unmarked(text);
    let (mut pieces, mut position, mut depth) = (Vec::new(), (1, 1), 0_usize);
    while !rest.is_empty() {
        let mut open = None;
        let end = rest.find(|c: char| {
            match (open, c) {
                (None, '\'' | '"') => open = Some(c),
                (None, _) => return c.is_ascii() && !c.is_ascii_alphanumeric() && !"_$.".contains(c),
                (Some(_), _) => open = open.filter(|mark| *mark != c),
            }
            false
        });
        let text;
        (text, rest) = rest.split_at(end.unwrap_or(rest.len()).max(1));
        depth = depth.saturating_sub(matches!(text, ")" | "]").into());
        pieces.push(Piece { text, position, depth });
        depth += usize::from(matches!(text, "(" | "["));
        position = text.chars().fold(position, |(line, at), c| if c == '\n' { (line + 1, 1) } else { (line, at + 1) });
    }
    pieces
}

/// Whether an expression is the call of a function.
pub(super) fn is_call(text: &str) -> bool {
    let outer: Vec<&str> = pieces(text).iter().filter(|piece| piece.depth == 0).map(|piece| piece.text).collect();
    matches!(outer[..], [name, "(", ")"] if name.starts_with(|c: char| c.is_alphabetic() || c == '"'))
}

fn spelled(text: &str, is_pretty: bool) -> String {
    let all = pieces(text);
    let opening = all.iter().take_while(|piece| piece.text == "(").count();
    let inner = all[opening..].iter().rev().skip_while(|piece| piece.text == ")");
    let outer = inner.map(|piece| piece.depth).min().unwrap_or(0).min(opening);
    let pieces = all.get(outer..all.len() - outer).unwrap_or(&all);
    let (mut written, mut is_type, mut has_operator) = (String::new(), false, false);
    for (at, &Piece { text, depth, .. }) in pieces.iter().enumerate() {
        let (lower, is_called) = (text.to_ascii_lowercase(), pieces.get(at + 1).is_some_and(|next| next.text == "("));
        is_type = written.ends_with("::") || is_type && (text == " " || OF_TYPES.contains(&&*lower));
        has_operator |= depth == outer && written.ends_with(' ') && !is_type;
        written += &match text.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
            // Without quotes, these two are literals.
            Some(name) if !name.contains('"') && !matches!(name, "nan" | "infinity") => quote::name(name),
            _ if text.contains(['"', '\'']) => text.into(),
            _ if is_type || text.contains('.') || matches!(&*lower, "true" | "false") => lower,
            _ if is_called && text != "OPERATOR" && quote::name(&lower) == lower => lower,
            _ => text.into(),
        };
    }
    if has_operator && !is_pretty { format!("({written})") } else { written }
}
