//! Writes the dialogue of a failure as a script for psql, with the expected answer as a comment after each statement that has one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use engine::sql::client::statements;
use engine::sql::types::DataType;
use engine_postgres::message::{Bind, Frontend};

use super::{Exchange, Expected, Line, Sends, alternatives, transcribe};
use crate::Scenario;
use crate::sent::Sent;

/// Plays a scenario, and returns the script. An error says why there is none.
pub fn script(scenario: &Scenario) -> Result<String, String> {
    let (transcript, outcome) = transcribe(scenario);
    let finding = outcome.finding().filter(|_| outcome.is_broken()).ok_or("its run does not fail")?;
    let lines = transcript.map_err(|deed| format!("its dialogue {deed}"))?;
    let comment = |text: &str| text.lines().map(|line| format!("-- {line}\n")).collect::<Vec<_>>().concat();
    let mut script = comment(&format!("{}: {}", outcome.signature(), finding.message));
    script += "-- Run it in a new database: psql -X -a -f THIS-FILE. Each session needs a psql of its own, if there are several.\n";
    let exchanges = on_last_database(&lines);
    let speakers: BTreeSet<u64> = exchanges
        .iter()
        .filter(|it| matches!(it.sends, Sends::Sql(_) | Sends::Messages(_)))
        .map(|it| it.client)
        .collect();
    let (mut sessions, mut speaker) = (BTreeMap::<u64, Session>::new(), None);
    for Exchange { client, sends, gets } in exchanges.into_iter().filter(|it| speakers.contains(&it.client)) {
        let sql = sessions.entry(*client).or_default().sql(sends)?;
        if !sql.is_empty() && speakers.len() > 1 && speaker.replace(client) != Some(client) {
            let _ = writeln!(script, "\n-- session {client}");
        }
        script += &sql;
        if !sql.is_empty()
            && !matches!(
                (sends, &gets[..]),
                (Sends::Startup(_), _) | (_, [] | [Expected::Success | Expected::Recorded(_)])
            )
        {
            script += &comment(&format!("expected: {}", alternatives(gets)));
        }
    }
    Ok(script + "\n" + &comment(&format!("In the simulation:\n{}", finding.evidence.join("\n"))))
}

/// The exchanges of the connections that share their database with the last one.
fn on_last_database(lines: &[Line]) -> Vec<&Exchange> {
    let (mut moves, mut homes, mut all) = (0, BTreeMap::new(), Vec::new());
    for line in lines {
        match line {
            Line::Move(_) => moves += 1,
            Line::Exchange(exchange) => {
                if matches!(exchange.sends, Sends::Startup(_)) {
                    homes.insert(exchange.client, moves);
                }
                all.push((homes[&exchange.client], exchange));
            }
            Line::Knobs(_) | Line::Worker => {}
        }
    }
    let last = all.last().map(|(home, _)| *home);
    all.into_iter().filter(|(home, _)| Some(*home) == last).map(|(_, exchange)| exchange).collect()
}

/// What the messages of one connection have defined so far.
#[derive(Default)]
struct Session {
    /// The text and the types of each prepared statement.
    prepared: BTreeMap<String, (String, Vec<u32>)>,
    /// The SQL that each portal stands for.
    portals: BTreeMap<String, String>,
    executions: u32,
}

impl Session {
    /// What to type into psql, up to the end of a line.
    fn sql(&mut self, sends: &Sends) -> Result<String, String> {
        let setting = |(name, value): (&String, &String)| match name.as_str() {
            "user" if value == "orrery" => String::new(),
            "user" => format!("\\connect - {value}\n"),
            _ => format!("SET {name} = {};\n", literal(value)),
        };
        if let Sends::Startup(settings) = sends {
            let (user, others): (Vec<_>, Vec<_>) = settings.iter().partition(|(name, _)| *name == "user");
            return Ok(user.into_iter().chain(others).map(setting).collect());
        }
        let (mut text, mut batch) = (String::new(), Vec::new());
        for message in sends.messages().expect("the client has sent whole messages") {
            let refusal =
                || format!("psql cannot send this message of its dialogue: {}", Sent::Messages(vec![message.clone()]));
            batch.extend(self.statements_of(&message).ok_or_else(refusal)?);
            // psql sends each statement by itself, unless `\;` ends it.
            if matches!(message, Frontend::Query(_) | Frontend::Sync) && !batch.is_empty() {
                let _ = writeln!(text, "{};", std::mem::take(&mut batch).join(" \\;\n"));
            }
        }
        if batch.is_empty() { Ok(text) } else { Err("psql cannot leave out the Sync after a statement".to_owned()) }
    }

    /// `None` if SQL has nothing for the message.
    fn statements_of(&mut self, message: &Frontend) -> Option<Vec<String>> {
        let bare = |sql: &str| sql.trim().trim_end_matches(';').to_owned();
        match message {
            Frontend::Query(sql) => return Some(statements(str::from_utf8(sql).ok()?).into_iter().map(bare).collect()),
            Frontend::Parse { name, sql, oids } => {
                self.prepared.insert(name.clone(), (bare(str::from_utf8(sql).ok()?), oids.clone()));
            }
            Frontend::Bind(bind) => {
                let sql = self.bound(bind)?;
                self.portals.insert(bind.portal.clone(), sql);
            }
            Frontend::Execute { portal, max_rows: 0 } => return Some(vec![self.portals.get(portal)?.clone()]),
            Frontend::Describe(_) | Frontend::Close(_) | Frontend::Flush | Frontend::Sync => {}
            _ => return None,
        }
        Some(Vec::new())
    }

    fn bound(&mut self, Bind { statement, params, param_formats, result_formats, .. }: &Bind) -> Option<String> {
        let (sql, oids) = self.prepared.get(statement)?;
        if param_formats.iter().chain(result_formats).any(|format| *format != 0) {
            return None;
        }
        if params.is_empty() {
            return Some(sql.clone());
        }
        let name = |oid: &u32| DataType::of_oid(*oid).map_or("unknown".to_owned(), |datatype| datatype.to_string());
        let types = if oids.is_empty() {
            String::new()
        } else {
            format!(" ({})", oids.iter().map(name).collect::<Vec<_>>().join(", "))
        };
        let value = |value: &Option<bytes::Bytes>| {
            value.as_deref().map_or(Some("NULL".to_owned()), |it| Some(literal(str::from_utf8(it).ok()?)))
        };
        let values = params.iter().map(value).collect::<Option<Vec<_>>>()?.join(", ");
        // A statement that fails could not be deallocated, so each has a name of its own.
        self.executions += 1;
        Some(format!("PREPARE step{0}{types} AS {sql} \\;\nEXECUTE step{0} ({values})", self.executions))
    }
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
