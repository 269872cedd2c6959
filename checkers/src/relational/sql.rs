//! Writes statements as SQL for PostgreSQL 15.
//!
//! Names have no schema, so clients that work in different schemas send the same texts with different meanings.

use std::fmt;

use super::Statement;
use super::database::LABELS;
use super::statement::{
    Alteration, Binary, Column, Command, Detour, Domain, DomainChange, Event, Expr, ForeignKey, Function, Index,
    IndexForm, Input, KeyAction, Name, OnConflict, Reaction, Rule, Timing, Trigger, Unary, View, Write,
};
use super::value::{Type, Value, Zone};

/// What all clients need in the schema `public`. It can be repeated.
pub const SHARED_PRELUDE: &str = "CREATE OR REPLACE FUNCTION above(t text, c text) RETURNS int LANGUAGE plpgsql AS $$ \
    DECLARE n int; BEGIN EXECUTE format('SELECT max(%I) FROM %I', c, t) INTO n; RETURN coalesce(n, 0) + 1; END $$";

/// The name of a client's schema. Its transactions must have that schema and `public` as their search path.
pub fn schema(client: u64) -> String {
    format!("client{client}")
}

/// What a client must commit before its first statement.
pub fn prelude(client: u64) -> Vec<String> {
    let (schema, labels) = (schema(client), list(LABELS, |label| format!("'m{label}'")));
    vec![
        format!("CREATE ROLE guest{client}"),
        format!("CREATE SCHEMA {schema} CREATE TABLE log (entry text) GRANT ALL ON log TO guest{client}"),
        format!("GRANT USAGE ON SCHEMA {schema} TO guest{client}"),
        format!("CREATE TYPE {schema}.mood AS ENUM ({labels})"),
    ]
}

/// How an expression names the columns of its own row, and those of the other one.
type Qualifiers = [&'static str; 2];

const BARE: Qualifiers = ["", ""];
const JOINED: Qualifiers = ["t.", "s."];
const DOMAIN: Qualifiers = ["VALUE", ""];

fn list<T>(items: impl IntoIterator<Item = T>, text: impl FnMut(T) -> String) -> String {
    items.into_iter().map(text).collect::<Vec<_>>().join(", ")
}

fn columns<'a>(names: impl IntoIterator<Item = &'a Name>) -> String {
    list(names, |name| format!("c{name}"))
}

fn when(holds: bool, text: &str) -> &str {
    if holds { text } else { "" }
}

/// `prefix` and the expression, if there is one.
fn clause(prefix: &str, expr: Option<&Expr>, qualifiers: Qualifiers) -> String {
    expr.map_or(String::new(), |expr| format!("{prefix}{}", expr.sql(qualifiers)))
}

fn default_clause(default: Option<&Value>) -> String {
    default.map_or(String::new(), |value| format!(" DEFAULT {}", value.literal()))
}

fn set_default(default: Option<&Value>) -> String {
    default.map_or("DROP DEFAULT".to_owned(), |value| format!("SET DEFAULT {}", value.literal()))
}

fn set_not_null(not_null: bool) -> &'static str {
    if not_null { "SET NOT NULL" } else { "DROP NOT NULL" }
}

impl Statement {
    /// Most statements are one text. If there are several, the first error or else the last result is the answer.
    pub fn sql(&self, client: u64) -> Vec<String> {
        self.0.sql(&client.to_string())
    }
}

/// Writes `N` for the number of the client.
impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.sql("N").join("; "))
    }
}

