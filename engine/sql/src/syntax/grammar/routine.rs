//! The statements for functions and procedures. Their bodies stay text.

use super::expression::{expression, stored_expression};
use super::{manage, names, transaction, trigger, types};
use crate::error::{Error, SqlState};
use crate::schema::{Language, Parameter, ParameterMode};
use crate::syntax::ast::{
    Attribute, BaseType, CreateRoutine, Expr, Kind, Node, ObjectKind, RoutineAction, RoutineChange, RoutineType,
    TypeName,
};
use crate::syntax::{Parser, Result, TokenKind};
use crate::types::{DataType, Volatility};

pub(super) fn statement(parser: &mut Parser<'_>) -> Result<Option<Node>> {
    let verb = match parser.eat_any(&["CREATE", "ALTER", "DROP", "CALL", "DO"]) {
        Some("CALL") => return call(parser).map(Some),
        Some("DO") => return anonymous(parser).map(Some),
        Some(verb) => verb,
        None => return Ok(None),
    };
    let replaces = verb == "CREATE" && parser.eat("OR REPLACE");
    if let Some(trigger) =
        parser.choose(&[("CONSTRAINT TRIGGER", "a constraint trigger"), ("EVENT TRIGGER", "an event trigger")])
    {
        return Err(parser.unsupported(trigger));
    }
    let Some(noun) = parser.eat_any(&["FUNCTION", "PROCEDURE", "ROUTINE", "TRIGGER"]) else { return Ok(None) };
    let is_optional = replaces || verb == "DROP" && parser.eat("IF EXISTS");
    let subject = |parser: &mut Parser<'_>| manage::subject(parser, ObjectKind::Routine);
    let what = match (verb, noun) {
        (_, "TRIGGER") => trigger::action(parser, verb)?,
        ("CREATE", _) => RoutineAction::Create(create(parser)?),
        ("ALTER", _) => {
            let action = RoutineAction::Alter(subject(parser)?, attributes(parser)?);
            parser.refuse(&["DEPENDS ON EXTENSION", "NO DEPENDS ON EXTENSION", "SUPPORT"])?;
            // The standard wants this word, and it means nothing.
            parser.eat("RESTRICT");
            action
        }
        _ => RoutineAction::Drop { routines: parser.list(subject)?, cascade: manage::cascades(parser) },
    };
    Ok(Some(Node::Routine(Box::new(RoutineChange { verb, noun, is_optional, what }))))
}

fn call(parser: &mut Parser<'_>) -> Result<Node> {
    let start = parser.mark();
    if let Expr::Call(call) = expression(parser)? {
        return Ok(Node::Call(call));
    }
    parser.rewind(start);
    Err(parser.expected("a procedure with its arguments"))
}

/// What follows DO.
fn anonymous(parser: &mut Parser<'_>) -> Result<Node> {
    let (first, body) = (parser.after("LANGUAGE", language)?, parser.string()?);
    if first.or(parser.after("LANGUAGE", language)?) == Some(Language::Sql) {
        return Err(Error::unsupported("DO in the language SQL"));
    }
    Ok(Node::Do(body))
}

fn language(parser: &mut Parser<'_>) -> Result<Language> {
    let position = parser.peek().position();
    let name = if parser.peek().kind == TokenKind::String { parser.string()? } else { parser.identifier()? };
    match &*name.to_ascii_lowercase() {
        "sql" => Ok(Language::Sql),
        "plpgsql" => Ok(Language::PlPgSql),
        other => {
            Err(Error::unsupported(format!("the language {other}")).at(position).with_hint("write sql or plpgsql"))
        }
    }
}

fn create(parser: &mut Parser<'_>) -> Result<CreateRoutine> {
    let (name, mut parameters) = (names::user_object(parser)?, parameters(parser)?);
    let mut attributes = attributes(parser)?;
    let columns = parser.after("RETURNS TABLE", self::parameters)?;
    let element = parser.after("RETURNS SETOF", datatype)?;
    let returns_set = columns.is_some() || element.is_some();
    let returns = if returns_set { element } else { parser.after("RETURNS", datatype)? };
    parameters.extend(columns.into_iter().flatten().map(|column| Parameter { mode: ParameterMode::Table, ..column }));
    let (mut language, mut body) = (None, None);
    loop {
        attributes.extend(self::attributes(parser)?);
        match parser.eat_any(&["LANGUAGE", "AS", "RETURN", "BEGIN ATOMIC", "WINDOW", "SUPPORT", "TRANSFORM"]) {
            Some("LANGUAGE") => language = Some(self::language(parser)?),
            Some("AS") if parser.at_nth(1, ",") => return Err(parser.unsupported("a routine from an object file")),
            Some("AS") => body = Some((parser.string()?, false)),
            Some("RETURN") => {
                body = Some((format!("SELECT {}", stored_expression(parser)?.1), true));
                language.get_or_insert(Language::Sql);
            }
            Some(other) => return Err(parser.unsupported(format!("{other} in the definition of a routine"))),
            None if parser.at_end() => break,
            None => return Err(parser.expected("an attribute of the routine")),
        }
    }
    let missing = || Error::new(SqlState::INVALID_FUNCTION_DEFINITION, "a routine needs LANGUAGE and AS");
    let (language, (body, is_return)) = language.zip(body).ok_or_else(missing)?;
    Ok(CreateRoutine { name, parameters, returns, returns_set, language, body, is_return, attributes })
}

