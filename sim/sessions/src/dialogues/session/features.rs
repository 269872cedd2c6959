//! Draws batches from a few features at a time.
//!
//! Most random requests would only fail their transaction. So each is tried on a copy of the model first, and most of those that
//! fail there are drawn again.

use super::advisory::Advisory;
use super::catalog::Change;
use super::constraints::Deferred;
use super::copy::Transfer;
use super::model::{Model, Stop};
use super::notifications::Signal;
use super::request::{Batch, Command, Ending, Request};
use super::routines::Routine;
use super::settings::{self, Setting};
use super::statement::Statement;
use super::tables::{Query, TableName, Verb};
use super::transactions::{Block, Control, Modes};
use super::{cursors, prepared};
use crate::scene::Scene;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    Transactions,
    Savepoints,
    Modes,
    Rows,
    Settings,
    Roles,
    Grants,
    Columns,
    TemporaryTables,
    Cursors,
    Portals,
    Prepared,
    Copy,
    Notifications,
    AdvisoryLocks,
    Sequences,
    Routines,
    Constraints,
    Past,
    Discard,
    Mistakes,
    /// Queries that fail after they have returned rows.
    LateErrors,
    /// All queries lock their rows, and all writes go to the same table.
    RowLocks,
    Conflicts,
    Cancels,
    Reconnects,
}

/// Each feature is in one of so many steps, and then has this weight among the requests.
const FEATURES: [(Feature, usize, usize); 26] = [
    (Feature::Transactions, 1, 2),
    (Feature::Rows, 1, 2),
    (Feature::Savepoints, 2, 5),
    (Feature::Modes, 6, 3),
    (Feature::Settings, 3, 5),
    (Feature::Roles, 4, 4),
    (Feature::Grants, 8, 1),
    (Feature::Columns, 8, 1),
    (Feature::TemporaryTables, 6, 1),
    (Feature::Cursors, 4, 6),
    (Feature::Portals, 4, 6),
    (Feature::Prepared, 6, 5),
    (Feature::Copy, 8, 1),
    (Feature::Notifications, 5, 5),
    (Feature::AdvisoryLocks, 6, 4),
    (Feature::Sequences, 10, 2),
    (Feature::Routines, 6, 2),
    (Feature::Constraints, 5, 2),
    (Feature::Past, 6, 2),
    (Feature::Discard, 5, 1),
    (Feature::Mistakes, 3, 3),
    (Feature::LateErrors, 3, 0),
    (Feature::RowLocks, 20, 0),
    (Feature::Conflicts, 6, 0),
    (Feature::Cancels, 6, 0),
    (Feature::Reconnects, 8, 0),
];
/// Features that change the same state.
const THEMES: [&[Feature]; 13] = [
    &[Feature::Cursors],
    &[Feature::Cursors, Feature::Rows],
    &[Feature::Cursors, Feature::Rows, Feature::RowLocks],
    &[Feature::Cursors, Feature::Savepoints, Feature::Transactions],
    &[Feature::Cursors, Feature::Portals, Feature::Savepoints, Feature::LateErrors],
    &[Feature::Portals, Feature::Transactions, Feature::LateErrors],
    &[Feature::Prepared, Feature::Columns],
    &[Feature::Prepared, Feature::Portals, Feature::Columns, Feature::TemporaryTables],
    &[Feature::Settings, Feature::Roles, Feature::Routines],
    &[Feature::Settings, Feature::Modes, Feature::Transactions, Feature::Past],
    &[Feature::Notifications, Feature::Transactions, Feature::Savepoints],
    &[Feature::AdvisoryLocks, Feature::Savepoints, Feature::Sequences],
    &[Feature::Copy, Feature::Constraints, Feature::Cancels],
];
/// After so many requests that the model has refused, the client rolls back.
const ATTEMPTS: usize = 12;

/// The kind of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// About seven features.
    Broad,
    /// Half as many features, in transactions with savepoints. The client reads its settings after each batch.
    Nested,
    /// Half as many features, in long batches without BEGIN.
    Implicit,
    /// Mostly one of the [`THEMES`], with few errors and commits, so that its state grows old.
    Deep,
}

