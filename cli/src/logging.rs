//! Logs `tracing` events to standard error.
//!
//! The variable `RUST_LOG` decides what is logged. Without it, the flags `-v` do, and without these the setting `log_level`.
//! A server logs through a queue, which has a thread of its own.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use anyhow::Context;
use server::SharedSettings;
use server::hosting::LOG;
use server::settings::{LogFormat, LogLevel};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

static IS_QUEUED: AtomicBool = AtomicBool::new(false);

/// Standard error, or the queue before it.
pub fn output() -> Box<dyn Write> {
    if IS_QUEUED.load(Relaxed) { Box::new(&LOG) } else { Box::new(io::stderr()) }
}

fn start_queue() -> io::Result<()> {
    std::thread::Builder::new().name("log".into()).spawn(|| LOG.write_for_ever(io::stderr()))?;
    IS_QUEUED.store(true, Relaxed);
    // The node survives the panic of a statement, so that message must not block for ever either.
    std::panic::set_hook(Box::new(|panic| {
        let thread = std::thread::current();
        LOG.push(format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>")).into());
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            LOG.push(format!("{backtrace}\n").into());
        }
        // The process may be about to abort.
        LOG.flush();
    }));
    Ok(())
}

/// For a command without settings. `verbose` counts the `-v` flags. Without them, only warnings are logged.
pub fn init(verbose: u8) -> anyhow::Result<()> {
    start(chosen(verbose)?.unwrap_or_else(|| from(LogLevel::Warn)), LogFormat::Text);
    Ok(())
}

/// For a server, whose `log_level` can change while it runs.
pub fn follow(verbose: u8, settings: &SharedSettings) -> anyhow::Result<()> {
    start_queue().context("cannot start the thread of the log")?;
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
    let (subscriber, lines) = (tracing_subscriber::registry().with(filter), fmt::layer().with_writer(output));
    if format == LogFormat::Json {
        subscriber.with(lines.json().flatten_event(true).with_span_list(false)).init();
    } else {
        subscriber.with(lines.with_ansi(io::stderr().is_terminal())).init();
    }
    handle
}
