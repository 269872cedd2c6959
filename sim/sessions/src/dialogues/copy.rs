//! COPY in both directions, in all formats and with their options. A COPY with a bad row stores none, and names its line.

use bytes::BufMut as _;
use engine_postgres::message::{Frontend, Status};

use super::direct::Knobs;
use crate::client::{Client, Style, batch};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

/// Each means something special in some format.
const TEXTS: [&str; 19] = [
    "a\\",
    "\"\n\"",
    "\\\"\n",
    "\n\\.\n",
    "",
    "a",
    "a,b",
    "a|b",
    "a\tb",
    "a\nb",
    "a\rb",
    "\"",
    "it's",
    "a\\b",
    "\\N",
    "\\.",
    "nil",
    "ä",
    "\x08\x0b\x0c",
];

type Row = (i32, Option<&'static str>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    Csv,
    Binary,
}

/// The format with all its options.
struct Format {
    kind: Kind,
    delimiter: char,
    null: &'static str,
    quote: char,
    escape: char,
    has_header: bool,
    encoding: &'static str,
    /// The options that differ from the defaults, as SQL.
    options: Vec<String>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _checks = super::in_memory::move_by_chance(scene);
    if scene.one_in(2) {
        scene.start_node();
    }
    let _knobs =
        Knobs::draw(scene, &[("postgres.copy_batch", &[1, 4, 5_000]), ("postgres.flush_bytes", &[0, 30, 1 << 16])]);
    let table = format!("rows{}", scene.id);
    let mut client = scene.connect(&[])?;
    // COPY leaves a generated column out.
    client.set_up(&format!(
        "CREATE TABLE {table} (n int PRIMARY KEY, t text, g int GENERATED ALWAYS AS (n * 2) STORED)"
    ))?;
    // A statement trigger must fire once, in however many batches the rows arrive.
    let has_trigger = scene.one_in(3);
    if has_trigger {
        client.set_up(&format!(
            "CREATE FUNCTION {table}_warn() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE WARNING ''fired''; RETURN NULL; END';
             CREATE TRIGGER warn AFTER INSERT ON {table} EXECUTE FUNCTION {table}_warn()"
))?;
    }
    let mut stored: Vec<Row> = Vec::new();
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        if stored.len() > 12 {
            client.set_up(&format!("DELETE FROM {table}"))?;
            stored.clear();
        }
        let numbers = (stored.len() as i32 + 1..).take(scene.choose(&[0, 1, 2, 3, 7, 12]));
        let mut rows: Vec<Row> =
            numbers.map(|n| (n, Some(scene.choose(&TEXTS)).filter(|_| !scene.one_in(6)))).collect();
        if copy_in(scene, &mut client, &table, &mut rows, has_trigger)? {
            stored.extend(rows);
        }
        copy_out(scene, &mut client, &table, &stored)?;
    }
    client.hang_up()
}

