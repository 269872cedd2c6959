//! The plugin in servers on this machine.

use std::path::Path;

use engine::plugin::Plugins;
use engine::storage::{Compaction, Engine};
use server::{Server, Settings, SharedSettings};
use tokio_postgres::{NoTls, SimpleQueryMessage};

use super::{CARDS, LACKS_ENGINE, LACKS_FUNCTION, journal, ledger, ledger_and_witness};

fn settings(data: &Path, engine: Option<Engine>) -> Settings {
    let mut settings = Settings::default();
    settings.data = data.into();
    settings.listen.set_port(0);
    settings.engine = engine;
    settings
}

fn start(settings: Settings, plugins: Plugins) -> Result<Server, String> {
    Server::start_with_plugins(SharedSettings::new(settings), plugins).map_err(|error| error.to_string())
}

/// The first value of each row, or the message of the error.
fn query(server: &Server, sql: &str) -> Result<Vec<String>, String> {
    let executor = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let messages = executor.block_on(async {
        let address = format!("postgres://orrery@{}", server.address());
        let (client, connection) = tokio_postgres::connect(&address, NoTls).await.unwrap();
        tokio::spawn(connection);
        client.simple_query(sql).await.map_err(|error| error.as_db_error().unwrap().message().to_owned())
    })?;
    let first = |message| if let SimpleQueryMessage::Row(row) = message { row.get(0).map(String::from) } else { None };
    Ok(messages.into_iter().filter_map(first).collect())
}

#[test]
fn a_server_keeps_its_engine_and_ends_before_its_plugins() {
    let place = tempfile::tempdir().unwrap();
    let (plugins, shutdowns) = ledger_and_witness(&place.path().join("store"));
    let server = start(settings(place.path(), Some(journal())), plugins).unwrap();
    query(&server, CARDS).unwrap();
    assert_eq!(
        query(&server, "SELECT concat_ws(' ', name, version, functions, engines) FROM orrery_plugins").unwrap(),
        ["ledger 1.0.0 {luhn} {journal}", "witness 2 {} {}"]
    );
    assert!(shutdowns.try_recv().is_err());
    drop(server);
    assert_eq!(shutdowns.try_iter().collect::<Vec<_>>(), [true]);

    assert!(start(settings(place.path(), None), Plugins::default()).err().unwrap().contains(LACKS_ENGINE));
    let server = start(settings(place.path(), None), ledger()).unwrap();
    assert_eq!(query(&server, "SELECT id FROM cards WHERE luhn(number)").unwrap(), ["1"]);
    // This statement is long enough to run on another thread.
    let valid = "SELECT count(*) FROM generate_series(10000, 99999) n WHERE luhn(n::text)";
    assert_eq!(query(&server, valid).unwrap(), ["9000"]);
}

#[test]
fn a_server_refuses_its_settings_before_it_creates_anything() {
    let place = tempfile::tempdir().unwrap();
    let data = place.path().join("new");
    let error = start(settings(&data, Some(journal())), Plugins::default()).err().unwrap();
    assert!(
        error.starts_with("this program has no storage engine journal: choose one of btree, bitcask, lsm"),
        "{error}"
    );
    for engine in [None, Some(journal())] {
        let mut settings = settings(&data, engine);
        settings.compaction = Compaction::Tiered;
        let error = start(settings, ledger()).err().unwrap();
        assert!(error.starts_with("the setting compaction is for the engine lsm"), "{error}");
    }
    assert!(!data.exists());
}

#[test]
fn a_node_without_the_plugin_replicates_the_index_and_refuses_to_write_it() {
    let place = tempfile::tempdir().unwrap();
    let mut first = settings(&place.path().join("first"), Some(journal()));
    first.peer_listen = Some(first.listen);
    let first = start(first, ledger()).unwrap();
    query(&first, CARDS).unwrap();

    let mut second = settings(&place.path().join("second"), None);
    second.peer_listen = Some(second.listen);
    second.join = vec![first.peer_address().unwrap().to_string()];
    let second = start(second, Plugins::default()).unwrap();
    assert_eq!(query(&second, "INSERT INTO cards VALUES (3, '18')").unwrap_err(), LACKS_FUNCTION);
    query(&first, "INSERT INTO cards VALUES (4, '26')").unwrap();
    assert_eq!(query(&second, "SELECT id FROM cards ORDER BY id").unwrap(), ["1", "2", "4"]);
    assert_eq!(query(&first, "SELECT id FROM cards WHERE number IN ('18', '26') AND luhn(number)").unwrap(), ["4"]);
}
