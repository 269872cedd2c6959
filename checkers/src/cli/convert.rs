//! `checkers convert`: writes a history in another format.

use std::path::Path;

use anyhow::{anyhow, bail};
use commands::files;

use super::{ConvertArguments, host};
use crate::formats::{Format, read, write};

/// Returns the exit code.
pub(super) fn run(arguments: &ConvertArguments) -> anyhow::Result<u8> {
    let ConvertArguments { input, output, from, to } = arguments;
    let to = match to {
        Some(to) => *to,
        None => named(output)?,
    };
    host::check_output(input, output)?;
    let bytes = host::read(input)?;
    let recorded =
        read(&bytes, *from).map_err(|error| anyhow!("{}:{}: {}", input.display(), error.line, error.reason))?;
    let written = write(&recorded, to).map_err(|reason| anyhow!("cannot convert {}: {reason}", input.display()))?;
    files::write(output, written.text.as_bytes())?;
    for loss in written.losses {
        commands::note!("note: {loss}");
    }
    Ok(0)
}

/// The format that the file's extension stands for.
fn named(path: &Path) -> anyhow::Result<Format> {
    match path.extension().and_then(std::ffi::OsStr::to_str) {
        Some("jsonl" | "ndjson" | "json") => Ok(Format::Jsonl),
        Some("edn") => Ok(Format::Edn),
        _ => bail!("cannot tell the format of {}: name it .jsonl or .edn, or give --to", path.display()),
    }
}
