//! Lets a program reach the simulated servers.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use server::hosting::Socket;
use sql_programs::SESSIONS;

use crate::machines::{Machine, World};
use crate::sql::Connection;

/// A subquery for each row of a large table would take minutes.
const MOST_STEPS: u32 = 1_000_000;

#[derive(Clone)]
pub(super) struct Host {
    pub world: Rc<World>,
    /// The machine of each session.
    pub gateways: [Rc<Machine>; SESSIONS],
}

impl sql_programs::Host for Host {
    type Socket = Socket;

    /// Most statements have ended by then.
    const FIRST_LOOK: Duration = Duration::from_millis(40);

    async fn connect(&self, session: usize) -> io::Result<Socket> {
        let settings = [("search_path", "dp".to_owned()), ("max_steps", MOST_STEPS.to_string())];
        let connection = Connection::open_with(&self.world, &self.gateways[session], &settings).await;
        connection.map(Connection::into_socket).map_err(|failure| io::Error::other(failure.to_string()))
    }

    async fn sleep(duration: Duration) {
        madsim::time::sleep(duration).await;
    }
}
