//! `orrery serve`. Its flags come from the list of the server's settings.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};
use engine::plugin::{Plugin, Plugins};
use server::settings::{CONFIG_VARIABLE, DEFINITIONS, Definition, Shape, Sources};
use server::{Server, Settings, SharedSettings};
use signal_hook::consts::SIGHUP;
use signal_hook::iterator::Signals;

const CONFIG: &str = "config";

const AFTER_HELP: &str = "Each setting is also a key of the file (pool_size = \"1GB\") and a variable (ORRERY_POOL_SIZE=1GB). \
    A flag overrides a variable, that overrides ALTER SYSTEM, and that overrides the file. SIGHUP reads the file and the \
    certificates again.";

pub struct Arguments(Sources);

impl Args for Arguments {
    fn augment_args(command: Command) -> Command {
        let help = format!("A TOML file with settings; also the variable {CONFIG_VARIABLE}");
        let config = Arg::new(CONFIG).long(CONFIG).value_name("FILE").value_parser(value_parser!(PathBuf)).help(help);
        let command = command.arg(config).args(DEFINITIONS.iter().map(flag)).after_help(AFTER_HELP);
        let may_name_data = ["ORRERY_DATA", CONFIG_VARIABLE].iter().any(|name| std::env::var_os(name).is_some());
        if may_name_data { command } else { command.mut_arg("data", |data| data.required_unless_present(CONFIG)) }
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

fn flag(definition: &'static Definition) -> Arg {
    let check = move |value: OsString| match (definition.set)(&mut Settings::default(), &value) {
        Some(()) => Ok(value),
        None => Err(format!("it must be {}", (definition.allowed)())),
    };
    let (about, default) = (definition.about().trim_end_matches('.'), (definition.show)(&Settings::default()));
    let default = if default.is_empty() { default } else { format!(" [default: {default}]") };
    let flag = Arg::new(definition.name)
        .long(&*definition.flag().leak())
        .value_name((definition.placeholder)())
        .value_parser(OsStringValueParser::new().try_map(check))
        .allow_negative_numbers(true)
        .help(format!("{about}{default}"))
        .long_help(format!("{about}{default}\nIt is {}", (definition.allowed)()));
    match (definition.shape)() {
        Shape::One => flag,
        Shape::Switch => flag.num_args(0..=1).default_missing_value("on"),
        Shape::List => flag.action(ArgAction::Append),
    }
}

impl FromArgMatches for Arguments {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |definition: &'static Definition| {
            let values: Vec<OsString> = matches.get_many(definition.name)?.cloned().collect();
            Some((definition, values.join(",".as_ref())))
        };
        let mut sources = Sources::default();
        sources.file =
            matches.get_one(CONFIG).cloned().or_else(|| std::env::var_os(CONFIG_VARIABLE).map(PathBuf::from));
        sources.variables = std::env::vars_os().collect();
        sources.flags = DEFINITIONS.iter().filter_map(given).collect();
        Ok(Self(sources))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|arguments| *self = arguments)
    }
}

pub fn run(Arguments(sources): &Arguments, verbose: u8, plugins: Vec<Box<dyn Plugin>>) -> anyhow::Result<ExitCode> {
    let settings = SharedSettings::load(sources)?;
    crate::logging::follow(verbose, &settings)?;
    server::hosting::raise_open_file_limit();
    reload_on_hangup(settings.clone()).context("cannot wait for SIGHUP")?;
    let server = match Server::start_with_plugins(settings, Plugins::start(plugins)?) {
        // A supervisor must not start it again.
        Err(removed @ server::Error::Removed) => {
            crate::complain(&removed.to_string());
            return Ok(ExitCode::SUCCESS);
        }
        started => started?,
    };
    let address = server.address();
    // Before anyone knows that the server runs, and can ask it to end.
    let end = server.asked_to_end();
    // The warnings of the start come first.
    server::hosting::LOG.flush();
    // The server also works if nobody reads this.
    let _ = writeln!(io::stdout(), "ready: psql -h {} -p {}", address.ip(), address.port());
    if let Some(address) = server.peer_address() {
        let _ = writeln!(io::stdout(), "peers: {address}, node {}", server.id());
    }
    if let Some(address) = server.metrics_address() {
        let _ = writeln!(io::stdout(), "metrics: http://{address}/metrics");
    }
    server.run(end)?;
    Ok(ExitCode::SUCCESS)
}

/// The thread ends with the process.
fn reload_on_hangup(settings: SharedSettings) -> io::Result<()> {
    let mut hangups = Signals::new([SIGHUP])?;
    let reload = move || {
        for _ in hangups.forever() {
            if let Err(error) = settings.reload() {
                tracing::error!(target: "server::settings", %error, "the settings stay as they were");
            }
        }
    };
    std::thread::Builder::new().name("reload".into()).spawn(reload).map(drop)
}
