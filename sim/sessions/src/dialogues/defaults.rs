//! Session defaults. An operator changes them at all levels, while a user logs in, sets and resets.
//!
//! The model keeps each level apart, and looks for the first one that has a value. The user's session has its own copy of the levels:
//! those of the database as they were at its login, and that of the server as it was before its transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::sql::{Error, ServerSetting, ServerSettings, SessionDefault};
use engine_base::latch::Latch;
use engine_postgres::message::Status;

use crate::client::{Client, Style};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

type Setting = (&'static str, &'static [&'static str]);

/// With values as SHOW spells them, the built-in one first.
const SETTINGS: [Setting; 8] = [
    ("lock_timeout", &["0", "1500ms", "2s", "3min"]),
    ("statement_timeout", &["0", "1h", "2h"]),
    ("default_transaction_isolation", &["read committed", "repeatable read", "serializable"]),
    ("default_transaction_read_only", &["off", "on"]),
    ("learned_estimates", &["off", "on"]),
    ("search_path", &["public", "a", "b"]),
    ("timezone", &["UTC", "Asia/Tokyo", "Europe/Rome"]),
    ("bytea_output", &["hex", "escape"]),
];

/// In the order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Session,
    Client,
    RoleInDatabase,
    Role,
    Database,
    AllRoles,
    System,
}

type Values = BTreeMap<(Level, &'static str), &'static str>;

impl Level {
    const ALTERABLE: [Self; 5] = [Self::RoleInDatabase, Self::Role, Self::Database, Self::AllRoles, Self::System];

    fn source(self) -> &'static str {
        match self {
            Self::Session => "session",
            Self::Client => "client",
            Self::RoleInDatabase => "database user",
            Self::Role => "user",
            Self::Database => "database",
            Self::AllRoles => "global",
            Self::System => "ALTER SYSTEM",
        }
    }

    /// The words before SET or RESET.
    fn prefix(self, role: &str) -> String {
        match self {
            Self::Session | Self::Client => String::new(),
            Self::RoleInDatabase => format!("ALTER ROLE {role} IN DATABASE orrery"),
            Self::Role => format!("ALTER ROLE {role}"),
            Self::Database => "ALTER DATABASE orrery".into(),
            Self::AllRoles => "ALTER ROLE ALL".into(),
            Self::System => "ALTER SYSTEM".into(),
        }
    }

    fn is_of_role(self) -> bool {
        matches!(self, Self::RoleInDatabase | Self::Role)
    }
}

/// Stands for the settings of a server, which are in real files.
#[derive(Debug, Default)]
struct Server(Latch<Arc<[SessionDefault]>>);

impl ServerSettings for Server {
    fn list(&self) -> Vec<ServerSetting> {
        Vec::new()
    }

    fn alter(&self, name: Option<&str>, value: Option<&str>) -> Result<Vec<String>, Error> {
        let mut defaults = self.0.read().to_vec();
        defaults.retain(|default| name.is_some_and(|name| name != default.name));
        defaults.extend(name.zip(value).map(|(name, value)| SessionDefault::new(name, value, Level::System.source())));
        *self.0.write() = defaults.into();
        Ok(Vec::new())
    }

    fn reload(&self) -> Result<Vec<String>, Error> {
        Ok(Vec::new())
    }

    fn session_defaults(&self) -> Option<Arc<[SessionDefault]>> {
        Some(Arc::clone(&self.0.read()))
    }
}

struct Dialogue<'s> {
    scene: &'s mut Scene,
    /// So few that the levels meet.
    settings: [Setting; 2],
    operator: Client,
    role: &'static str,
    stored: Values,
    user: Client,
    of_user: Values,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    scene.start_node_with(Some(Arc::new(Server::default())));
    let mut operator = scene.connect(&[("default_transaction_read_only", "off"), ("max_steps", "0")])?;
    operator.set_up("CREATE USER ann")?;
    let user = scene.connect(&[("user", "ann")])?;
    let settings = [scene.choose(&SETTINGS), scene.choose(&SETTINGS)];
    let mut dialogue =
        Dialogue { scene, settings, operator, role: "ann", stored: Values::new(), user, of_user: Values::new() };
    for _ in 0..steps {
        if dialogue.scene.skips_turn() {
            continue;
        }
        dialogue.step()?;
    }
    dialogue.undo_bad_default()
}

