//! Converts CREATE, DROP and ALTER.
//!
//! The schema stores defaults, CHECK conditions and views as text. `sqlparser` writes that text from its syntax tree.
//! It is parsed again here, to verify that it means the same.

use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

use super::statement::{name, names, plain, user_object};
use super::types::{serial, type_name};
use super::{Result, expression, query, refuse};
use crate::error::{Error, SqlState};
use crate::names::TEMPORARY;
use crate::schema::{Action, Deferral, Options};
use crate::syntax::ast::{Alteration, ColumnDef, Constraint, ConstraintDef, CreateIndex, CreateView, Expr, Query};

/// Converts a column, and whether it has INDEX. Its constraints are added to those of the table.
pub(super) fn column(column: ast::ColumnDef, constraints: &mut Vec<ConstraintDef>) -> Result<(ColumnDef, bool)> {
    let datatype = type_name(column.data_type)?;
    let (datatype, sequence) = serial(&datatype).map_or((datatype, None), |serial| (serial.into(), Some(Vec::new())));
    let mut index = false;
    let mut converted = ColumnDef {
        name: name(column.name)?,
        datatype,
        sequence,
        identity: None,
        nullable: None,
        default: None,
        generated: None,
    };
    for ast::ColumnOptionDef { name: constraint_name, option } in column.options {
        let set_nullable = |converted: &mut ColumnDef, nullable: bool| match converted.nullable.replace(nullable) {
            Some(before) if before != nullable => Err(Error::new(
                SqlState::SYNTAX_ERROR,
                format!("column {:?} is both NULL and NOT NULL", converted.name),
            )),
            _ => Ok(()),
        };
        let columns = || vec![converted.name.clone()];
        let mut options = Options::default();
        let constraint = match option {
            ast::ColumnOption::Collation(collation) => {
                expression::check_collation(&collation)?;
                continue;
            }
            ast::ColumnOption::Generated { generation_expr: Some(expr), .. } => {
                converted.generated = Some(kept(expr)?);
                continue;
            }
            ast::ColumnOption::Null => {
                set_nullable(&mut converted, true)?;
                continue;
            }
            ast::ColumnOption::NotNull => {
                set_nullable(&mut converted, false)?;
                continue;
            }
            ast::ColumnOption::Default(expr) => {
                if converted.default.replace(kept(expr)?).is_some() {
                    return Err(Error::new(
                        SqlState::SYNTAX_ERROR,
                        format!("column {:?} has two defaults", converted.name),
                    ));
                }
                continue;
            }
            ast::ColumnOption::DialectSpecific(tokens)
                if matches!(&tokens[..], [Token::Word(Word { keyword: Keyword::INDEX, .. })]) =>
            {
                index = true;
                continue;
            }
            ast::ColumnOption::DialectSpecific(tokens) if tokens.len() > 1 => {
                let (identity, options) =
                    super::define::identity(&mut super::parser(tokens.into_iter().map(TokenWithSpan::wrap).collect()))?;
                (converted.identity, converted.sequence) = (Some(identity), Some(options));
                continue;
            }
            ast::ColumnOption::PrimaryKey(key) => {
                refuse!(deferral(key.characteristics)? != Deferral::Never => "a DEFERRABLE primary key");
                Constraint::PrimaryKey(columns())
            }
            ast::ColumnOption::Unique(key) => {
                refuse!(key.nulls_distinct == ast::NullsDistinctOption::NotDistinct => "NULLS NOT DISTINCT");
                options.deferral = deferral(key.characteristics)?;
                Constraint::Unique(columns())
            }
            ast::ColumnOption::ForeignKey(key) => foreign_key(key, Some(columns()), &mut options)?,
            ast::ColumnOption::Check(check) => self::check(check, Some(converted.name.clone()))?,
            other => return Err(Error::unsupported(format!("the column option {other}"))),
        };
        constraints.push(ConstraintDef { name: constraint_name.map(name).transpose()?, constraint, options });
    }
    Ok((converted, index))
}

