//! Row-level security: the superuser changes the policies of a table, and a connection of a role reads and writes it.
//!
//! The model has the rows and the policies. It says which rows each statement finds, and whether it may write them.

use std::collections::BTreeMap;

use engine_postgres::message::{Frontend, Status};

use crate::client::{Client, bind, execute, parse};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

/// The keys of rows, and their values, are below this.
const RANGE: usize = 8;

#[derive(Clone, Copy)]
struct Row {
    id: usize,
    value: Option<usize>,
    /// Whether the column `owner` has the name of the role.
    is_own: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    All,
    Select,
    Insert,
    Update,
    Delete,
}

#[derive(Clone, Copy)]
enum Condition {
    Always,
    Own,
    Below(usize),
    /// The key is in another table, which has the even numbers.
    Listed,
    /// The same as a correlated subquery, and negated.
    Unlisted,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Audience {
    User,
    Group,
    Public,
}

struct Policy {
    command: Command,
    is_permissive: bool,
    audience: Audience,
    using: Option<Condition>,
    check: Option<Condition>,
}

/// What the superuser can switch on and off.
#[derive(Clone, Copy)]
enum Switch {
    Enabled,
    Forced,
    /// The user is a member of the group.
    Member,
    /// The group owns the table.
    Owned,
    Bypass,
}

/// The statements that switch off and on, in the order of [`Switch`]. `@` stands for the number of the dialogue.
const SWITCHES: [[&str; 2]; 5] = [
    ["ALTER TABLE rows@ DISABLE ROW LEVEL SECURITY", "ALTER TABLE rows@ ENABLE ROW LEVEL SECURITY"],
    ["ALTER TABLE rows@ NO FORCE ROW LEVEL SECURITY", "ALTER TABLE rows@ FORCE ROW LEVEL SECURITY"],
    ["REVOKE group@ FROM user@", "GRANT group@ TO user@"],
    ["ALTER TABLE rows@ OWNER TO orrery", "ALTER TABLE rows@ OWNER TO group@"],
    ["ALTER ROLE user@ NOBYPASSRLS", "ALTER ROLE user@ BYPASSRLS"],
];

#[derive(Default)]
struct Model {
    rows: BTreeMap<usize, Row>,
    policies: BTreeMap<usize, Policy>,
    switches: [bool; SWITCHES.len()],
}

/// The answer to a statement, or its SQLSTATE.
type Outcome = Result<Vec<Said>, &'static str>;

const ALL_KEYS: &str = "SELECT id FROM rows@ ORDER BY 1";
const DENIED: &str = "42501";
const DUPLICATE: &str = "23505";

impl Row {
    fn draw(scene: &mut Scene, id: usize) -> Self {
        Self { id, value: (!scene.one_in(6)).then(|| scene.below(RANGE)), is_own: !scene.one_in(3) }
    }

    fn value(self) -> String {
        self.value.map_or_else(|| "NULL".into(), |value| value.to_string())
    }

    fn sql(self) -> String {
        format!("({}, {}, '{}')", self.id, self.value(), if self.is_own { "user@" } else { "other" })
    }
}

impl Condition {
    fn draw(scene: &mut Scene) -> Self {
        let bound = 2 + scene.below(RANGE);
        scene.choose(&[Self::Always, Self::Own, Self::Own, Self::Below(bound), Self::Listed, Self::Unlisted])
    }

    fn sql(self) -> String {
        match self {
            Self::Always => "true".into(),
            Self::Own => "owner = current_user".into(),
            Self::Below(bound) => format!("value < {bound}"),
            Self::Listed => "id IN (SELECT id FROM list@)".into(),
            Self::Unlisted => "NOT EXISTS (SELECT FROM list@ WHERE list@.id = rows@.id)".into(),
        }
    }

