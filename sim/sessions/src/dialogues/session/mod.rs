//! One model of a session, in which all its features meet: transactions, settings, roles, cursors, prepared statements, COPY,
//! temporary tables, notifications and errors.
//!
//! Three clients of one node take turns. Each sends *batches* of [requests](request), and the [model] predicts each answer.
//! A step of the dialogue draws only from a few [features], on two names and a few keys, so that these collide often
//! (swarm testing). Each of the other files has the statements of one feature: how they are drawn, written and modelled.
//!
//! No client may wait for another one, because all share a thread. So each writes only its own keys, and changes the catalog only
//! while no other one has a transaction.

mod advisory;
mod catalog;
mod constraints;
mod copy;
mod cursors;
mod features;
mod model;
mod notifications;
mod prepared;
mod request;
mod routines;
mod settings;
mod statement;
mod tables;
mod transactions;

use engine_postgres::message::Status;

pub use self::features::Feature;
use self::features::{Mix, Shape};
use self::model::{Model, Session};
use self::request::{Batch, Command, Ending, Request};
use self::statement::Statement;
use self::transactions::{Block, Control};
use crate::client::{Client, Style, encode};
use crate::said::{Said, Wrong};
use crate::scene::{Scene, startup};

const CLIENTS: usize = 3;
const BATCHES_PER_STEP: usize = 40;

struct Dialogue<'s> {
    scene: &'s mut Scene,
    model: Model,
    /// By their slots.
    clients: Vec<Client>,
    /// A superuser who takes no locks, and is never in a transaction.
    observer: Client,
    /// [`Model::writes`] when the observer has last read the tables.
    observed_writes: usize,
}

/// Each step has the feature `focus`, and some others.
pub fn hold(scene: &mut Scene, steps: u8, focus: Option<Feature>) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    let node = scene.start_node();
    // An Execute commits at once if its Sync has arrived with it. So the batches decide that, and not random cuts.
    scene.split_ppm = 0;
    let mut observer = scene.connect(&[("implicit_locks", "off")])?;
    observer.set_up(&[catalog::SETUP, constraints::SETUP, notifications::SETUP, routines::SETUP].join(";"))?;
    let connected: Result<Vec<_>, Wrong> = (0..CLIENTS).map(|slot| connect(scene, slot)).collect();
    let (clients, sessions) = connected?.into_iter().unzip();
    let model = Model::new(sessions, node.borrow().position());
    let mut dialogue = Dialogue { scene, model, clients, observer, observed_writes: 0 };
    for shape in Shape::CYCLE.into_iter().cycle().take(steps.into()) {
        dialogue.scene.begin_group();
        let mix = Mix::draw(dialogue.scene, focus, shape);
        (0..BATCHES_PER_STEP)
            .try_for_each(|_| if dialogue.scene.skips_turn() { Ok(()) } else { dialogue.take_turn(&mix) })?;
    }
    dialogue.end()
}

/// As in a server, a session gets the id of the last one in its slot.
fn connect(scene: &mut Scene, slot: usize) -> Result<(Client, Session), Wrong> {
    let (login, initial, options) = settings::draw_startup(scene);
    let mut client = scene.dial_as(10 + slot as u64);
    client.greet(&startup(0, &[("user", login.name()), ("options", &options)]), &[Said::Ready(Status::Idle)])?;
    Ok((client, Session::new(slot, login, initial)))
}

