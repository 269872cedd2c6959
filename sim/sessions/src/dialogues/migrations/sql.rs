//! Writes objects, rows and changes as [templates](Id) of SQL.

use std::fmt::{self, Display};

use super::change::{Change, Conversion};
use super::expression::Expression;
use super::model::{Model, Row};
use super::object::{Column, ForeignKey, Id, Index, Kind, Object, Role, Source, Type};

pub fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

pub fn when(applies: bool, words: &str) -> &str {
    if applies { words } else { "" }
}

pub fn clause(words: &str, content: Option<impl Display>) -> String {
    content.map(|content| format!(" {words} ({content})")).unwrap_or_default()
}

impl Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(name) => f.write_str(name),
            Self::Numeric => f.write_str("numeric(4)"),
            Self::Text => f.write_str("text"),
            Self::Digit => f.write_str("varchar(1)"),
            Self::Domain(id) | Self::Enum(id) => id.fmt(f),
        }
    }
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => Ok(()),
            Self::Default(expression) => write!(f, " DEFAULT {expression}"),
            Self::Label(label) => write!(f, " DEFAULT {label}"),
            Self::Sequence(sequence) => write!(f, " DEFAULT nextval('{sequence}')"),
            Self::Generated(expression) => write!(f, " GENERATED ALWAYS AS ({expression}) STORED"),
        }
    }
}

impl Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.datatype, when(self.is_required, " NOT NULL"), self.source)
    }
}

impl Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = list(self.keys.iter().map(Expression::as_key)) + when(self.is_descending, " DESC");
        match self.role {
            Role::Plain(method) => write!(f, "USING {method} ({keys})"),
            Role::Unique => write!(f, "({keys})"),
            Role::Constraint => write!(f, "UNIQUE ({keys})"),
            Role::Deferrable => write!(f, "UNIQUE ({keys}) DEFERRABLE"),
            Role::Primary => write!(f, "PRIMARY KEY ({keys})"),
        }?;
        write!(f, "{}{}", clause("INCLUDE", self.included), clause("WHERE", self.condition.as_ref()))
    }
}

impl Display for ForeignKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FOREIGN KEY ({}) REFERENCES {} ({})", list(&self.columns), self.table, list(&self.referenced))?;
        f.write_str(when(self.matches_fully, " MATCH FULL"))?;
        f.write_str(when(self.cascades, " ON DELETE CASCADE"))?;
        f.write_str(when(!self.is_valid, " NOT VALID"))
    }
}

impl Kind {
    pub fn keyword(&self) -> &'static str {
        match self {
            Self::Schema => "SCHEMA",
            Self::Function { .. } | Self::TriggerFunction | Self::Routine { .. } => "FUNCTION",
            Self::Enum => "TYPE",
            Self::Label(_) => "VALUE",
            Self::Domain(_) => "DOMAIN",
            Self::Table => "TABLE",
            Self::Column(_) => "COLUMN",
            Self::Sequence | Self::Identity => "SEQUENCE",
            Self::Index(index) if !index.is_constraint() => "INDEX",
            Self::Index(_) | Self::Check { .. } | Self::ForeignKey(_) => "CONSTRAINT",
            Self::View { is_materialized: true, .. } => "MATERIALIZED VIEW",
            Self::View { .. } => "VIEW",
            Self::Trigger(_) => "TRIGGER",
            Self::Policy(_) => "POLICY",
        }
    }

    /// What follows the name of a new object. Defaults are left out, because a column can outlast them.
    pub fn definition(&self) -> String {
        match self {
            Self::Schema | Self::Label(_) | Self::Sequence | Self::Identity => String::new(),
            Self::Function { divisor } => {
                format!("(x int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT (x + 1) % {divisor}'")
            }
            Self::TriggerFunction => "() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
                FOR i IN 1..tg_argv[0]::int LOOP RAISE WARNING 'fired'; END LOOP; \
                IF tg_op = 'DELETE' THEN RETURN old; END IF; RETURN new; END $$"
                .into(),
            Self::Enum => "AS ENUM ()".into(),
            Self::Table => "(k int)".into(),
            Self::Column(column) if self.is_generated() => column.to_string(),
            Self::Column(column) | Self::Domain(column) => column.datatype.to_string(),
            Self::Index(index) => index.to_string(),
            Self::Check { condition, is_valid } => format!("CHECK ({condition}){}", when(!is_valid, " NOT VALID")),
            Self::ForeignKey(key) => key.to_string(),
            Self::View { query, .. } => format!("AS {query}"),
            Self::Trigger(text) | Self::Policy(text) | Self::Routine { definition: text, .. } => text.clone(),
        }
    }
}