    fn holds(self, row: Row) -> bool {
        match self {
            Self::Always => true,
            Self::Own => row.is_own,
            Self::Below(bound) => row.value.is_some_and(|value| value < bound),
            Self::Listed => row.id.is_multiple_of(2),
            Self::Unlisted => !row.id.is_multiple_of(2),
        }
    }
}

impl Policy {
    fn draw(scene: &mut Scene) -> Self {
        use Command::{All, Delete, Insert, Select, Update};
        let command = scene.choose(&[All, All, Select, Select, Insert, Update, Delete]);
        let using = (command != Insert && !scene.one_in(8)).then(|| Condition::draw(scene));
        let has_check = command == Insert || matches!(command, All | Update) && scene.one_in(2);
        let check = has_check.then(|| Condition::draw(scene));
        let audience = scene.choose(&[Audience::User, Audience::Group, Audience::Public, Audience::Public]);
        Self { command, is_permissive: !scene.one_in(4), audience, using, check }
    }

    fn sql(&self, number: usize) -> String {
        let clause = |words, of: Option<Condition>| of.map(|of| format!(" {words} ({})", of.sql())).unwrap_or_default();
        format!(
            "CREATE POLICY p{number} ON rows@ AS {} FOR {:?} TO {}{}{}",
            if self.is_permissive { "PERMISSIVE" } else { "RESTRICTIVE" },
            self.command,
            ["user@", "group@", "PUBLIC"][self.audience as usize],
            clause("USING", self.using),
            clause("WITH CHECK", self.check),
        )
    }
}

impl Model {
    fn is(&self, switch: Switch) -> bool {
        self.switches[switch as usize]
    }

    fn is_exempt(&self) -> bool {
        let is_free_owner = self.is(Switch::Owned) && self.is(Switch::Member) && !self.is(Switch::Forced);
        !self.is(Switch::Enabled) || self.is(Switch::Bypass) || is_free_owner
    }

    fn passes(&self, command: Command, row: Row, condition: fn(&Policy) -> Option<Condition>) -> bool {
        if self.is_exempt() {
            return true;
        }
        let (mut permitted, mut restricted) = (false, false);
        for policy in self.policies.values() {
            if [Command::All, command].contains(&policy.command)
                && (policy.audience != Audience::Group || self.is(Switch::Member))
                && let Some(condition) = condition(policy)
            {
                permitted |= policy.is_permissive && condition.holds(row);
                restricted |= !policy.is_permissive && !condition.holds(row);
            }
        }
        permitted && !restricted
    }

    /// Whether a row meets the USING of all these commands.
    fn finds(&self, commands: &[Command], row: Row) -> bool {
        commands.iter().all(|command| self.passes(*command, row, |policy| policy.using))
    }

    fn found(&self, commands: &[Command]) -> Vec<Row> {
        self.rows.values().copied().filter(|row| self.finds(commands, *row)).collect()
    }

    /// A statement that `reads` the table must also see the new row.
    fn admit(&self, command: Command, row: Row, reads: bool) -> Result<(), &'static str> {
        let is_visible = !reads || self.finds(&[Command::Select], row);
        if is_visible && self.passes(command, row, |policy| policy.check.or(policy.using)) {
            Ok(())
        } else {
            Err(DENIED)
        }
    }