impl Command {
    fn sql(&self, client: &str) -> Vec<String> {
        let cascading = |cascade: &bool| when(*cascade, " CASCADE");
        let text = match self {
            Self::Select { table, filter } => {
                format!("SELECT * FROM t{table} AS t{}", clause(" WHERE ", filter.as_ref(), JOINED))
            }
            Self::CountDistinct { table, column } => format!("SELECT count(DISTINCT c{column}) FROM t{table}"),
            Self::SelectView(name) => format!("SELECT * FROM v{name}"),
            Self::TakeLog => "DELETE FROM log RETURNING entry".to_owned(),
            Self::Write { table, write, returning } => write.sql(*table) + when(*returning, " RETURNING t.*"),
            Self::Truncate { table, cascade } => format!("TRUNCATE t{table}{}", cascading(cascade)),
            Self::Savepoint(name) => format!("SAVEPOINT s{name}"),
            Self::RollbackTo(name) => format!("ROLLBACK TO s{name}"),
            Self::Release(name) => format!("RELEASE s{name}"),
            Self::SetZone(Zone::Utc) => "SET LOCAL timezone = 'UTC'".to_owned(),
            Self::SetZone(Zone::Seoul) => "SET LOCAL timezone = 'Asia/Seoul'".to_owned(),
            Self::SetZone(Zone::Phoenix) => "SET LOCAL timezone = 'America/Phoenix'".to_owned(),
            Self::SetConstraints { name, defers } => {
                let name = name.map_or("ALL".to_owned(), |name| format!("k{name}"));
                format!("SET CONSTRAINTS {name} {}", if *defers { "DEFERRED" } else { "IMMEDIATE" })
            }
            Self::SetGuest(true) => format!("SET LOCAL ROLE guest{client}"),
            Self::SetGuest(false) => "SET LOCAL ROLE NONE".to_owned(),
            Self::Grant { table, privilege, grants } => {
                let (verb, to) = if *grants { ("GRANT", "TO") } else { ("REVOKE", "FROM") };
                format!("{verb} {} ON t{table} {to} guest{client}", format!("{privilege:?}").to_uppercase())
            }
            Self::CreateTable { table, columns, constraints } => {
                let constraints = constraints.iter().map(|(name, rule)| rule.constraint(*name));
                format!(
                    "CREATE TABLE t{table} ({})",
                    list(columns.iter().map(Column::sql).chain(constraints), |part| part)
                )
            }
            Self::CopyTable { table, from, with_rows: true } => {
                format!("CREATE TABLE t{table} AS SELECT * FROM t{from}")
            }
            Self::CopyTable { table, from, .. } => format!("CREATE TABLE t{table} (LIKE t{from} INCLUDING ALL)"),
            Self::AlterTable { table, change } => return change.sql(*table),
            Self::DropTable { table, cascade } => format!("DROP TABLE t{table}{}", cascading(cascade)),
            Self::CreateView { name, view: View { table, columns: shown, filter, is_materialized } } => format!(
                "CREATE {}VIEW v{name} AS SELECT {} FROM t{table}{}",
                when(*is_materialized, "MATERIALIZED "),
                columns(shown),
                clause(" WHERE ", filter.as_ref(), BARE)
            ),
            Self::Refresh { view, with_data } => {
                format!("REFRESH MATERIALIZED VIEW v{view}{}", when(!with_data, " WITH NO DATA"))
            }
            Self::DropView { name, is_materialized } => {
                format!("DROP {}VIEW v{name}", when(*is_materialized, "MATERIALIZED "))
            }
            Self::CreateDomain { name, domain: Domain { datatype, not_null, default, check } } => format!(
                "CREATE DOMAIN d{name} AS {}{}{}{}",
                datatype.sql(),
                default_clause(default.as_ref()),
                when(*not_null, " NOT NULL"),
                check.as_ref().map_or(String::new(), |check| format!(" CONSTRAINT fits CHECK ({})", check.sql(DOMAIN)))
            ),
            Self::AlterDomain { name, change } => {
                let change = match change {
                    DomainChange::SetNotNull(not_null) => set_not_null(*not_null).to_owned(),
                    DomainChange::SetDefault(default) => set_default(default.as_ref()),
                    DomainChange::AddCheck(check) => format!("ADD CONSTRAINT fits CHECK ({})", check.sql(DOMAIN)),
                    DomainChange::DropCheck => "DROP CONSTRAINT fits".to_owned(),
                };
                format!("ALTER DOMAIN d{name} {change}")
            }
            Self::DropDomain { name, cascade } => format!("DROP DOMAIN d{name}{}", cascading(cascade)),
            Self::CreateFunction { name, function } => function.sql(*name),
            Self::DropFunction(name) => format!("DROP FUNCTION f{name}"),
            Self::AddLabel { label, before } => {
                let place = before.map_or(String::new(), |other| format!(" BEFORE 'm{other}'"));
                format!("ALTER TYPE mood ADD VALUE 'm{label}'{place}")
            }
            Self::RenameLabel { from, to } => format!("ALTER TYPE mood RENAME VALUE 'm{from}' TO 'm{to}'"),
            Self::Detour { table, detour } => {
                let fill = |text: &&str| text.replace("{table}", &format!("t{table}")).replace("{client}", client);
                return detour.steps().iter().map(fill).collect();
            }
        };
        vec![text]
    }
}

