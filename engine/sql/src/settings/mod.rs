//! The settings of a session, for SET, RESET and SHOW. They include the limits of statements.
//!
//! A setting has an initial value, which is fixed, given by [`Options`], or a [default](defaults). The operator of the database may also give
//! a maximum. Where there is no clock, [`STEPS_PER_MILLISECOND`] steps count as one millisecond of `statement_timeout`.

pub(crate) mod allowance;
mod defaults;
mod definitions;
pub(crate) mod inbox;
pub mod inputs;
pub(crate) mod learned;
pub(crate) mod meter;
pub mod monitor;
mod number;
mod options;
mod planner;
mod reported;
mod server;
pub(crate) mod signals;
mod texts;
mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::defaults::Given;
pub use self::defaults::SessionDefault;
pub(crate) use self::defaults::Source;
use self::definitions::DEFINITIONS;
pub use self::options::{Locking, Options, STEPS_PER_MILLISECOND, Settings};
pub(crate) use self::planner::Planner;
pub use self::reported::Reported;
pub use self::server::{ServerSetting, ServerSettings};
pub(crate) use self::users::Pending;
use crate::VERSION;
use crate::error::{Error, SqlState};
use crate::names::spelling::nearest;
use crate::names::{Lookup, PUBLIC};
use crate::settings::inputs::Inputs;
use crate::syntax::ast::{Kind, Setting, UserSetting};
use crate::syntax::edition::Edition;
use crate::syntax::{self, Limits};
use crate::types::{Dialect, Value, Zone};
use engine_mvcc::Isolation;

/// What SHOW and `current_setting` know besides the settings that can be set.
const CONSTANTS: [(&str, &str); 8] = [
    ("in_hot_standby", "off"),
    ("lc_collate", "C"),
    ("lc_ctype", "C"),
    ("max_identifier_length", "128"),
    ("max_index_keys", "32"),
    ("server_encoding", "UTF8"),
    ("server_version", VERSION),
    ("server_version_num", "150000"),
];

/// A setting as `pg_settings` shows it.
#[derive(Clone, Debug)]
pub(crate) struct Shown {
    pub name: &'static str,
    pub value: String,
    /// The value after RESET.
    pub initial: String,
    pub built_in: String,
    pub source: &'static str,
    pub about: &'static str,
    /// PostgreSQL's name for the type.
    pub datatype: &'static str,
    pub can_change: bool,
}

/// The settings of a session.
#[derive(Clone, Debug, Eq)]
pub struct Variables {
    values: Values,
    given: Arc<Given>,
    /// The settings that the session has set and not reset. No default changes these.
    set_names: Option<Arc<BTreeSet<String>>>,
    inputs: Option<Arc<Inputs>>,
}

/// The values of all settings that can change. For a limit, `u64::MAX` means none.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Values {
    optimizer: bool,
    planner: Planner,
    bytecode: bool,
    parallel_workers: usize,
    limits: Settings,
    text: Limits,
    isolation: Isolation,
    read_only: bool,
    locking: Locking,
    lock_timeout: u64,
    idle_timeout: u64,
    application_name: String,
    dialect: Dialect,
    /// That of the running routine.
    edition: Edition,
    zone: Zone,
    lookup: Arc<Lookup>,
    /// See [`texts`].
    texts: Option<Arc<BTreeMap<String, String>>>,
}

/// The type of a setting, and where its value is.
#[derive(Clone, Copy)]
enum Form {
    Switch(fn(&mut Values) -> &mut bool),
    Number(Number),
    Isolation(fn(&mut Values) -> &mut Isolation),
    Locking,
    Dialect,
    Zone,
    Text(fn(&mut Values) -> &mut String),
    /// Cannot change: it has the first value, and accepts any of them, which mean the same.
    Fixed(&'static [&'static str]),
}

#[derive(Clone, Copy)]
struct Number {
    unit: Unit,
    /// The least and greatest value, both valid.
    range: (u64, u64),
    /// Whether 0 and -1 mean "no limit".
    unlimited: bool,
    get: fn(&mut Values) -> Slot<'_>,
    /// The maximum that the operator of the database has set.
    most: fn(&Settings) -> u64,
}

