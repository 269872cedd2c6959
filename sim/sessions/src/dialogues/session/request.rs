//! What a client sends at once: one message Query, or a pipeline of the extended protocol.
//!
//! An error ends the batch, and fails its transaction. In a pipeline, the server then skips all messages up to the next Sync.

use engine_postgres::message::{Bind, Frontend, Target};

use super::copy::Transfer;
use super::cursors::{CursorCommand, PortalMessage};
use super::features::Mix;
use super::model::{Model, Outcome, Session, Stop, assume, require};
use super::notifications::Signal;
use super::prepared::{PreparedCommand, PreparedMessage};
use super::statement::Statement;
use super::tables::{Query, Verb};
use super::transactions::{Block, Control};
use crate::client::{Style, bind, execute, parse, query};
use crate::said::Said;
use crate::scene::Scene;

pub enum Batch {
    Query(Vec<Command>),
    Pipeline(Vec<Request>, Ending),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Sync,
    /// A Flush comes first, so the last statement does not know that it is the last one.
    LateSync,
    /// The pipeline goes on in the next batch.
    Flush,
}

/// What a client can say in SQL.
#[derive(Clone)]
pub enum Command {
    Statement(Statement),
    Cursor(CursorCommand),
    Prepared(PreparedCommand),
    Copy(Transfer),
    DiscardAll,
    Misspelt,
}

pub enum Request {
    /// Parse, Bind and Execute. libpq also describes each portal.
    Unnamed {
        command: Command,
        describes: bool,
    },
    Portal(PortalMessage),
    Prepared(PreparedMessage),
    BadParameter,
}

/// Where a session is between two Syncs.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Pipeline {
    #[default]
    Synced,
    Running,
    /// The next statement for the node fails.
    Cancelled,
    Skipping,
}

impl Pipeline {
    /// Returns whether there is anything to cancel.
    pub fn cancel(&mut self) -> bool {
        if *self == Self::Running {
            *self = Self::Cancelled;
        }
        *self != Self::Synced
    }

    pub fn check_cancelled(self) -> Outcome {
        require(self != Self::Cancelled, "57014")
    }
}

impl Command {
    pub fn unnamed(self, scene: &mut Scene) -> Request {
        let describes = matches!(&self, Self::Statement(statement) if !statement.may_write()) && scene.one_in(2);
        Request::Unnamed { command: self, describes }
    }

    fn sql(&self) -> String {
        match self {
            Self::Statement(statement) => statement.sql(),
            Self::Cursor(cursor) => cursor.sql(),
            Self::Prepared(prepared) => prepared.sql(),
            Self::Copy(transfer) => transfer.sql(),
            Self::DiscardAll => "DISCARD ALL".into(),
            Self::Misspelt => "SELCT 1".into(),
        }
    }

    /// The messages that follow it.
    fn data(&self) -> Vec<Frontend> {
        if let Self::Copy(transfer) = self { transfer.data() } else { Vec::new() }
    }
}

impl Request {
    /// Errors of each stage: in the parser, in Bind, on the node, and while the result is sent.
    pub fn draw_mistake(scene: &mut Scene, mix: &Mix, session: &Session) -> Self {
        match scene.below(4) {
            0 => Command::Misspelt.unnamed(scene),
            1 => Self::BadParameter,
            2 => Command::Statement(Statement::FailAfterEffects).unnamed(scene),
            _ => {
                Command::Statement(Statement::InsertReturningEuro(Query::draw_with(Verb::Insert, scene, mix, session)))
                    .unnamed(scene)
            }
        }
    }

    /// Whether it belongs to the last statement of a pipeline. A Describe does if only the Execute of its portal follows.
    fn is_last_before(&self, rest: &[Self]) -> bool {
        match (self, rest) {
            (
                Self::Portal(PortalMessage::Describe(described)),
                [Self::Portal(PortalMessage::Execute { name, describes: false, .. })],
            ) => described == name,
            (Self::Portal(PortalMessage::Describe(_)), _) => false,
            _ => rest.is_empty(),
        }
    }

    pub fn command(&self) -> Option<&Command> {
        if let Self::Unnamed { command, .. } = self { Some(command) } else { None }
    }

    fn messages(&self) -> Vec<Frontend> {
        match self {
            Self::Unnamed { command, describes } => {
                let describe = describes.then(|| Frontend::Describe(Target::Portal(String::new())));
                let bound = [parse("", &command.sql(), &[]), Frontend::Bind(bind("", ""))];
                bound.into_iter().chain(describe).chain([execute("", 0)]).chain(command.data()).collect()
            }
            Self::Portal(message) => message.messages(),
            Self::Prepared(message) => message.messages(),
            Self::BadParameter => {
                let bind = Bind { params: vec![Some("five!".into())], param_formats: vec![1], ..bind("", "") };
                vec![parse("", "SELECT $1", &[super::prepared::INTEGER]), Frontend::Bind(bind)]
            }
        }
    }
}