impl Write {
    fn sql(&self, table: Name) -> String {
        let assignments = |set: &[(Name, Input)], qualifiers| {
            list(set, |(name, input)| format!("c{name} = {}", input.sql(table, qualifiers)))
        };
        let targets = |set: &[(Name, Input)]| columns(set.iter().map(|(name, _)| name));
        let inputs = |set: &[(Name, Input)]| list(set, |(_, input)| input.sql(table, JOINED));
        let joined = |word, source: &Option<Name>| source.map_or(String::new(), |name| format!(" {word} t{name} AS s"));
        let filtered = |filter: &Option<Expr>| clause(" WHERE ", filter.as_ref(), JOINED);
        match self {
            Self::Insert { columns: names, rows, conflict } => {
                let rows = list(rows, |row| format!("({})", list(row, |input| input.sql(table, BARE))));
                let conflict =
                    conflict.as_ref().map_or(String::new(), |OnConflict { keys, condition, set, filter }| {
                        let keys =
                            if keys.is_empty() { String::new() } else { format!(" ({})", list(keys, Expr::key)) };
                        let both = ["t.", "excluded."];
                        let update = format!(
                            "UPDATE SET {}{}",
                            assignments(set, both),
                            clause(" WHERE ", filter.as_ref(), both)
                        );
                        let action = if set.is_empty() { "NOTHING" } else { &update };
                        format!(" ON CONFLICT{keys}{} DO {action}", clause(" WHERE ", condition.as_ref(), BARE))
                    });
                format!("INSERT INTO t{table} AS t ({}) VALUES {rows}{conflict}", columns(names))
            }
            Self::InsertSelect { source, set, filter } => format!(
                "INSERT INTO t{table} AS t ({}) SELECT {} FROM t{source} AS s{}",
                targets(set),
                inputs(set),
                filtered(filter)
            ),
            Self::Update { set, source, filter } => {
                format!(
                    "UPDATE t{table} AS t SET {}{}{}",
                    assignments(set, JOINED),
                    joined("FROM", source),
                    filtered(filter)
                )
            }
            Self::Delete { source, filter } => {
                format!("DELETE FROM t{table} AS t{}{}", joined("USING", source), filtered(filter))
            }
            Self::Merge { source, on, delete, update, insert } => {
                let delete =
                    clause(" WHEN MATCHED AND ", delete.as_ref(), JOINED) + when(delete.is_some(), " THEN DELETE");
                let or_nothing = |set: &[_], text| if set.is_empty() { "DO NOTHING".to_owned() } else { text };
                format!(
                    "MERGE INTO t{table} AS t USING t{source} AS s ON {}{delete} WHEN MATCHED THEN {} WHEN NOT MATCHED THEN {}",
                    on.sql(JOINED),
                    or_nothing(update, format!("UPDATE SET {}", assignments(update, JOINED))),
                    or_nothing(insert, format!("INSERT ({}) VALUES ({})", targets(insert), inputs(insert)))
                )
            }
        }
    }
}

impl Input {
    fn sql(&self, table: Name, qualifiers: Qualifiers) -> String {
        match self {
            Self::Default => "DEFAULT".to_owned(),
            Self::Expr(expr) => expr.sql(qualifiers),
            Self::Quotient(dividend, divisor) => format!("{} / {}", dividend.sql(qualifiers), divisor.sql(qualifiers)),
            Self::Call(function, argument) => format!("f{function}({})", argument.sql(qualifiers)),
            Self::Above(column) => format!("above('t{table}', 'c{column}')"),
        }
    }
}

