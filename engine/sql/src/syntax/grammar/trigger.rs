//! The statements for triggers.

use super::expression::stored_expression;
use super::names;
use crate::schema::{Event, Trigger};
use crate::syntax::ast::{Alteration, RoutineAction};
use crate::syntax::{Parser, Result, TokenKind};

/// What follows CREATE, ALTER or DROP TRIGGER.
pub(super) fn action(parser: &mut Parser<'_>, verb: &str) -> Result<RoutineAction> {
    let trigger = parser.identifier()?;
    if verb == "CREATE" {
        return create(parser, Trigger { name: trigger, ..Trigger::default() });
    }
    let table = parser.expect("ON").and_then(|()| names::user_object(parser))?;
    if verb == "ALTER" {
        parser.refuse(&["DEPENDS ON EXTENSION", "NO DEPENDS ON EXTENSION"])?;
        parser.expect("RENAME TO")?;
        return Ok(RoutineAction::RenameTrigger { table, from: trigger, to: parser.identifier()? });
    }
    // Nothing depends on a trigger.
    parser.eat_any(&["CASCADE", "RESTRICT"]);
    Ok(RoutineAction::DropTrigger { table, name: trigger })
}

fn create(parser: &mut Parser<'_>, mut trigger: Trigger) -> Result<RoutineAction> {
    if parser.at("INSTEAD OF") {
        return Err(parser.unsupported("an INSTEAD OF trigger"));
    }
    trigger.is_before = parser.eat("BEFORE") || parser.expect("AFTER").map(|()| false)?;
    let mut columns = Vec::new();
    while trigger.events.is_empty() || parser.eat("OR") {
        let event = Event::ALL.into_iter().find(|event| !trigger.events.contains(event) && parser.eat(event.word()));
        trigger.events.push(event.ok_or_else(|| parser.expected("INSERT, UPDATE, DELETE or TRUNCATE"))?);
        if event == Some(Event::Update) && parser.eat("OF") {
            columns = parser.list(Parser::identifier)?;
        }
    }
    trigger.events.sort_unstable();
    let table = parser.expect("ON").and_then(|()| names::user_object(parser))?;
    if parser.eat("REFERENCING") {
        while let Some(side) = ["OLD TABLE", "NEW TABLE"].iter().position(|words| parser.eat(words)) {
            parser.eat("AS");
            trigger.transition_tables[side] = Some(parser.identifier()?);
        }
    }
    if parser.eat("FOR EACH") || parser.eat("FOR") {
        trigger.is_for_each_row = parser.eat("ROW") || parser.expect("STATEMENT").map(|()| false)?;
    }
    trigger.condition = parser.after("WHEN", |parser| parser.parenthesized(stored_expression))?.map(|(_, text)| text);
    if !parser.eat("EXECUTE PROCEDURE") {
        parser.expect("EXECUTE FUNCTION")?;
    }
    let function = names::object(parser)?;
    trigger.arguments = parser.enclosed(argument)?.ok_or_else(|| parser.expected("\"(\""))?;
    Ok(RoutineAction::CreateTrigger { table, trigger, function, columns })
}

fn argument(parser: &mut Parser<'_>) -> Result<String> {
    match parser.peek().kind {
        TokenKind::Word | TokenKind::QuotedName => parser.identifier(),
        TokenKind::Number => Ok(parser.advance().text.into()),
        _ => parser.string(),
    }
}

/// ENABLE or DISABLE TRIGGER, if it comes next.
pub(super) fn switch(parser: &mut Parser<'_>) -> Result<Option<Alteration>> {
    let Some(words) = parser.eat_any(&["ENABLE TRIGGER", "ENABLE ALWAYS TRIGGER", "DISABLE TRIGGER"]) else {
        return Ok(None);
    };
    let name = if parser.eat("ALL") || parser.eat("USER") { None } else { Some(parser.identifier()?) };
    Ok(Some(Alteration::SwitchTriggers { name, disables: words == "DISABLE TRIGGER" }))
}
