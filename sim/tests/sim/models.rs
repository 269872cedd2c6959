//! Lets a real PostgreSQL check the models of the dialogues, wherever they claim to be PostgreSQL's.

use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use sim_sessions::Topic;
use sim_sessions::witness::{PRELUDE, testify};

use crate::real::Postgres;

/// The other topics are about Orrery's own features, or have a second Orrery as their judge.
const TOPICS: [Topic; 13] = [
    Topic::Algebra,
    Topic::Constraints,
    Topic::Copy,
    Topic::Cursors,
    Topic::Locks,
    Topic::Policies,
    Topic::Prepared,
    Topic::Privileges,
    Topic::Queries,
    Topic::Schemas,
    Topic::Transactions,
    Topic::Values,
    Topic::Writes,
];

const DROP_ROLES: &str = "DO $$ DECLARE role text; BEGIN \
    FOR role IN SELECT rolname FROM pg_roles WHERE rolname !~ '^(pg_|postgres$|orrery$)' LOOP EXECUTE format('DROP ROLE %I', role); END LOOP; END $$";

#[test]
#[ignore = "needs PostgreSQL 15"]
fn postgres_answers_as_the_models_do() {
    let postgres = Postgres::start_with("--auth-host=trust");
    postgres.query("CREATE USER orrery SUPERUSER");
    let address = postgres.url.split(['@', '/']).nth(3).unwrap();
    let connect = || {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(Duration::from_secs(20))).map(|()| socket)
    };
    let create = "CREATE DATABASE dialogue TEMPLATE template0 ENCODING UTF8 LOCALE 'C.UTF-8'";
    let renew = ["DROP DATABASE IF EXISTS dialogue WITH (FORCE)", DROP_ROLES, create, r"\connect dialogue", PRELUDE];
    for topic in TOPICS {
        let mut confirmed = 0;
        for seed in 0..effort::scaled(8) as u32 {
            let commands = renew.iter().flat_map(|sql| ["-c", sql]);
            let renewed =
                Command::new("psql").args(["-Xq", "-v", "ON_ERROR_STOP=1", &postgres.url]).args(commands).output();
            assert!(renewed.as_ref().unwrap().status.success(), "{renewed:?}");
            let testimony = testify((topic, seed, 6), "dialogue", connect).unwrap();
            let tolerated = testimony.tolerated;
            assert!(
                testimony.mismatch.is_none(),
                "{topic:?} {seed}, after {tolerated:?}:\n{}",
                testimony.mismatch.unwrap()
            );
            confirmed += testimony.confirmed;
        }
        // A login is one answer.
        assert!(confirmed > 4, "{topic:?} has ended before its first statements");
    }
}