impl Batch {
    pub fn messages(&self) -> Vec<Frontend> {
        match self {
            Self::Query(commands) => {
                let text = commands.iter().map(Command::sql).collect::<Vec<_>>().join(";");
                [query(&text)].into_iter().chain(commands.iter().flat_map(Command::data)).collect()
            }
            Self::Pipeline(requests, ending) => {
                let flush = (*ending != Ending::Sync).then_some(Frontend::Flush);
                let sync = (*ending != Ending::Flush).then_some(Frontend::Sync);
                requests.iter().flat_map(Request::messages).chain(flush).chain(sync).collect()
            }
        }
    }
}

impl Model {
    /// The model after a batch, with the answer. `None` if that is unspecified.
    pub fn after(&self, batch: &Batch) -> Option<Self> {
        let mut model = Self { described_columns: None, is_past_refused: false, ..self.clone() };
        let is_skipped = self.session.pipeline == Pipeline::Skipping;
        if self.session.pipeline == Pipeline::Synced {
            model.session.pipeline = Pipeline::Running;
        }
        let outcome = match batch {
            _ if is_skipped => Ok(()),
            Batch::Query(commands) => model.query_message(commands),
            Batch::Pipeline(requests, ending) => (1..).zip(requests).try_for_each(|(number, request)| {
                model.request(request, *ending == Ending::Sync && request.is_last_before(&requests[number..]))
            }),
        };
        model.report(outcome)?;
        let syncs = match batch {
            Batch::Query(_) => !is_skipped,
            Batch::Pipeline(_, ending) => *ending != Ending::Flush,
        };
        if syncs {
            let outcome = model.end_implicit();
            model.report(outcome)?;
            model.ready();
        }
        Some(model)
    }

    fn report(&mut self, outcome: Outcome) -> Option<()> {
        if let Err(stop) = outcome {
            let Stop::Error(state) = stop else { return None };
            self.answer.push(Said::error(state));
            self.fail();
            self.session.pipeline = Pipeline::Skipping;
        }
        Some(())
    }

    fn ready(&mut self) {
        self.session.pipeline = Pipeline::Synced;
        if self.session.transaction.block == Block::None {
            self.session.end_portals(false);
        }
        self.answer.extend(self.session.take_due_notifications());
        self.answer.push(Said::Ready(self.session.transaction.status()));
    }

    fn query_message(&mut self, commands: &[Command]) -> Outcome {
        // It is parsed as a whole, before its first statement runs.
        require(!commands.iter().any(|command| matches!(command, Command::Misspelt)), "42601")?;
        for (number, command) in (1..).zip(commands) {
            let is_last = number == commands.len();
            let tag = self.command(command, Style::Simple, is_last)?;
            // The last statement is complete only if the transaction commits.
            if is_last
                && matches!(
                    command,
                    Command::Statement(_) | Command::Copy(_) | Command::Prepared(PreparedCommand::Execute { .. })
                )
            {
                self.end_implicit()?;
            }
            self.answer.push(Said::Tag(tag));
        }
        Ok(())
    }

    pub fn request(&mut self, request: &Request, is_last: bool) -> Outcome {
        self.described_columns = None;
        match request {
            Request::Unnamed { command, .. } => {
                let is_accepted = matches!(
                    command,
                    Command::Misspelt
                        | Command::Statement(Statement::Control(
                            Control::Commit | Control::Rollback | Control::RollbackTo(_)
                        ))
                );
                if !is_accepted {
                    self.check_not_failed()?;
                }
                let tag = self.command(command, Style::Extended, is_last)?;
                self.answer.push(Said::Tag(tag));
                Ok(())
            }
            Request::Portal(message) => self.portal_message(*message, is_last),
            Request::Prepared(message) => self.prepared_message(*message, is_last),
            Request::BadParameter => self.check_not_failed().and(Err(Stop::Error("22P03"))),
        }
    }

    /// Returns the tag.
    fn command(&mut self, command: &Command, style: Style, is_last: bool) -> Outcome<String> {
        match command {
            Command::Statement(statement) => self.statement(statement, is_last),
            Command::Cursor(cursor) => self.cursor_command(*cursor, style, is_last),
            Command::Prepared(prepared) => self.prepared_command(*prepared, is_last),
            Command::Copy(transfer) => self.copy(transfer),
            Command::DiscardAll => self.discard_all().map(|()| "DISCARD ALL".into()),
            Command::Misspelt => Err(Stop::Error("42601")),
        }
    }

    /// Makes the session as good as new, and commits the batch so far.
    fn discard_all(&mut self) -> Outcome {
        self.check_not_failed()?;
        require(self.session.transaction.block != Block::Explicit, "25001")?;
        self.session.portals = [None; 2];
        self.session.prepared = [None; 2];
        self.check_transaction()?;
        if self.session.transaction.block == Block::None {
            self.begin(Block::Alone);
            self.session.state.is_read_only = false;
        }
        assume(!self.session.has_used_temporary || self.are_others_idle() && !self.session.state.is_read_only)?;
        self.session.state.lasting = self.session.initial;
        self.session.state.signals.push(Signal::Unlisten(None));
        self.session.state.temporary = None;
        self.commit()?;
        self.session.locks = super::advisory::Counts::default();
        self.session.sequence_value = None;
        Ok(())
    }
}