impl Shape {
    pub const CYCLE: [Self; 7] =
        [Self::Broad, Self::Deep, Self::Nested, Self::Implicit, Self::Deep, Self::Nested, Self::Nested];

    /// Adapts the odds and the weight of a feature. `None` leaves it out.
    fn adapt(self, feature: Feature, odds: usize, weight: usize) -> Option<(usize, usize)> {
        match (self, feature) {
            (Self::Broad, _) => Some((odds, weight)),
            (Self::Implicit, Feature::Transactions | Feature::Savepoints) => None,
            // These end an implicit transaction early.
            (Self::Implicit, Feature::Past | Feature::Discard) => Some((odds / 2, weight)),
            (Self::Implicit, Feature::Rows) | (Self::Nested, Feature::Savepoints) => Some((1, 2 * weight)),
            (_, Feature::Transactions | Feature::Rows) => Some((odds, weight)),
            _ => Some((2 * odds, weight)),
        }
    }
}

/// What one step of a dialogue draws from.
pub struct Mix {
    shape: Shape,
    features: Vec<Feature>,
    /// Each feature as often as its weight says.
    weighted: Vec<Feature>,
    pub settings: [usize; 2],
    pub tables: [TableName; 2],
    /// Whether other clients speak while a transaction is open.
    pub interleaves: bool,
    longest_batch: usize,
    /// One of so many requests that will fail is sent.
    error_odds: usize,
    /// One of so many queries locks its rows.
    pub lock_odds: usize,
}

