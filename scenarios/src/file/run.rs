//! Runs a script as a client: attempt after attempt, as the policy of retries says.
//!
//! The record is complete at each moment, because the client can be stopped at any time.

use std::collections::BTreeSet;

use engine::sql::SqlState;

use checkers::history::Outcome;

use super::application::{Application, OF_ATTEMPT};
use super::interleaving::Reply;
use super::script::{Capture, Command, Expression, Script, Value, Variables, substitute};
use super::transcript::{Ending, Sent, Transcript};
use crate::client::{Client, Failure, Rows};
use crate::workloads::{Session, backoff_us};
use sim_core::file::Source;

/// The longest `\sleep`. The time of the clients is over before it.
const DAY_US: u64 = 86_400_000_000;

/// What a client keeps between its transactions.
#[derive(Default)]
pub(crate) struct Memory {
    /// `None` before the first one.
    variables: Option<Variables>,
    /// Whether a statement has reached the limit of steps. That takes long, and the run is vacuous, so the client gives up.
    has_given_up: bool,
}

pub(crate) async fn perform<C: Client>(
    application: &Application,
    session: &mut Session<'_, C>,
    (name, serial, values): (&str, u64, &[i64]),
) {
    if session.memory.has_given_up {
        return;
    }
    let position = application.position_of(name).expect("the scenario is valid");
    let (loaded, source) = (application.parsed(), &application.transactions[position].script);
    let before = session.memory.variables.take().unwrap_or_else(|| application.first_variables());
    for attempt in 0.. {
        let id = session.client.open_session().await;
        let mut variables = before.clone();
        let numbers = [session.client.id() as i64, serial as i64, attempt.into()];
        variables
            .extend(OF_ATTEMPT.into_iter().zip(numbers).map(|(name, number)| (name.to_owned(), Value::Int(number))));
        session.invoke(loaded.names[position]);
        let (statements, ending, is_retried, json) = (Vec::new(), None, false, "{}".to_owned());
        *session.transcript() = Some(Box::new(Transcript {
            serial,
            attempt,
            session: id,
            statements,
            commands: Vec::new(),
            ending,
            is_retried,
            variables: json,
        }));
        session.record().outcome = Outcome::Unknown;
        let mut run = Run {
            session,
            source,
            expected: &application.expected,
            variables,
            randoms: values.to_vec(),
            own: Variables::new(),
            is_in_transaction: Some(false),
        };
        let ending = run.script(&loaded.scripts[position]).await;
        let is_retried =
            ending.cause().is_some_and(|cause| application.retry.contains(&cause)) && attempt < application.retries;
        run.end(ending, is_retried).await;
        if !is_retried {
            session.memory.variables = Some(run.variables);
            return;
        }
        // Clients that wait equally long would meet again.
        let pause_us = backoff_us(attempt);
        session.client.sleep(pause_us + pause_us * (serial % 8) / 8).await;
    }
}

/// One attempt.
struct Run<'a, 's, C: Client> {
    session: &'a mut Session<'s, C>,
    source: &'a Source,
    expected: &'a BTreeSet<String>,
    variables: Variables,
    /// The variables that this attempt has set.
    own: Variables,
    randoms: Vec<i64>,
    /// `None` if the client cannot tell.
    is_in_transaction: Option<bool>,
}

impl<C: Client> Run<'_, '_, C> {
    fn transcript(&mut self) -> &mut Transcript {
        self.session.transcript().as_mut().expect("the attempt has begun")
    }

    async fn script(&mut self, script: &Script) -> Ending {
        let (mut next, source) = (0, self.source);
        while let Some((command, bytes)) = script.commands.get(next) {
            self.transcript().commands.push(next);
            next += 1;
            let place = || source.name_line(bytes.start);
            let done = match command {
                Command::Sql(sql, capture) => match self.send(substitute(sql, &self.variables)).await {
                    Ok(results) => capture.as_ref().map_or(Ok(()), |capture| self.capture(capture, &results)),
                    Err(Failure::Failed(error)) => {
                        let is_expected = crate::workloads::is_expected(&error)
                            || error.state == SqlState::LOCK_NOT_AVAILABLE
                            || self.expected.contains(error.state.code());
                        return Ending::Error { place: place(), error, is_expected };
                    }
                    Err(Failure::Unknown { .. }) => return Ending::Unknown,
                },
                Command::Set(name, expression) => self.evaluate(expression).map(|value| self.set(name.clone(), value)),
                Command::Sleep(duration, unit_us) => match self.evaluate(duration).and_then(|value| value.double()) {
                    Ok(count) => {
                        self.session.client.sleep(((count * *unit_us as f64) as u64).min(DAY_US)).await;
                        Ok(())
                    }
                    Err(reason) => Err(reason),
                },
                Command::Unless(condition, to) => {
                    self.holds(condition).map(|holds| next = if holds { next } else { *to })
                }
                Command::Jump(to) => {
                    next = *to;
                    Ok(())
                }
                Command::Branch | Command::Rare => Ok(()),
                Command::Assert(condition) => match self.holds(condition) {
                    Ok(false) => {
                        let (values, condition) =
                            (self.values_of(condition), source.text[bytes.clone()].trim().to_owned());
                        return Ending::Assertion { place: place(), condition, values };
                    }
                    holds => holds.map(|_| self.session.count_comparison()),
                },
            };
            if let Err(reason) = done {
                return Ending::Aborted { place: place(), reason };
            }
        }
        if self.is_in_transaction == Some(true) {
            let place = source.name_line(source.text.trim_end().len());
            return Ending::Aborted { place, reason: "the script ends within a transaction; add COMMIT".to_owned() };
        }
        Ending::Ok
    }

