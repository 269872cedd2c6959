//! Parses the statements for functions and procedures. Their bodies stay text.

use sqlparser::ast;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::words::{after, attempt, column, enclosed, is_end, list, name, one_of, part, take, text, word};
use super::{KEPT, Result, ddl, expected, expression, manage, refuse, system, transaction, trigger, types};
use crate::error::{Error, SqlState};
use crate::schema::{Language, Parameter, ParameterMode};
use crate::syntax::ast::{
    Attribute, BaseType, CreateRoutine, Expr, Kind, NAMED_ARGUMENT, Node, ObjectKind, RoutineAction, RoutineChange,
    RoutineType, TypeName,
};
use crate::types::{DataType, Volatility};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let verb = match one_of(parser, &["CREATE", "ALTER", "DROP", "CALL", "DO"]) {
        Some("CALL") => return call(parser).map(Some),
        Some("DO") => return anonymous(parser).map(Some),
        Some(verb) => verb,
        None => return Ok(None),
    };
    let replaces = verb == "CREATE" && take(parser, "OR REPLACE");
    refuse!(take(parser, "CONSTRAINT TRIGGER") => "a constraint trigger", take(parser, "EVENT TRIGGER") => "an event trigger");
    let Some(noun) = one_of(parser, &["FUNCTION", "PROCEDURE", "ROUTINE", "TRIGGER"]) else { return Ok(None) };
    let is_optional = replaces || verb == "DROP" && take(parser, "IF EXISTS");
    let subject = |parser: &mut Parser<'_>| manage::subject(parser, ObjectKind::Routine);
    let what = match (verb, noun) {
        (_, "TRIGGER") => trigger::action(parser, verb)?,
        ("CREATE", _) => RoutineAction::Create(create(parser)?),
        ("ALTER", _) => RoutineAction::Alter(subject(parser)?, attributes(parser)?),
        _ => RoutineAction::Drop {
            routines: list(parser, subject)?,
            cascade: !take(parser, "RESTRICT") && take(parser, "CASCADE"),
        },
    };
    Ok(Some(Node::Routine(Box::new(RoutineChange { verb, noun, is_optional, what }))))
}

fn call(parser: &mut Parser<'_>) -> Result<Node> {
    let first = parser.peek_token();
    match expression::convert(part(parser, Parser::parse_expr)?)? {
        Expr::Call(call) => Ok(Node::Call(call)),
        _ => Err(expected("a procedure with its arguments", &first)),
    }
}

fn anonymous(parser: &mut Parser<'_>) -> Result<Node> {
    let (first, body) = (after(parser, "LANGUAGE", language)?, text(parser)?);
    refuse!(first.or(after(parser, "LANGUAGE", language)?) == Some(Language::Sql) => "DO in the language SQL");
    Ok(Node::Do(body))
}

fn language(parser: &mut Parser<'_>) -> Result<Language> {
    match &*part(parser, Parser::parse_identifier)?.value.to_ascii_lowercase() {
        "sql" => Ok(Language::Sql),
        "plpgsql" => Ok(Language::PlPgSql),
        other => Err(Error::unsupported(format!("the language {other}")).with_hint("write sql or plpgsql")),
    }
}

fn create(parser: &mut Parser<'_>) -> Result<CreateRoutine> {
    let (name, mut parameters) = (name(parser)?, parameters(parser)?);
    let mut attributes = attributes(parser)?;
    let columns = after(parser, "RETURNS TABLE", self::parameters)?;
    let element = after(parser, "RETURNS SETOF", datatype)?;
    let returns_set = columns.is_some() || element.is_some();
    let returns = if returns_set { element } else { after(parser, "RETURNS", datatype)? };
    parameters.extend(columns.into_iter().flatten().map(|column| Parameter { mode: ParameterMode::Table, ..column }));
    let (mut language, mut body) = (None, None);
    loop {
        attributes.extend(self::attributes(parser)?);
        match one_of(parser, &["LANGUAGE", "AS", "RETURN", "BEGIN ATOMIC", "WINDOW", "SUPPORT", "TRANSFORM"]) {
            Some("LANGUAGE") => language = Some(self::language(parser)?),
            Some("AS") => body = Some(text(parser)?),
            Some("RETURN") => {
                body = Some(format!("SELECT {}", expression_text(parser)?));
                language.get_or_insert(Language::Sql);
            }
            Some(other) => return Err(Error::unsupported(format!("{other} in the definition of a routine"))),
            None if is_end(parser) => break,
            None => return Err(expected("an attribute of the routine", parser.peek_token_ref())),
        }
    }
    let missing = || Error::new(SqlState::INVALID_FUNCTION_DEFINITION, "a routine needs LANGUAGE and AS");
    let (language, body) = language.zip(body).ok_or_else(missing)?;
    Ok(CreateRoutine { name, parameters, returns, returns_set, language, body, attributes })
}

pub(super) fn expression_text(parser: &mut Parser<'_>) -> Result<String> {
    Ok(ddl::kept(part(parser, Parser::parse_expr)?)?.1)
}