impl Expr {
    fn sql(&self, qualifiers: Qualifiers) -> String {
        match self {
            Self::Column(_) if qualifiers == DOMAIN => "VALUE".to_owned(),
            Self::Column(name) => format!("{}c{name}", qualifiers[0]),
            Self::Other(name) => format!("{}c{name}", qualifiers[1]),
            Self::Literal(value) => value.literal(),
            Self::Unary(operator, operand) => {
                let operand = operand.sql(qualifiers);
                match operator {
                    Unary::Not => format!("(NOT {operand})"),
                    Unary::IsNull => format!("({operand} IS NULL)"),
                    Unary::Lower => format!("lower({operand})"),
                    Unary::Day => format!("date_trunc('day', {operand})"),
                }
            }
            Self::Binary(operator, left, right) => {
                let (left, right) = (left.sql(qualifiers), right.sql(qualifiers));
                let operator = match operator {
                    Binary::Coalesce => return format!("coalesce({left}, {right})"),
                    Binary::Equal => "=",
                    Binary::Less => "<",
                    Binary::AtLeast => ">=",
                    Binary::Distinct => "IS DISTINCT FROM",
                    Binary::And => "AND",
                    Binary::Or => "OR",
                    Binary::Plus => "+",
                    Binary::Concat => "||",
                };
                format!("({left} {operator} {right})")
            }
        }
    }

    /// As a key of an index.
    fn key(&self) -> String {
        self.sql(BARE)
    }
}

impl Value {
    fn literal(&self) -> String {
        match self {
            _ if !self.is_modelled() => format!("{self:?}"),
            Self::Interval { days, hours } => format!("'{days} days {hours} hours'"),
            // Without a point, it would be an integer.
            Self::Decimal { units, scale: 0 } => format!("{units}::numeric"),
            _ => {
                let zone = if let Self::Instant { zone, .. } = self { *zone } else { Zone::Utc };
                match (self, self.cast_to_text(zone)) {
                    (_, None) => "NULL".to_owned(),
                    (Self::Int(_) | Self::Decimal { .. } | Self::Bool(_), Some(text)) => text,
                    (_, Some(text)) => format!("'{text}'"),
                }
            }
        }
    }
}

impl Type {
    fn sql(self) -> &'static str {
        match self {
            Self::SmallInt => "smallint",
            Self::Int => "int",
            Self::Numeric => "numeric",
            Self::Tenths => "numeric(3, 1)",
            Self::Text => "text",
            Self::Varchar => "varchar(3)",
            Self::Char => "char(3)",
            Self::Citext => "citext",
            Self::Instant => "timestamptz",
            Self::Interval => "interval",
            Self::Bool => "boolean",
            Self::Mood => "mood",
        }
    }
}

impl Column {
    fn sql(&self) -> String {
        format!(
            "c{} {}{}{}{}",
            self.name,
            self.domain.map_or(self.datatype.sql().to_owned(), |domain| format!("d{domain}")),
            when(self.not_null, " NOT NULL"),
            default_clause(self.default.as_ref()),
            self.generated
                .as_ref()
                .map_or(String::new(), |expr| format!(" GENERATED ALWAYS AS ({}) STORED", expr.sql(BARE)))
        )
    }
}

impl Timing {
    fn sql(self) -> &'static str {
        match self {
            Self::NotDeferrable => "NOT DEFERRABLE",
            Self::Immediate => "DEFERRABLE INITIALLY IMMEDIATE",
            Self::Deferred => "DEFERRABLE INITIALLY DEFERRED",
        }
    }
}

impl KeyAction {
    fn sql(self) -> &'static str {
        match self {
            Self::NoAction => "NO ACTION",
            Self::Restrict => "RESTRICT",
            Self::Cascade => "CASCADE",
            Self::SetNull => "SET NULL",
            Self::SetDefault => "SET DEFAULT",
        }
    }
}

