use std::fs;
use std::path::Path;

use engine::disk::MemDisk;
use engine::node::Freshness;
use engine::plugin::Plugins;
use engine::sql::{ServerSettings, SessionDefault};
use engine::storage::Storage as _;

use super::*;

fn sources(place: &Path, file: impl AsRef<[u8]>, variables: &[(&str, &str)], flags: &[(&str, &str)]) -> Sources {
    fs::write(place.join("orrery.toml"), file).unwrap();
    let flag = |(name, value): &(&str, &str)| (Definition::find(name, &Origin::Statement).unwrap(), value.into());
    let mut flags: Vec<_> = flags.iter().map(flag).collect();
    flags.push(flag(&("data", place.to_str().unwrap())));
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into())).collect();
    Sources { file: Some(place.join("orrery.toml")), variables, flags }
}

fn refusal(file: impl AsRef<[u8]>, variables: &[(&str, &str)]) -> String {
    let place = tempfile::tempdir().unwrap();
    let error = SharedSettings::load(&sources(place.path(), file, variables, &[])).unwrap_err();
    error.to_string().replace(&format!("{}/", place.path().display()), "")
}

#[test]
fn each_default_reads_back_as_it_is_shown() {
    for definition in DEFINITIONS.iter().filter(|definition| definition.name != "data") {
        let mut settings = Settings::default();
        let shown = (definition.show)(&settings);
        assert_eq!((definition.set)(&mut settings, shown.as_ref()), Some(()), "{}", definition.name);
        assert_eq!(settings, Settings::default(), "{}", definition.name);
    }
}

#[test]
fn the_manual_has_each_setting_with_its_default() {
    let manual = include_str!("../../../docs/database/configuration.md");
    for Definition { name, show, change, .. } in DEFINITIONS {
        let default = Some(show(&Settings::default())).filter(|shown| !shown.is_empty());
        let default = default.map_or_else(|| "none".into(), |shown| format!("`{shown}`"));
        let row = format!("| `{name}` | {default} | {} |", format!("{change:?}").to_lowercase());
        assert!(manual.contains(&row), "docs/database/configuration.md lacks {row}");
    }
}

#[test]
fn a_flag_overrides_a_variable_which_overrides_alter_system_which_overrides_the_file() {
    let place = tempfile::tempdir().unwrap();
    fs::write(place.path().join("altered.toml"), "retention = 22\nflush_entries = 22\nmax_connections = 22").unwrap();
    let file = "retention = 11\nflush_entries = 11\nmax_connections = 11\nraft_log_size = '11MB'";
    let variables = [("ORRERY_RETENTION", "33"), ("ORRERY_FLUSH_ENTRIES", "33")];
    let shared = SharedSettings::load(&sources(place.path(), file, &variables, &[("retention", "44")])).unwrap();
    let listed = shared.list();
    let of = |name| listed.iter().find(|setting| setting.name == name).map(|one| (&*one.value, one.source)).unwrap();
    assert_eq!(of("retention"), ("44", "command line"));
    assert_eq!(of("flush_entries"), ("33", "environment variable"));
    assert_eq!(of("max_connections"), ("22", "ALTER SYSTEM"));
    assert_eq!(of("raft_log_size"), ("11MB", "configuration file"));
    assert_eq!(of("pool_size"), ("64MB", "default"));
}

#[test]
fn session_defaults_have_the_same_precedence_and_outlive_a_restart() {
    let place = tempfile::tempdir().unwrap();
    let file = "lock_timeout = 1\nTimeZone = 'UTC'\noptimizer = true";
    let sources = sources(place.path(), file, &[("ORRERY_OPTIMIZER", "off")], &[]);
    let shared = SharedSettings::load(&sources).unwrap();
    shared.alter(Some("lock_timeout"), Some("2s")).unwrap();
    shared.alter(Some("app.odd"), Some("\"\n\u{7f}")).unwrap();
    for (name, value) in [("optimizer", "on"), ("work_mem", "1TB"), ("jit", "on"), ("application_name", "\0")] {
        shared.alter(Some(name), Some(value)).unwrap_err();
    }
    let expected = [
        SessionDefault::new("app.odd", "\"\n\u{7f}", "ALTER SYSTEM"),
        SessionDefault::new("lock_timeout", "2s", "ALTER SYSTEM"),
        SessionDefault::new("optimizer", "off", "environment variable"),
        SessionDefault::new("timezone", "UTC", "configuration file"),
    ];
    for settings in [shared, SharedSettings::load(&sources).unwrap()] {
        assert_eq!(settings.session_defaults().unwrap()[..], expected);
    }
}

#[test]
fn a_file_from_windows_has_values_of_all_kinds() {
    let place = tempfile::tempdir().unwrap();
    let file = "\u{feff}pool_size = '2 GiB'\r\nauthentication_timeout = \"90s\" # long\r\nrequire_tls = false\r\n\
                retention = 1_000\r\njoin = [\r\n'a:1', '[::1]:2']\r\npeer_listen = '127.0.0.1:0'\r\n";
    let found = SharedSettings::load(&sources(place.path(), file, &[], &[])).unwrap().get();
    assert_eq!((found.pool_size, found.retention), (2 << 30, 1_000));
    assert_eq!(found.authentication_timeout, Duration::from_secs(90));
    assert_eq!(found.join, ["a:1", "[::1]:2"]);
}