/// Returns whether the rows are stored, and changes them as the options do.
fn copy_in(
    scene: &mut Scene,
    client: &mut Client,
    table: &str,
    rows: &mut [Row],
    has_trigger: bool,
) -> Result<bool, Wrong> {
    let mut format = Format::draw(scene);
    // In the text format, nothing tells a text from the one for NULL.
    while format.kind == Kind::Text && rows.iter().any(|row| row.1 == Some("nil")) && format.null == "nil" {
        format = Format::draw(scene);
    }
    let matches_header = format.has_header && scene.one_in(2);
    format.options.extend(format.has_header.then(|| if matches_header { "HEADER MATCH" } else { "HEADER" }.into()));
    let line_end = scene.choose(&["\n", "\r\n", "\r"]);
    let mut data = format.write(rows, line_end, &mut || scene.one_in(4));
    let (mut end, mut answer, mut line) = (Frontend::CopyDone, Said::tag(format!("COPY {}", rows.len())), None);
    match (scene.below(12), format.kind) {
        (0, _) => (end, answer) = (Frontend::CopyFail("on purpose".into()), Said::error("57014")),
        (1, Kind::Binary) => {
            // The end mark gives way to a row with one value too few.
            data.splice(data.len() - 2.., [0, 1, 0xff, 0xff, 0xff, 0xff]);
            answer = Said::error("22P04");
        }
        (1 | 2, Kind::Text | Kind::Csv) => {
            let (bad, state) =
                if scene.one_in(2) { (format!("x{}y", format.delimiter), "22P02") } else { ("0".into(), "22P04") };
            data.extend((bad + line_end).bytes());
            answer = Said::error(state);
            // PostgreSQL also counts the line breaks within quotes.
            let has_breaks = format.kind == Kind::Csv
                && rows.iter().any(|row| row.1.is_some_and(|text| text.contains(['\n', '\r'])));
            line = Some(usize::from(format.has_header) + rows.len() + 1).filter(|_| !has_breaks);
        }
        (3, Kind::Text | Kind::Csv) => data.extend(format!("\\.{line_end}").bytes()),
        (4, Kind::Text | Kind::Csv) => data.truncate(data.len().saturating_sub(line_end.len())),
        (5, _) if !rows.is_empty() => {
            data = format.write(&[&*rows, &rows[..1]].concat(), line_end, &mut || false);
            answer = Said::error("23505");
        }
        (6, _) if format.has_header => {
            data[0] = b'x';
            if matches_header {
                answer = Said::error("22P04");
            }
        }
        (7, Kind::Csv) => {
            data.extend(format!("0{}{}unclosed{line_end}", format.delimiter, format.quote).bytes());
            answer = Said::error("22P04");
        }
        (8, Kind::Text | Kind::Csv) if !data.is_empty() => {
            let other_end = if line_end == "\r" { '\n' } else { '\r' };
            data.extend(format!("0{}a{other_end}", format.delimiter).bytes());
            answer = Said::error("22P04");
        }
        _ => {}
    }
    if format.kind == Kind::Csv && scene.one_in(3) {
        let (option, forced) = scene.choose(&[("FORCE_NULL (t)", None), ("FORCE_NOT_NULL (t)", Some(format.null))]);
        format.options.push(option.into());
        for (_, text) in rows.iter_mut().filter(|(_, text)| text.is_none_or(|text| text == format.null)) {
            *text = forced;
        }
    }
    let columns = scene.choose(&["", " (n, t)"]);
    // In a pipeline, the server ignores the Sync that comes before the data.
    let style = scene.style();
    let mut messages = batch(style, &[&format!("COPY {table}{columns} FROM STDIN ({})", format.options.join(", "))]);
    let longest_piece = scene.choose(&[1, 5, usize::MAX]);
    while !data.is_empty() {
        let length = 1 + scene.below(data.len().min(longest_piece));
        messages.push(Frontend::CopyData(data.drain(..length).collect()));
    }
    messages.push(end);
    messages.extend((style == Style::Extended).then_some(Frontend::Sync));
    let is_stored = matches!(answer, Said::Tag(_));
    let warning = (is_stored && has_trigger).then(|| Said::Warning("01000".into()));
    client.expect(&messages, &[&[Said::CopyIn], warning.as_slice(), &[answer, Said::Ready(Status::Idle)]].concat())?;
    if let Some(line) = line {
        let place = format!("COPY {table}, line {line}");
        client.check_field(b'W', |context| context == place || context.starts_with(&format!("{place},")), &place)?;
    }
    Ok(is_stored)
}

fn copy_out(scene: &mut Scene, client: &mut Client, table: &str, rows: &[Row]) -> Result<(), Wrong> {
    let mut format = Format::draw(scene);
    let quotes_all = format.kind == Kind::Csv && scene.one_in(3);
    format.options.extend(format.has_header.then(|| "HEADER".into()));
    format.options.extend(quotes_all.then(|| "FORCE_QUOTE (t)".into()));
    let source = if scene.one_in(2) { table.to_owned() } else { format!("(SELECT n, t FROM {table} ORDER BY n)") };
    let sql = format!("COPY {source} TO STDOUT ({})", format.options.join(", "));
    let data = Some(format.write(rows, "\n", &mut || quotes_all)).filter(|data| !data.is_empty());
    let end = [Said::tag(format!("COPY {}", rows.len())), Said::Ready(Status::Idle)];
    let answer: Vec<Said> = [Said::CopyOut].into_iter().chain(data.map(Said::Data)).chain(end).collect();
    client.expect(&batch(scene.style(), &[&sql]), &answer)
}

