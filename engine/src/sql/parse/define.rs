//! Parses the statements for sequences, identity columns, enums and domains. `sqlparser` lacks many of their forms.

use sqlparser::ast;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::super::ast::{
    AlterTable, Alteration, BaseType, Defined, Definition, Drop, DropKind, Name, Node, SequenceOption, SequenceOptions,
};
use super::super::error::{Error, SqlState};
use super::super::schema::Identity;
use super::{Result, ddl, expected, parser_error, refuse, statement, types};

/// Takes these words, if they come next.
fn take(parser: &mut Parser<'_>, words: &str) -> bool {
    let is_next = |(nth, wanted): (usize, &str)| matches!(&parser.peek_nth_token_ref(nth).token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted));
    let are_next = words.split(' ').enumerate().all(is_next);
    if are_next {
        words.split(' ').for_each(|_| parser.advance_token());
    }
    are_next
}

fn expect(parser: &mut Parser<'_>, words: &str) -> Result<()> {
    if take(parser, words) { Ok(()) } else { Err(expected(words, parser.peek_token_ref())) }
}

/// Lets `sqlparser` parse a part.
fn part<'p, T>(
    parser: &mut Parser<'p>,
    parse: impl FnOnce(&mut Parser<'p>) -> std::result::Result<T, ParserError>,
) -> Result<T> {
    parse(parser).map_err(|error| parser_error(parser, error))
}

fn name(parser: &mut Parser<'_>) -> Result<Name> {
    statement::user_object(part(parser, |parser| parser.parse_object_name(false))?)
}

fn text(parser: &mut Parser<'_>) -> Result<String> {
    let next = parser.next_token();
    if let Token::SingleQuotedString(text) = next.token { Ok(text) } else { Err(expected("a text in quotes", &next)) }
}

fn integer(parser: &mut Parser<'_>) -> Result<i64> {
    let sign = if parser.consume_token(&Token::Minus) { "-" } else { "" };
    let next = parser.next_token();
    format!("{sign}{}", next.token).parse().map_err(|_| expected("an integer of 64 bits", &next))
}

/// `None` if the next statement is of another kind.
pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    for (words, what) in
        [("DROP SEQUENCE", DropKind::Sequence), ("DROP TYPE", DropKind::Type), ("DROP DOMAIN", DropKind::Domain)]
    {
        if take(parser, words) {
            let (if_exists, names) = (take(parser, "IF EXISTS"), statement::table_list(parser)?);
            return Ok(Some(Node::Drop(Drop {
                what,
                names,
                if_exists,
                cascade: !take(parser, "RESTRICT") && take(parser, "CASCADE"),
            })));
        }
    }
    let tags = ["CREATE SEQUENCE", "ALTER SEQUENCE", "CREATE TYPE", "ALTER TYPE", "CREATE DOMAIN"];
    let Some(tag) = tags.into_iter().find(|tag| take(parser, tag)) else {
        let alter = parser.maybe_parse(|parser| alter_identity(parser).ok_or(ParserError::ParserError(String::new())));
        return Ok(alter.ok().flatten().map(Node::AlterTable));
    };
    let mut is_optional = tag.ends_with("SEQUENCE")
        && take(parser, if tag.starts_with("CREATE") { "IF NOT EXISTS" } else { "IF EXISTS" });
    let name = name(parser)?;
    let what = match tag {
        "ALTER SEQUENCE" | "ALTER TYPE" if take(parser, "RENAME TO") => Defined::Name(self::name(parser)?.name),
        _ if take(parser, "OWNER") => return Err(Error::unsupported("OWNER TO")),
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
    refuse!(has_index || column.sequence.is_some() => "an index or a sequence for a domain");
    Ok(Defined::Domain(Box::new(column), constraints))
}

fn options(parser: &mut Parser<'_>) -> Result<SequenceOptions> {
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
            () if take(parser, "OWNED BY") => SequenceOption::Owner(Some(owner(parser)?)),
            () => return Ok(options),
        });
    }
}

fn owner(parser: &mut Parser<'_>) -> Result<(String, String)> {
    let mut table = part(parser, |parser| parser.parse_object_name(false))?;
    match table.0.pop() {
        Some(ast::ObjectNamePart::Identifier(column)) if !table.0.is_empty() => {
            Ok((statement::user_object(table)?.name, statement::name(column)?))
        }
        _ => Err(Error::new(SqlState::SYNTAX_ERROR, "OWNED BY needs table.column, or NONE")),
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

/// ALTER TABLE for an identity column. For anything else, `sqlparser` starts again and reports the errors.
fn alter_identity(parser: &mut Parser<'_>) -> Option<AlterTable> {
    let if_exists = take(parser, "ALTER TABLE").then(|| take(parser, "IF EXISTS"))?;
    let table = name(parser).ok().filter(|_| take(parser, "ALTER COLUMN") || take(parser, "ALTER"))?;
    let column = name(parser).ok()?.name;
    let operation = if take(parser, "ADD") {
        identity(parser).ok().map(|(identity, options)| Alteration::AddIdentity { column, identity, options })?
    } else if take(parser, "DROP IDENTITY") {
        Alteration::DropIdentity { column, if_exists: take(parser, "IF EXISTS") }
    } else {
        take(parser, "SET");
        Alteration::AlterIdentity { column, options: options(parser).ok().filter(|options| !options.is_empty())? }
    };
    Some(AlterTable { table, if_exists, operations: vec![operation] })
}