impl Rule {
    fn constraint(&self, name: Name) -> String {
        let rule = match self {
            Self::Check(condition) => format!("CHECK ({})", condition.sql(BARE)),
            Self::Index(Index { form: IndexForm::PrimaryKey, keys, .. }) => {
                format!("PRIMARY KEY ({})", list(keys, Expr::key))
            }
            Self::Index(index) => format!("UNIQUE ({}) {}", list(&index.keys, Expr::key), index.timing().sql()),
            Self::Foreign(ForeignKey {
                columns: own,
                parent,
                referenced,
                on_delete,
                on_update,
                timing,
                matches_fully,
            }) => format!(
                "FOREIGN KEY ({}) REFERENCES t{parent} ({}){} ON DELETE {} ON UPDATE {} {}",
                columns(own),
                columns(referenced),
                when(*matches_fully, " MATCH FULL"),
                on_delete.sql(),
                on_update.sql(),
                timing.sql()
            ),
        };
        format!("CONSTRAINT k{name} {rule}")
    }
}

impl Alteration {
    fn sql(&self, table: Name) -> Vec<String> {
        let cascading = |cascade: &bool| when(*cascade, " CASCADE");
        let change = match self {
            Self::Add { name, rule: Rule::Index(index), .. } if !index.is_constraint() => {
                let keys = list(&index.keys, |key| key.key() + when(index.form == IndexForm::Descending, " DESC"));
                let (unique, condition) =
                    (when(index.is_unique(), "UNIQUE "), clause(" WHERE ", index.condition.as_ref(), BARE));
                // The method changes no result. A hash index of PostgreSQL has one key, and no order.
                let can_hash = index.form == IndexForm::Ascending && index.keys.len() == 1;
                let method = when(can_hash && name % 2 == 1, " USING hash");
                return vec![format!("CREATE {unique}INDEX k{name} ON t{table}{method} ({keys}){condition}")];
            }
            Self::Drop { name, is_index: true, cascade } => {
                return vec![format!("DROP INDEX k{name}{}", cascading(cascade))];
            }
            Self::CreateTrigger { name, trigger } => return trigger.sql(&format!("g{name:06}"), table),
            Self::DropTrigger(name) => {
                return vec![format!("DROP TRIGGER g{name:06} ON t{table}"), format!("DROP FUNCTION g{name:06}()")];
            }
            Self::AddColumn(column) => format!("ADD {}", column.sql()),
            Self::DropColumn { name, cascade } => format!("DROP c{name}{}", cascading(cascade)),
            Self::RenameColumn { from, to } => format!("RENAME c{from} TO c{to}"),
            Self::SetTypes(changes) => list(changes, |(name, datatype, using)| {
                format!("ALTER c{name} TYPE {}{}", datatype.sql(), clause(" USING ", using.as_ref(), BARE))
            }),
            Self::SetNotNull(name, not_null) => format!("ALTER c{name} {}", set_not_null(*not_null)),
            Self::SetDefault(name, default) => format!("ALTER c{name} {}", set_default(default.as_ref())),
            Self::DropExpression(name) => format!("ALTER c{name} DROP EXPRESSION"),
            Self::Add { name, rule, is_valid } => {
                format!("ADD {}{}", rule.constraint(*name), when(!is_valid, " NOT VALID"))
            }
            Self::Validate(name) => format!("VALIDATE CONSTRAINT k{name}"),
            Self::SetTiming(name, timing) => format!("ALTER CONSTRAINT k{name} {}", timing.sql()),
            Self::Drop { name, cascade, .. } => format!("DROP CONSTRAINT k{name}{}", cascading(cascade)),
            Self::Adopt { name, is_primary } => {
                format!("ADD {} USING INDEX k{name}", if *is_primary { "PRIMARY KEY" } else { "UNIQUE" })
            }
            Self::EnableTrigger(name, enables) => {
                format!("{} TRIGGER g{name:06}", if *enables { "ENABLE" } else { "DISABLE" })
            }
            Self::Rename(to) => format!("RENAME TO t{to}"),
        };
        vec![format!("ALTER TABLE t{table} {change}")]
    }
}