pub(super) fn constraint(constraint: ast::TableConstraint) -> Result<ConstraintDef> {
    let mut options = Options::default();
    let (constraint_name, constraint) = match constraint {
        ast::TableConstraint::PrimaryKey(key) => {
            refuse!(deferral(key.characteristics)? != Deferral::Never => "a DEFERRABLE primary key");
            (key.name, Constraint::PrimaryKey(key_columns(key.columns, "PRIMARY KEY")?))
        }
        ast::TableConstraint::Unique(key) => {
            refuse!(key.nulls_distinct == ast::NullsDistinctOption::NotDistinct => "NULLS NOT DISTINCT");
            options.deferral = deferral(key.characteristics)?;
            (key.name, Constraint::Unique(key_columns(key.columns, "UNIQUE")?))
        }
        ast::TableConstraint::ForeignKey(mut key) => (key.name.take(), foreign_key(key, None, &mut options)?),
        ast::TableConstraint::Check(mut check) => (check.name.take(), self::check(check, None)?),
        other => return Err(Error::unsupported(format!("the constraint {other}"))),
    };
    Ok(ConstraintDef { name: constraint_name.map(name).transpose()?, constraint, options })
}

fn check(check: ast::CheckConstraint, column: Option<String>) -> Result<Constraint> {
    refuse!(check.no_inherit => "NO INHERIT", check.enforced == Some(false) => "NOT ENFORCED");
    let (expr, text) = kept(*check.expr)?;
    Ok(Constraint::Check(expr, text, column))
}

pub(super) fn deferral(characteristics: Option<ast::ConstraintCharacteristics>) -> Result<Deferral> {
    let ast::ConstraintCharacteristics { deferrable, initially, enforced } = characteristics.unwrap_or_default();
    refuse!(enforced == Some(false) => "NOT ENFORCED");
    match (deferrable, initially == Some(ast::DeferrableInitial::Deferred)) {
        (Some(false), true) => Err(Error::new(SqlState::SYNTAX_ERROR, "INITIALLY DEFERRED needs DEFERRABLE")),
        (_, true) => Ok(Deferral::InitiallyDeferred),
        (Some(true), _) => Ok(Deferral::InitiallyImmediate),
        _ => Ok(Deferral::Never),
    }
}

fn foreign_key(
    key: ast::ForeignKeyConstraint,
    column: Option<Vec<String>>,
    options: &mut Options,
) -> Result<Constraint> {
    refuse!(key.match_kind == Some(ast::ConstraintReferenceMatchKind::Partial) => "MATCH PARTIAL");
    refuse!(key.index_name.is_some() => "an index of a FOREIGN KEY");
    options.deferral = deferral(key.characteristics)?;
    options.matches_fully = key.match_kind == Some(ast::ConstraintReferenceMatchKind::Full);
    options.restricts = [key.on_delete, key.on_update].map(|action| action == Some(ast::ReferentialAction::Restrict));
    let action = |action: Option<ast::ReferentialAction>| match action {
        None | Some(ast::ReferentialAction::NoAction | ast::ReferentialAction::Restrict) => Action::Refuse,
        Some(ast::ReferentialAction::Cascade) => Action::Cascade,
        Some(ast::ReferentialAction::SetNull) => Action::SetNull,
        Some(ast::ReferentialAction::SetDefault) => Action::SetDefault,
    };
    Ok(Constraint::ForeignKey {
        columns: match column {
            Some(columns) => columns,
            None => names(key.columns)?,
        },
        table: user_object(key.foreign_table)?,
        referenced: names(key.referred_columns)?,
        on_delete: action(key.on_delete),
        on_update: action(key.on_update),
    })
}