fn attributes(parser: &mut Parser<'_>) -> Result<Vec<Attribute>> {
    const ADVICE: &[&str] = &["LEAKPROOF", "NOT LEAKPROOF", "PARALLEL SAFE", "PARALLEL UNSAFE", "PARALLEL RESTRICTED"];
    let setting = |node| match node {
        Node::Transaction(Kind::Set(setting)) => Ok(Attribute::Set(setting)),
        _ => Err(Error::unsupported("this setting for a routine")),
    };
    let mut all = Vec::new();
    loop {
        take(parser, "EXTERNAL");
        all.push(match () {
            () if take(parser, "VOLATILE") => Attribute::Volatility(Volatility::Volatile),
            () if take(parser, "STABLE") => Attribute::Volatility(Volatility::Stable),
            () if take(parser, "IMMUTABLE") => Attribute::Volatility(Volatility::Immutable),
            () if take(parser, "STRICT") || take(parser, "RETURNS NULL ON NULL INPUT") => Attribute::Strict(true),
            () if take(parser, "CALLED ON NULL INPUT") => Attribute::Strict(false),
            () if take(parser, "SECURITY DEFINER") => Attribute::SecurityDefiner(true),
            () if take(parser, "SECURITY INVOKER") => Attribute::SecurityDefiner(false),
            () if take(parser, "SET") => setting(transaction::set_setting(parser)?)?,
            () if take(parser, "RESET") => setting(transaction::reset(parser)?)?,
            () if one_of(parser, ADVICE).is_some() => Attribute::Advice,
            () if take(parser, "COST") || take(parser, "ROWS") => {
                part(parser, Parser::parse_number_value).map(|_| Attribute::Advice)?
            }
            () => return Ok(all),
        });
    }
}

fn parameters(parser: &mut Parser<'_>) -> Result<Vec<Parameter<RoutineType>>> {
    enclosed(parser, parameter)?.ok_or_else(|| expected("\"(\"", parser.peek_token_ref()))
}

fn mode(parser: &mut Parser<'_>) -> Option<ParameterMode> {
    use ParameterMode::{In, InOut, Out, Variadic};
    let modes = [("IN OUT", InOut), ("INOUT", InOut), ("IN", In), ("OUT", Out), ("VARIADIC", Variadic)];
    modes.into_iter().find(|(words, _)| take(parser, words)).map(|(_, mode)| mode)
}

pub(super) fn parameter(parser: &mut Parser<'_>) -> Result<Parameter<RoutineType>> {
    let first_mode = mode(parser);
    let ends = |token: &Token| matches!(&*token.to_string().to_ascii_uppercase(), "," | ")" | "=" | "DEFAULT");
    let unnamed = attempt(parser, |parser| Ok(datatype(parser).ok().filter(|_| ends(&parser.peek_token_ref().token))))?;
    let (name, mode, datatype) = match unnamed {
        Some(datatype) => (String::new(), first_mode, datatype),
        None => (word(parser)?, first_mode.or_else(|| mode(parser)), datatype(parser)?),
    };
    let has_default = take(parser, "DEFAULT") || parser.consume_token(&Token::Eq);
    let default = has_default.then(|| expression_text(parser)).transpose()?;
    Ok(Parameter { name, mode: mode.unwrap_or(ParameterMode::In), datatype, default })
}

fn datatype(parser: &mut Parser<'_>) -> Result<RoutineType> {
    let named = |name| RoutineType::Named(TypeName { base: BaseType::Named(name), ..DataType::Text.into() });
    let dots = (0..3).take_while(|nth| parser.peek_nth_token_ref(2 * nth + 1).token == Token::Period).count();
    let is_word = |nth, word: &str| parser.peek_nth_token_ref(nth).token.to_string().eq_ignore_ascii_case(word);
    let has_suffix = |word| is_word(2 * dots + 1, "%") && is_word(2 * dots + 2, word);
    let copied = match () {
        () if has_suffix("ROWTYPE") => named(name(parser)?),
        () if has_suffix("TYPE") && dots == 0 => RoutineType::Of(None, word(parser)?),
        () if has_suffix("TYPE") => column(parser).map(|(table, column)| RoutineType::Of(Some(table), column))?,
        () if is_word(0, "TRIGGER") => return name(parser).map(named),
        () => {
            let datatype = part(parser, Parser::parse_data_type)?;
            // Bodies use `regclass` and the like for the name of the object.
            let is_name = system::reference(&datatype).is_some();
            return Ok(RoutineType::Named(if is_name { DataType::Text.into() } else { types::type_name(datatype)? }));
        }
    };
    (0..2).for_each(|_| parser.advance_token());
    Ok(copied)
}

/// Parses the type of a variable.
pub(crate) fn parse_type(text: &str) -> Result<RoutineType> {
    let mut parser = super::parser(super::tokens(text, KEPT)?);
    let datatype = datatype(&mut parser)?;
    super::end(&parser).map(|()| datatype)
}

pub(super) fn named_argument(name: ast::Ident, value: ast::FunctionArgExpr) -> Result<Expr> {
    let (name, value) = (super::statement::name(name)?, expression::argument(ast::FunctionArg::Unnamed(value))?);
    Ok(expression::function(NAMED_ARGUMENT, vec![Expr::Literal(name.into()), value]))
}