impl Trigger {
    /// Creates the trigger and its function, which has the same name.
    fn sql(&self, name: &str, table: Name) -> Vec<String> {
        let (row, rows) = if self.event == Event::Delete { ("OLD", ["OLD.", ""]) } else { ("NEW", ["NEW.", "OLD."]) };
        let action = match &self.reaction {
            Reaction::Set(column, value) => format!("NEW.c{column} := {}", value.sql(rows)),
            Reaction::Skip => "RETURN NULL".to_owned(),
            Reaction::Raise => "RAISE EXCEPTION '% refuses %', TG_NAME, TG_OP".to_owned(),
            Reaction::Log(None) => "INSERT INTO log VALUES (TG_NAME)".to_owned(),
            Reaction::Log(Some(column)) => format!(
                "INSERT INTO log VALUES (TG_NAME || '/' || coalesce(OLD.c{column}::text, '-') || '/' || \
                 coalesce(NEW.c{column}::text, '-'))"
            ),
            Reaction::Count => "INSERT INTO log SELECT TG_NAME || '/' || count(*) FROM changed".to_owned(),
        };
        let function = format!(
            "CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {action}; RETURN {row}; END $$"
        );
        let trigger = format!(
            "CREATE TRIGGER {name} {} {}{} ON t{table}{} FOR EACH {}{} EXECUTE FUNCTION {name}()",
            if self.is_before { "BEFORE" } else { "AFTER" },
            format!("{:?}", self.event).to_uppercase(),
            self.column.map_or(String::new(), |column| format!(" OF c{column}")),
            when(self.reaction == Reaction::Count, &format!(" REFERENCING {row} TABLE AS changed")),
            if self.for_each_row { "ROW" } else { "STATEMENT" },
            self.when.as_ref().map_or(String::new(), |condition| format!(" WHEN ({})", condition.sql(rows)))
        );
        vec![function, trigger]
    }
}

impl Function {
    fn sql(&self, name: Name) -> String {
        let (domain, base) = (format!("d{}", self.domain), self.datatype.sql().to_owned());
        let (argument, result) = if self.returns_domain { (base, domain) } else { (domain, base) };
        let body = if self.is_plpgsql { "plpgsql AS 'BEGIN RETURN v; END'" } else { "sql AS 'SELECT v'" };
        format!(
            "CREATE FUNCTION f{name}(v {argument}) RETURNS {result} {}LANGUAGE {body}",
            when(!self.is_volatile, "STABLE ")
        )
    }
}