impl Mix {
    pub fn draw(scene: &mut Scene, focus: Option<Feature>, shape: Shape) -> Self {
        let (mut features, mut weighted) = (Vec::new(), Vec::new());
        let theme: &[Feature] = if shape == Shape::Deep { scene.choose(&THEMES) } else { &[] };
        for (feature, odds, weight) in FEATURES {
            let Some((odds, weight)) = shape.adapt(feature, odds, weight) else { continue };
            let (odds, weight) = if theme.contains(&feature) { (1, 4 * weight) } else { (odds, weight) };
            if scene.one_in(odds) || focus == Some(feature) {
                features.push(feature);
                weighted.extend(std::iter::repeat_n(feature, weight * (1 + scene.below(2))));
            }
        }
        // Only the columns of the other table change.
        let usual_table = if theme.contains(&Feature::Columns) { TableName::Other } else { TableName::Unqualified };
        let locks_all = features.contains(&Feature::RowLocks);
        let any_table = scene.choose(&[TableName::Unqualified, TableName::Public, TableName::Other]);
        Self {
            shape,
            features,
            weighted,
            settings: [settings::draw_setting(scene), settings::draw_setting(scene)],
            tables: if locks_all { [TableName::Public; 2] } else { [usual_table, any_table] },
            interleaves: scene.one_in(3),
            longest_batch: if shape == Shape::Implicit { 6 } else { scene.choose(&[1, 3, 6]) },
            error_odds: if shape == Shape::Deep { 12 } else { scene.choose(&[2, 5, 12]) },
            lock_odds: if locks_all { 1 } else { scene.choose(&[2, 8, 8]) },
        }
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Reads the settings that the step can change.
    pub fn audit(&self) -> Option<Batch> {
        let reads = [
            (Feature::Settings, Setting::Show(self.settings)),
            (Feature::Routines, Setting::Show(self.settings)),
            (Feature::Roles, Setting::ShowUsers),
        ];
        let reads = reads.into_iter().filter(|(feature, _)| self.shape == Shape::Nested && self.has(*feature));
        let commands: Vec<Command> = reads.map(|(_, read)| Command::Statement(Statement::Setting(read))).collect();
        (!commands.is_empty()).then_some(Batch::Query(commands))
    }

    pub fn draw_batch(&self, scene: &mut Scene, model: &Model) -> Batch {
        let mut trial = model.clone();
        let requests: Vec<Request> =
            (0..=scene.below(self.longest_batch)).map(|_| self.draw_next(scene, &mut trial)).collect();
        if scene.one_in(2)
            && let Some(commands) = requests.iter().map(|request| request.command().cloned()).collect()
        {
            return Batch::Query(commands);
        }
        Batch::Pipeline(requests, scene.choose(&[Ending::Sync, Ending::Sync, Ending::LateSync, Ending::Flush]))
    }

    fn draw_next(&self, scene: &mut Scene, trial: &mut Model) -> Request {
        let accepts_error = scene.one_in(self.error_odds);
        for _ in 0..ATTEMPTS {
            let request = self.draw_request(scene, trial);
            let mut next = trial.clone();
            match next.request(&request, false) {
                Ok(()) => {
                    next.answer.clear();
                    *trial = next;
                    return request;
                }
                // Changed columns are too rare to be passed over.
                Err(Stop::Error(state)) if accepts_error || state == prepared::CHANGED_COLUMNS => return request,
                Err(_) => {}
            }
        }
        trial.roll_back();
        Command::Statement(Statement::Control(Control::Rollback)).unnamed(scene)
    }

    fn draw_request(&self, scene: &mut Scene, model: &Model) -> Request {
        let session = &model.session;
        let has_begun = session.transaction.block == Block::Explicit;
        let statement = match scene.choose(&self.weighted) {
            _ if has_begun && self.shape == Shape::Implicit => Statement::Control(Control::Commit),
            _ if !has_begun && self.shape == Shape::Deep && scene.one_in(4) => {
                Statement::Control(Control::Begin(Modes::default()))
            }
            Feature::Cursors => return cursors::draw_cursor(scene, self, session),
            Feature::Portals => return cursors::draw_portal(scene, self, session),
            Feature::Prepared => return prepared::draw(scene, self, session),
            Feature::Mistakes => return Request::draw_mistake(scene, self, session),
            Feature::Copy => return Command::Copy(Transfer::draw(scene, self, session)).unnamed(scene),
            Feature::Discard => return Command::DiscardAll.unnamed(scene),
            Feature::Transactions => Statement::Control(Control::draw(scene, has_begun)),
            Feature::Savepoints if !has_begun && scene.one_in(2) => {
                Statement::Control(Control::Begin(Modes::default()))
            }
            Feature::Savepoints => Statement::Control(Control::draw_savepoint(scene)),
            Feature::Modes if scene.one_in(3) => {
                Statement::Setting(Setting::ShowMode { of_isolation: scene.one_in(2) })
            }
            Feature::Modes => Statement::Control(Control::draw_modes(scene)),
            Feature::Rows => Statement::Query(Query::draw(scene, self, session)),
            Feature::Settings => Statement::Setting(Setting::draw(scene, self)),
            Feature::Roles => Statement::Setting(Setting::draw_role(scene)),
            Feature::Grants => Statement::Change(Change::draw_grant(scene)),
            Feature::Columns => Statement::Change(Change::Column { adds: !model.committed.catalog.is_wide }),
            Feature::TemporaryTables => Statement::Change(Change::draw_temporary(scene)),
            Feature::Notifications => Statement::Signal(Signal::draw(scene)),
            Feature::AdvisoryLocks => Statement::Advisory(Advisory::draw(scene)),
            Feature::Sequences if scene.one_in(2) => Statement::NextValue,
            Feature::Sequences if scene.one_in(3) => Statement::SetValue(1 + scene.below(40)),
            Feature::Sequences if scene.one_in(3) => Statement::SkipValues(1 + scene.below(40)),
            Feature::Sequences => Statement::CurrentValue,
            Feature::Routines => Statement::Routine(Routine::draw(scene, self, session)),
            Feature::Constraints => Statement::Deferred(Deferred::draw(scene, session.slot)),
            Feature::Past if scene.one_in(5) => Statement::Control(Control::BeginInPast(model.past_position)),
            Feature::Past => {
                Statement::Query(Query::draw_with(Verb::SelectPast(model.past_position), scene, self, session))
            }
            Feature::LateErrors | Feature::RowLocks | Feature::Conflicts | Feature::Cancels | Feature::Reconnects => {
                unreachable!("their weight is 0")
            }
        };
        Command::Statement(statement).unnamed(scene)
    }
}
