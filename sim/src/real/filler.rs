//! Filler rows. The workloads write so little that a node would hardly need space or a new file during a short fault. So one
//! more client writes wide rows while disks are full or ports are flooded, and removes them afterwards.

use scenarios::Client as _;
use scenarios::real::is_transient;
use sim_clients::complete;
use sim_core::verdict::Verdict;

use super::client::RealClient;
use super::{Halt, finding, schema};

/// The statements of one fault. Each writes 32 kB.
const INSERTS: usize = 16;

pub(super) struct Filler<'a>(RealClient<'a>);

impl<'a> Filler<'a> {
    /// Needs a cluster without faults. The client stays connected.
    pub fn create(mut client: RealClient<'a>) -> Result<Self, Halt> {
        schema::persist(&mut client, "CREATE TABLE IF NOT EXISTS filler (body TEXT)")?;
        Ok(Self(client))
    }

    /// Stops at the first refusal.
    pub fn write(&mut self) -> Result<(), Halt> {
        let sql = "INSERT INTO filler VALUES (repeat(md5(random()::text), 1000))";
        match (0..INSERTS).find_map(|_| complete(self.0.execute(sql, &[]))?.err()) {
            Some(failure) if !is_transient(&failure) => {
                Err(Verdict::Safety(finding("answers", "impossible-answer", format!("`{sql}` fails: {failure}")))
                    .into())
            }
            _ => Ok(()),
        }
    }

    /// Also removes the old versions, or a long run would fill its disks for good.
    pub fn remove(mut self) -> Result<(), Halt> {
        schema::persist(&mut self.0, "DROP TABLE IF EXISTS filler")?;
        schema::persist(&mut self.0, "VACUUM FULL")
    }
}