/// The bytes of a text whose characters are all in LATIN1.
pub(super) fn encoded(text: &str, encoding: &str) -> Vec<u8> {
    match encoding {
        "LATIN1" | "WIN1252" => text.chars().map(|character| character as u8).collect(),
        _ => text.into(),
    }
}

impl Format {
    fn draw(scene: &mut Scene) -> Self {
        let (kind, name, delimiter, null) = scene.choose(&[
            (Kind::Text, "text", '\t', "\\N"),
            (Kind::Csv, "csv", ',', ""),
            (Kind::Binary, "binary", ' ', ""),
        ]);
        let options = vec![format!("FORMAT {name}")];
        let mut format =
            Self { kind, delimiter, null, quote: '"', escape: '"', has_header: false, encoding: "UTF8", options };
        let mut has = |applies: bool, option: &str| {
            let is_given = applies && scene.one_in(3);
            format.options.extend((is_given && !option.is_empty()).then(|| option.to_owned()));
            is_given
        };
        let (has_lines, is_csv) = (kind != Kind::Binary, kind == Kind::Csv);
        if has(has_lines, "DELIMITER '|'") {
            format.delimiter = '|';
        }
        if has(has_lines, "NULL 'nil'") {
            format.null = "nil";
        }
        if has(has_lines, "ENCODING 'LATIN1'") {
            format.encoding = "LATIN1";
        }
        if has(is_csv, "QUOTE ''''") {
            (format.quote, format.escape) = ('\'', '\'');
        }
        if has(is_csv, "ESCAPE '\\'") {
            format.escape = '\\';
        }
        // Its spelling depends on the direction.
        format.has_header = has(has_lines, "");
        format
    }

    /// `is_marked` says whether the next text gets quotes or escapes that it does not need.
    fn write(&self, rows: &[Row], line_end: &str, is_marked: &mut dyn FnMut() -> bool) -> Vec<u8> {
        if self.kind == Kind::Binary {
            return binary(rows);
        }
        let header = self.has_header.then(|| format!("n{}t{line_end}", self.delimiter));
        let line = |(n, text): &Row| {
            let field = match text {
                None => self.null.to_owned(),
                Some(text) if self.kind == Kind::Csv => self.quoted(text, is_marked()),
                Some(text) => self.escaped(text, is_marked()),
            };
            format!("{n}{}{field}{line_end}", self.delimiter)
        };
        encoded(&header.into_iter().chain(rows.iter().map(line)).collect::<String>(), self.encoding)
    }

    fn quoted(&self, text: &str, is_forced: bool) -> String {
        if !is_forced && text != self.null && !text.contains([self.delimiter, self.quote, '\n', '\r']) {
            return text.to_owned();
        }
        let escaped = |c| [Some(self.escape).filter(|_| c == self.quote || c == self.escape), Some(c)];
        format!("{0}{1}{0}", self.quote, text.chars().flat_map(escaped).flatten().collect::<String>())
    }

    fn escaped(&self, text: &str, uses_numbers: bool) -> String {
        let escaped = |c: char| match "\x08\x0c\n\r\t\x0b".find(c) {
            _ if uses_numbers && c == 'a' => "\\x61".to_owned(),
            _ if uses_numbers && c.is_ascii() => format!("\\{:03o}", c as u8),
            Some(place) => format!("\\{}", &"bfnrtv"[place..=place]),
            None if c == '\\' || c == self.delimiter => format!("\\{c}"),
            None => c.to_string(),
        };
        text.chars().map(escaped).collect()
    }
}

fn binary(rows: &[Row]) -> Vec<u8> {
    let mut data = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0".to_vec();
    for (n, text) in rows {
        data.put_i16(2);
        data.put_i32(4);
        data.put_i32(*n);
        data.put_i32(text.map_or(-1, |text| text.len() as i32));
        data.put_slice(text.unwrap_or_default().as_bytes());
    }
    data.put_i16(-1);
    data
}
