//! Logs `tracing` events to standard error.
//!
//! The variable `RUST_LOG` decides what is logged. Without it, the flags `-v` do, and without these the setting `log_level`.

use std::io::{self, IsTerminal};

use anyhow::Context;
use server::SharedSettings;
use server::settings::{LogFormat, LogLevel};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

/// For a command without settings. `verbose` counts the `-v` flags. Without them, only warnings are logged.
pub fn init(verbose: u8) -> anyhow::Result<()> {
    start(chosen(verbose)?.unwrap_or_else(|| from(LogLevel::Warn)), LogFormat::Text);
    Ok(())
}

/// For a server, whose `log_level` can change while it runs.
pub fn follow(verbose: u8, settings: &SharedSettings) -> anyhow::Result<()> {
    let initial = settings.get();
    if let Some(filter) = chosen(verbose)? {
        start(filter, initial.log_format);
        return Ok(());
    }
    let filter = start(from(initial.log_level), initial.log_format);
    settings.on_change(move |settings| {
        filter.reload(from(settings.log_level)).expect("the subscriber lives as long as the process");
    });
    Ok(())
}

/// The filter that the environment or the command line asks for.
fn chosen(verbose: u8) -> anyhow::Result<Option<EnvFilter>> {
    Ok(match (std::env::var("RUST_LOG"), verbose) {
        (Ok(directives), _) => Some(EnvFilter::try_new(directives).context("RUST_LOG is malformed")?),
        (Err(_), 0) => None,
        (Err(_), 1) => Some(from(LogLevel::Info)),
        (Err(_), 2) => Some(from(LogLevel::Debug)),
        (Err(_), _) => Some(from(LogLevel::Trace)),
    })
}

fn from(level: LogLevel) -> EnvFilter {
    EnvFilter::new(format!("engine={level:?},server={level:?}"))
}

fn start(filter: EnvFilter, format: LogFormat) -> reload::Handle<EnvFilter, Registry> {
    let (filter, handle) = reload::Layer::new(filter);
    let (subscriber, lines) = (tracing_subscriber::registry().with(filter), fmt::layer().with_writer(io::stderr));
    if format == LogFormat::Json {
        subscriber.with(lines.json().flatten_event(true).with_span_list(false)).init();
    } else {
        subscriber.with(lines.with_ansi(io::stderr().is_terminal())).init();
    }
    handle
}