impl Dialogue<'_> {
    fn step(&mut self) -> Result<(), Wrong> {
        let level = self.scene.choose(&Level::ALTERABLE);
        self.change(level)?;
        self.follow_server();
        match self.scene.below(12) {
            0..4 => self.log_in()?,
            4..7 => self.change(Level::Session)?,
            7 => {
                self.user.set_up("DISCARD ALL")?;
                self.of_user.retain(|(level, _), _| *level != Level::Session);
            }
            8 | 9 => self.transaction()?,
            10 => self.change_role()?,
            _ => self.try_as_user()?,
        }
        self.check(Status::Idle)
    }

    fn follow_server(&mut self) {
        self.of_user.retain(|(level, _), _| *level != Level::System);
        self.of_user.extend(self.stored.iter().filter(|((level, _), _)| *level == Level::System));
    }

    fn draw(&mut self) -> (&'static str, &'static str) {
        let (name, values) = self.scene.choose(&self.settings);
        (name, self.scene.choose(values))
    }

    fn change(&mut self, level: Level) -> Result<(), Wrong> {
        let (name, value) = self.draw();
        let (client, values) = match level {
            Level::Session => (&mut self.user, &mut self.of_user),
            _ => (&mut self.operator, &mut self.stored),
        };
        let action = match self.scene.below(6) {
            0 => {
                values.retain(|(other, _), _| *other != level);
                "RESET ALL".into()
            }
            1 | 2 => {
                values.remove(&(level, name));
                if self.scene.one_in(2) { format!("RESET {name}") } else { format!("SET {name} TO DEFAULT") }
            }
            _ => {
                values.insert((level, name), value);
                format!("SET {name} = '{value}'")
            }
        };
        client.set_up(&format!("{} {action}", level.prefix(self.role)))
    }

    fn log_in(&mut self) -> Result<(), Wrong> {
        let mut options = vec![("user", self.role)];
        self.of_user.clone_from(&self.stored);
        if self.scene.one_in(3) {
            let (name, value) = self.draw();
            options.push((name, value));
            self.of_user.insert((Level::Client, name), value);
        }
        std::mem::replace(&mut self.user, self.scene.connect(&options)?).hang_up()
    }

    /// A new default of the server waits for its end.
    fn transaction(&mut self) -> Result<(), Wrong> {
        let before = self.of_user.clone();
        self.user.set_up("BEGIN")?;
        self.change(Level::Session)?;
        self.change(Level::System)?;
        self.check(Status::Open)?;
        let commits = self.scene.one_in(2);
        if !commits {
            self.of_user = before;
        }
        self.follow_server();
        self.user.set_up(if commits { "COMMIT" } else { "ROLLBACK" })
    }

    fn change_role(&mut self) -> Result<(), Wrong> {
        let old = self.role;
        if self.scene.one_in(2) {
            self.role = if old == "ann" { "bob" } else { "ann" };
            self.operator.set_up(&format!("ALTER ROLE {old} RENAME TO {}", self.role))?;
        } else {
            self.stored.retain(|(level, _), _| !level.is_of_role());
            self.operator.set_up(&format!("DROP ROLE {old}; CREATE USER {old}"))?;
        }
        let count = self.stored.keys().filter(|(level, _)| *level != Level::System).count();
        let sql = "SELECT count(*) FROM pg_db_role_setting, unnest(setconfig)";
        self.operator.run(Style::Simple, sql, &[Said::row([count]), Said::tag("SELECT 1")], Status::Idle)?;
        self.log_in()
    }

    /// A user may change only its own defaults, and a rollback undoes that.
    fn try_as_user(&mut self) -> Result<(), Wrong> {
        let level = self.scene.choose(&Level::ALTERABLE);
        let role = self.scene.choose(&[self.role, "orrery"]);
        let (name, value) = self.draw();
        let sql = format!("{} SET {name} = '{value}'", level.prefix(role));
        self.user.set_up("BEGIN READ WRITE")?;
        if level.is_of_role() && role == self.role {
            self.user.run(Style::Simple, &sql, &[Said::tag("ALTER ROLE")], Status::Open)?;
        } else {
            self.user.run(Style::Simple, &sql, &[Said::error("42501")], Status::Failed)?;
        }
        self.user.set_up("ROLLBACK")
    }

    fn check(&mut self, status: Status) -> Result<(), Wrong> {
        let (name, values) = self.scene.choose(&self.settings);
        let first_from = |start: Level| {
            let found = self.of_user.iter().find(|((level, other), _)| *level >= start && *other == name);
            found.map_or((values[0], "default"), |((level, _), value)| (*value, level.source()))
        };
        let (value, source) = first_from(Level::Session);
        let (initial, _) = first_from(Level::Client);
        // The view costs much more than SHOW.
        let (sql, answer) = if self.scene.one_in(3) {
            let sql = format!("SELECT setting, source, reset_val, boot_val FROM pg_settings WHERE name = '{name}'");
            (sql, [Said::row([value, source, initial, values[0]]), Said::tag("SELECT 1")])
        } else {
            (format!("SHOW {name}"), [Said::row([value]), Said::tag("SHOW")])
        };
        self.user.run(self.scene.style(), &sql, &answer, status)
    }

    /// The superuser logs in under a default that stops its queries, and removes it.
    fn undo_bad_default(&mut self) -> Result<(), Wrong> {
        let prefix = self.scene.choose(&Level::ALTERABLE).prefix("orrery");
        self.operator.set_up(&format!("{prefix} SET max_steps = 1"))?;
        self.operator.set_up("CREATE ROLE gone; ALTER ROLE orrery SET role = gone; DROP ROLE gone")?;
        let mut rescuer = self.scene.connect(&[])?;
        let skipped = [Said::Warning("01000".into()), Said::tag("SET")];
        rescuer.run(Style::Simple, "SET default_transaction_read_only = off", &skipped, Status::Idle)?;
        let query = "SELECT count(*) FROM generate_series(1, 20)";
        rescuer.run(Style::Simple, query, &[Said::error("57014")], Status::Idle)?;
        rescuer.set_up("SET max_steps = 0")?;
        rescuer.set_up(&format!("{prefix} RESET ALL"))?;
        self.scene.connect(&[])?.set_up(query)
    }
}