impl Detour {
    fn steps(self) -> &'static [&'static str] {
        match self {
            Self::Analyze => &["ANALYZE {table}", "REINDEX TABLE {table}"],
            Self::Comment => &[
                "ALTER TABLE {table} ADD x int CONSTRAINT x{client} UNIQUE",
                "ALTER TABLE {table} RENAME CONSTRAINT x{client} TO y{client}",
                "COMMENT ON TABLE {table} IS 'a table'",
                "COMMENT ON COLUMN {table}.x IS 'a column'",
                "COMMENT ON CONSTRAINT y{client} ON {table} IS 'a constraint'",
                "ALTER INDEX y{client} RENAME TO x{client}",
                "COMMENT ON INDEX x{client} IS 'an index'",
                "ALTER TABLE {table} DROP x",
            ],
            Self::OtherSchema => &[
                "CREATE SCHEMA attic{client}",
                "ALTER TABLE {table} SET SCHEMA attic{client}",
                "ALTER TABLE attic{client}.{table} SET SCHEMA client{client}",
                "CREATE TABLE attic{client}.copy (LIKE {table} INCLUDING ALL)",
                "DROP SCHEMA attic{client} CASCADE",
            ],
            Self::RenamedSchema => &[
                "ALTER SCHEMA client{client} RENAME TO attic{client}",
                "ALTER SCHEMA attic{client} RENAME TO client{client}",
            ],
            Self::RenamedType => &[
                "ALTER TYPE mood RENAME TO temper",
                "CREATE TYPE mood AS ENUM ('x')",
                "CREATE DOMAIN x AS mood",
                "ALTER TABLE {table} ADD x mood DEFAULT 'x', ADD y x",
                "DROP TYPE mood CASCADE",
                "ALTER TYPE temper RENAME TO mood",
            ],
            Self::IdentityColumn => &[
                "ALTER TABLE {table} ADD x int GENERATED ALWAYS AS IDENTITY (START 5 INCREMENT 2) UNIQUE",
                "CREATE TABLE x (LIKE {table} INCLUDING IDENTITY)",
                "ALTER TABLE {table} ALTER x SET GENERATED BY DEFAULT, ALTER x RESTART WITH 100",
                "ALTER TABLE {table} ALTER x TYPE bigint",
                "ALTER TABLE {table} ALTER x DROP IDENTITY",
                "ALTER TABLE {table} ALTER x ADD GENERATED ALWAYS AS IDENTITY",
                "ALTER TABLE {table} DROP x",
                "TRUNCATE x RESTART IDENTITY",
                "DROP TABLE x",
            ],
            Self::SerialColumn => &["ALTER TABLE {table} ADD x serial UNIQUE", "ALTER TABLE {table} DROP x"],
            Self::OwnedSequence => &[
                "ALTER TABLE {table} ADD x int",
                "CREATE SEQUENCE x AS smallint MINVALUE 0 MAXVALUE 9 CACHE 2 CYCLE OWNED BY {table}.x",
                "ALTER TABLE {table} ALTER x SET DEFAULT nextval('x')",
                "ALTER SEQUENCE x RENAME TO y",
                "ALTER SEQUENCE y OWNED BY NONE",
                "DROP SEQUENCE y CASCADE",
                "ALTER TABLE {table} DROP x",
            ],
            Self::UnbuiltIndex => &[
                "ALTER TABLE {table} ADD x int[]",
                "CREATE INDEX ON {table} USING gin (x) WHERE x IS NOT NULL",
                "CREATE INDEX ON {table} (cardinality(x)) INCLUDE (x)",
                "ALTER TABLE {table} DROP x",
            ],
            Self::NestedViews => &[
                "ALTER TABLE {table} ADD x int",
                "CREATE VIEW x AS SELECT x FROM {table}",
                "CREATE OR REPLACE VIEW x AS SELECT x, 1 AS y FROM {table}",
                "ALTER VIEW x RENAME COLUMN y TO z",
                "CREATE VIEW y AS SELECT z FROM x",
                "CREATE VIEW z AS SELECT x FROM {table}",
                "DROP VIEW x, y",
                "ALTER TABLE {table} DROP x CASCADE",
            ],
            Self::OtherOwner => &[
                "CREATE ROLE owner{client} IN ROLE guest{client}",
                "ALTER TABLE {table} OWNER TO owner{client}",
                "ALTER ROLE owner{client} RENAME TO former{client}",
                "REVOKE guest{client} FROM former{client}",
                "ALTER TABLE {table} OWNER TO CURRENT_USER",
                "DROP ROLE former{client}",
            ],
            Self::Routine => &[
                "CREATE FUNCTION x(r {table}, n int DEFAULT 1) RETURNS int LANGUAGE sql RETURN n",
                "CREATE OR REPLACE FUNCTION x(r {table}, n int DEFAULT 2) RETURNS int LANGUAGE sql RETURN n",
                "ALTER FUNCTION x IMMUTABLE",
                "ALTER FUNCTION x RENAME TO y",
                "CREATE FUNCTION y(n int) RETURNS int IMMUTABLE LANGUAGE sql RETURN n",
                "ALTER TABLE {table} ADD x int CHECK (y(x) > 0)",
                "CREATE INDEX ON {table} (y(x))",
                "DROP FUNCTION y(int), y({table}, int) CASCADE",
                "ALTER TABLE {table} DROP x",
            ],
        }
    }
}
