//! Transactions and settings: batches of statements that write, set, reset, show and fail.
//!
//! The statements of one batch are one *implicit* transaction, unless they contain BEGIN or COMMIT. Settings belong to the
//! transaction too: a rollback undoes SET, and the end of the transaction undoes SET LOCAL.

use std::collections::{BTreeMap, BTreeSet};

use engine_postgres::message::Status;

use crate::systems::sessions::client::{Style, batch, encode};
use crate::systems::sessions::said::{Said, Wrong};
use crate::systems::sessions::scene::Scene;

/// Each with its values. The first one is the default.
const SETTINGS: [(&str, &[&str]); 6] = [
    ("application_name", &["", "shop", "shop 2"]),
    ("TimeZone", &["UTC", "Asia/Tokyo", "Europe/Berlin"]),
    (INTERVAL_STYLE, &["postgres", "iso_8601"]),
    (READ_ONLY, &["off", "off", "on"]),
    ("lock_timeout", &["0", "5s", "2min"]),
    ("client_min_messages", &["notice", "warning"]),
];
const INTERVAL_STYLE: &str = "IntervalStyle";
const READ_ONLY: &str = "default_transaction_read_only";

const KINDS: usize = 30;
const BATCHES_PER_STEP: usize = 6;

/// After so many batches, the client chooses other kinds of statements.
const BATCHES_PER_CHOICE: usize = 30;