impl Model {
    /// Puts the names into a template.
    pub fn render(&self, template: &str) -> String {
        let (mut sql, mut ids) = (String::new(), Id::all_in(template));
        for text in template.split('#').step_by(2) {
            sql += text;
            let Some(id) = ids.next() else { break };
            if !self[id].kind.is_part() && self[id].kind != Kind::Schema {
                sql.extend([self[self.schema_of(id)].name.as_str(), "."]);
            }
            sql += &self[id].name;
        }
        sql
    }

    /// An object as COMMENT names it.
    pub fn subject(&self, id: Id) -> String {
        let Object { parent, kind, .. } = &self[id];
        match kind {
            Kind::Routine { signature, .. } => format!("FUNCTION {id}({})", list(signature)),
            Kind::Column(_) => format!("COLUMN {parent}.{id}"),
            _ if kind.is_part() => format!("{} {id} ON {parent}", kind.keyword()),
            _ => format!("{} {id}", kind.keyword()),
        }
    }

    /// The beginning of a statement that alters an object.
    pub fn alter(&self, id: Id) -> String {
        match self[id].kind {
            Kind::Column(_) => format!("ALTER TABLE {} ALTER {id}", self[id].parent),
            _ => format!("ALTER {}", self.subject(id)),
        }
    }

    pub fn create_sql(&self, Object { name, parent, kind, .. }: &Object) -> String {
        let (keyword, definition, parent) = (kind.keyword(), kind.definition(), *parent);
        match kind {
            Kind::Schema | Kind::Trigger(_) | Kind::Policy(_) => format!("CREATE {keyword} {name} {definition}"),
            Kind::Label(value) => {
                let labels = self.labels(parent);
                let before = labels.range(*value..).next().map(|(_, next)| format!(" BEFORE {next}"));
                let after = labels.range(..*value).next_back().map(|(_, previous)| format!(" AFTER {previous}"));
                let place = after.filter(|_| value.is_multiple_of(2)).or(before).unwrap_or_default();
                format!("ALTER TYPE {parent} ADD VALUE {name}{place}")
            }
            Kind::Domain(column) => format!("CREATE DOMAIN {parent}.{name} AS {column}"),
            Kind::Column(column) => format!("ALTER TABLE {parent} ADD {name} {column}"),
            Kind::Sequence if self[parent].kind != Kind::Schema => {
                format!("CREATE SEQUENCE {}.{name} OWNED BY {}.{parent}", self.schema_of(parent), self[parent].parent)
            }
            Kind::Identity => {
                format!("{} ADD GENERATED BY DEFAULT AS IDENTITY (SEQUENCE NAME {name})", self.alter(parent))
            }
            _ if kind.is_constraint() => format!("{} ADD CONSTRAINT {name} {definition}", self.alter(parent)),
            Kind::Index(index) => {
                format!("CREATE {}INDEX {name} ON {parent} {definition}", when(index.role == Role::Unique, "UNIQUE "))
            }
            _ => format!("CREATE {keyword} {parent}.{name} {definition}"),
        }
    }

    fn drop_sql(&self, targets: &[Id], cascades: bool) -> String {
        let (id, cascade) = (targets[0], when(cascades, " CASCADE"));
        let Object { parent, kind, .. } = &self[id];
        match kind {
            Kind::Identity => format!("{} DROP IDENTITY", self.alter(*parent)),
            Kind::Trigger(_) | Kind::Policy(_) | Kind::Routine { .. } => format!("DROP {}", self.subject(id)),
            _ if kind.is_part() => format!("{} DROP {} {id}{cascade}", self.alter(*parent), kind.keyword()),
            _ => format!("DROP {} {}{cascade}", kind.keyword(), list(targets)),
        }
    }

    pub fn literal(&self, column: Id, value: Option<usize>) -> String {
        match (value, self.column(column).datatype) {
            (None, _) => "NULL".into(),
            (Some(value), Type::Enum(of)) => self.labels(of)[&value].to_string(),
            (Some(value), _) => format!("'{value}'"),
        }
    }