/// A reference to a number of either type.
enum Slot<'v> {
    Long(&'v mut u64),
    Size(&'v mut usize),
}

#[derive(Clone, Copy, PartialEq)]
enum Unit {
    None,
    /// Kilobytes where none is written.
    Bytes,
    Milliseconds,
}

struct Definition {
    name: &'static str,
    form: Form,
    about: &'static str,
}

/// A SET to the value in effect makes no difference.
impl PartialEq for Variables {
    fn eq(&self, other: &Self) -> bool {
        self.values == other.values && self.given == other.given && self.inputs == other.inputs
    }
}

impl Default for Variables {
    fn default() -> Self {
        Self::new(Options::default(), Settings::UNLIMITED)
    }
}

impl Variables {
    /// The settings of a new session, from its initial options and the maxima of its limits.
    pub fn new(options: Options, most: Settings) -> Self {
        Self::starting(options, most, Isolation::default(), Locking::ReadCommitted, Dialect::Orrery)
    }

    /// Like [`Variables::new`], with the initial modes of transactions.
    #[doc(hidden)]
    pub fn starting(
        Options { optimize, settings }: Options,
        most: Settings,
        isolation: Isolation,
        locking: Locking,
        dialect: Dialect,
    ) -> Self {
        let values = Values {
            optimizer: optimize,
            planner: Planner::default(),
            bytecode: true,
            parallel_workers: 2,
            limits: settings,
            text: Limits::default(),
            isolation,
            locking,
            lock_timeout: u64::MAX,
            idle_timeout: u64::MAX,
            read_only: false,
            application_name: String::new(),
            dialect,
            edition: Edition::default(),
            zone: Zone::default(),
            lookup: Arc::new(Lookup { search_path: PUBLIC.into(), row_security: true, ..Lookup::default() }),
            texts: None,
        };
        Self { given: Arc::new(Given::new(&values, most)), values, set_names: None, inputs: None }
    }

    #[must_use]
    #[doc(hidden)]
    pub fn with_inputs(self, inputs: Arc<Inputs>) -> Self {
        Self { inputs: Some(inputs), ..self }
    }

    #[doc(hidden)]
    pub fn inputs(&self) -> Option<&Inputs> {
        self.inputs.as_deref()
    }

    #[doc(hidden)]
    pub fn meter(&self) -> Option<&meter::Meter> {
        self.inputs().map(|inputs| &inputs.meter)
    }

    #[doc(hidden)]
    pub fn dialect(&self) -> Dialect {
        self.values.dialect
    }

    pub(crate) fn edition(&self) -> Edition {
        self.values.edition
    }

    pub(crate) fn set_edition(&mut self, edition: Edition) {
        self.values.edition = edition;
    }

    /// Whether a cast to a float fails if the number is out of range.
    pub(crate) fn checks_floats(&self) -> bool {
        self.values.dialect == Dialect::Postgres && self.values.edition == Edition::Second
    }

    /// The same settings for a step check, whose work must not count for the session.
    pub(crate) fn for_check(&self) -> Self {
        Self { inputs: self.inputs().map(|inputs| Arc::new(inputs.copy_for_check())), ..self.clone() }
    }

    /// Whether privileges can bind the session, because it has another role than the built-in superuser.
    #[doc(hidden)]
    pub fn has_role(&self) -> bool {
        self.lookup().has_role()
    }

    pub(crate) fn lookup(&self) -> &Arc<Lookup> {
        &self.values.lookup
    }

    pub(crate) fn lookup_mut(&mut self) -> &mut Lookup {
        Arc::make_mut(&mut self.values.lookup)
    }

    pub(crate) fn temporary(&self) -> Option<u128> {
        self.inputs()?.temporary_schema()
    }

    pub(crate) fn planner(&self) -> Planner {
        self.values.planner
    }

    /// The model of learned estimates, if the session uses it.
    pub(crate) fn learned(&self) -> Option<&learned::Learned> {
        self.inputs().filter(|_| self.values.planner.learns).map(|inputs| &*inputs.learned)
    }

    pub(crate) fn zone(&self) -> &Zone {
        &self.values.zone
    }

    pub(crate) fn uses_bytecode(&self) -> bool {
        self.values.bytecode && self.values.optimizer
    }

    pub(crate) fn parallel_workers(&self) -> usize {
        self.values.parallel_workers
    }

    /// The options for executing statements.
    pub fn options(&self) -> Options {
        Options { optimize: self.values.optimizer, settings: self.values.limits }
    }

    /// The limits for parsing statements.
    pub fn limits(&self) -> Limits {
        self.values.text
    }

    /// The default isolation level, and whether transactions are read-only by default.
    pub fn modes(&self) -> (Isolation, bool) {
        (self.values.isolation, self.values.read_only)
    }

    #[doc(hidden)]
    pub fn locking(&self) -> Locking {
        self.values.locking
    }

    /// For how many milliseconds a statement may wait for a lock.
    #[doc(hidden)]
    pub fn longest_wait(&self) -> Option<u64> {
        Some(self.values.lock_timeout.min(self.values.limits.timeout)).filter(|ms| *ms < u64::MAX)
    }

    /// The error after [`Variables::longest_wait`].
    #[doc(hidden)]
    pub fn waited_too_long(&self) -> Error {
        let (state, name, ms) = if self.values.lock_timeout < self.values.limits.timeout {
            (SqlState::LOCK_NOT_AVAILABLE, "lock_timeout", self.values.lock_timeout)
        } else {
            (SqlState::QUERY_CANCELED, "statement_timeout", self.values.limits.timeout)
        };
        Error::new(state, format!("the statement has waited for a lock for {ms} ms"))
            .with_hint(format!("pg_locks shows who has it; try again, or raise {name}"))
    }

    /// SET SESSION CHARACTERISTICS.
    pub(crate) fn set_modes(&mut self, isolation: Option<Isolation>, read_only: Option<bool>) {
        self.values.isolation = isolation.unwrap_or(self.values.isolation);
        self.values.read_only = read_only.unwrap_or(self.values.read_only);
        if isolation.is_some() {
            self.note_set("default_transaction_isolation", true);
        }
        if read_only.is_some() {
            self.note_set("default_transaction_read_only", true);
        }
    }

    /// Applies SET, RESET or SET TRANSACTION outside of a transaction.
    ///
    /// # Errors
    /// If there is no such setting, or if it cannot have such a value.
    ///
    /// # Panics
    /// If the statement is of another kind.
    pub fn control(&mut self, kind: &Kind) -> Result<(), Error> {
        match kind {
            Kind::SetTransaction { read_only, isolation, session: true } => {
                self.set_modes(*isolation, *read_only);
                Ok(())
            }
            // There is no transaction that it could apply to, so it has no effect.
            Kind::SetTransaction { session: false, .. } => Ok(()),
            // SET LOCAL ends with its statement here, so it only checks the value, on a copy.
            Kind::Set(setting) if setting.local => self.clone().set(setting),
            Kind::Set(setting) => self.set(setting),
            kind => unreachable!("{kind:?} is not about settings"),
        }
    }

    /// Applies SET or RESET.
    ///
    /// # Errors
    /// If there is no such setting, or if it cannot have such a value.
    pub(crate) fn set(&mut self, setting: &Setting) -> Result<(), Error> {
        self.set_value(setting)?;
        match (&setting.name, &mut self.set_names) {
            (Some(name), _) => self.note_set(name, setting.value.is_some()),
            (None, Some(names)) => Arc::make_mut(names).retain(|name| UserSetting::named(name).is_some()),
            (None, None) => {}
        }
        Ok(())
    }

    fn set_value(&mut self, setting: &Setting) -> Result<(), Error> {
        let Given { initial, most, .. } = &*self.given;
        let Setting { name, value, .. } = setting;
        let Some(name) = name else {
            // As in PostgreSQL, the user stays.
            let (search_path, row_security) = (initial.lookup.search_path.clone(), initial.lookup.row_security);
            let lookup = Arc::new(Lookup { search_path, row_security, ..(*self.values.lookup).clone() });
            self.values = Values { lookup, ..initial.clone() };
            return Ok(());
        };
        if texts::is_one(name) {
            let initial = initial.texts.as_ref().and_then(|texts| texts.get(name));
            return self.values.set_text(name, value.as_ref().or(initial).map(String::as_str));
        }
        if let Some(which) = UserSetting::named(name) {
            return self.set_user(which, &setting.clone().into());
        }
        let unknown = |error| if self.find_of_server(name).is_some() { server::cannot_set(name) } else { error };
        let Definition { name, form, .. } = definition(name).map_err(unknown)?;
        // The accessors need `&mut`, so they read from a copy.
        let initial = &mut initial.clone();
        match (form, value) {
            (Form::Switch(get), None) => *get(&mut self.values) = *get(initial),
            (Form::Number(number), None) => (number.get)(&mut self.values).put((number.get)(initial).get()),
            (Form::Isolation(get), None) => *get(&mut self.values) = *get(initial),
            (Form::Text(get), None) => *get(&mut self.values) = std::mem::take(get(initial)),
            (Form::Locking, None) => self.values.locking = initial.locking,
            (Form::Fixed(_), None) => {}
            (Form::Dialect, None) => self.values.dialect = initial.dialect,
            (Form::Dialect, Some(value)) => {
                let dialect = Dialect::ALL.into_iter().find(|dialect| dialect.name().eq_ignore_ascii_case(value));
                self.values.dialect = dialect.ok_or_else(|| invalid(name, value, "it must be orrery or postgresql"))?;
            }
            (Form::Zone, Some(value)) if !value.eq_ignore_ascii_case("local") => self.values.zone = Zone::parse(value)?,
            (Form::Zone, _) => self.values.zone = initial.zone.clone(),
            (Form::Locking, Some(value)) => {
                let locking = Locking::ALL.into_iter().find(|locking| locking.name().eq_ignore_ascii_case(value));
                self.values.locking =
                    locking.ok_or_else(|| invalid(name, value, "it must be on, read committed or off"))?;
            }
            (Form::Switch(get), Some(value)) => {
                *get(&mut self.values) = match value.to_ascii_lowercase().as_str() {
                    "on" | "true" | "yes" | "1" => true,
                    "off" | "false" | "no" | "0" => false,
                    _ => return Err(invalid(name, value, "it must be on or off")),
                }
            }
            (Form::Number(number), Some(value)) => {
                let n = number.parse(name, value, (number.most)(most))?;
                (number.get)(&mut self.values).put(n);
            }
            (Form::Isolation(get), Some(value)) => {
                let level = syntax::isolation(value);
                let hint = "it must be read committed, snapshot, repeatable read or serializable";
                *get(&mut self.values) = level.ok_or_else(|| invalid(name, value, hint))?;
            }
            (Form::Text(get), Some(value)) => get(&mut self.values).clone_from(value),
            (Form::Fixed(choices), Some(value)) => {
                let list = value.split(',').map(str::trim).collect::<Vec<_>>().join(", ");
                if !choices.iter().any(|choice| choice.eq_ignore_ascii_case(&list)) {
                    return Err(invalid(name, value, &format!("the only valid value is {:?}", choices[0])));
                }
            }
        }
        Ok(())
    }

    /// SHOW: the full name of a setting, and its value. Two of them are the modes of the transaction.
    pub(crate) fn show<'n>(
        &self,
        name: &'n str,
        (isolation, read_only): (Isolation, bool),
    ) -> Result<(&'n str, String), Error> {
        if let Some(value) = self.text(name).or_else(|| self.show_user(name)) {
            return Ok((name, value.into()));
        }
        match name {
            "transaction_isolation" | "transaction_isolation_level" => {
                return Ok(("transaction_isolation", level_name(isolation).to_string()));
            }
            "transaction_read_only" => {
                // A query outside a transaction gets a read-only one, which is cheaper. Drivers would take the server for a standby.
                let is_alone = self.inputs().is_some_and(|inputs| !inputs.is_in_transaction());
                let read_only = if is_alone { self.values.read_only } else { read_only };
                return Ok(("transaction_read_only", if read_only { "on" } else { "off" }.to_string()));
            }
            _ => {}
        }
        if let Some((name, value)) = CONSTANTS.iter().find(|(constant, _)| *constant == name) {
            return Ok((name, (*value).to_string()));
        }
        match definition(name) {
            Ok(definition) => Ok((definition.name, self.value(definition))),
            Err(unknown) => self.find_of_server(name).map(|setting| (setting.name, setting.value)).ok_or(unknown),
        }
    }

    /// All settings, for `pg_settings` and `current_setting`.
    pub(crate) fn listed(&self, modes: (Isolation, bool)) -> Vec<Shown> {
        let initial = Self { values: self.given.initial.clone(), ..self.clone() };
        let built_in = Self { values: self.given.built_in.clone(), ..self.clone() };
        let defined = DEFINITIONS.iter().map(|definition| Shown {
            name: definition.name,
            value: self.value(definition),
            initial: initial.value(definition),
            built_in: built_in.value(definition),
            source: self.source(definition.name),
            about: definition.about,
            datatype: match definition.form {
                Form::Switch(_) => "bool",
                Form::Number(_) => "integer",
                Form::Isolation(_) | Form::Locking | Form::Dialect | Form::Zone | Form::Text(_) | Form::Fixed(_) => {
                    "string"
                }
            },
            can_change: true,
        });
        let others = CONSTANTS.iter().map(|(name, _)| *name).chain(["transaction_isolation", "transaction_read_only"]);
        let others = others.chain(texts::names()).filter_map(|name| {
            let (name, value) = self.show(name, modes).ok()?;
            Some(Shown {
                name,
                initial: initial.show(name, modes).ok()?.1,
                built_in: built_in.show(name, modes).ok()?.1,
                source: self.source(name),
                value,
                about: "",
                datatype: "string",
                can_change: texts::is_one(name),
            })
        });
        defined.chain(others).collect()
    }

    /// SHOW ALL: a row with name, value and description for each setting.
    pub(crate) fn show_all(&self) -> Vec<Vec<Value>> {
        let row = |definition: &Definition| {
            vec![definition.name.into(), self.value(definition).into(), definition.about.into()]
        };
        let texts = texts::honoured().map(|(name, about)| vec![name.into(), self.text(name).into(), about.into()]);
        let mut rows: Vec<Vec<Value>> = DEFINITIONS.iter().map(row).chain(texts).collect();
        let of_server = self.of_server().into_iter();
        rows.extend(of_server.map(|setting| vec![setting.name.into(), setting.value.into(), setting.about.into()]));
        rows.sort_by(|a, b| a[0].sort_order(&b[0]));
        rows
    }

    fn value(&self, definition: &Definition) -> String {
        let values = &mut self.values.clone();
        match definition.form {
            Form::Switch(get) => if *get(values) { "on" } else { "off" }.to_string(),
            Form::Number(number) => number.show((number.get)(values).get()),
            Form::Isolation(get) => level_name(*get(values)).to_string(),
            Form::Locking => values.locking.name().to_string(),
            Form::Dialect => values.dialect.name().to_string(),
            Form::Zone => values.zone.name().to_string(),
            Form::Text(get) => std::mem::take(get(values)),
            Form::Fixed(choices) => choices[0].to_string(),
        }
    }
}

