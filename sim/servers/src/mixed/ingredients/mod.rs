//! The ingredients of the mixed workload. Each is one file with an `Action` that implements [`Ingredient`], and a line below.

mod backups;
mod caches;
mod cursors;
mod generated;
mod ids;
mod large;
mod locks;
mod mistakes;
mod notifications;
mod past;
mod references;
mod roles;
mod schema;
mod sequences;
mod settings;
mod transactions;
mod vacuum;

use std::cell::RefCell;
use std::collections::BTreeSet;

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};

use super::session::Session;
use super::work::Choices;
use super::{Failure, Mix};

pub(super) use ids::Ids;
pub(super) use schema::VIOLATIONS;

/// What one feature does in a step, and how the answers are judged.
trait Ingredient: Sized {
    /// How often it is drawn, compared with the others of a mix.
    const WEIGHT: usize = 4;

    /// What its draw remembers from one step to the next.
    type Generator: Default;

    /// The statements that create its objects.
    fn setup(_mix: &Mix<'_>) -> Vec<String> {
        Vec::new()
    }

    fn draw(generator: &mut Self::Generator, choices: &mut Choices) -> Self;

    /// The steps that must succeed on each node after the faults.
    fn audit() -> Vec<Self> {
        Vec::new()
    }

    fn place(&self) -> Place;

    /// The errors that this step may get without a fault or a conflict.
    fn errors(&self) -> &'static [SqlState] {
        &[]
    }

    /// Sends the statements, and judges their answers with [`Session::require`]. After a failure, the session returns to its last
    /// savepoint, or rolls back.
    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure>;
}

/// Where a step can run with regard to a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Inside,
    Outside,
    Anywhere,
}

/// What the ingredients remember for the whole run.
#[derive(Default)]
pub struct Shared {
    generated: generated::Models,
    pub heard: notifications::Heard,
    ids: ids::Seen,
    last_ownership: locks::LastOwnership,
    past: past::Commits,
    roles: roles::Changes,
    sequences: sequences::Taken,
    /// The clients whose sessions have tried to create their temporary tables.
    pub with_temporary_table: RefCell<BTreeSet<u8>>,
}

/// What they remember until a client disconnects.
#[derive(Default)]
pub struct OfSession {
    listener: Option<notifications::Listener>,
    ownership: Option<locks::Ownership>,
    pub limits: settings::Limits,
}

/// What they remember of a session, and a rollback undoes. The default claims nothing, as is needed after a commit in doubt.
#[derive(Clone, Default)]
pub struct OfTransaction {
    cursor: Option<cursors::Cursor>,
    settings: settings::Known,
}

impl OfTransaction {
    /// Drops what does not outlive a transaction.
    pub fn commit(&mut self) {
        self.cursor.take_if(|cursor| !cursor.is_held);
        self.settings.local.clear();
    }
}

/// An action that is no enum has one variant.
fn is_same_variant<T>(one: &T, other: &T) -> bool {
    std::mem::discriminant(one) == std::mem::discriminant(other)
}

macro_rules! ingredients {
    ($($kind:ident: $module:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Kind { $($kind,)* }

        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Step { $($kind($module::Action),)* }

        #[derive(Default)]
        pub struct Generators { $($module: <$module::Action as Ingredient>::Generator,)* }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            pub fn name(self) -> &'static str {
                match self { $(Self::$kind => stringify!($module),)* }
            }

            pub(super) fn weight(self) -> usize {
                match self { $(Self::$kind => $module::Action::WEIGHT,)* }
            }

            pub(super) fn setup(self, mix: &Mix<'_>) -> Vec<String> {
                match self { $(Self::$kind => $module::Action::setup(mix),)* }
            }

            pub(super) fn draw(self, generators: &mut Generators, choices: &mut Choices) -> Step {
                match self { $(Self::$kind => Step::$kind($module::Action::draw(&mut generators.$module, choices)),)* }
            }

            pub(super) fn audit(self) -> Vec<Step> {
                match self { $(Self::$kind => $module::Action::audit().into_iter().map(Step::$kind).collect(),)* }
            }
        }

        impl Step {
            pub(super) fn kind(&self) -> Kind {
                match self { $(Self::$kind(_) => Kind::$kind,)* }
            }

            /// Whether both are the same action of the same ingredient, perhaps with other values.
            pub(super) fn has_variant_of(&self, other: &Self) -> bool {
                match (self, other) {
                    $((Self::$kind(one), Self::$kind(other)) => is_same_variant(one, other),)*
                    _ => false,
                }
            }

            pub(super) fn place(&self) -> Place {
                match self { $(Self::$kind(action) => action.place(),)* }
            }

            pub(super) fn errors(&self) -> &'static [SqlState] {
                match self { $(Self::$kind(action) => action.errors(),)* }
            }

            pub(super) async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
                match self { $(Self::$kind(action) => Box::pin(action.perform(session)).await,)* }
            }
        }
    };
}

// The first one creates the tables that the others use.
ingredients! {
    Transactions: transactions,
    Backups: backups,
    Caches: caches,
    Cursors: cursors,
    Generated: generated,
    Ids: ids,
    Large: large,
    Locks: locks,
    Mistakes: mistakes,
    Notifications: notifications,
    Past: past,
    References: references,
    Roles: roles,
    Schema: schema,
    Sequences: sequences,
    Settings: settings,
    Vacuum: vacuum,
}

impl Step {
    /// Whether the step only reads lists, or appends to them.
    pub(super) fn is_plain(&self) -> bool {
        matches!(self, Self::Transactions(_) | Self::Backups(_) | Self::Cursors(_))
    }

    /// Checks that a session still has its settings and its temporary table. It sends nothing if there are none.
    pub(super) const CHECK_SESSION: Self = Self::Settings(settings::Action::Check);

    /// A savepoint, and a step that ends it.
    pub(super) fn savepoint(choices: &mut Choices) -> [Self; 2] {
        use transactions::Action::{Release, RollBackTo, Savepoint};
        [Savepoint, if choices.percent(60) { RollBackTo } else { Release }].map(Self::Transactions)
    }
}
