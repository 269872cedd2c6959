//! Indexes, and their definitions in SQL. Hidden columns show as the expressions that they stand for.

use super::relations::{column_names, number};
use super::{INDEXES, KEY, Known, Listing, Reader, Result, extensions, methods, oid, texts, types, vector, when};
use crate::names::{QualifiedName, name_parts, quote};
use crate::schema::{Column, Deferral, Index, Options, Table, Unbuilt};
use crate::syntax::edition::unmarked;
use crate::types::DataType;

/// An index, or the primary key, which PostgreSQL shows as an index too.
#[expect(clippy::struct_excessive_bools, reason = "they are columns of `pg_index`")]
pub(crate) struct Key<'t> {
    pub table: &'t Table,
    pub oid: i64,
    pub name: String,
    pub parts: Vec<Part<'t>>,
    pub condition: Option<&'t str>,
    pub is_unique: bool,
    pub is_primary: bool,
    pub is_constraint: bool,
    /// False until CREATE INDEX CONCURRENTLY has finished it.
    pub is_valid: bool,
    is_hashed: bool,
}

#[derive(Clone, Copy)]
pub(crate) struct Part<'t> {
    pub source: Source<'t>,
    is_descending: bool,
    datatype: DataType,
}

#[derive(Clone, Copy)]
pub(crate) enum Source<'t> {
    Column(usize),
    Expression(&'t str),
}

impl<'t> Part<'t> {
    fn new(table: &'t Table, position: usize, is_descending: bool) -> Self {
        let column = &table.columns[position];
        let hidden = table.extras.generated.get(&position).filter(|_| column.dropped);
        let source = hidden.map_or(Source::Column(position), |text| Source::Expression(unmarked(text)));
        Self { source, is_descending, datatype: column.datatype }
    }

    fn position(&self) -> Option<usize> {
        if let Source::Column(position) = self.source { Some(position) } else { None }
    }

    pub fn expression(&self) -> Option<&'t str> {
        if let Source::Expression(text) = self.source { Some(text) } else { None }
    }
}

pub(super) fn keys(table: &Table) -> Vec<Key<'_>> {
    let primary = (!table.primary_key.is_empty()).then(|| Key {
        table,
        oid: oid(table.id) + KEY,
        name: table.primary_key_name(),
        parts: table.primary_key.iter().map(|&position| Part::new(table, position, false)).collect(),
        condition: None,
        is_unique: true,
        is_primary: true,
        is_constraint: true,
        is_valid: true,
        is_hashed: false,
    });
    let unbuilt = table.extras.unbuilt.iter().map(|index| Key::unbuilt(table, index));
    primary.into_iter().chain(table.indexes.iter().map(|index| Key::built(table, index))).chain(unbuilt).collect()
}

pub(crate) fn find(listing: &Listing, oid: i64) -> Option<Key<'_>> {
    keys(listing.around(oid)?.table()?).into_iter().find(|key| key.oid == oid)
}

impl<'t> Key<'t> {
    fn built(table: &'t Table, index: &Index) -> Self {
        let mut parts: Vec<_> = index.columns.iter().map(|by| Part::new(table, by.column, by.descending)).collect();
        Self {
            table,
            oid: oid(table.id) + INDEXES + 2 * i64::from(index.id),
            name: index.name.clone(),
            condition: parts.pop_if(|_| table.options(&index.name).is_partial).and_then(|part| part.expression()),
            parts,
            is_unique: index.unique || index.constraint,
            is_primary: false,
            is_constraint: index.constraint,
            is_valid: table.is_finished(index),
            is_hashed: table.is_hashed(index),
        }
    }

