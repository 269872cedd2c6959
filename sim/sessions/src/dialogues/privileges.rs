//! Privileges: the superuser changes grants, owners, memberships and the attributes of roles, and two connections try what they
//! may do. They send the same texts, so they share their plans, and each plan outlives many changes.
//!
//! A view and a SECURITY DEFINER function read the table with the privileges of their owners. Who may not read the table must not
//! learn its keys from `pg_locks` either. A transaction whose snapshot is older than a change must obey it too.

use std::collections::BTreeSet;

use engine_postgres::message::{Frontend, Status};

use self::Object::{Function, Schema, Sequence, Table, View};
use crate::client::{Client, Style, query};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

const SETUP: &str = "CREATE USER r0; CREATE USER r1; CREATE USER r2;
    CREATE SCHEMA s; GRANT USAGE ON SCHEMA s TO PUBLIC;
    CREATE TABLE s.t (id int PRIMARY KEY, n int); INSERT INTO s.t VALUES (4711, 1);
    CREATE VIEW v AS SELECT n FROM s.t; CREATE SEQUENCE q;
    CREATE FUNCTION f() RETURNS bigint LANGUAGE sql SECURITY DEFINER AS 'SELECT count(n) FROM s.t'";
const ROLES: usize = 3;
/// As a grantee. As an owner, this number is the built-in superuser.
const PUBLIC: usize = ROLES;
const CHANGES_PER_STEP: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Object {
    Table,
    View,
    Function,
    Sequence,
    Schema,
}

/// The name of each [`Object`] for ALTER and for GRANT, and its privileges.
const OBJECTS: [(&str, &str, &[&str]); 5] = [
    ("TABLE s.t", "s.t", &["SELECT", "SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE"]),
    ("VIEW v", "v", &["SELECT"]),
    ("FUNCTION f", "FUNCTION f", &["EXECUTE"]),
    ("SEQUENCE q", "SEQUENCE q", &["SELECT", "UPDATE"]),
    ("SCHEMA s", "SCHEMA s", &["USAGE", "CREATE"]),
];

/// With the privileges that they need. One that reads a column needs SELECT, and one without a list is for the owner.
const STATEMENTS: [(&str, Object, &[&str]); 23] = [
    ("SELECT n FROM s.t", Table, &["SELECT"]),
    ("SELECT 1 WHERE EXISTS (SELECT FROM s.t)", Table, &["SELECT"]),
    ("COPY s.t (n) TO STDOUT", Table, &["SELECT"]),
    ("INSERT INTO s.t VALUES (1)", Table, &["INSERT"]),
    ("INSERT INTO s.t VALUES (1) RETURNING n", Table, &["INSERT", "SELECT"]),
    ("INSERT INTO s.t VALUES (1) ON CONFLICT (id) DO UPDATE SET n = t.n", Table, &["INSERT", "UPDATE", "SELECT"]),
    ("COPY s.t FROM STDIN", Table, &["INSERT"]),
    ("UPDATE s.t SET n = 2", Table, &["UPDATE"]),
    ("UPDATE s.t SET n = n + 1", Table, &["UPDATE", "SELECT"]),
    ("SELECT n FROM s.t FOR UPDATE", Table, &["UPDATE", "SELECT"]),
    ("DELETE FROM s.t", Table, &["DELETE"]),
    ("DELETE FROM s.t WHERE n = 1", Table, &["DELETE", "SELECT"]),
    ("MERGE INTO s.t USING (VALUES (1)) AS o (m) ON n = m WHEN MATCHED THEN DELETE", Table, &["DELETE", "SELECT"]),
    ("TRUNCATE s.t", Table, &["TRUNCATE"]),
    ("COMMENT ON TABLE s.t IS 'mine'", Table, &[]),
    ("SELECT n FROM v", View, &["SELECT"]),
    ("SELECT 1 FROM v, s.t", View, &["SELECT"]),
    ("DROP VIEW v", View, &[]),
    ("SELECT f()", Function, &["EXECUTE"]),
    ("DO 'BEGIN PERFORM f(); PERFORM n FROM s.t; END'", Function, &["EXECUTE"]),
    ("SELECT setval('q', 1)", Sequence, &["UPDATE"]),
    ("SELECT last_value FROM q", Sequence, &["SELECT"]),
    ("CREATE SEQUENCE s.new", Schema, &["CREATE"]),
];

