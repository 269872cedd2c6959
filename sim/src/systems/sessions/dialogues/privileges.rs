//! Privileges: the superuser grants and revokes them, and a connection of a role tries what they allow.

use std::collections::BTreeSet;

use engine_postgres::message::Frontend;

use crate::systems::sessions::client::{Client, query};
use crate::systems::sessions::said::{Said, Wrong};
use crate::systems::sessions::scene::Scene;

const PRIVILEGES: [&str; 5] = ["SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE"];

/// Statements on the table `@`, with the privileges that they need. One that reads a column needs SELECT.
const STATEMENTS: [(&str, &[&str]); 13] = [
    ("SELECT n FROM @", &["SELECT"]),
    ("SELECT 1 WHERE EXISTS (SELECT FROM @)", &["SELECT"]),
    ("COPY @ TO STDOUT", &["SELECT"]),
    ("INSERT INTO @ VALUES (1)", &["INSERT"]),
    ("INSERT INTO @ VALUES (1) RETURNING n", &["INSERT", "SELECT"]),
    ("COPY @ FROM STDIN", &["INSERT"]),
    ("UPDATE @ SET n = 2", &["UPDATE"]),
    ("UPDATE @ SET n = n + 1", &["UPDATE", "SELECT"]),
    ("SELECT n FROM @ FOR UPDATE", &["UPDATE", "SELECT"]),
    ("DELETE FROM @", &["DELETE"]),
    ("DELETE FROM @ WHERE n = 1", &["DELETE", "SELECT"]),
    ("MERGE INTO @ USING (VALUES (1)) AS s (m) ON n = m WHEN MATCHED THEN DELETE", &["DELETE", "SELECT"]),
    ("TRUNCATE @", &["TRUNCATE"]),
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Grantee {
    /// The role of the connection.
    User,
    /// A role that the user can be a member of.
    Group,
    Public,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let id = scene.id;
    let (table, mut user, group) = (format!("rows{id}"), format!("user{id}"), format!("group{id}"));
    let mut superuser = scene.connect(&[])?;
    superuser.set_up(&format!("CREATE TABLE {table} (n int); CREATE ROLE {user} LOGIN; CREATE ROLE {group}"))?;
    let mut granted = BTreeSet::new();
    // An owner has all privileges, until they are revoked.
    if scene.one_in(3) {
        superuser.set_up(&format!("ALTER TABLE {table} OWNER TO {group}"))?;
        granted.extend(PRIVILEGES.map(|privilege| (Grantee::Group, privilege)));
    }
    let (mut client, mut is_member) = (scene.connect(&[("user", &user)])?, false);
    for step in 0..steps {
        let grantee = scene.choose(&[Grantee::User, Grantee::Group, Grantee::Public]);
        let name = [&*user, &*group, "PUBLIC"][grantee as usize].to_owned();
        let one = scene.choose(&PRIVILEGES);
        let (word, privileges) = if scene.one_in(5) { ("ALL", &PRIVILEGES[..]) } else { (one, &[one][..]) };
        let change = match scene.below(10) {
            0..4 => {
                granted.extend(privileges.iter().map(|privilege| (grantee, *privilege)));
                format!("GRANT {word} ON {table} TO {name}")
            }
            4..7 => {
                granted.retain(|(to, privilege)| *to != grantee || !privileges.contains(privilege));
                format!("REVOKE {word} ON {table} FROM {name}")
            }
            7..9 => {
                is_member = !is_member;
                if is_member { format!("GRANT {group} TO {user}") } else { format!("REVOKE {group} FROM {user}") }
            }
            _ => {
                let old = std::mem::replace(&mut user, format!("user{id}_{step}"));
                format!("ALTER ROLE {old} RENAME TO {user}")
            }
        };
        superuser.set_up(&change)?;
        let (sql, needed) = scene.choose(&STATEMENTS);
        let has =
            |privilege: &&str| granted.iter().any(|(to, it)| it == privilege && (*to != Grantee::Group || is_member));
        attempt(&mut client, &sql.replace('@', &table), needed.iter().all(has))?;
    }
    // A connection gains nothing when its role is gone.
    superuser.set_up(&format!("REVOKE ALL ON {table} FROM {user}, PUBLIC; DROP ROLE {user}"))?;
    attempt(&mut client, &scene.choose(&STATEMENTS).0.replace('@', &table), false)?;
    client.hang_up().and(superuser.hang_up())
}

fn attempt(client: &mut Client, sql: &str, is_allowed: bool) -> Result<(), Wrong> {
    // Only COPY FROM waits for the end of its data. After the others, that message means nothing.
    let answer = client.ask(&[query(sql), Frontend::CopyDone]);
    let errors: Vec<Said> = answer.into_iter().filter(|said| matches!(said, Said::Error(_) | Said::End)).collect();
    client.compare(&errors, (!is_allowed).then(|| Said::error("42501")).as_slice())
}