    fn unbuilt(table: &'t Table, Unbuilt { index, keys, condition }: &'t Unbuilt) -> Self {
        let part = |text: &'t String| {
            let (_, name) = name_parts(text);
            match index.columns.iter().find(|by| table.columns[by.column].name == name) {
                Some(by) => Part::new(table, by.column, false),
                // The type of the expression is not stored.
                None => Part { source: Source::Expression(text), is_descending: false, datatype: DataType::Text },
            }
        };
        Self { parts: keys.iter().map(part).collect(), condition: condition.as_deref(), ..Self::built(table, index) }
    }

    /// `None` for the primary key, and for an index that is only recorded.
    pub fn stored_index(&self) -> Option<&'t Index> {
        self.table.indexes.iter().find(|index| index.name == self.name)
    }

    pub fn full_name(&self) -> QualifiedName {
        self.table.name_of_part(&self.name)
    }

    fn options(&self) -> &'t Options {
        self.table.options(&self.name)
    }

    /// Earlier versions have stored the method `hash` also for indexes with only ordered entries.
    pub fn method(&self) -> &'t str {
        self.options().method.as_deref().filter(|method| *method != "hash" || self.is_hashed).unwrap_or("btree")
    }

    pub fn positions(&self) -> Vec<usize> {
        self.parts.iter().filter_map(Part::position).collect()
    }

    /// The keys, and the columns of INCLUDE.
    pub fn all_parts(&self) -> impl Iterator<Item = Part<'t>> {
        let included = self.options().included.iter().map(|&position| Part::new(self.table, position, false));
        self.parts.iter().copied().chain(included)
    }

    /// The columns of the index as a relation.
    pub fn columns(&self) -> Vec<Column> {
        let column = |part: Part<'_>| match part.source {
            Source::Column(position) => self.table.columns[position].without_constraints(),
            Source::Expression(text) => {
                let function = text.split_once('(').filter(|_| texts::is_call(text));
                Column::new(&name_parts(function.map_or("expr", |(name, _)| name)).1, part.datatype)
            }
        };
        self.all_parts().map(column).collect()
    }

    fn class(&self, at: usize) -> Option<String> {
        self.options().operator_classes.get(&at).map(|class| name_parts(class).1)
    }

    /// A part as SQL, without its order and its operator class.
    pub fn part(&self, reader: Reader<'_>, part: Part<'_>, is_pretty: bool) -> Result<String> {
        Ok(match part.source {
            Source::Column(position) => quote::name(&self.table.columns[position].name),
            Source::Expression(text) => {
                let text = reader.expression(Some(self.table), text, is_pretty)?;
                if texts::is_call(&text) { text } else { format!("({text})") }
            }
        })
    }

    /// The clause INCLUDE, if there is one.
    pub fn included(&self) -> String {
        match &self.options().included[..] {
            [] => String::new(),
            columns => format!(" INCLUDE ({})", column_names(self.table, columns)),
        }
    }

    /// The definition as CREATE INDEX.
    pub fn definition(&self, reader: Reader<'_>, is_pretty: bool) -> Result<String> {
        let part = |(at, part): (usize, &Part<'_>)| {
            let class = self.class(at).map(|class| format!(" {}", extensions::shown(&reader, &class).unwrap_or(class)));
            let order = match (part.is_descending, self.options().reversed_nulls.contains(&at)) {
                (false, false) => "",
                (false, true) => " NULLS FIRST",
                (true, false) => " DESC",
                (true, true) => " DESC NULLS LAST",
            };
            Ok(self.part(reader, *part, is_pretty)? + &class.unwrap_or_default() + order)
        };
        let condition = self.condition.map(|text| reader.expression(Some(self.table), text, is_pretty)).transpose()?;
        Ok(format!(
            "CREATE {}INDEX {} ON {} USING {} ({}){}{}",
            when(self.is_unique, "UNIQUE "),
            quote::name(&self.name),
            if is_pretty { reader.shown(&self.table.qualified_name()) } else { self.table.qualified_name().to_sql() },
            self.method(),
            self.parts.iter().enumerate().map(part).collect::<Result<Vec<_>>>()?.join(", "),
            self.included(),
            condition.map_or_else(String::new, |condition| format!(" WHERE {condition}")),
        ))
    }
}

/// `pg_index`.
pub(super) fn indexes(listing: &Listing) -> Vec<Known> {
    let row = |key: Key<'_>| {
        let (options, parts) = (key.options(), || key.parts.iter().enumerate());
        let expressions: Vec<&str> = key.parts.iter().filter_map(Part::expression).collect();
        let order = |(at, part): (usize, &Part<'_>)| {
            let has_nulls_first = part.is_descending != options.reversed_nulls.contains(&at);
            i64::from(part.is_descending) + 2 * i64::from(has_nulls_first)
        };
        let classes = parts().map(|(at, part)| methods::class(key.method(), key.class(at).as_deref(), part.datatype));
        row! {
            indexrelid: key.oid, indrelid: oid(key.table.id), indnatts: key.all_parts().count() as i64,
            indnkeyatts: key.parts.len() as i64, indisunique: key.is_unique, indisprimary: key.is_primary,
            indimmediate: !key.is_constraint || options.deferral == Deferral::Never,
            indisvalid: key.is_valid, indisready: true, indislive: true,
            indkey: vector(key.all_parts().map(|part| part.position().map_or(0, |at| number(key.table, at)))),
            indcollation: vector(key.parts.iter().map(|part| types::plain(listing, part.datatype).collation)),
            indclass: vector(classes), indoption: vector(parts().map(order)),
            indexprs: (!expressions.is_empty()).then(|| expressions.join(", ")), indpred: key.condition.map(unmarked),
        }
    };
    listing.tables().flat_map(keys).map(row).collect()
}

/// `pg_indexes`.
pub(super) fn definitions(reader: Reader<'_>) -> Result<Vec<Known>> {
    let row = |key: Key<'_>| {
        let ((schema, table), definition) =
            ((key.table.schema_name(), key.table.bare_name()), key.definition(reader, false)?);
        Ok(row! { schemaname: schema, tablename: table, indexname: key.name, indexdef: definition })
    };
    reader.tables().flat_map(keys).map(row).collect()
}