impl Dialogue<'_> {
    fn take_turn(&mut self, mix: &Mix) -> Result<(), Wrong> {
        self.choose_speaker(mix);
        if mix.has(Feature::Reconnects) && self.scene.one_in(10) {
            self.reconnect(mix)?;
        }
        if mix.has(Feature::Cancels) && self.scene.one_in(4) {
            self.cancel()?;
        }
        if mix.has(Feature::Conflicts) && self.scene.one_in(4) {
            self.lose_conflict()?;
        }
        let batch = mix.draw_batch(self.scene, &self.model);
        self.send(&batch)?;
        mix.audit().map_or(Ok(()), |audit| self.send(&audit))
    }

    fn choose_speaker(&mut self, mix: &Mix) {
        let transaction = &self.model.session.transaction;
        let may_pause = mix.interleaves && !transaction.changes_catalog && !transaction.has_failing_stream;
        if (transaction.block == Block::None || may_pause) && self.scene.one_in(3) {
            let other = self.scene.below(CLIENTS - 1);
            std::mem::swap(&mut self.model.session, &mut self.model.others[other]);
        }
    }

    /// Sends a batch, unless the model has no answer for it. Then compares all that the clients can see without asking.
    fn send(&mut self, batch: &Batch) -> Result<(), Wrong> {
        let Some(model) = self.model.after(batch) else { return Ok(()) };
        self.model = model;
        let client = &mut self.clients[self.model.session.slot];
        let answer = without_uncertain_rows(client.ask(&batch.messages()));
        client.compare(&answer, &without_uncertain_rows(std::mem::take(&mut self.model.answer)))?;
        self.model.check_descriptions(client, &answer)?;
        self.model.session.check_reported(client)?;
        for other in &mut self.model.others {
            let client = &mut self.clients[other.slot];
            let heard = client.listen();
            client.compare(&heard, &other.take_due_notifications())?;
        }
        if self.model.session.transaction.block == Block::None && self.observed_writes != self.model.writes {
            self.observed_writes = self.model.writes;
            self.model.check_committed_rows(&mut self.observer)?;
        }
        Ok(())
    }

    /// The speaker leaves, perhaps within a transaction, and within a message. Its successor must inherit nothing.
    fn reconnect(&mut self, mix: &Mix) -> Result<(), Wrong> {
        if self.model.session.has_used_temporary && !self.model.are_others_idle() {
            return Ok(());
        }
        let slot = self.model.session.slot;
        let mut client = self.clients.remove(slot);
        let bytes = encode(&mix.draw_batch(self.scene, &self.model).messages()[..1]);
        client.babble(&bytes[..self.scene.below(bytes.len())]);
        client.hang_up()?;
        let (client, session) = connect(self.scene, slot)?;
        self.clients.insert(slot, client);
        self.model.session = session;
        Ok(())
    }

    /// A cancellation counts only with the right secret, and between the first message of a pipeline and its Sync.
    fn cancel(&mut self) -> Result<(), Wrong> {
        let session = &mut self.model.session;
        let knows_secret = !self.scene.one_in(4);
        let takes_effect = knows_secret && session.pipeline.cancel();
        let client = &self.clients[session.slot];
        client.check(client.cancel(knows_secret) == takes_effect, || {
            format!("that a cancellation returns {takes_effect}")
        })
    }

    /// The observer changes a row that the speaker has written, and then the speaker commits. So the log refuses the commit.
    fn lose_conflict(&mut self) -> Result<(), Wrong> {
        let request = |statement| Request::Unnamed { command: Command::Statement(statement), describes: false };
        self.send(&Batch::Pipeline(vec![request(Statement::Contend)], Ending::Flush))?;
        let transaction = &self.model.session.transaction;
        if !transaction.has_conflict {
            return Ok(());
        }
        let commit = (transaction.block == Block::Explicit).then(|| request(Statement::Control(Control::Commit)));
        self.observer.set_up(constraints::CONTEND)?;
        self.send(&Batch::Pipeline(commit.into_iter().collect(), Ending::Sync))
    }

    /// All clients leave. Their transactions, temporary tables and locks must end with them.
    fn end(mut self) -> Result<(), Wrong> {
        for _ in 0..CLIENTS {
            self.send(&Batch::Pipeline(Vec::new(), Ending::Sync))?;
            self.send(&Batch::Query(vec![Command::Statement(Statement::Control(Control::Rollback))]))?;
            std::mem::swap(&mut self.model.session, &mut self.model.others[0]);
            self.model.others.rotate_left(1);
        }
        self.clients.into_iter().try_for_each(Client::hang_up)?;
        let sql = "SELECT count(*), pg_try_advisory_lock(0), pg_try_advisory_lock(1) FROM pg_class WHERE relname = 't'";
        self.observer.run(Style::Simple, sql, &[Said::row(["2", "t", "t"]), Said::tag("SELECT 1")], Status::Idle)?;
        self.observer.hang_up()
    }
}

/// How many rows come before an error in a later row depends on the size of the parts.
fn without_uncertain_rows(mut answer: Vec<Said>) -> Vec<Said> {
    let is_late = |said: &Said| matches!(said, Said::Error(state) if state == tables::DIVISION_BY_ZERO);
    if let Some(error) = answer.iter().position(is_late) {
        let rows = answer[..error].iter().rev().take_while(|said| matches!(said, Said::Row(_) | Said::Data(_))).count();
        answer.drain(error - rows..error);
    }
    answer
}
