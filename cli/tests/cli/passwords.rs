//! `orrery password`

use crate::nodes::{Node, fails};
use crate::support::{orrery, run, text};

#[test]
fn one_member_resets_the_password_for_its_cluster() {
    let place = tempfile::tempdir().unwrap();
    let first = Node::start(&place.path().join("first"), None);
    let second = Node::start(&place.path().join("second"), Some(&first));
    first.sql("ALTER ROLE orrery PASSWORD 'forgotten'");
    let reset = |input: &str| run(orrery().args(["password", second.directory()]), input);
    let logs_in = |password: &str| {
        run(orrery().env("PGPASSWORD", password).args(["sql", &first.served.url()]), "").status.success()
    };
    fails(&["password", &second.peers], "with its directory");
    for input in ["", "\n", "two\nlines\n"] {
        assert_eq!(reset(input).status.code(), Some(1), "{input:?}");
    }
    // libpq does not normalise this letter. The second password is longer than a block of HMAC.
    for password in ["it's \\ \u{1d2c}".to_owned(), "\u{1d2c}".repeat(30)] {
        text(&reset(&format!("{password}\n")));
        assert!(logs_in(&password));
    }
    assert!(!logs_in("forgotten"));
}