/// So many of the first settings are reported: the server tells the client when they change.
const REPORTED: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Statement {
    Insert(usize),
    /// Its result has a character that the client's encoding lacks.
    InsertUntranslatable(usize),
    Select,
    SelectInterval,
    SelectIsReader,
    Set {
        name: &'static str,
        value: &'static str,
        is_local: bool,
        by_function: bool,
    },
    Reset(&'static str),
    ResetAll,
    DiscardAll,
    Show(&'static str),
    ShowIsReadOnly,
    /// `reader` may not insert.
    SetRole {
        is_reader: bool,
        is_local: bool,
    },
    SetReadOnly,
    Begin,
    Commit,
    Rollback,
    Savepoint(usize),
    Release(usize),
    RollbackTo(usize),
    DivideByZero,
    /// The node learns nothing of this error.
    CloseMissing,
    Misspelt,
    /// Pools send it when they take a connection back.
    Unlisten,
}

#[derive(Clone, Default)]
struct Settings {
    values: BTreeMap<&'static str, &'static str>,
    is_reader: bool,
}

/// All that a rollback restores.
#[derive(Clone, Default)]
struct State {
    rows: BTreeSet<usize>,
    settings: Settings,
    /// What stays of the settings after a commit.
    lasting: Settings,
    is_read_only: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Block {
    None,
    Implicit,
    Open,
    Failed,
}

struct Model {
    /// The settings that the client has connected with.
    initial: Settings,
    committed: State,
    now: State,
    block: Block,
    savepoints: Vec<(usize, State)>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let id = scene.id;
    let mut owner = scene.connect(&[])?;
    owner.set_up(&format!(
        "CREATE TABLE rows{id} (n int CONSTRAINT once{id} PRIMARY KEY); CREATE ROLE reader{id}; GRANT SELECT ON rows{id} TO reader{id}"
    ))?;
    let is_latin = scene.one_in(2);
    let mut initial = Settings::default();
    let mut options = vec![format!("-c client_encoding={}", if is_latin { "LATIN1" } else { "UTF8" })];
    for (name, values) in SETTINGS {
        let value = if scene.one_in(3) { scene.choose(values) } else { values[0] };
        options.push(format!("--{name}={}", value.replace(' ', "\\ ")));
        initial.values.insert(name, value);
    }
    let mut client = scene.connect(&[("options", &options.join(" "))])?;
    let state = State { settings: initial.clone(), lasting: initial.clone(), ..State::default() };
    let mut model = Model { initial, committed: state.clone(), now: state, block: Block::None, savepoints: Vec::new() };
    let mut kinds = Vec::new();
    for batches in 0..usize::from(steps) * BATCHES_PER_STEP {
        if batches % BATCHES_PER_CHOICE == 0 {
            // Few kinds at a time meet each other more often (swarm testing). ROLLBACK must always be among them.
            kinds = (0..10).map(|_| scene.below(KINDS)).chain([0]).collect();
        }
        let (style, count) = (scene.style(), scene.choose(&[1, 1, 1, 2, 3, 4]));
        let mut statements: Vec<Statement> = (0..count).map(|_| draw(scene, &kinds, is_latin)).collect();
        // Among other statements, its meaning depends on its place.
        if statements.contains(&Statement::DiscardAll) {
            statements = vec![Statement::DiscardAll];
        }
        let texts: Vec<String> = statements.iter().map(|statement| statement.sql(id)).collect();
        let mut answer = client.ask(&batch(style, &texts.iter().map(String::as_str).collect::<Vec<_>>()));
        // Whether SET LOCAL warns outside of a block depends on whether more of the batch has arrived.
        while let Some(at) = answer.windows(2).position(|two| two == [Said::Warning("25P01".into()), Said::tag("SET")])
        {
            answer.remove(at);
        }
        let expected = model.run(style, &statements);
        client.compare(&answer, &expected)?;
        owner.run(Style::Simple, &Statement::Select.sql(id), &rows(&model.committed), Status::Idle)?;
        if expected.contains(&Said::error("23505")) {
            client.check_field(b'n', |name| name == format!("once{id}"), "the constraint")?;
            client.check_field(b't', |name| name == format!("rows{id}"), "the table")?;
        }
        // An error has undone some settings already in PostgreSQL, and ROLLBACK will in any case.
        for (name, _) in SETTINGS[..REPORTED].iter().filter(|_| model.block != Block::Failed) {
            let (value, reported) = (model.now.settings.values[name], client.settings.get(*name));
            client
                .check(reported.is_some_and(|it| it == value), || format!("{name} as {value:?}, not {reported:?}"))?;
        }
    }
    // A batch without its last byte has no effect, and neither has the open transaction.
    let bytes = encode(&batch(scene.style(), &[&Statement::Insert(99).sql(id)]));
    client.babble(&bytes[..bytes.len() - 1 - scene.below(5)]);
    client.hang_up()?;
    owner.run(Style::Simple, &Statement::Select.sql(id), &rows(&model.committed), Status::Idle)?;
    owner.hang_up()
}

/// `kinds` are numbers below [`KINDS`].
fn draw(scene: &mut Scene, kinds: &[usize], is_latin: bool) -> Statement {
    let ((name, values), is_local) = (scene.choose(&SETTINGS), scene.one_in(2));
    let (value, number, savepoint) = (scene.choose(values), scene.below(80), scene.below(2));
    match scene.choose(kinds) {
        0 => Statement::Rollback,
        1 | 2 if is_latin => Statement::InsertUntranslatable(number),
        1..5 => Statement::Insert(number),
        5 => Statement::Select,
        6 => Statement::SelectInterval,
        7..10 => Statement::Set { name, value, is_local, by_function: scene.one_in(4) },
        10 => Statement::Reset(name),
        11 => Statement::ResetAll,
        12 | 13 => Statement::DiscardAll,
        14 if name == READ_ONLY => Statement::ShowIsReadOnly,
        14 | 15 => Statement::Show(name),
        16 | 17 => Statement::SetRole { is_reader: !scene.one_in(3), is_local },
        18 | 19 => Statement::SelectIsReader,
        20 => Statement::SetReadOnly,
        21 | 22 => Statement::Begin,
        23 | 24 => Statement::Commit,
        25 | 26 => Statement::Savepoint(savepoint),
        27 => Statement::Release(savepoint),
        28 => Statement::RollbackTo(savepoint),
        _ => {
            scene.choose(&[Statement::DivideByZero, Statement::CloseMissing, Statement::Misspelt, Statement::Unlisten])
        }
    }
}

impl Statement {
    fn sql(self, id: u32) -> String {
        let scope = |is_local| if is_local { "LOCAL" } else { "SESSION" };
        match self {
            Self::Insert(n) => format!("INSERT INTO rows{id} VALUES ({n})"),
            Self::InsertUntranslatable(n) => format!("INSERT INTO rows{id} VALUES ({n}) RETURNING chr(8364)"),
            Self::Select => format!("SELECT n FROM rows{id} ORDER BY n"),
            Self::SelectIsReader => "SELECT current_user <> session_user".into(),
            Self::SelectInterval => "SELECT interval '1 day'".into(),
            Self::Set { name, value, is_local, by_function: true } => {
                format!("SELECT set_config('{name}', '{value}', {is_local})")
            }
            Self::Set { name, value, is_local, .. } => format!("SET {} {name} TO '{value}'", scope(is_local)),
            Self::Reset(name) => format!("RESET {name}"),
            Self::ResetAll => "RESET ALL".into(),
            Self::DiscardAll => "DISCARD ALL".into(),
            Self::Show(name) => format!("SHOW {name}"),
            Self::ShowIsReadOnly => "SHOW transaction_read_only".into(),
            Self::SetRole { is_reader: true, is_local } => format!("SET {} ROLE reader{id}", scope(is_local)),
            Self::SetRole { is_local, .. } => format!("SET {} ROLE NONE", scope(is_local)),
            Self::SetReadOnly => "SET TRANSACTION READ ONLY".into(),
            Self::Begin => "BEGIN".into(),
            Self::Commit => "COMMIT".into(),
            Self::Rollback => "ROLLBACK".into(),
            Self::Savepoint(n) => format!("SAVEPOINT s{n}"),
            Self::Release(n) => format!("RELEASE s{n}"),
            Self::RollbackTo(n) => format!("ROLLBACK TO s{n}"),
            Self::DivideByZero => "SELECT 1 / 0".into(),
            Self::CloseMissing => "CLOSE missing".into(),
            Self::Misspelt => "SELCT 1".into(),
            Self::Unlisten => "UNLISTEN *".into(),
        }
    }
}

fn rows(state: &State) -> Vec<Said> {
    let tag = Said::tag(format!("SELECT {}", state.rows.len()));
    state.rows.iter().map(|n| Said::row([n])).chain([tag]).collect()
}

impl Model {
    /// Returns the answer to a batch.
    fn run(&mut self, style: Style, statements: &[Statement]) -> Vec<Said> {
        // A Query is parsed as a whole, before its first statement runs.
        let is_refused = style == Style::Simple && statements.contains(&Statement::Misspelt);
        let mut answer = Vec::new();
        for &statement in if is_refused { &[Statement::Misspelt] } else { statements } {
            match self.step(statement) {
                Ok(said) => answer.extend(said),
                Err(state) => {
                    answer.push(Said::error(state));
                    if self.block == Block::Implicit {
                        self.end(false);
                    } else {
                        self.block = Block::Failed;
                    }
                    break;
                }
            }
        }
        if self.block == Block::Implicit {
            self.end(true);
        }
        answer.push(Said::Ready(match self.block {
            Block::None | Block::Implicit => Status::Idle,
            Block::Open => Status::Open,
            Block::Failed => Status::Failed,
        }));
        answer
    }

    fn end(&mut self, commits: bool) {
        if commits {
            self.committed = State { settings: self.now.lasting.clone(), ..self.now.clone() };
        }
        (self.now, self.block) = (self.committed.clone(), Block::None);
        self.savepoints.clear();
    }

    fn set(&mut self, is_local: bool, change: impl Fn(&mut Settings)) {
        change(&mut self.now.settings);
        if !is_local {
            change(&mut self.now.lasting);
        }
    }

    /// The place of the newest savepoint of this name.
    fn savepoint(&self, name: usize) -> Result<usize, &'static str> {
        self.savepoints.iter().rposition(|(set, _)| *set == name).ok_or("3B001")
    }

    /// Returns the answer to a statement, or the SQLSTATE of its error.
    fn step(&mut self, statement: Statement) -> Result<Vec<Said>, &'static str> {
        if self.block == Block::None {
            self.block = Block::Implicit;
            self.now.is_read_only = self.now.settings.values[READ_ONLY] == "on";
        }
        let (block, initial) = (self.block, self.initial.clone());
        let warning = |state: &str, applies: bool| applies.then(|| Said::Warning(state.into())).into_iter();
        let one_row = |value: &str, tag| vec![Said::row([value]), Said::tag(tag)];
        let tag = match statement {
            Statement::Misspelt => return Err("42601"),
            Statement::Commit | Statement::Rollback => {
                let commits = statement == Statement::Commit && block != Block::Failed;
                self.end(commits);
                let tag = Said::tag(if commits { "COMMIT" } else { "ROLLBACK" });
                return Ok(warning("25P01", block == Block::Implicit).chain([tag]).collect());
            }
            Statement::Savepoint(_) | Statement::Release(_) | Statement::RollbackTo(_) if block == Block::Implicit => {
                return Err("25P01");
            }
            Statement::RollbackTo(name) => {
                let place = self.savepoint(name)?;
                self.savepoints.truncate(place + 1);
                (self.now, self.block) = (self.savepoints[place].1.clone(), Block::Open);
                "ROLLBACK"
            }
            _ if block == Block::Failed => return Err("25P02"),
            Statement::Begin => {
                self.block = Block::Open;
                return Ok(warning("25001", block == Block::Open).chain([Said::tag("BEGIN")]).collect());
            }
            Statement::Savepoint(name) => {
                self.savepoints.push((name, self.now.clone()));
                "SAVEPOINT"
            }
            Statement::Release(name) => {
                let place = self.savepoint(name)?;
                self.now.is_read_only = self.savepoints[place].1.is_read_only;
                self.savepoints.truncate(place);
                "RELEASE"
            }
            // PostgreSQL makes these two checks in the other order. Clients cannot rely on which of two errors they get.
            Statement::Insert(_) | Statement::InsertUntranslatable(_) if self.now.settings.is_reader => {
                return Err("42501");
            }
            Statement::Insert(_) | Statement::InsertUntranslatable(_) if self.now.is_read_only => return Err("25006"),
            Statement::Insert(n) | Statement::InsertUntranslatable(n) if self.now.rows.contains(&n) => {
                return Err("23505");
            }
            Statement::InsertUntranslatable(_) => return Err("22P05"),
            Statement::Insert(n) => {
                self.now.rows.insert(n);
                "INSERT 0 1"
            }
            Statement::Select => return Ok(rows(&self.now)),
            Statement::SelectInterval => {
                let is_iso = self.now.settings.values[INTERVAL_STYLE] == "iso_8601";
                return Ok(one_row(if is_iso { "P1D" } else { "1 day" }, "SELECT 1"));
            }
            Statement::SelectIsReader => {
                return Ok(one_row(if self.now.settings.is_reader { "t" } else { "f" }, "SELECT 1"));
            }
            Statement::ShowIsReadOnly => return Ok(one_row(if self.now.is_read_only { "on" } else { "off" }, "SHOW")),
            Statement::Show(name) => return Ok(one_row(self.now.settings.values[name], "SHOW")),
            Statement::Set { name, value, is_local, by_function } => {
                self.set(is_local, |settings| _ = settings.values.insert(name, value));
                return Ok(if by_function { one_row(value, "SELECT 1") } else { vec![Said::tag("SET")] });
            }
            Statement::Reset(name) => {
                self.set(false, |settings| _ = settings.values.insert(name, initial.values[name]));
                "RESET"
            }
            Statement::ResetAll => {
                self.set(false, |settings| settings.values.clone_from(&initial.values));
                "RESET"
            }
            Statement::DiscardAll if block == Block::Open => return Err("25001"),
            Statement::DiscardAll => {
                self.set(false, |settings| settings.clone_from(&initial));
                "DISCARD ALL"
            }
            Statement::SetRole { is_reader, is_local } => {
                self.set(is_local, |settings| settings.is_reader = is_reader);
                "SET"
            }
            Statement::SetReadOnly => {
                self.now.is_read_only = true;
                "SET"
            }
            Statement::DivideByZero => return Err("22012"),
            Statement::CloseMissing => return Err("34000"),
            Statement::Unlisten => "UNLISTEN",
        };
        Ok(vec![Said::tag(tag)])
    }
}
