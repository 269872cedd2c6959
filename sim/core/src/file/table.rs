//! Values and tables of TOML that know their places, so that a mistake can point at them.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use sim_hardware::faults::{Error as FaultError, Selection};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Flaw, Mistake, Source, parse_duration};

/// Decodes and parses the file at `path`, and hands its top table to `read`.
pub fn read<T>(
    path: &str,
    content: &[u8],
    known: &[&str],
    read: impl FnOnce(&Table<'_>) -> Result<T, Flaw>,
) -> Result<T, Mistake> {
    let source = Source::of_file(path, content)?;
    let document = DeTable::parse(&source.text).map_err(|error| syntax_error(&error));
    document
        .and_then(|document| read(&Table::new(0, document.get_ref(), known, known)?))
        .map_err(|flaw| source.mistake(flaw))
}

/// Reads the keys of one table from a line like `at = "2s", crash = 1`. `origin` names the line in a mistake.
pub fn read_line<T>(origin: &str, line: &str, read: impl FnOnce(Item<'_>) -> Result<T, Flaw>) -> Result<T, Mistake> {
    const OPENING: &str = "fault = { ";
    let text = format!("{OPENING}{line} }}");
    let parse = || {
        let document = DeTable::parse(&text).map_err(|error| syntax_error(&error))?;
        let values: Vec<_> = document.get_ref().values().collect();
        let [value] = values[..] else { return Err(Flaw::new(0, "this is no single fault", "write it in one line")) };
        read(Item { key: "fault", value, top: &[] })
    };
    let source = Source::of_text(origin, line);
    parse().map_err(|flaw| source.mistake(Flaw { at: flaw.at.saturating_sub(OPENING.len()), ..flaw }))
}

/// The keys at the top of a file, as far as it can be parsed.
pub fn top_keys(content: &[u8]) -> Vec<String> {
    let Ok(source) = Source::of_file("", content) else { return Vec::new() };
    DeTable::parse_recoverable(&source.text).0.get_ref().keys().map(|key| key.get_ref().to_string()).collect()
}

/// The text that a key at the top of a file has, as far as the file can be parsed.
pub fn top_text(content: &[u8], key: &str) -> Option<String> {
    let source = Source::of_file("", content).ok()?;
    let document = DeTable::parse_recoverable(&source.text).0;
    let (_, value) = document.get_ref().iter().find(|(name, _)| name.get_ref() == key)?;
    value.get_ref().as_str().map(str::to_owned)
}

/// A value of TOML with its key and its place.
#[derive(Clone, Copy)]
pub struct Item<'a> {
    pub key: &'a str,
    pub value: &'a Spanned<DeValue<'a>>,
    /// The keys that belong to the top of the file.
    pub top: &'a [&'a str],
}

/// A table of TOML whose keys are all known.
pub struct Table<'a> {
    pub at: usize,
    pub items: BTreeMap<&'a str, Item<'a>>,
}

pub fn syntax_error(error: &toml::de::Error) -> Flaw {
    let suggestion = match error.message() {
        message if message.contains("escape") => "put a text with backslashes between ''' and '''",
        message if message.contains("duplicate") => "give each key once, and begin each entry of a list like [[fault]]",
        _ => "write each line as key = value, with a text in quotes",
    };
    Flaw::new(error.span().map_or(0, |span| span.start), error.message().trim_end(), suggestion)
}

impl<'a> Table<'a> {
    pub fn new(at: usize, table: &'a DeTable<'a>, known: &[&str], top: &'a [&'a str]) -> Result<Self, Flaw> {
        let mut items = BTreeMap::new();
        for (spanned, value) in table {
            let key: &str = spanned.get_ref();
            if !known.contains(&key) {
                let mut flaw = Flaw::unknown(spanned.span().start, "key", key, known.iter().copied());
                if top.contains(&key) {
                    "move it to the top of the file, before the first [table]".clone_into(&mut flaw.suggestion);
                }
                return Err(flaw);
            }
            items.insert(key, Item { key, value, top });
        }
        Ok(Self { at, items })
    }

    /// The entries of a list like `[[fault]]`, which may be missing.
    pub fn all(&self, key: &str) -> Vec<Item<'a>> {
        self.items.get(key).map(|item| item.list()).unwrap_or_default()
    }

    pub fn flag(&self, key: &str) -> Result<bool, Flaw> {
        Ok(self.get(key, Item::boolean)?.unwrap_or(false))
    }

    pub fn get<T>(&self, key: &str, read: impl FnOnce(Item<'a>) -> Result<T, Flaw>) -> Result<Option<T>, Flaw> {
        self.items.get(key).copied().map(read).transpose()
    }

    /// The one item that the table has of these keys.
    pub fn one_of(&self, what: &str, keys: &[&str]) -> Result<Item<'a>, Flaw> {
        let mut found = keys.iter().filter_map(|key| self.items.get(key));
        match (found.next(), found.next()) {
            (Some(item), None) => Ok(*item),
            (Some(first), Some(second)) => {
                Err(second.flaw(format!("this {what} has `{}` already", first.key), "remove one of the two"))
            }
            (None, _) => Err(Flaw::new(
                self.at,
                format!("this {what} is not complete"),
                format!("add `{}`", keys.join("` or `")),
            )),
        }
    }
}