    pub fn insert_sql(&self, rows: &[&Row], columns: &[Id]) -> String {
        let names = list(columns.iter().map(Id::to_string).chain(["k".into()]));
        let tuples = rows.iter().map(|row| {
            let values = columns.iter().map(|&column| self.literal(column, row.get(column)));
            format!("({})", list(values.chain([row.number.to_string()])))
        });
        format!("INSERT INTO {} ({names}) VALUES {}", rows[0].table, list(tuples))
    }
}

impl Change {
    pub fn template(&self, model: &Model) -> String {
        let alter_parent = |id: &Id| model.alter(model[*id].parent);
        match self {
            Self::Create(_, object) => model.create_sql(object),
            Self::Drop { targets, cascades } => model.drop_sql(targets, *cascades),
            Self::Rename(id, name) => match &model[*id].kind {
                kind if kind.is_constraint() || matches!(kind, Kind::Column(_) | Kind::Label(_)) => {
                    format!("{} RENAME {} {id} TO {name}", alter_parent(id), kind.keyword())
                }
                _ => format!("{} RENAME TO {name}", model.alter(*id)),
            },
            Self::Move { id, schema } => format!("{} SET SCHEMA {schema}", model.alter(*id)),
            Self::Retype(conversions) => {
                let operations = conversions.iter().map(|Conversion { column, datatype, using }| {
                    format!("ALTER {column} TYPE {datatype}{}", clause("USING", using.as_ref()))
                });
                format!("{} {}", alter_parent(&conversions[0].column), list(operations))
            }
            Self::Require(id, true) => format!("{} SET NOT NULL", model.alter(*id)),
            Self::Require(id, false) => format!("{} DROP NOT NULL", model.alter(*id)),
            Self::SetSource(id, _) if model[*id].kind.is_generated() => format!("{} DROP EXPRESSION", model.alter(*id)),
            Self::SetSource(id, Source::Nothing) => format!("{} DROP DEFAULT", model.alter(*id)),
            Self::SetSource(id, source) => format!("{} SET{source}", model.alter(*id)),
            Self::Validate(id) => format!("{} VALIDATE CONSTRAINT {id}", alter_parent(id)),
            Self::Adopt { index, constraint: Object { name, kind, .. }, .. } => {
                let role =
                    if kind.index().is_some_and(|new| new.role == Role::Primary) { "PRIMARY KEY" } else { "UNIQUE" };
                format!("{} ADD CONSTRAINT {name} {role} USING INDEX {}", alter_parent(index), model[*index].name)
            }
            Self::Replace { function, divisor } => {
                let definition = Kind::Function { divisor: *divisor }.definition();
                let is_outdated = |table: &Id| model.parts(*table).any(|(_, part)| part.uses(*function));
                let mut all = vec![format!("CREATE OR REPLACE FUNCTION {function} {definition}")];
                all.extend(
                    model.tables().into_iter().filter(is_outdated).map(|table| format!("REINDEX TABLE {table}")),
                );
                all.join("; ")
            }
            Self::Set(_, _, sql) | Self::Maintain(sql) => sql.clone(),
            Self::Truncate { tables, cascades, restarts } => {
                format!(
                    "TRUNCATE {}{}{}",
                    list(tables),
                    when(*restarts, " RESTART IDENTITY"),
                    when(*cascades, " CASCADE")
                )
            }
            Self::Together(both) => {
                let first = both[0].template(model);
                let operation = first.splitn(4, ' ').last().expect("it follows the three words of `ALTER TABLE t`");
                format!("{}, {operation}", both[1].template(model))
            }
            Self::Insert(row) => model.insert_sql(&[row], &model.writable_columns(row.table)),
            Self::Update(row) => {
                let mut columns = model.writable_columns(row.table);
                columns.retain(|&column| model.rows[&row.number].get(column) != row.get(column));
                let values =
                    columns.iter().map(|&column| format!("{column} = {}", model.literal(column, row.get(column))));
                format!("UPDATE {} SET {} WHERE k = {}", row.table, list(values.chain(["k = k".into()])), row.number)
            }
            Self::Delete(number) => format!("DELETE FROM {} WHERE k = {number}", model.rows[number].table),
        }
    }
}