fn attributes(parser: &mut Parser<'_>) -> Result<Vec<Attribute>> {
    std::iter::from_fn(|| attribute(parser).transpose()).collect()
}

fn attribute(parser: &mut Parser<'_>) -> Result<Option<Attribute>> {
    const ADVICE: [&str; 5] = ["LEAKPROOF", "NOT LEAKPROOF", "PARALLEL SAFE", "PARALLEL UNSAFE", "PARALLEL RESTRICTED"];
    const VOLATILITIES: [(&str, Volatility); 3] =
        [("VOLATILE", Volatility::Volatile), ("STABLE", Volatility::Stable), ("IMMUTABLE", Volatility::Immutable)];
    const STRICTNESS: [(&str, bool); 3] =
        [("STRICT", true), ("RETURNS NULL ON NULL INPUT", true), ("CALLED ON NULL INPUT", false)];
    parser.eat("EXTERNAL");
    let position = parser.peek().position();
    Ok(Some(if let Some(volatility) = parser.choose(&VOLATILITIES) {
        Attribute::Volatility(volatility)
    } else if let Some(is_strict) = parser.choose(&STRICTNESS) {
        Attribute::Strict(is_strict)
    } else if let Some(is_definer) = parser.choose(&[("SECURITY DEFINER", true), ("SECURITY INVOKER", false)]) {
        Attribute::SecurityDefiner(is_definer)
    } else if parser.at("SET") && parser.at_nth(2, "FROM CURRENT") {
        return Err(parser.unsupported("SET ... FROM CURRENT"));
    } else if parser.eat("SET") {
        let Kind::Set(setting) = transaction::set(parser)? else {
            return Err(Error::unsupported("this setting for a routine").at(position));
        };
        Attribute::Set(setting)
    } else if parser.eat("RESET") {
        Attribute::Set(transaction::reset(parser)?)
    } else if parser.eat_any(&["COST", "ROWS"]).is_some() {
        if parser.peek().kind != TokenKind::Number {
            return Err(parser.expected("a number"));
        }
        parser.advance();
        Attribute::Advice
    } else if parser.eat_any(&ADVICE).is_some() {
        Attribute::Advice
    } else {
        return Ok(None);
    }))
}

fn parameters(parser: &mut Parser<'_>) -> Result<Vec<Parameter<RoutineType>>> {
    parser.enclosed(parameter)?.ok_or_else(|| parser.expected("\"(\""))
}

fn mode(parser: &mut Parser<'_>) -> Option<ParameterMode> {
    use ParameterMode::{In, InOut, Out, Variadic};
    parser.choose(&[("IN OUT", InOut), ("INOUT", InOut), ("IN", In), ("OUT", Out), ("VARIADIC", Variadic)])
}

pub(super) fn parameter(parser: &mut Parser<'_>) -> Result<Parameter<RoutineType>> {
    let (first_mode, start) = (mode(parser), parser.mark());
    // The name is optional. In `date date`, the first word is one because no comma or default follows it.
    let (name, mode, datatype) = match datatype(parser) {
        Ok(datatype) if parser.at_any(&[",", ")", "=", "DEFAULT"]) => (String::new(), first_mode, datatype),
        _ => {
            parser.rewind(start);
            (parser.identifier()?, first_mode.or_else(|| mode(parser)), datatype(parser)?)
        }
    };
    let default = parser.eat_any(&["DEFAULT", "="]).map(|_| stored_expression(parser)).transpose()?;
    Ok(Parameter { name, mode: mode.unwrap_or(ParameterMode::In), datatype, default: default.map(|(_, text)| text) })
}

/// The type of a parameter, a result or a variable.
pub(in crate::syntax) fn datatype(parser: &mut Parser<'_>) -> Result<RoutineType> {
    let dots = (0..3).take_while(|nth| parser.at_nth(2 * nth + 1, ".")).count();
    let copied = if parser.at_nth(2 * dots + 1, "% ROWTYPE") {
        RoutineType::Named(TypeName { base: BaseType::Named(names::user_object(parser)?), ..DataType::Text.into() })
    } else if !parser.at_nth(2 * dots + 1, "% TYPE") {
        // Bodies use `regclass` and the like for the name of the object.
        let is_name = types::reference(parser)?.is_some();
        return Ok(RoutineType::Named(if is_name { DataType::Text.into() } else { types::type_name(parser)? }));
    } else if dots == 0 {
        RoutineType::Of(None, parser.identifier()?)
    } else {
        names::column(parser).map(|(table, column)| RoutineType::Of(Some(table), column))?
    };
    parser.eat_any(&["% ROWTYPE", "% TYPE"]);
    Ok(copied)
}
