//! A role whose privileges and policy change while it reads.
//!
//! The role `reader` has `moving` by a grant, and `lists` through its group, where a policy hides a third of the rows. Its queries
//! have the same texts as those of the superuser, so both meet in the caches.
//!
//! A transaction that keeps its snapshot gets the rights of the present, whose versions it cannot read. So each change is also
//! noted in [`Changes`].

use sim_core::in_words;
use std::cell::RefCell;

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::lists::{Read, Table};
use crate::mixed::session::Session;
use crate::mixed::versions::Subject;
use crate::mixed::work::{Choices, Level};
use crate::mixed::{Failure, Mix};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    ChangeAccess(Table),
    ChangePolicy,
    Read(Read),
}

/// The changes that transactions have begun.
pub type Changes = RefCell<Vec<Change>>;

pub struct Change {
    subject: Subject,
    version: i64,
    /// How many versions come before it, if it commits.
    place: usize,
}

impl Ingredient for Action {
    type Generator = ();

    fn setup(_: &Mix<'_>) -> Vec<String> {
        let objects = "CREATE ROLE readers; CREATE ROLE reader; GRANT readers TO reader; \
            GRANT SELECT ON lists TO readers; GRANT SELECT ON moving TO reader; \
            ALTER TABLE lists ENABLE ROW LEVEL SECURITY; CREATE POLICY thirds ON lists USING (k % 3 <> 0)";
        vec![Subject::Grant.setup(), Subject::Membership.setup(), Subject::Policy.setup(), objects.into()]
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        match choices.below(8) {
            0..2 => Self::ChangeAccess(choices.choose(&Table::ALL)),
            2 => Self::ChangePolicy,
            3..5 => Self::Read(Read::draw(choices)),
            _ => Self::Read(Read {
                is_prepared: choices.percent(50),
                ..Read::by_key(choices.choose(&Table::ALL).whole())
            }),
        }
    }

    fn audit() -> Vec<Self> {
        Table::ALL.map(|table| Self::Read(Read::by_key(table.whole()))).to_vec()
    }

    fn place(&self) -> Place {
        if matches!(self, Self::Read(_)) { Place::Anywhere } else { Place::Inside }
    }

    fn errors(&self) -> &'static [SqlState] {
        if matches!(self, Self::Read(_)) { &[SqlState::INSUFFICIENT_PRIVILEGE] } else { &[] }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        let sql = match *self {
            Self::Read(read) => return judge_read(session, read).await,
            Self::ChangePolicy => {
                let hidden = renew(Subject::Policy, session).await? % 3;
                format!("ALTER POLICY thirds ON lists USING (k % 3 <> {hidden})")
            }
            Self::ChangeAccess(table) => {
                let (subject, granted) = access(table);
                if allows(renew(subject, session).await?) {
                    format!("GRANT {granted} TO reader")
                } else {
                    format!("REVOKE {granted} FROM reader")
                }
            }
        };
        session.query(&sql).await.map(drop)
    }
}

async fn renew(subject: Subject, session: &mut Session<'_, '_>) -> Result<i64, Failure> {
    let version = subject.renew(session).await?;
    let place = subject.read(session).await?.len() - 1;
    session.mix.ingredients.roles.borrow_mut().push(Change { subject, version, place });
    Ok(version)
}

/// The versions that may have been the present one since the read that returned `before`.
async fn in_force(subject: Subject, session: &mut Session<'_, '_>, before: &[i64]) -> Result<Vec<i64>, Failure> {
    let mut versions = subject.since(session, before).await?;
    if matches!(session.level(), Some(Level::RepeatableRead | Level::Serializable)) {
        let changes = session.mix.ingredients.roles.borrow();
        // Without locks, another transaction can commit a version in the place of an own one.
        let own = session.view().own_appends(subject as u64);
        let later = changes.iter().filter(|change| change.subject == subject && change.place + own >= before.len());
        versions.extend(later.map(|change| change.version));
    }
    Ok(versions)
}

/// What lets the role read a table: its versions, and its name in GRANT.
fn access(table: Table) -> (Subject, &'static str) {
    match table {
        Table::Lists => (Subject::Membership, "readers"),
        Table::Moving => (Subject::Grant, "SELECT ON moving"),
    }
}

fn allows(version: i64) -> bool {
    version % 3 != 1
}

async fn judge_read(session: &mut Session<'_, '_>, read: Read) -> Result<(), Failure> {
    let table = read.rows.table;
    let (subject, _) = access(table);
    let accesses = subject.read(session).await?;
    let policies = Subject::Policy.read(session).await?;
    let found = read_as_reader(session, read).await?;
    let accesses = in_force(subject, session, &accesses).await?;
    let is_right = accesses.iter().any(|version| allows(*version) == found.is_some());
    session.require(is_right, "privilege", || {
        in_words!("with the versions {accesses:?} of its access, the role gets {found:?} of {}", table.name())
    })?;
    let Some(found) = found else { return Ok(()) };
    let policies = in_force(Subject::Policy, session, &policies).await?;
    let explains = |policy: &i64| {
        let visible = read.rows.ks(session.mix).filter(|k| table == Table::Moving || *k as i64 % 3 != policy % 3);
        visible.map(|k| table.key(k)).eq(found.iter().copied())
    };
    session.require(policies.iter().any(explains), "policy", || {
        in_words!("with the versions {policies:?} of the policy, the role sees the lists {found:?}")
    })
}

/// Returns the keys of the lists, or `None` if the read is denied.
async fn read_as_reader(session: &mut Session<'_, '_>, read: Read) -> Result<Option<Vec<u64>>, Failure> {
    let (enter, leave) = match session.level() {
        Some(_) => ("SAVEPOINT reading; SET ROLE reader", "ROLLBACK TO reading"),
        None => ("SET ROLE reader", "RESET ROLE"),
    };
    session.insist(enter).await?;
    let view = session.view();
    let result = read.send(session, "").await;
    session.insist(leave).await?;
    if result.as_ref().is_err_and(|failure| failure.state() == Some(SqlState::INSUFFICIENT_PRIVILEGE)) {
        return Ok(None);
    }
    let lists = read.rows.table.parse(session, &result?)?;
    session.saw(&view, &lists, false)?;
    Ok(Some(lists.into_iter().map(|(key, _)| key).collect()))
}
