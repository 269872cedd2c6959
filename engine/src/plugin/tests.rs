use engine_base::latch::Latch;

use super::*;
use crate::sql::functions::Argument;
use crate::sql::types::{DataType, Value};
use crate::storage;

type Events = Arc<Latch<Vec<String>>>;

/// Notes its start and its shutdown. It fails to start if its name is `failing`.
struct Noting {
    name: &'static str,
    functions: Vec<&'static Scalar>,
    engines: Vec<&'static str>,
    events: Events,
}

impl Plugin for Noting {
    fn name(&self) -> &'static str {
        self.name
    }

    fn version(&self) -> &'static str {
        "1"
    }

    fn start(&mut self, registrar: &mut Registrar) -> Result<(), StartError> {
        self.events.write().push(format!("+{}", self.name));
        for function in &self.functions {
            registrar.add_function(function);
        }
        for name in &self.engines {
            registrar
                .add_engine(PluginEngine::new(name, |_| Err(storage::Error::NotFormatted { path: String::new() })));
        }
        if self.name == "failing" { Err("no licence".into()) } else { Ok(()) }
    }

    fn shutdown(&mut self) {
        self.events.write().push(format!("-{}", self.name));
    }
}

const fn function(name: &'static str, arguments: &'static [Argument]) -> Scalar {
    Scalar::new(name, arguments, DataType::Boolean, |_| Ok(Value::Boolean(true)))
}

static OF_TEXT: Scalar = function("own", &[Argument::TEXT]);
static OF_INTEGER: Scalar = function("own", &[Argument::INTEGER]);

/// The name, the functions and the engines of a plugin.
type Parts<'a> = (&'static str, &'a [&'static Scalar], &'a [&'static str]);

fn start(plugins: &[Parts<'_>]) -> (Result<Plugins, Error>, Events) {
    let events = Events::default();
    let plugin = |&(name, functions, engines): &Parts<'_>| -> Box<dyn Plugin> {
        Box::new(Noting { name, functions: functions.to_vec(), engines: engines.to_vec(), events: Arc::clone(&events) })
    };
    (Plugins::start(plugins.iter().map(plugin).collect()), events)
}

/// The error, and what has happened.
fn refusal(plugins: &[Parts<'_>]) -> [String; 2] {
    let (result, events) = start(plugins);
    [result.unwrap_err().to_string(), events.read().join(" ")]
}

#[test]
fn plugins_shut_down_in_reverse_order_with_their_last_clone() {
    let (plugins, events) = start(&[("a", &[&OF_TEXT, &OF_INTEGER], &[]), ("b", &[], &["one", "two"])]);
    let plugins = plugins.unwrap();
    assert!(plugins.functions().is_scalar("own") && plugins.engines().len() == 2);
    drop(plugins.clone());
    assert_eq!(events.read().join(" "), "+a +b");
    drop(plugins);
    assert_eq!(events.read().join(" "), "+a +b -b -a");
}

#[test]
fn a_failed_start_shuts_the_earlier_plugins_down() {
    assert_eq!(
        refusal(&[("a", &[], &[]), ("b", &[], &[]), ("failing", &[], &[]), ("c", &[], &[])]),
        ["the plugin failing cannot start: no licence", "+a +b +failing -b -a"]
    );
}

#[test]
fn no_plugin_starts_if_two_have_one_name() {
    assert_eq!(
        refusal(&[("a", &[], &[]), ("b", &[], &[]), ("a", &[], &[])]),
        ["two plugins have the name a: leave one out", ""]
    );
}

#[test]
fn a_name_of_a_function_has_one_owner() {
    static RESERVED: [Scalar; 5] = [
        function("lower", &[Argument::BOOLEAN]),
        function("digest", &[Argument::TEXT]),
        function("sum", &[]),
        function("rank", &[]),
        function("iif", &[]),
    ];
    static MISSPELLED: [Scalar; 3] = [function("Own", &[]), function("", &[]), function("1st", &[])];
    assert_eq!(
        refusal(&[("a", &[&OF_TEXT], &[]), ("b", &[&OF_INTEGER], &[])]),
        ["the plugin b cannot add the function own, which the plugin a has already: rename it", "+a +b -b -a"]
    );
    assert!(refusal(&[("a", &[&OF_TEXT, &OF_TEXT], &[])])[0].contains("which the plugin a has already"));
    for function in &RESERVED {
        assert!(refusal(&[("a", &[function], &[])])[0].contains("which Orrery has already"));
    }
    for function in &MISSPELLED {
        assert!(refusal(&[("a", &[function], &[])])[0].contains("use lower-case letters"));
    }
}

#[test]
fn a_name_of_an_engine_has_one_owner() {
    assert_eq!(
        refusal(&[("a", &[], &["one"]), ("b", &[], &["one"])]),
        ["the plugin b cannot add the storage engine one, which the plugin a has already: rename it", "+a +b -b -a"]
    );
    assert!(refusal(&[("a", &[], &["one", "one"])])[0].contains("which the plugin a has already"));
    for name in ["btree", "bitcask", "lsm", "memory", "off"] {
        assert!(refusal(&[("a", &[], &[name])])[0].contains("which Orrery has already"));
    }
}