    async fn send(&mut self, sql: String) -> Result<Vec<Rows>, Failure> {
        self.session.client.hold(&sql).await;
        let at = self.session.client.now();
        self.transcript().statements.push(Sent { sql: sql.clone(), at, ..Sent::default() });
        let answer = self.session.client.send(&sql).await;
        self.is_in_transaction = answer.is_in_transaction;
        let record = self.session.record();
        (record.snapshot, record.commit) = (record.snapshot.or(answer.snapshot), answer.committed.or(record.commit));
        let at_ns = answer.at_ns.unwrap_or_else(|| self.session.client.now());
        let reply = Reply::new(at_ns, &answer.result, answer.is_in_transaction == Some(true));
        let sent = self.transcript().statements.last_mut().expect("the statement is on record");
        (sent.snapshot, sent.committed) = (answer.snapshot, answer.committed);
        (sent.reply, sent.waited_for) = (Some(reply), answer.waited_for);
        sent.tags = answer.result.iter().flatten().map(|rows| rows.tag.clone()).collect();
        answer.result
    }

    fn capture(&mut self, Capture { prefix, takes_all }: &Capture, results: &[Rows]) -> Result<(), String> {
        let count = results.last().map_or(0, |last| last.rows.len());
        if !takes_all && count != 1 {
            return Err(format!("\\gset needs one row, but the query has returned {count}; \\aset takes any number"));
        }
        for Rows { columns, rows, .. } in &results[if *takes_all { 0 } else { results.len() - 1 }..] {
            for (name, value) in columns.iter().zip(rows.last().into_iter().flatten()) {
                self.set(format!("{prefix}{name}"), value.clone().map_or(Value::Null, Value::Text));
            }
        }
        Ok(())
    }

    fn set(&mut self, name: String, value: Value) {
        self.own.insert(name.clone(), value.clone());
        self.variables.insert(name, value);
        let object = self.own.iter().map(|(name, value)| (name.clone(), value.json())).collect();
        self.transcript().variables = serde_json::Value::Object(object).to_string();
    }

    fn evaluate(&mut self, expression: &Expression) -> Result<Value, String> {
        expression.evaluate(&self.variables, &mut self.randoms)
    }

    fn holds(&mut self, condition: &Expression) -> Result<bool, String> {
        self.evaluate(condition)?.is_true()
    }

    fn values_of(&self, expression: &Expression) -> String {
        let mut used = Variables::new();
        expression.visit_variables(&mut |name, _| {
            used.extend(self.variables.get(name).map(|it| (name.to_owned(), it.clone())));
        });
        used.iter().map(|(name, value)| format!("{name} = {value}")).collect::<Vec<_>>().join(", ")
    }

    /// Records the ending, and rolls back what is open.
    async fn end(&mut self, ending: Ending, is_retried: bool) {
        let is_open = !matches!(ending, Ending::Ok | Ending::Unknown) && self.is_in_transaction != Some(false);
        self.session.memory.has_given_up = ending.is_endless();
        let now = self.session.client.now();
        let record = self.session.record();
        record.complete = Some(now);
        record.outcome = match ending {
            Ending::Ok => Outcome::Ok,
            Ending::Unknown => Outcome::Unknown,
            _ => Outcome::Failed,
        };
        let transcript = self.transcript();
        (transcript.ending, transcript.is_retried) = (Some(ending), is_retried);
        if is_open {
            // The answer does not matter: a lost connection rolls back too.
            _ = self.send("ROLLBACK".to_owned()).await;
        }
    }
}