    fn insert(&mut self, row: Row, reads: bool) -> Result<(), &'static str> {
        self.admit(Command::Insert, row, reads)?;
        if self.rows.contains_key(&row.id) {
            return Err(DUPLICATE);
        }
        self.rows.insert(row.id, row);
        Ok(())
    }

    /// Sets the value of all rows, or of none.
    fn update(&mut self, rows: &[Row], value: Option<usize>, reads: bool) -> Result<(), &'static str> {
        rows.iter().try_for_each(|row| self.admit(Command::Update, Row { value, ..*row }, reads))?;
        self.rows.extend(rows.iter().map(|row| (row.id, Row { value, ..*row })));
        Ok(())
    }

    /// ON CONFLICT and MERGE do not skip a row that they have chosen, but fail.
    fn update_chosen(&mut self, old: Row, value: Option<usize>) -> Result<(), &'static str> {
        if self.finds(&[Command::Update, Command::Select], old) {
            self.update(&[old], value, true)
        } else {
            Err(DENIED)
        }
    }

    /// Draws a change of the policies or of a switch, and applies it.
    fn change(&mut self, scene: &mut Scene) -> String {
        if scene.one_in(3) {
            let which = scene.below(SWITCHES.len());
            // Mostly the policies should bind the user.
            self.switches[which] = match which {
                _ if which == Switch::Enabled as usize => !scene.one_in(4),
                _ if which == Switch::Bypass as usize => scene.one_in(4),
                _ => !self.switches[which],
            };
            return SWITCHES[which][usize::from(self.switches[which])].into();
        }
        let number = scene.below(5);
        if self.policies.remove(&number).is_some() {
            return format!("DROP POLICY p{number} ON rows@");
        }
        self.policies.entry(number).or_insert_with(|| Policy::draw(scene)).sql(number)
    }

    fn query(&self, scene: &mut Scene) -> (String, Outcome) {
        let (id, mut rows) = (scene.below(RANGE), self.found(&[Command::Select]));
        let sql = match scene.below(6) {
            0 => {
                return ("SELECT count(*) FROM rows@".into(), Ok(vec![Said::row([rows.len()]), Said::tag("SELECT 1")]));
            }
            1 => {
                rows.retain(|row| row.id == id);
                format!("SELECT id FROM rows@ WHERE id = {id}")
            }
            2 => {
                rows.retain(|row| row.id.is_multiple_of(2));
                "SELECT id FROM list@ JOIN rows@ USING (id) ORDER BY 1".into()
            }
            3 => {
                rows = self.found(&[Command::Select, Command::Update]);
                "SELECT id FROM rows@ ORDER BY 1 FOR UPDATE".into()
            }
            4 => {
                rows.retain(|row| row.is_own);
                "SELECT id FROM rows@ WHERE owner = 'user@' ORDER BY 1".into()
            }
            // The condition fails for each row that the user must not see.
            _ => {
                let visible: Vec<String> = rows.iter().map(|row| row.id.to_string()).chain(["-1".into()]).collect();
                format!("SELECT id FROM rows@ WHERE 1 / (id IN ({}))::int = 1 ORDER BY 1", visible.join(", "))
            }
        };
        (sql, Ok(keys(&rows)))
    }

    /// Draws a write, and applies it.
    fn write(&mut self, scene: &mut Scene) -> (String, Outcome) {
        let (id, reads) = (scene.below(RANGE), !scene.one_in(3));
        let (new, old) = (Row::draw(scene, id), self.rows.get(&id).copied());
        let (values, value) = (new.sql(), new.value());
        let tag = |tag: String| vec![Said::tag(tag)];
        let filter = if reads { format!(" WHERE id <= {id}") } else { String::new() };
        let found = |command| {
            let rows = self.found(&[command]).into_iter();
            rows.filter(|row| !reads || row.id <= id && self.finds(&[Command::Select], *row)).collect::<Vec<_>>()
        };
        let merge = format!("MERGE INTO rows@ USING (VALUES ({id})) AS s (wanted) ON id = wanted WHEN MATCHED THEN");
        let matched = old.filter(|old| self.finds(&[Command::Select], *old));
        match scene.below(8) {
            0 | 1 if reads => (
                format!("INSERT INTO rows@ VALUES {values} RETURNING id"),
                self.insert(new, true).map(|()| vec![Said::row([id]), Said::tag("INSERT 0 1")]),
            ),
            0 | 1 => (
                format!("INSERT INTO rows@ VALUES {values}"),
                self.insert(new, false).map(|()| tag("INSERT 0 1".into())),
            ),
            2 | 3 => {
                let rows = found(Command::Update);
                let outcome = self.update(&rows, new.value, reads).map(|()| tag(format!("UPDATE {}", rows.len())));
                (format!("UPDATE rows@ SET value = {value}{filter}"), outcome)
            }
            4 => {
                let rows = found(Command::Delete);
                self.rows.retain(|id, _| rows.iter().all(|row| row.id != *id));
                (format!("DELETE FROM rows@{filter}"), Ok(tag(format!("DELETE {}", rows.len()))))
            }
            5 => {
                let outcome = match old {
                    None => self.insert(new, true),
                    Some(old) => {
                        self.admit(Command::Insert, new, true).and_then(|()| self.update_chosen(old, new.value))
                    }
                };
                let sql = format!("INSERT INTO rows@ VALUES {values} ON CONFLICT (id) DO UPDATE SET value = {value}");
                (sql, outcome.map(|()| tag("INSERT 0 1".into())))
            }
            6 => {
                let outcome = match matched {
                    None => self.insert(new, false),
                    Some(old) => self.update_chosen(old, new.value),
                };
                let sql = format!("{merge} UPDATE SET value = {value} WHEN NOT MATCHED THEN INSERT VALUES {values}");
                (sql, outcome.map(|()| tag("MERGE 1".into())))
            }
            _ => {
                let outcome = match matched {
                    None => Ok(0),
                    Some(old) if self.finds(&[Command::Delete], old) => Ok(self.rows.remove(&id).iter().count()),
                    Some(_) => Err(DENIED),
                };
                (format!("{merge} DELETE"), outcome.map(|count| tag(format!("MERGE {count}"))))
            }
        }
    }
}

