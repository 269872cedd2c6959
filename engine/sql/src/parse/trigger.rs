//! Parses the statements for triggers.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::routine::expression_text;
use super::words::{after, enclosed, expect, list, name, one_of, part, take, text, word};
use super::{Result, expected, refuse, statement};
use crate::schema::{Event, Trigger};
use crate::syntax::ast::{Alteration, RoutineAction};

/// What follows CREATE, ALTER or DROP TRIGGER.
pub(super) fn action(parser: &mut Parser<'_>, verb: &str) -> Result<RoutineAction> {
    let trigger = word(parser)?;
    if verb == "CREATE" {
        return create(parser, Trigger { name: trigger, ..Trigger::default() });
    }
    let table = expect(parser, "ON").and_then(|()| name(parser))?;
    if verb == "ALTER" {
        expect(parser, "RENAME TO")?;
        return Ok(RoutineAction::RenameTrigger { table, from: trigger, to: word(parser)? });
    }
    // Nothing depends on a trigger.
    one_of(parser, &["CASCADE", "RESTRICT"]);
    Ok(RoutineAction::DropTrigger { table, name: trigger })
}

fn create(parser: &mut Parser<'_>, mut trigger: Trigger) -> Result<RoutineAction> {
    refuse!(take(parser, "INSTEAD OF") => "an INSTEAD OF trigger");
    trigger.is_before = take(parser, "BEFORE") || expect(parser, "AFTER").map(|()| false)?;
    let mut columns = Vec::new();
    while trigger.events.is_empty() || take(parser, "OR") {
        let event = Event::ALL.into_iter().find(|event| !trigger.events.contains(event) && take(parser, event.word()));
        trigger
            .events
            .push(event.ok_or_else(|| expected("INSERT, UPDATE, DELETE or TRUNCATE", parser.peek_token_ref()))?);
        if event == Some(Event::Update) && take(parser, "OF") {
            columns = list(parser, word)?;
        }
    }
    trigger.events.sort_unstable();
    let table = expect(parser, "ON").and_then(|()| name(parser))?;
    if take(parser, "REFERENCING") {
        while let Some(side) = ["OLD TABLE", "NEW TABLE"].iter().position(|words| take(parser, words)) {
            take(parser, "AS");
            trigger.transition_tables[side] = Some(word(parser)?);
        }
    }
    if take(parser, "FOR EACH") || take(parser, "FOR") {
        trigger.is_for_each_row = take(parser, "ROW") || expect(parser, "STATEMENT").map(|()| false)?;
    }
    trigger.condition = after(parser, "WHEN", |parser| {
        part(parser, |parser| parser.expect_token(&Token::LParen))?;
        let text = expression_text(parser)?;
        part(parser, |parser| parser.expect_token(&Token::RParen)).map(|_| text)
    })?;
    if !take(parser, "EXECUTE PROCEDURE") {
        expect(parser, "EXECUTE FUNCTION")?;
    }
    let function = statement::object(part(parser, |parser| parser.parse_object_name(false))?)?;
    trigger.arguments = enclosed(parser, argument)?.ok_or_else(|| expected("\"(\"", parser.peek_token_ref()))?;
    Ok(RoutineAction::CreateTrigger { table, trigger, function, columns })
}

fn argument(parser: &mut Parser<'_>) -> Result<String> {
    match parser.peek_token_ref().token {
        Token::Word(_) => word(parser),
        Token::Number(..) => Ok(parser.next_token().token.to_string()),
        _ => text(parser),
    }
}

/// ENABLE or DISABLE TRIGGER, if it comes next.
pub(super) fn switch(parser: &mut Parser<'_>) -> Result<Option<Alteration>> {
    let Some(words) = one_of(parser, &["ENABLE TRIGGER", "ENABLE ALWAYS TRIGGER", "DISABLE TRIGGER"]) else {
        return Ok(None);
    };
    let name = if take(parser, "ALL") || take(parser, "USER") { None } else { Some(word(parser)?) };
    Ok(Some(Alteration::SwitchTriggers { name, disables: words == "DISABLE TRIGGER" }))
}