/// For a transaction that has begun before the last change.
const QUERIES: [(&str, Object); 3] =
    [("SELECT n FROM s.t", Table), ("SELECT n FROM v", View), ("SELECT f()", Function)];

struct Role {
    name: String,
    inherits: bool,
    is_superuser: bool,
}

struct Model {
    roles: [Role; ROLES],
    /// Pairs of a member and its group, which has a higher number.
    memberships: BTreeSet<(usize, usize)>,
    owners: [usize; OBJECTS.len()],
    /// An owner has all privileges as grants, until they are revoked.
    grants: BTreeSet<(Object, usize, &'static str)>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    scene.start_node();
    let mut superuser = scene.connect(&[])?;
    superuser.set_up(SETUP)?;
    let mut model = Model {
        roles: std::array::from_fn(|role| Role { name: format!("r{role}"), inherits: true, is_superuser: false }),
        memberships: BTreeSet::new(),
        owners: [PUBLIC; OBJECTS.len()],
        grants: [(Schema, PUBLIC, "USAGE"), (Function, PUBLIC, "EXECUTE")].into(),
    };
    let mut clients = [scene.connect(&[("user", "r0")])?, scene.connect(&[("user", "r1")])?];
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        let statements = [scene.choose(&STATEMENTS), scene.choose(&STATEMENTS)];
        for _ in 0..CHANGES_PER_STEP {
            let object = scene.choose(&[statements[0].1, statements[0].1, statements[1].1, Table, Schema]);
            let keeps_snapshot = scene.one_in(3);
            if keeps_snapshot {
                clients[0].set_up("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")?;
            }
            superuser.set_up(&model.change(scene, object))?;
            if keeps_snapshot {
                let (sql, object) = scene.choose(&QUERIES);
                let needed = if object == Function { "EXECUTE" } else { "SELECT" };
                attempt(&mut clients[0], sql, model.allows(0, sql, object, &[needed]))?;
            }
            for (sql, object, needed) in statements {
                let user = scene.choose(&[0, 0, 1]);
                attempt(&mut clients[user], sql, model.allows(user, sql, object, needed))?;
            }
        }
        superuser.set_up("BEGIN; SELECT FROM s.t FOR UPDATE")?;
        let answer = clients[0].ask(&[query("TABLE pg_locks")]);
        let shows_key = answer.iter().any(|said| format!("{said:?}").contains("(4711)"));
        clients[0].check(shows_key == model.may_read(0), || "the key exactly if the user may read the table".into())?;
        superuser.run(Style::Simple, "ROLLBACK", &[Said::tag("ROLLBACK")], Status::Idle)?;
    }

    // A connection gains nothing when its role is gone, even if a superuser gets the name.
    let name = &model.roles[0].name;
    for (altered, granted, _) in OBJECTS {
        superuser.set_up(&format!("ALTER {altered} OWNER TO orrery; REVOKE ALL ON {granted} FROM {name}, PUBLIC"))?;
    }
    superuser.set_up(&format!("DROP ROLE {name}; CREATE USER {name} SUPERUSER"))?;
    attempt(&mut clients[0], scene.choose(&STATEMENTS).0, false)?;
    clients.into_iter().chain([superuser]).try_for_each(Client::hang_up)
}

impl Model {
    /// Whether a user has the privileges of a role.
    fn inherits(&self, user: usize, role: usize) -> bool {
        let leads_there = |&(member, group): &(usize, usize)| member == user && self.inherits(group, role);
        user == role || self.roles[user].inherits && self.memberships.iter().any(leads_there)
    }

    fn is_superuser(&self, user: usize) -> bool {
        self.roles.get(user).is_none_or(|role| role.is_superuser)
    }

    fn has(&self, user: usize, object: Object, privilege: &'static str) -> bool {
        let mut grantees = (0..ROLES).filter(|role| self.inherits(user, *role)).chain([PUBLIC]);
        self.is_superuser(user) || grantees.any(|grantee| self.grants.contains(&(object, grantee, privilege)))
    }

    fn may_read(&self, user: usize) -> bool {
        self.has(user, Table, "SELECT") && self.has(user, Schema, "USAGE")
    }