/// The answer to a query for the keys of these rows.
fn keys(rows: &[Row]) -> Vec<Said> {
    rows.iter().map(|row| Said::row([row.id])).chain([Said::tag(format!("SELECT {}", rows.len()))]).collect()
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    scene.start_node();
    let id = scene.id.to_string();
    let own = |sql: &str| sql.replace('@', &id);
    let (mut model, mut superuser) = (Model::default(), scene.connect(&[])?);
    model.rows.extend((0..RANGE - 2).map(|id| (id, Row::draw(scene, id))));
    model.switches[Switch::Enabled as usize] = true;
    let rows: Vec<String> = model.rows.values().map(|row| row.sql()).collect();
    superuser.set_up(&own(&format!(
        "CREATE ROLE user@ LOGIN; CREATE ROLE group@; CREATE TABLE rows@ (id int PRIMARY KEY, value int, owner text);
         CREATE INDEX ON rows@ (owner); INSERT INTO rows@ VALUES {}; ALTER TABLE rows@ ENABLE ROW LEVEL SECURITY;
         CREATE TABLE list@ (id int PRIMARY KEY); INSERT INTO list@ SELECT generate_series(0, {RANGE}, 2);
         GRANT ALL ON rows@, list@ TO user@",
        rows.join(", ")
    )))?;
    for _ in 0..3 {
        superuser.set_up(&own(&model.change(scene)))?;
    }
    let mut client = scene.connect(&[("user", &own("user@"))])?;
    let prepare = parse("keys", &own(ALL_KEYS), &[]);
    client.expect(&[prepare, Frontend::Sync], &[Said::Ready(Status::Idle)])?;
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        superuser.set_up(&own(&model.change(scene)))?;
        // The plan of the prepared statement is from before the change.
        let expected = [keys(&model.found(&[Command::Select])), vec![Said::Ready(Status::Idle)]].concat();
        client.expect(&[Frontend::Bind(bind("", "keys")), execute("", 0), Frontend::Sync], &expected)?;
        for (sql, outcome) in [model.query(scene), model.write(scene)] {
            let answer = outcome.unwrap_or_else(|state| vec![Said::error(state)]);
            client.run(scene.style(), &own(&sql), &answer, Status::Idle)?;
        }
        check_rows(&mut superuser, scene, &model)?;
        // The same text must get another plan for another user, and with another setting.
        match scene.below(6) {
            0 => {
                let all: Vec<Row> = model.rows.values().copied().collect();
                superuser.run(scene.style(), &own(ALL_KEYS), &keys(&all), Status::Idle)?;
            }
            1 => {
                let answer = if model.is_exempt() { keys(&model.found(&[])) } else { vec![Said::error(DENIED)] };
                client.set_up("SET row_security = off")?;
                client.run(scene.style(), &own(ALL_KEYS), &answer, Status::Idle)?;
                client.set_up("RESET ALL")?;
            }
            _ => {}
        }
    }
    client.hang_up().and(superuser.hang_up())
}

fn check_rows(superuser: &mut Client, scene: &mut Scene, model: &Model) -> Result<(), Wrong> {
    let sql = format!("SELECT id, coalesce(value::text, 'NULL') FROM rows{} ORDER BY 1", scene.id);
    let rows = model.rows.values().map(|row| Said::row([row.id.to_string(), row.value()]));
    let answer: Vec<Said> = rows.chain([Said::tag(format!("SELECT {}", model.rows.len()))]).collect();
    superuser.run(scene.style(), &sql, &answer, Status::Idle)
}