impl<'a> Item<'a> {
    pub fn span(self) -> Range<usize> {
        self.value.span()
    }

    pub fn flaw(self, message: impl Into<String>, suggestion: impl Into<String>) -> Flaw {
        Flaw::new(self.span().start, message, suggestion)
    }

    pub fn unknown<'k>(self, what: &str, name: &str, known: impl IntoIterator<Item = &'k str>) -> Flaw {
        Flaw::unknown(self.span().start, what, name, known)
    }

    /// Reads the value of the key `faults`: a list of names, or a text like that of `--faults`.
    pub fn faults(self) -> Result<Selection, Flaw> {
        let flaw = |item: Self, error| match error {
            FaultError::Unknown { word, advice } => item.flaw(format!("there is no fault `{word}`"), advice),
            other => item.flaw("this is no list of faults", other.to_string()),
        };
        if self.value.get_ref().is_array() {
            let name = |item: Self| item.text()?.parse().map_err(|error| flaw(item, error));
            return self.list().into_iter().map(name).collect::<Result<_, _>>().map(Selection::Named);
        }
        let text = self.text().map_err(|_| {
            self.needs("\"none\", \"light\", \"full\" or a list of names; a single fault is a [[fault]]")
        })?;
        text.parse().map_err(|error| flaw(self, error))
    }

    pub fn needs(self, wanted: &str) -> Flaw {
        self.flaw(format!("`{}` cannot have this value", self.key), format!("write {wanted}"))
    }

    pub fn text(self) -> Result<&'a str, Flaw> {
        self.value.get_ref().as_str().ok_or_else(|| self.needs("a text in quotes"))
    }

    pub fn boolean(self) -> Result<bool, Flaw> {
        self.value.get_ref().as_bool().ok_or_else(|| self.needs("true or false"))
    }

    pub fn number(self, range: RangeInclusive<u32>) -> Result<u32, Flaw> {
        let number = self.value.get_ref().as_integer().and_then(|it| u32::from_str_radix(it.as_str(), it.radix()).ok());
        let wanted = || self.needs(&format!("a whole number from {} to {}", range.start(), range.end()));
        number.filter(|number| range.contains(number)).ok_or_else(wanted)
    }

    /// In microseconds.
    pub fn duration(self, range: RangeInclusive<u64>) -> Result<u64, Flaw> {
        let text = self.text().map_err(|_| self.needs("a time in quotes, like \"2s\" or \"150ms\""))?;
        parse_duration(text, range)
            .map_err(|wanted| self.flaw(format!("`{}` cannot be {}", self.key, super::quoted(text)), wanted))
    }

    /// A single value counts as a list of one.
    pub fn list(self) -> Vec<Self> {
        match self.value.get_ref() {
            DeValue::Array(values) => values.iter().map(|value| Self { value, ..self }).collect(),
            _ => vec![self],
        }
    }

    /// The items of a table with any keys.
    pub fn entries(self) -> Result<Vec<Self>, Flaw> {
        let wanted = || self.needs(&format!("a line [{}], and its keys below it", self.key));
        let table = self.value.get_ref().as_table().ok_or_else(wanted)?;
        Ok(table.iter().map(|(key, value)| Self { key: key.get_ref(), value, ..self }).collect())
    }

    pub fn table(self, known: &[&str]) -> Result<Table<'a>, Flaw> {
        let wanted = || self.needs(&format!("a line [[{}]], and its keys below it", self.key));
        Table::new(self.span().start, self.value.get_ref().as_table().ok_or_else(wanted)?, known, self.top)
    }
}