    fn allows(&self, user: usize, sql: &str, object: Object, needed: &[&'static str]) -> bool {
        let owner = self.owners[object as usize];
        let reaches_table = match object {
            Table => self.has(user, Schema, "USAGE"),
            _ if sql.contains("s.t") && !self.may_read(user) => false,
            // The names of a view were resolved when it was created.
            View => needed.is_empty() || self.is_superuser(user) || self.has(owner, Table, "SELECT"),
            Function => self.may_read(owner),
            Sequence | Schema => true,
        };
        let owns = self.is_superuser(user) || self.inherits(user, owner);
        reaches_table
            && (owns || !needed.is_empty())
            && needed.iter().all(|privilege| self.has(user, object, privilege))
    }

    /// Draws a change of an object or of a role, and applies it.
    fn change(&mut self, scene: &mut Scene, object: Object) -> String {
        let role = scene.below(ROLES);
        let Role { name, inherits, is_superuser } = &mut self.roles[role];
        let no = |is_given: bool| if is_given { "" } else { "NO" };
        match scene.below(16) {
            0 => {
                *inherits = !*inherits;
                format!("ALTER ROLE {name} {}INHERIT", no(*inherits))
            }
            1 => {
                *is_superuser = !*is_superuser && scene.one_in(5);
                format!("ALTER ROLE {name} {}SUPERUSER", no(*is_superuser))
            }
            2 => {
                // Two roles swap their names.
                let other = (role + 1) % ROLES;
                let (first, second) = (name.clone(), self.roles[other].name.clone());
                let sql = format!(
                    "ALTER ROLE {first} RENAME TO x; ALTER ROLE {second} RENAME TO {first}; ALTER ROLE x RENAME TO {second}"
                );
                (self.roles[role].name, self.roles[other].name) = (second, first);
                sql
            }
            3..6 => {
                let pair = scene.choose(&[(0, 1), (0, 2), (1, 2)]);
                let (member, group) = (&self.roles[pair.0].name, &self.roles[pair.1].name);
                if self.memberships.remove(&pair) {
                    return format!("REVOKE {group} FROM {member}");
                }
                self.memberships.insert(pair);
                format!("GRANT {group} TO {member}")
            }
            6 | 7 => self.change_owner(object, role),
            _ => self.change_grants(scene, object),
        }
    }

    /// The new owner gets the privileges of the old one.
    fn change_owner(&mut self, object: Object, new: usize) -> String {
        let (altered, _, privileges) = OBJECTS[object as usize];
        let old = std::mem::replace(&mut self.owners[object as usize], new);
        for &privilege in privileges {
            if old == PUBLIC || self.grants.remove(&(object, old, privilege)) {
                self.grants.insert((object, new, privilege));
            }
        }
        format!("ALTER {altered} OWNER TO {}", self.roles[new].name)
    }

    fn change_grants(&mut self, scene: &mut Scene, object: Object) -> String {
        let (_, granted, all) = OBJECTS[object as usize];
        let (one, grantee) = ([scene.choose(all)], scene.below(ROLES + 1));
        let (word, privileges) = if scene.one_in(4) { ("ALL", all) } else { (one[0], &one[..]) };
        let name = self.roles.get(grantee).map_or("PUBLIC", |role| &role.name);
        if scene.one_in(3) == (object == Schema) {
            self.grants
                .retain(|&(on, to, privilege)| (on, to) != (object, grantee) || !privileges.contains(&privilege));
            return format!("REVOKE {word} ON {granted} FROM {name}");
        }
        self.grants.extend(privileges.iter().map(|&privilege| (object, grantee, privilege)));
        format!("GRANT {word} ON {granted} TO {name}")
    }
}

fn attempt(client: &mut Client, sql: &str, is_allowed: bool) -> Result<(), Wrong> {
    // Only COPY FROM waits for the end of its data. After the others, that message means nothing.
    let answer = client.ask(&[query("BEGIN"), query(sql), Frontend::CopyDone, query("ROLLBACK")]);
    let errors: Vec<Said> = answer.into_iter().filter(|said| matches!(said, Said::Error(_) | Said::End)).collect();
    client.compare(&errors, (!is_allowed).then(|| Said::error("42501")).as_slice())
}