#[test]
fn a_mistake_has_its_place_and_a_remedy() {
    let file = |text: &str| refusal(text, &[]);
    assert_eq!(
        file("\r\npool-sise = 1"),
        r#"orrery.toml:2: there is no setting "pool-sise"; did you mean "pool_size"?"#
    );
    assert_eq!(
        file("# pages\n\npage_size = '3kB'\nengine = 1"),
        r#"orrery.toml:3: page_size cannot be "3kB"; it must be a power of two from 512B to 32kB; or off"#
    );
    assert_eq!(file("sync = 1.5"), r#"orrery.toml:1: sync cannot be "1.5"; it must be full, data or off"#);
    assert!(file("pool_size = '99999999999TB'").contains("it must be a size from 128kB to 1TB"));
    assert!(file("retention = 10\npool_size = 64MB").starts_with("orrery.toml:2: "));
    assert!(file("retention = 10\nretention = 20").starts_with("orrery.toml:2: duplicate key"));
    assert!(file("[storage]\nengine = 'btree'").ends_with("write all settings at the top level"));
    assert!(refusal(b"\n# \xe4", &[]).starts_with("orrery.toml:2: the text is not UTF-8"));
    assert!(file("sync = 'off'\npeer_listen = '127.0.0.1:0'").starts_with("sync cannot be off with peer_listen"));
    assert!(file("engine = 'bitcask'\npool_size = '1GB'").ends_with("not for the engine bitcask"));
    assert!(file("engine = 'lsm'\nheap = true").ends_with("and heap are not for the engine lsm"));
    assert_eq!(
        refusal("", &[("ORRERY_LISTN", "")]),
        r#"the variable ORRERY_LISTN: there is no setting "listn"; did you mean ORRERY_LISTEN?"#
    );
    assert!(refusal("", &[("ORRERY_PORT", "5432")]).starts_with("the variable ORRERY_PORT: there is no setting"));
}

#[test]
fn an_empty_path_turns_neither_encryption_nor_the_audit_off() {
    for name in ["key_file", "audit_log"] {
        let variable = format!("ORRERY_{}", name.to_uppercase());
        for error in [refusal("", &[(variable.as_str(), "")]), refusal(format!("{name} = ''"), &[])] {
            assert!(error.ends_with(&format!(r#"{name} cannot be ""; it must be a path; or off"#)), "{error}");
        }
    }
}

#[test]
fn the_variables_of_kubernetes_are_no_settings() {
    let place = tempfile::tempdir().unwrap();
    let variables = [
        ("ORRERY_SERVICE_HOST", "127.0.0.1"),
        ("ORRERY_SERVICE_PORT_SQL", "5433"),
        ("ORRERY_PORT", "tcp://127.0.0.1:5433"),
        ("ORRERY_PEERS_PORT_7001_TCP_PROTO", "tcp"),
        ("PATH", "/bin"),
    ];
    SharedSettings::load(&sources(place.path(), "", &variables, &[])).unwrap();
}

#[test]
fn a_reload_is_whole_or_nothing_and_names_what_needs_a_restart() {
    let place = tempfile::tempdir().unwrap();
    let shared = SharedSettings::load(&sources(place.path(), "max_connections = 5", &[], &[])).unwrap();
    let reload = |text: &str| fs::write(place.path().join("orrery.toml"), text).map(|()| shared.reload()).unwrap();
    let waiting = reload("max_connections = 6\npool_size = '1GB'").unwrap();
    assert_eq!(waiting, ["pool_size stays 64MB until a restart makes it 1GB"]);
    assert_eq!((shared.get().max_connections, shared.get().pool_size), (6, 64 << 20));
    reload("max_connections = 7\npool_size = 'much'").unwrap_err();
    // The server has no certificates until it starts again.
    reload("max_connections = 7\nrequire_tls = true\ncertificates = 'c'").unwrap_err();
    assert_eq!(shared.get().max_connections, 6);
    assert!(reload("").unwrap().is_empty());
    assert_eq!(shared.get().max_connections, Settings::default().max_connections);
}

#[test]
fn alter_system_changes_nothing_unless_it_has_written_its_file() {
    let place = tempfile::tempdir().unwrap();
    let shared = SharedSettings::load(&sources(place.path(), "", &[], &[])).unwrap();
    fs::create_dir(place.path().join("altered.toml.new")).unwrap();
    let error = shared.alter(Some("max_connections"), Some("5")).unwrap_err();
    assert_eq!(error.state, engine::sql::SqlState::IO_ERROR);
    assert_eq!(shared.get().max_connections, Settings::default().max_connections);
}

#[test]
fn a_new_store_has_the_pages_and_the_pool_of_the_settings() {
    let settings = Settings { page_size: Some(8 << 10), pool_size: 1 << 20, ..Settings::default() };
    let store = settings
        .open_store(&engine::disk::AnyDisk::local(MemDisk::new()), Freshness::Kept, &Plugins::default())
        .unwrap();
    let survey = store.sample().unwrap().unwrap();
    assert_eq!((survey.page_size, survey.pool.capacity), (8 << 10, 128));
}
