//! Prepared statements beside changes of their table. Parse and PREPARE share their names.
//!
//! A driver decodes rows by the description that it has kept. So a statement must fail once its columns have changed.

use std::collections::BTreeMap;

use engine_postgres::message::{Bind, Frontend, Status, Target};

use crate::systems::sessions::client::{Client, bind, execute, parse};
use crate::systems::sessions::said::{Said, Wrong};
use crate::systems::sessions::scene::Scene;

/// Types with their OIDs. Each column has the value 7.
const TYPES: [(&str, u32); 4] = [("int", INT), ("bigint", 20), ("text", 25), ("numeric", 1700)];
const INT: u32 = 23;

const READY: Said = Said::Ready(Status::Idle);

/// Names and OIDs.
type Columns = Vec<(String, u32)>;

struct Dialogue<'s> {
    scene: &'s mut Scene,
    client: Client,
    table: String,
    columns: Columns,
    /// The statements by name, with the columns that they had at first.
    prepared: BTreeMap<&'static str, Columns>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let table = format!("rows{}", scene.id);
    let (mut client, mut other) = (scene.connect(&[])?, scene.connect(&[])?);
    client.set_up(&format!("CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES (7)"))?;
    let mut dialogue = Dialogue { scene, client, table, columns: vec![("id".into(), INT)], prepared: BTreeMap::new() };
    for _ in 0..steps {
        let name = dialogue.scene.choose(&["p", "q"]);
        let exists = dialogue.prepared.contains_key(name);
        match dialogue.scene.below(10) {
            0 => other.set_up(&dialogue.alter())?,
            1..3 => dialogue.remove(name)?,
            3 => dialogue.prepare(name)?,
            4 => dialogue.run(name)?,
            _ if exists => dialogue.run(name)?,
            _ => dialogue.prepare(name)?,
        }
    }
    dialogue.client.hang_up().and(other.hang_up())
}

impl Dialogue<'_> {
    /// Changes a column of the model, and returns the statement that does the same.
    fn alter(&mut self) -> String {
        let (name, (datatype, oid)) = (self.scene.choose(&["a", "b"]), self.scene.choose(&TYPES));
        let action = match self.columns.iter().position(|(column, _)| column == name) {
            None => {
                self.columns.push((name.into(), oid));
                format!("ADD {name} {datatype} DEFAULT '7'")
            }
            Some(place) if self.scene.one_in(2) => {
                self.columns.remove(place);
                format!("DROP {name}")
            }
            Some(place) => {
                self.columns[place].1 = oid;
                format!("ALTER {name} DROP DEFAULT, ALTER {name} TYPE {datatype} USING {name}::{datatype}")
            }
        };
        format!("ALTER TABLE {} {action}", self.table)
    }

    fn prepare(&mut self, name: &'static str) -> Result<(), Wrong> {
        let sql = format!("SELECT * FROM {} WHERE id = $1", self.table);
        let (is_declared, exists) = (self.scene.one_in(2), self.prepared.contains_key(name));
        self.prepared.entry(name).or_insert_with(|| self.columns.clone());
        let answer = |said| if exists { Said::error("42P05") } else { said };
        if self.scene.one_in(2) {
            let sql = format!("PREPARE {name} {}AS {sql}", if is_declared { "(int) " } else { "" });
            return self.client.run(self.scene.style(), &sql, &[answer(Said::tag("PREPARE"))], Status::Idle);
        }
        let oids: &[u32] = if is_declared { &[INT] } else { &[] };
        let messages = [parse(name, &sql, oids), Frontend::Describe(Target::Statement(name.into())), Frontend::Sync];
        self.client.expect(&messages, &[answer(Said::Parameters(vec![INT])), READY])?;
        if exists { Ok(()) } else { self.check_columns() }
    }

    fn check_columns(&self) -> Result<(), Wrong> {
        let described: Columns = self.client.columns.iter().map(|column| (column.name.clone(), column.oid)).collect();
        self.client.check(described == self.columns, || format!("the columns {:?}, not {described:?}", self.columns))
    }

    fn remove(&mut self, name: &'static str) -> Result<(), Wrong> {
        let existed = self.prepared.remove(name).is_some();
        let (sql, answer) = match self.scene.below(4) {
            0 => {
                return self
                    .client
                    .expect(&[Frontend::Close(Target::Statement(name.into())), Frontend::Sync], &[READY]);
            }
            1 => {
                self.prepared.clear();
                let sql = self.scene.choose(&["DEALLOCATE ALL", "DISCARD ALL"]);
                (sql.to_owned(), Said::tag(sql))
            }
            _ => (format!("DEALLOCATE {name}"), if existed { Said::tag("DEALLOCATE") } else { Said::error("26000") }),
        };
        self.client.run(self.scene.style(), &sql, &[answer], Status::Idle)
    }

    fn run(&mut self, name: &'static str) -> Result<(), Wrong> {
        let id: i32 = self.scene.choose(&[7, 7, 8]);
        let answer = match self.prepared.get(name) {
            None => vec![Said::error("26000"), READY],
            Some(columns) if *columns != self.columns => vec![Said::error("0A000"), READY],
            Some(columns) if id == 7 => vec![Said::row(columns.iter().map(|_| 7)), Said::tag("SELECT 1"), READY],
            Some(_) => vec![Said::tag("SELECT 0"), READY],
        };
        let (mut messages, bound) = match self.scene.below(3) {
            0 => (vec![parse("", &format!("EXECUTE {name} (1 + {})", id - 1), &[])], bind("", "")),
            1 => (Vec::new(), Bind { params: vec![Some(id.to_string().into())], ..bind("", name) }),
            _ => {
                let params = vec![Some(id.to_be_bytes().to_vec().into())];
                (Vec::new(), Bind { param_formats: vec![1], params, ..bind("", name) })
            }
        };
        let describes = self.scene.one_in(2);
        messages.push(Frontend::Bind(bound));
        messages.extend(describes.then(|| Frontend::Describe(Target::Portal(String::new()))));
        messages.extend([execute("", 0), Frontend::Sync]);
        self.client.expect(&messages, &answer)?;
        match &answer[0] {
            // Drivers prepare again if they see this.
            Said::Error(state) if state == "0A000" => {
                self.client.check_field(b'R', |routine| routine == "RevalidateCachedQuery", "RevalidateCachedQuery")
            }
            Said::Row(_) if describes => self.check_columns(),
            _ => Ok(()),
        }
    }
}
