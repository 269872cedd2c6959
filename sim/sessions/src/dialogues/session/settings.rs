//! SET, RESET and SHOW, and the roles of a session.
//!
//! Settings belong to the transaction: a rollback undoes SET, and any end undoes SET LOCAL. RESET returns to the values that the
//! client has connected with.

use sim_core::in_words;
use std::time::Duration;

use engine_postgres::Patience;
use engine_postgres::message::Status;

use super::catalog::{DENIED, Role};
use super::features::Mix;
use super::model::{Model, Outcome, Session, State, Stop, require};
use super::request::Pipeline;
use super::transactions::{Access, Modes};
use crate::client::Client;
use crate::said::Wrong;
use crate::scene::Scene;

/// Each with its values. The first one is the default.
const SETTINGS: [(&str, &[&str]); 13] = [
    ("application_name", &["", "shop", "shop 2"]),
    ("TimeZone", &["UTC", "Asia/Tokyo", "Europe/Berlin"]),
    ("IntervalStyle", &["postgres", "iso_8601"]),
    ("default_transaction_read_only", &["off", "on"]),
    ("client_encoding", &["UTF8", "LATIN1"]),
    ("default_transaction_isolation", &["read committed", "repeatable read"]),
    ("search_path", &["public", "other", "missing, other, public", "public, pg_temp", "pg_temp, other", "missing"]),
    ("client_min_messages", &["notice", "warning", "error"]),
    ("idle_in_transaction_session_timeout", &["0", "1s", "2s"]),
    ("app.tenant", &["", "1", "2"]),
    ("bytea_output", &["hex", "escape"]),
    ("row_security", &["on", "off"]),
    ("enable_seqscan", &["on", "off"]),
];
/// The server tells the client when one of so many first settings changes.
const REPORTED: usize = 5;
const ZONE: usize = 1;
const INTERVAL_STYLE: usize = 2;
const READ_ONLY: usize = 3;
const ENCODING: usize = 4;
const ISOLATION: usize = 5;
const SEARCH_PATH: usize = 6;
const MESSAGES: usize = 7;
const IDLE_TIMEOUT: usize = 8;
pub const TENANT: usize = 9;
const BYTES_STYLE: usize = 10;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Settings {
    /// Places in the lists of [`SETTINGS`].
    pub values: [u8; SETTINGS.len()],
    authorization: Option<Role>,
    role: Option<Role>,
}

#[derive(Clone, Copy)]
pub enum Setting {
    Set {
        setting: usize,
        value: u8,
        is_local: bool,
        by_function: bool,
    },
    SetInvalid,
    Reset(usize),
    ResetAll,
    SetRole {
        role: Option<Role>,
        is_local: bool,
    },
    ResetRole,
    SetAuthorization {
        role: Role,
        is_local: bool,
    },
    ResetAuthorization,
    Show([usize; 2]),
    ShowMode {
        of_isolation: bool,
    },
    ShowUsers,
    /// Constants whose texts depend on settings. Neither a plan nor a cached result may keep these.
    ShowStyles,
}

pub fn draw_setting(scene: &mut Scene) -> usize {
    if scene.one_in(5) { SEARCH_PATH } else { scene.below(SETTINGS.len()) }
}

pub fn draw_value(scene: &mut Scene, setting: usize) -> u8 {
    if scene.one_in(4) { 0 } else { scene.below(SETTINGS[setting].1.len()) as u8 }
}

pub fn text(setting: usize, value: u8) -> &'static str {
    SETTINGS[setting].1[usize::from(value)]
}

/// A user, its settings, and the same as the `options` of a startup message.
pub fn draw_startup(scene: &mut Scene) -> (Role, Settings, String) {
    let login = if scene.one_in(4) { Role::Ann } else { Role::Superuser };
    let (mut settings, mut options) = (Settings::default(), Vec::new());
    for _ in 0..scene.below(5) {
        let setting = draw_setting(scene);
        settings.values[setting] = draw_value(scene, setting);
        options.push(format!("--{}={}", SETTINGS[setting].0, settings.text(setting).replace(' ', "\\ ")));
    }
    if scene.one_in(8) {
        settings.role = Some(Role::Bob);
        options.push("-c role=bob".into());
    }
    (login, settings, options.join(" "))
}