fn key_columns(columns: Vec<ast::IndexColumn>, what: &str) -> Result<Vec<String>> {
    let column = |key| match key {
        (_, true) => Err(Error::unsupported(format!("DESC in {what}"))),
        ((Expr::Column { table: None, name, .. }, _), _) => Ok(name),
        _ => Err(Error::unsupported(format!("{what} over an expression"))),
    };
    keys(columns, &mut Options::default())?.into_iter().map(column).collect()
}

fn keys(columns: Vec<ast::IndexColumn>, options: &mut Options) -> Result<Vec<((Expr, String), bool)>> {
    let mut keys = Vec::with_capacity(columns.len());
    for ast::IndexColumn { column, operator_class } in columns {
        let ast::OrderByExpr { mut expr, options: ast::OrderByOptions { sort, nulls_first }, with_fill } = column;
        refuse!(with_fill.is_some() => "WITH FILL");
        refuse!(matches!(sort, Some(ast::OrderBySort::Using(_))) => "USING after a column");
        let descending = matches!(sort, Some(ast::OrderBySort::Desc));
        options.reversed_nulls.extend((nulls_first == Some(!descending)).then_some(keys.len()));
        options.operator_classes.extend(operator_class.map(|class| (keys.len(), class.to_string())));
        while let ast::Expr::Nested(inner) = expr {
            expr = *inner;
        }
        let key = match expr {
            // A column can be called `nan`, which is a literal elsewhere.
            ast::Expr::Identifier(ident) => (super::system::column(&name(ident.clone())?), ident.to_string()),
            other => kept(other)?,
        };
        keys.push((key, descending));
    }
    Ok(keys)
}

/// An expression that the schema will store, with its text.
pub(super) fn kept(expr: ast::Expr) -> Result<(Expr, String)> {
    let text = expr.to_string();
    let expr = expression::convert(expr)?;
    if super::parse_expression(&text).ok().as_ref() != Some(&expr) {
        return Err(Error::unsupported(format!("the expression {text} in a schema")));
    }
    Ok((expr, text))
}

