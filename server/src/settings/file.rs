//! Files of settings in TOML: the operator's own, and the one in which ALTER SYSTEM keeps its values.

use std::fmt::Write as _;
use std::io::{self, Read as _};
use std::path::Path;

use commands::text::{self, Malformed};
use engine::disk::{Disk as _, File as _, OsDisk};
use toml::de::{DeTable, DeValue};

use super::error::Error;
use super::sources::{Assignment, Origin};

/// The file of ALTER SYSTEM, in the directory of the node.
pub(super) const ALTERED: &str = "altered.toml";

/// A longer file is a mistake, such as a dump in the place of the settings.
const MAX_BYTES: u64 = 1 << 20;

pub(super) fn read(path: &Path) -> Result<Vec<Assignment>, Error> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    match read {
        Ok(length) if length as u64 <= MAX_BYTES => parse(path, &bytes),
        Ok(_) => Err(Error::Unreadable { path: path.into(), reason: io::ErrorKind::FileTooLarge.into() }),
        Err(reason) => Err(Error::Unreadable { path: path.into(), reason }),
    }
}

fn parse(path: &Path, bytes: &[u8]) -> Result<Vec<Assignment>, Error> {
    let text = &*text::decode(bytes).map_err(|error| {
        Error::wrong(&Origin::File { path: path.into(), line: error.line() }, error.problem(), Malformed::REMEDY)
    })?;
    let at = |offset: usize| Origin::File {
        path: path.into(),
        line: text[..text.floor_char_boundary(offset)].split('\n').count(),
    };
    let table = DeTable::parse(text).map_err(|error| {
        let hint = r#"give each setting once, as in pool_size = "64MB", with all but numbers in quotes"#;
        Error::wrong(&at(error.span().map_or(0, |span| span.start)), error.message().trim_end(), hint)
    })?;
    let mut entries: Vec<_> = table.get_ref().iter().collect();
    // The first mistake in the file is the one to report.
    entries.sort_by_key(|(key, _)| key.span().start);
    let mut assignments = Vec::new();
    for (key, value) in entries {
        let (origin, name): (_, &str) = (at(key.span().start), key.get_ref());
        let value = match value.get_ref() {
            DeValue::Table(_) => {
                return Err(Error::wrong(
                    &origin,
                    format!("{name:?} is a table"),
                    "quote a name with a dot, and write all settings at the top level",
                ));
            }
            other => as_text(other).unwrap_or_else(|| text[value.span()].into()),
        };
        assignments.push(Assignment::named(name, value.as_ref(), origin)?);
    }
    Ok(assignments)
}

/// A value as a flag would give it. `None` if that is how it is written.
fn as_text(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => Some(i64::from_str_radix(number.as_str(), number.radix()).ok()?.to_string()),
        DeValue::Array(items) => {
            let texts: Option<Vec<&str>> = items.iter().map(|item| item.get_ref().as_str()).collect();
            Some(texts?.join(","))
        }
        _ => None,
    }
}

/// What ALTER SYSTEM has set in the directory `data`, which need not exist.
pub(super) fn read_altered(data: &Path) -> Result<Vec<Assignment>, Error> {
    let path = data.join(ALTERED);
    let altered = if path.exists() { read(&path)? } else { Vec::new() };
    match altered.iter().find(|assignment| assignment.is_fixed()) {
        Some(assignment) => Err(Error::wrong(
            &assignment.origin,
            format!("{} cannot be set in this file", assignment.name()),
            "use a flag, a variable or the file of --config",
        )),
        None => Ok(altered),
    }
}

/// A string of JSON is also one of TOML, which only escapes one more character.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', r"\u007f")
}

/// Replaces the file durably. A crash leaves the old one or the new one.
pub(super) fn write_altered(data: &Path, altered: &[Assignment]) -> Result<(), Error> {
    let mut text = String::from("# ALTER SYSTEM writes this file. Change it only while no server runs.\n");
    for assignment in altered {
        let name = assignment.name();
        let key = if name.contains('.') { quoted(name) } else { name.into() };
        writeln!(text, "{key} = {}", quoted(&assignment.text())).expect("the text grows");
    }
    // The next start would refuse it.
    if text.len() as u64 > MAX_BYTES {
        return Err(Error::wrong(&Origin::Statement, format!("{ALTERED} would be too large"), "RESET other settings"));
    }
    let (disk, unfinished) = (OsDisk::new(data.into()), format!("{ALTERED}.new"));
    let write = || {
        let file = disk.open(&unfinished)?;
        file.set_len(0)?;
        file.write_at(text.as_bytes(), 0)?;
        file.sync()?;
        disk.rename(&unfinished, ALTERED)?;
        disk.sync_dir("")
    };
    write().map_err(|reason| Error::Unwritable { path: data.join(ALTERED), reason })
}