impl Settings {
    fn text(&self, setting: usize) -> &'static str {
        text(setting, self.values[setting])
    }

    pub fn is_read_only(&self) -> bool {
        self.text(READ_ONLY) == "on"
    }

    pub fn is_repeatable(&self) -> bool {
        self.text(ISOLATION) == "repeatable read"
    }

    pub fn is_latin(&self) -> bool {
        self.text(ENCODING) == "LATIN1"
    }

    pub fn wants_warnings(&self) -> bool {
        self.text(MESSAGES) != "error"
    }

    pub fn search_path(&self) -> &'static str {
        self.text(SEARCH_PATH)
    }

    pub fn set_modes(&mut self, modes: Modes) {
        self.values[READ_ONLY] = modes.is_read_only.map_or(self.values[READ_ONLY], u8::from);
        self.values[ISOLATION] = modes.is_repeatable.map_or(self.values[ISOLATION], u8::from);
    }

    /// The answer to [`Setting::ShowStyles`].
    fn styles(&self) -> [&'static str; 4] {
        let choose = |setting: usize, texts: &[&'static str]| texts[usize::from(self.values[setting])];
        let day = choose(INTERVAL_STYLE, &["1 day", "P1D"]);
        let time = choose(ZONE, &["2020-01-01 00:00:00+00", "2020-01-01 00:00:00+09", "2020-01-01 00:00:00+01"]);
        [day, day, time, choose(BYTES_STYLE, &["\\x61", "a"])]
    }
}

impl Setting {
    pub fn draw(scene: &mut Scene, mix: &Mix) -> Self {
        match scene.below(16) {
            0 => Self::SetInvalid,
            1 | 2 => Self::ResetAll,
            3 | 4 => Self::Reset(scene.choose(&mix.settings)),
            5 => Self::ShowStyles,
            6..9 => Self::Show(mix.settings),
            kind => Self::draw_set(scene, mix, kind < 11),
        }
    }

    pub fn draw_set(scene: &mut Scene, mix: &Mix, by_function: bool) -> Self {
        let setting = scene.choose(&mix.settings);
        Self::Set { setting, value: draw_value(scene, setting), is_local: scene.one_in(2), by_function }
    }

    pub fn draw_role(scene: &mut Scene) -> Self {
        let (role, is_local) = (scene.choose(&Role::ALL), scene.one_in(3));
        match scene.below(12) {
            0 => Self::SetRole { role: None, is_local },
            1..4 => Self::SetRole { role: Some(role), is_local },
            4 => Self::ResetRole,
            5 | 6 => Self::SetAuthorization { role, is_local },
            7 | 8 => Self::ResetAuthorization,
            _ => Self::ShowUsers,
        }
    }

    pub fn sql(self) -> String {
        let set = |is_local| if is_local { "SET LOCAL" } else { "SET" };
        match self {
            Self::Set { setting, value, is_local, by_function } => {
                let (name, value) = (SETTINGS[setting].0, text(setting, value));
                match setting {
                    _ if by_function => format!("SELECT set_config('{name}', '{value}', {is_local})"),
                    SEARCH_PATH => format!("{} {name} TO {value}", set(is_local)),
                    _ => format!("{} {name} TO '{value}'", set(is_local)),
                }
            }
            Self::SetInvalid => "SET IntervalStyle TO 'baroque'".into(),
            Self::Reset(setting) => format!("RESET {}", SETTINGS[setting].0),
            Self::ResetAll => "RESET ALL".into(),
            Self::SetRole { role, is_local } => format!("{} ROLE {}", set(is_local), role.map_or("NONE", Role::name)),
            Self::ResetRole => "RESET ROLE".into(),
            Self::SetAuthorization { role, is_local } => {
                format!("{} SESSION AUTHORIZATION {}", set(is_local), role.name())
            }
            Self::ResetAuthorization => "RESET SESSION AUTHORIZATION".into(),
            Self::Show(settings) => {
                let values =
                    settings.map(|setting| format!("coalesce(current_setting('{}', true), '')", SETTINGS[setting].0));
                format!("SELECT {}", values.join(", "))
            }
            Self::ShowMode { of_isolation: true } => "SHOW transaction_isolation".into(),
            Self::ShowMode { of_isolation: false } => "SHOW transaction_read_only".into(),
            Self::ShowUsers => "SELECT current_user, session_user".into(),
            Self::ShowStyles => {
                "SELECT interval '1 day', interval '1 day'::text, timestamptz '2020-01-01', 'a'::bytea".into()
            }
        }
    }

    pub fn access(self) -> Access {
        match self {
            Self::Set { by_function: false, .. } | Self::SetInvalid | Self::Reset(_) | Self::ResetAll => Access::Sets,
            Self::Set { .. } | Self::Show(_) | Self::ShowUsers | Self::ShowStyles => Access::Reads,
            _ => Access::Session,
        }
    }
}