pub(super) fn create_index(index: ast::CreateIndex) -> Result<CreateIndex> {
    let ast::CreateIndex {
        name: index_name,
        table_name,
        using,
        columns,
        unique,
        concurrently: _,
        r#async,
        if_not_exists,
        include,
        nulls_distinct,
        with: _,
        predicate,
        index_options,
        alter_options,
    } = index;
    refuse!(r#async => "ASYNC", nulls_distinct == Some(false) => "NULLS NOT DISTINCT");
    refuse!(!index_options.is_empty() || !alter_options.is_empty() => "an index option");
    let method = using.map(|method| method.to_string().to_ascii_lowercase()).filter(|method| method != "btree");
    let mut options = Options { method, is_partial: predicate.is_some(), ..Options::default() };
    Ok(CreateIndex {
        name: index_name.map(plain).transpose()?,
        table: user_object(table_name)?,
        unique,
        if_not_exists,
        keys: keys(columns, &mut options)?,
        condition: predicate.map(kept).transpose()?,
        included: names(include)?,
        options,
    })
}

pub(super) fn create_view(view: ast::CreateView) -> Result<CreateView> {
    let ast::CreateView {
        or_alter,
        or_replace,
        materialized,
        secure,
        name: view_name,
        name_before_not_exists: _,
        columns,
        query,
        options,
        cluster_by,
        comment,
        with_no_schema_binding,
        if_not_exists,
        temporary,
        copy_grants,
        to,
        params,
    } = view;
    refuse!(
        or_alter => "OR ALTER", materialized => "MATERIALIZED", secure => "SECURE",
        options != ast::CreateTableOptions::None => "a view option", !cluster_by.is_empty() => "CLUSTER BY",
        comment.is_some() => "COMMENT", with_no_schema_binding => "NO SCHEMA BINDING", copy_grants => "COPY GRANTS",
        to.is_some() || params.is_some() => "a clause of CREATE VIEW",
    );
    let mut converted = Vec::with_capacity(columns.len());
    for ast::ViewColumnDef { name: column, data_type, options } in columns {
        refuse!(data_type.is_some() || options.is_some() => "a typed column of a view");
        converted.push(name(column)?);
    }
    let ((query, text), mut name) = (kept_query(*query)?, user_object(view_name)?);
    name.schema = temporary.then(|| TEMPORARY.into()).or(name.schema);
    Ok(CreateView { name, columns: converted, query, text, or_replace, if_not_exists })
}

/// Like [`kept`], for a query.
pub(super) fn kept_query(query: ast::Query) -> Result<(Query, String)> {
    let text = query.to_string();
    let query = query::convert(query)?;
    refuse!(super::parse_query(&text).ok().as_ref() != Some(&query) => "this query in a view");
    Ok((query, text))
}

pub(super) fn alterations(operation: ast::AlterTableOperation) -> Result<Vec<Alteration>> {
    use ast::AlterTableOperation as Op;
    let cascades = |behavior: Option<ast::DropBehavior>| matches!(behavior, Some(ast::DropBehavior::Cascade));
    Ok(vec![match operation {
        Op::AddColumn { column_keyword: _, if_not_exists, column_def, column_position } => {
            refuse!(column_position.is_some() => "a position of a new column");
            let mut constraints = Vec::new();
            let (column, index) = column(column_def, &mut constraints)?;
            Alteration::AddColumn { column: Box::new(column), constraints, index, if_not_exists }
        }
        Op::DropColumn { has_column_keyword: _, column_names, if_exists, drop_behavior } => {
            let cascade = cascades(drop_behavior);
            let drop = |column| Ok(Alteration::DropColumn { name: name(column)?, if_exists, cascade });
            return column_names.into_iter().map(drop).collect();
        }
        Op::RenameColumn { old_column_name, new_column_name } => {
            Alteration::RenameColumn { from: name(old_column_name)?, to: name(new_column_name)? }
        }
        Op::RenameConstraint { old_name, new_name } => {
            Alteration::RenameConstraint { from: name(old_name)?, to: name(new_name)? }
        }
        Op::ValidateConstraint { name: constraint } => Alteration::ValidateConstraint(name(constraint)?),
        Op::AlterColumn { column_name, op } => {
            let column = name(column_name)?;
            match op {
                ast::AlterColumnOperation::SetNotNull => Alteration::SetNullable { column, nullable: false },
                ast::AlterColumnOperation::DropNotNull => Alteration::SetNullable { column, nullable: true },
                ast::AlterColumnOperation::SetDefault { value } => {
                    Alteration::SetDefault { column, default: Some(kept(value)?) }
                }
                ast::AlterColumnOperation::DropDefault => Alteration::SetDefault { column, default: None },
                ast::AlterColumnOperation::SetDataType { data_type: to, using, had_set: _ } => {
                    let datatype = type_name(to)?;
                    let using = using.map(expression::convert).transpose()?;
                    Alteration::SetType { column, datatype, using }
                }
                ast::AlterColumnOperation::AddGenerated { .. } => {
                    return Err(Error::unsupported("ADD GENERATED"));
                }
            }
        }
        Op::AddConstraint { constraint, not_valid } => {
            let mut definition = self::constraint(constraint)?;
            let is_key = matches!(definition.constraint, Constraint::PrimaryKey(_) | Constraint::Unique(_));
            refuse!(not_valid && is_key => "NOT VALID for a key");
            definition.options.is_unvalidated = not_valid;
            Alteration::AddConstraint(definition)
        }
        Op::DropConstraint { if_exists, name: constraint, drop_behavior } => {
            let cascade = cascades(drop_behavior);
            Alteration::DropConstraint { name: name(constraint)?, if_exists, cascade }
        }
        other => return Err(Error::unsupported(format!("ALTER TABLE {other}"))),
    }])
}