/// Whether SET knows a name.
pub(crate) fn is_of_session(name: &str) -> bool {
    texts::is_one(name) || DEFINITIONS.iter().any(|definition| definition.name == name)
}

/// The name under which a setting is listed.
pub(crate) fn canonical(name: &str) -> &str {
    if name == "time_zone" { "timezone" } else { name }
}

fn definition(name: &str) -> Result<&'static Definition, Error> {
    let name = canonical(name);
    DEFINITIONS.iter().find(|definition| definition.name == name).ok_or_else(|| {
        let error = Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no setting {name:?}"));
        match nearest(name, DEFINITIONS.iter().map(|definition| definition.name)) {
            Some(nearest) => error.with_hint(format!("did you mean {nearest:?}?")),
            None => error.with_hint("SHOW ALL lists the settings"),
        }
    })
}

fn invalid(name: &str, value: &str, hint: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{name} cannot be {value:?}")).with_hint(hint)
}

/// The name of an isolation level, as PostgreSQL shows it.
pub(crate) fn level_name(level: Isolation) -> &'static str {
    match level {
        Isolation::ReadCommitted => "read committed",
        Isolation::Snapshot => "repeatable read",
        Isolation::Serializable => "serializable",
    }
}

// The description of `statement_timeout` states this number.
const _: () = assert!(STEPS_PER_MILLISECOND == 1000, "statement_timeout says how many steps a millisecond has");