impl State {
    pub fn set(&mut self, is_local: bool, change: impl Fn(&mut Settings)) {
        change(&mut self.settings);
        if is_local {
            self.has_set_local = true;
        } else {
            change(&mut self.lasting);
        }
    }
}

impl Session {
    fn session_user(&self) -> Role {
        self.state.settings.authorization.unwrap_or(self.login)
    }

    pub fn current_user(&self) -> Role {
        self.state.settings.role.unwrap_or_else(|| self.session_user())
    }

    /// Compares what the server has told the client and its host unasked.
    pub fn check_reported(&self, client: &Client) -> Result<(), Wrong> {
        // An error has undone some settings already in PostgreSQL, and ROLLBACK will in any case.
        if self.pipeline != Pipeline::Synced || self.transaction.has_failed {
            return Ok(());
        }
        let settings = &self.state.settings;
        let is_superuser = if self.current_user() == Role::Superuser { "on" } else { "off" };
        let users = [("is_superuser", is_superuser), ("session_authorization", self.session_user().name())];
        for (name, value) in (0..REPORTED).map(|setting| (SETTINGS[setting].0, settings.text(setting))).chain(users) {
            let reported = client.settings.get(name);
            client
                .check(reported.is_some_and(|it| it == value), || in_words!("{name} as {value:?}, not {reported:?}"))?;
        }
        let patience = match (self.transaction.status(), settings.values[IDLE_TIMEOUT]) {
            (Status::Idle, _) | (_, 0) => Patience::Unlimited,
            (_, seconds) => Patience::InTransaction(Duration::from_secs(seconds.into())),
        };
        client.check(client.patience() == patience, || in_words!("the patience {patience:?}"))
    }
}

impl Model {
    fn have_set_user(&mut self, is_local: bool) -> &'static str {
        if is_local {
            self.warn_if_alone();
        }
        "SET"
    }

    pub fn setting(&mut self, statement: Setting) -> Outcome<&'static str> {
        // Before the change, because a local `client_min_messages` does not hide the warning about itself.
        if matches!(statement, Setting::Set { is_local: true, by_function: false, .. }) {
            self.warn_if_alone();
        }
        let Session { login, initial, .. } = self.session;
        let (user, session_user) = (self.session.current_user(), self.session.session_user());
        let state = &mut self.session.state;
        let present = state.settings;
        match statement {
            Setting::Set { setting, value, is_local, by_function } => {
                state.set(is_local, |settings| settings.values[setting] = value);
                return Ok(if by_function { self.select([text(setting, value)]) } else { "SET" });
            }
            Setting::SetInvalid => return Err(Stop::Error("22023")),
            Setting::SetRole { role, is_local } => {
                require(role.is_none_or(|role| session_user.may_become(role)), DENIED)?;
                // After a local authorization has ended, its role may be one that the session must not have.
                let lasting_user = state.lasting.authorization.unwrap_or(login);
                super::model::assume(is_local || role.is_none_or(|role| lasting_user.may_become(role)))?;
                state.set(is_local, |settings| settings.role = role);
                return Ok(self.have_set_user(is_local));
            }
            Setting::SetAuthorization { role, is_local } => {
                require(login == Role::Superuser || login == role, DENIED)?;
                state.set(is_local, |settings| (settings.authorization, settings.role) = (Some(role), None));
                return Ok(self.have_set_user(is_local));
            }
            Setting::Show(settings) => return Ok(self.select(settings.map(|setting| present.text(setting)))),
            Setting::ShowUsers => return Ok(self.select([user.name(), session_user.name()])),
            Setting::ShowStyles => return Ok(self.select(present.styles())),
            Setting::ShowMode { of_isolation } => {
                let (setting, is_on) = if of_isolation {
                    (ISOLATION, self.session.transaction.is_repeatable)
                } else {
                    (READ_ONLY, state.is_read_only)
                };
                self.select([text(setting, is_on.into())]);
                return Ok("SHOW");
            }
            Setting::Reset(setting) => state.set(false, |settings| settings.values[setting] = initial.values[setting]),
            Setting::ResetAll => state.set(false, |settings| settings.values = initial.values),
            Setting::ResetRole => state.set(false, |settings| settings.role = initial.role),
            Setting::ResetAuthorization => {
                state.set(false, |settings| *settings = Settings { values: settings.values, ..initial });
            }
        }
        Ok("RESET")
    }
}
