//! Parses the statements for sequences, identity columns, enums and domains. `sqlparser` lacks many of their forms.

use sqlparser::ast;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::words::{column, expect, integer, name, part, take, text};
use super::{Result, ddl, refuse, types};
use crate::error::Error;
use crate::schema::Identity;
use crate::syntax::ast::{BaseType, Defined, Definition, Node, SequenceOption, SequenceOptions};

/// `None` if the next statement is of another kind.
pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let tags = ["CREATE SEQUENCE", "ALTER SEQUENCE", "CREATE TYPE", "ALTER TYPE", "CREATE DOMAIN", "ALTER DOMAIN"];
    let Some(tag) = tags.into_iter().find(|tag| take(parser, tag)) else {
        return Ok(None);
    };
    let mut is_optional = tag.ends_with("SEQUENCE")
        && take(parser, if tag.starts_with("CREATE") { "IF NOT EXISTS" } else { "IF EXISTS" });
    let name = name(parser)?;
    let what = match tag {
        "ALTER DOMAIN" => Defined::DomainChange(super::table::alter_domain(parser)?.into()),
        "CREATE SEQUENCE" => Defined::Sequence(options(parser)?),
        "ALTER SEQUENCE" => Defined::SequenceOptions(options(parser)?),
        "CREATE DOMAIN" => domain(parser)?,
        "CREATE TYPE" if take(parser, "AS ENUM") => labels(parser)?,
        "ALTER TYPE" if take(parser, "ADD VALUE") => {
            is_optional = take(parser, "IF NOT EXISTS");
            let (label, is_before) = (text(parser)?, take(parser, "BEFORE"));
            Defined::Label(
                label,
                if is_before || take(parser, "AFTER") { Some((text(parser)?, is_before)) } else { None },
            )
        }
        "ALTER TYPE" if take(parser, "RENAME VALUE") => {
            Defined::LabelName { from: text(parser)?, to: expect(parser, "TO").and_then(|()| text(parser))? }
        }
        _ => return Err(Error::unsupported(format!("{tag} for anything but the labels of an enum"))),
    };
    Ok(Some(Node::Define(Box::new(Definition { tag, name, is_optional, what }))))
}

fn labels(parser: &mut Parser<'_>) -> Result<Defined> {
    part(parser, |parser| parser.expect_token(&Token::LParen))?;
    let mut labels = Vec::new();
    while !parser.consume_token(&Token::RParen) {
        if !labels.is_empty() {
            part(parser, |parser| parser.expect_token(&Token::Comma))?;
        }
        labels.push(text(parser)?);
    }
    Ok(Defined::Enum(labels))
}

fn domain(parser: &mut Parser<'_>) -> Result<Defined> {
    // The word before the type serves as the name of a column.
    take(parser, "AS");
    parser.prev_token();
    let (column, mut constraints) = (part(parser, Parser::parse_column_def)?, Vec::new());
    let (column, has_index) = ddl::column(ast::ColumnDef { name: "value".into(), ..column }, &mut constraints)?;
    refuse!(has_index || column.sequence.is_some() || column.generated.is_some() => "an index or a sequence for a domain");
    Ok(Defined::Domain(Box::new(column), constraints))
}

pub(super) fn options(parser: &mut Parser<'_>) -> Result<SequenceOptions> {
    let mut options = Vec::new();
    loop {
        options.push(match () {
            () if take(parser, "SEQUENCE NAME") => SequenceOption::Name(name(parser)?.name),
            () if take(parser, "AS") => match types::type_name(part(parser, Parser::parse_data_type)?)?.base {
                BaseType::BuiltIn(datatype) => SequenceOption::Type(datatype),
                BaseType::Named(name) => return Err(Error::unsupported(format!("a sequence of type {}", name.name))),
            },
            () if take(parser, "INCREMENT BY") || take(parser, "INCREMENT") => {
                SequenceOption::Increment(integer(parser)?)
            }
            () if take(parser, "MINVALUE") => SequenceOption::Min(Some(integer(parser)?)),
            () if take(parser, "MAXVALUE") => SequenceOption::Max(Some(integer(parser)?)),
            () if take(parser, "NO MINVALUE") => SequenceOption::Min(None),
            () if take(parser, "NO MAXVALUE") => SequenceOption::Max(None),
            () if take(parser, "START WITH") || take(parser, "START") => SequenceOption::Start(integer(parser)?),
            () if take(parser, "RESTART") => {
                let has_value =
                    take(parser, "WITH") || matches!(parser.peek_token_ref().token, Token::Number(..) | Token::Minus);
                SequenceOption::Restart(has_value.then(|| integer(parser)).transpose()?)
            }
            () if take(parser, "CACHE") => SequenceOption::Cache(integer(parser)?),
            () if take(parser, "CYCLE") => SequenceOption::Cycle(true),
            () if take(parser, "NO CYCLE") => SequenceOption::Cycle(false),
            () if take(parser, "OWNED BY NONE") => SequenceOption::Owner(None),
            () if take(parser, "OWNED BY") => SequenceOption::Owner(Some(column(parser)?)),
            () => return Ok(options),
        });
    }
}

/// GENERATED … AS IDENTITY.
pub(super) fn identity(parser: &mut Parser<'_>) -> Result<(Identity, SequenceOptions)> {
    let identity = if take(parser, "GENERATED ALWAYS") {
        Identity::Always
    } else {
        expect(parser, "GENERATED BY DEFAULT").map(|()| Identity::ByDefault)?
    };
    expect(parser, "AS IDENTITY")?;
    if !parser.consume_token(&Token::LParen) {
        return Ok((identity, Vec::new()));
    }
    let options = options(parser)?;
    part(parser, |parser| parser.expect_token(&Token::RParen)).map(|_| (identity, options))
}
