//! COPY as one statement among others. The topic `copy` has its formats.

use engine_postgres::message::Frontend;

use super::features::Mix;
use super::model::{Model, Outcome, Session, Stop, assume, require};
use super::tables::{DIVISION_BY_ZERO, Query, Verb, listed};
use super::transactions::Access;
use crate::said::Said;
use crate::scene::Scene;

#[derive(Clone)]
pub enum Transfer {
    In { insert: Query, keys: Vec<usize>, end: End },
    Out(Query),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum End {
    Done,
    BadRow,
    GiveUp,
}

impl Transfer {
    pub fn draw(scene: &mut Scene, mix: &Mix, session: &Session) -> Self {
        let query = Query::draw(scene, mix, session);
        if query.verb != Verb::Insert {
            return Self::Out(query);
        }
        let keys = (0..=scene.below(3)).map(|_| session.draw_key(scene)).collect();
        Self::In { insert: query, keys, end: scene.choose(&[End::Done, End::Done, End::BadRow, End::GiveUp]) }
    }

    pub fn sql(&self) -> String {
        match self {
            Self::In { insert, .. } => format!("COPY {} (n) FROM STDIN", insert.table.sql()),
            Self::Out(query) => format!("COPY ({}) TO STDOUT", query.sql()),
        }
    }

    pub fn data(&self) -> Vec<Frontend> {
        let Self::In { keys, end, .. } = self else { return Vec::new() };
        let lines = keys.iter().map(|key| format!("{key}\n")).chain((*end == End::BadRow).then(|| "1\t2\n".into()));
        let last = if *end == End::GiveUp { Frontend::CopyFail("on purpose".into()) } else { Frontend::CopyDone };
        lines.map(|line| Frontend::CopyData(line.into())).chain([last]).collect()
    }
}

impl Model {
    /// COPY never runs alone, because it can still fail after the node has answered.
    pub fn copy(&mut self, transfer: &Transfer) -> Outcome<String> {
        match transfer {
            Transfer::In { insert, keys, end } => {
                self.transact(Access::Session, false, |model| model.plan(*insert))?;
                self.answer.push(Said::CopyIn);
                let stored = keys
                    .iter()
                    .try_for_each(|&argument| self.start_query(Query { argument, ..*insert }, None, false).map(drop));
                // Which of two errors comes first depends on the size of the batches.
                assume(stored.is_ok() || *end == End::Done)?;
                match end {
                    End::Done => stored.map(|()| format!("COPY {}", keys.len())),
                    End::BadRow => Err(Stop::Error("22P04")),
                    End::GiveUp => Err(Stop::Error("57014")),
                }
            }
            Transfer::Out(query) => {
                let rows = self.start_query(*query, None, false)?;
                self.answer.push(Said::CopyOut);
                require(query.verb != Verb::FailLate, DIVISION_BY_ZERO)?;
                let rest = if rows.columns == 2 { "\t7\n" } else { "\n" };
                let data: String = listed(rows.keys).map(|key| key.to_string() + rest).collect();
                self.answer.extend((!data.is_empty()).then(|| Said::Data(data.into())));
                Ok(format!("COPY {}", rows.keys.count_ones()))
            }
        }
    }
}
