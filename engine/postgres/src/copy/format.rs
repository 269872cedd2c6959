//! The text and CSV formats of COPY.

use engine::sql::SqlState;
use engine::sql::client::CopyHeader;
use engine::sql::types::Value;

use crate::report::Report;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Format {
    /// The quote and its escape in CSV; `None` is the text format.
    pub quotes: Option<(u8, u8)>,
    pub delimiter: u8,
    /// What stands for NULL.
    pub null: String,
    pub header: CopyHeader,
    pub fields: Vec<Field>,
}

/// A column and its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub name: String,
    pub force_quote: bool,
    /// The text for NULL is NULL also in quotes.
    pub force_null: bool,
    /// The text for NULL is a text also without quotes.
    pub force_not_null: bool,
}

impl Format {
    /// The line with the names of the columns, if there is one.
    pub fn header(&self) -> Option<Vec<u8>> {
        let names: Vec<Value> = self.fields.iter().map(|field| field.name.as_str().into()).collect();
        let mut line = Vec::new();
        Self { fields: Vec::new(), ..self.clone() }.write(&names, &mut line);
        (self.header != CopyHeader::Absent).then_some(line)
    }

    /// Writes a row and its end.
    pub fn write(&self, row: &[Value], line: &mut Vec<u8>) {
        for (position, value) in row.iter().enumerate() {
            if position > 0 {
                line.push(self.delimiter);
            }
            match (value, self.quotes) {
                (Value::Null, _) => line.extend(self.null.as_bytes()),
                (value, Some(quotes)) => {
                    let text = value.to_string();
                    // `\.` alone on a line would end the data.
                    let is_forced = self.fields.get(position).is_some_and(|field| field.force_quote)
                        || row.len() == 1 && text == "\\.";
                    self.write_csv(&text, quotes, is_forced, line);
                }
                (value, None) => self.write_text(&value.to_string(), line),
            }
        }
        line.push(b'\n');
    }

    fn write_text(&self, text: &str, line: &mut Vec<u8>) {
        for &byte in text.as_bytes() {
            match byte {
                8 => line.extend(b"\\b"),
                11 => line.extend(b"\\v"),
                12 => line.extend(b"\\f"),
                b'\n' => line.extend(b"\\n"),
                b'\r' => line.extend(b"\\r"),
                b'\t' => line.extend(b"\\t"),
                b'\\' => line.extend(b"\\\\"),
                byte if byte == self.delimiter => line.extend([b'\\', byte]),
                byte => line.push(byte),
            }
        }
    }

    fn write_csv(&self, text: &str, (quote, escape): (u8, u8), is_forced: bool, line: &mut Vec<u8>) {
        let special = |byte| [self.delimiter, quote, b'\n', b'\r'].contains(&byte);
        if text != self.null && !text.bytes().any(special) && !is_forced {
            return line.extend(text.as_bytes());
        }
        line.push(quote);
        for &byte in text.as_bytes() {
            if byte == quote || byte == escape {
                line.push(escape);
            }
            line.push(byte);
        }
        line.push(quote);
    }
}

/// Reads rows from data that arrives in pieces of any length.
pub struct Reader {
    format: Format,
    data: Vec<u8>,
    /// Where the next row begins in `data`.
    start: usize,
    /// The number of the last row, for errors.
    row: u64,
    /// Whether `\.` has come.
    ended: bool,
    search: Search,
    /// The last byte of the first line: a line feed or a carriage return.
    line_end: Option<u8>,
}

/// A row of texts and NULLs.
type Row = Vec<Value>;

impl Reader {
    pub fn new(format: Format) -> Self {
        Self { format, data: Vec::new(), start: 0, row: 0, ended: false, search: Search::default(), line_end: None }
    }

    pub fn push(&mut self, data: &[u8]) {
        self.data.drain(..std::mem::take(&mut self.start));
        self.data.extend(data);
    }

    /// The next row, if it is complete. At the `end` of the data, the last row needs no line end.
    pub fn next(&mut self, end: bool) -> Result<Option<Row>, Report> {
        loop {
            let data = &self.data[self.start..];
            let (length, next) = match self.search.line(data, self.format.quotes) {
                Some(length) if &data[length..] == b"\r" && !end => return Ok(None),
                Some(length) if data[length..].starts_with(b"\r\n") => (length, length + 2),
                Some(length) => (length, length + 1),
                None if end && !data.is_empty() => (data.len(), data.len()),
                None => return Ok(None),
            };
            let line = &data[..length];
            self.search = Search::default();
            self.start += next;
            if self.ended || line == b"\\." {
                self.ended = true;
                continue;
            }
            self.row += 1;
            let wrong = |reason: &str| {
                Report::error(SqlState::BAD_COPY_FORMAT, format!("row {} of the data {reason}", self.row))
            };
            if data[length..next].last().is_some_and(|last| *self.line_end.get_or_insert(*last) != *last) {
                let hint = "within a value, quote a line break in CSV, and write \\r or \\n in the text format";
                return Err(wrong("has another line end than the first row").with_hint(hint));
            }
            if self.row == 1 && self.format.header == CopyHeader::Present {
                continue;
            }
            let row = match self.format.quotes {
                _ if line.is_empty() && self.format.fields.is_empty() => Ok(Vec::new()),
                None => self.format.read_text(line),
                Some(quotes) => self.format.read_csv(line, quotes),
            };
            let row = row.map_err(wrong)?;
            if self.row > 1 || self.format.header == CopyHeader::Absent {
                return Ok(Some(row));
            }
            let names: Vec<&str> = self.format.fields.iter().map(|field| field.name.as_str()).collect();
            if !row.into_iter().eq(names.iter().copied().map(Value::from)) {
                return Err(wrong(&format!("does not have the names of the columns: {}", names.join(", "))));
            }
        }
    }
}

/// The search for the end of a line. It goes on where it has stopped, because a stray quote makes a line of all the rest.
#[derive(Default)]
struct Search {
    at: usize,
    quoted: bool,
    escaped: bool,
}

impl Search {
    /// The length of the first line, if it has an end.
    fn line(&mut self, data: &[u8], quotes: Option<(u8, u8)>) -> Option<usize> {
        let Self { at, quoted, escaped } = self;
        loop {
            // Most bytes have no meaning.
            let (quote, escape) = quotes.unwrap_or((b'\\', b'\\'));
            if quote == escape && !*escaped {
                *at += memchr::memchr3(b'\n', b'\r', quote, &data[*at..]).unwrap_or(data.len() - *at);
            }
            let byte = *data.get(*at)?;
            match quotes {
                _ if matches!(byte, b'\n' | b'\r') && !*quoted && !*escaped => return Some(*at),
                None => *escaped = byte == b'\\' && !*escaped,
                // An escape that is a quote itself changes `quoted` twice.
                Some((quote, escape)) if quote != escape && *quoted && byte == escape && !*escaped => *escaped = true,
                Some((quote, _)) => {
                    *quoted ^= byte == quote && !*escaped;
                    *escaped = false;
                }
            }
            *at += 1;
        }
    }
}

impl Format {
    fn read_text(&self, line: &[u8]) -> Result<Row, &'static str> {
        let mut row = Vec::with_capacity(self.fields.len());
        if self.delimiter.is_ascii() && memchr::memchr2(b'\\', 0, line).is_none() {
            let line = str::from_utf8(line).map_err(|_| NO_TEXT)?;
            let mut start = 0;
            for end in memchr::memchr_iter(self.delimiter, line.as_bytes()).chain([line.len()]) {
                let field = &line[std::mem::replace(&mut start, end + 1)..end];
                row.push(if field == self.null { Value::Null } else { field.into() });
            }
            return Ok(row);
        }
        let mut rest = line;
        loop {
            let mut escaped = false;
            let length = rest.iter().position(|&byte| {
                let ends = byte == self.delimiter && !escaped;
                escaped = byte == b'\\' && !escaped;
                ends
            });
            let field = &rest[..length.unwrap_or(rest.len())];
            row.push(if field == self.null.as_bytes() { Value::Null } else { text(&unescaped(field))? });
            match length {
                Some(length) => rest = &rest[length + 1..],
                None => return Ok(row),
            }
        }
    }

    fn read_csv(&self, line: &[u8], (quote, escape): (u8, u8)) -> Result<Row, &'static str> {
        let (mut row, mut field) = (Vec::with_capacity(self.fields.len()), Vec::with_capacity(line.len()));
        // Whether the field has quotes, and whether the present character stands between them.
        let (mut has_quotes, mut quoted) = (false, false);
        let mut bytes = line.iter().copied().peekable();
        loop {
            match bytes.next() {
                Some(byte)
                    if quoted
                        && byte == escape
                        && bytes.peek().is_some_and(|&next| next == quote || next == escape) =>
                {
                    field.extend(bytes.next());
                }
                Some(byte) if byte == quote => (has_quotes, quoted) = (true, !quoted),
                Some(byte) if quoted || byte != self.delimiter => field.push(byte),
                None if quoted => return Err("has a quote without an end"),
                end => {
                    let may_be_null = self
                        .fields
                        .get(row.len())
                        .map_or(!has_quotes, |field| if has_quotes { field.force_null } else { !field.force_not_null });
                    let null = may_be_null && field == self.null.as_bytes();
                    row.push(if null { Value::Null } else { text(&field)? });
                    field.clear();
                    has_quotes = false;
                    if end.is_none() {
                        return Ok(row);
                    }
                }
            }
        }
    }
}

const NO_TEXT: &str = "is not valid UTF-8, or contains a zero byte";

fn text(bytes: &[u8]) -> Result<Value, &'static str> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).map(Value::from).ok_or(NO_TEXT)
}

/// Replaces the escapes of the text format.
fn unescaped(field: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(field.len());
    let mut rest = field;
    while let Some((&byte, after)) = rest.split_first() {
        let (byte, length) = match (byte, after.first()) {
            (b'\\', Some(b'b')) => (8, 2),
            (b'\\', Some(b'f')) => (12, 2),
            (b'\\', Some(b'n')) => (b'\n', 2),
            (b'\\', Some(b'r')) => (b'\r', 2),
            (b'\\', Some(b't')) => (b'\t', 2),
            (b'\\', Some(b'v')) => (11, 2),
            (b'\\', Some(b'x')) => match number(&after[1..], 16, 2) {
                (_, 0) => (b'x', 2),
                (byte, digits) => (byte, 2 + digits),
            },
            (b'\\', Some(b'0'..=b'7')) => {
                let (byte, digits) = number(after, 8, 3);
                (byte, 1 + digits)
            }
            (b'\\', Some(&other)) => (other, 2),
            (byte, _) => (byte, 1),
        };
        text.push(byte);
        rest = &rest[length..];
    }
    text
}

/// Reads a number of at most `most` digits, and returns it with the count of its digits.
fn number(text: &[u8], radix: u32, most: usize) -> (u8, usize) {
    let digits = text.iter().take(most).map_while(|&byte| char::from(byte).to_digit(radix));
    digits.fold((0, 0), |(number, count), digit| ((u32::from(number) * radix + digit) as u8, count + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text_format() -> Format {
        let field = Field { name: "a".into(), force_quote: false, force_null: false, force_not_null: false };
        Format { quotes: None, delimiter: b'\t', null: "\\N".into(), header: CopyHeader::Absent, fields: vec![field] }
    }

    fn csv(escape: u8) -> Format {
        Format { quotes: Some((b'"', escape)), delimiter: b',', null: String::new(), ..text_format() }
    }

    /// Reads data that arrives in pieces of this length.
    fn read(format: &Format, data: &str, piece: usize) -> Result<Vec<Row>, Report> {
        let mut reader = Reader::new(format.clone());
        let mut rows = Vec::new();
        for piece in data.as_bytes().chunks(piece) {
            reader.push(piece);
            while let Some(row) = reader.next(false)? {
                rows.push(row);
            }
        }
        while let Some(row) = reader.next(true)? {
            rows.push(row);
        }
        Ok(rows)
    }

    #[test]
    fn data_is_read_whatever_its_pieces_are() {
        let (text, csv, backslash) = (text_format(), csv(b'"'), csv(b'\\'));
        for (format, data, wanted) in [
            (&text, "1\ta\\tb\\\\\n2\t\\N\r\n", &[&[Some("1"), Some("a\tb\\")][..], &[Some("2"), None]][..]),
            (&text, "\\x41\\101\\q\\x\\\nb\n\\.\nignored", &[&[Some("AAqx\nb")]]),
            (&text, "\n\tä", &[&[Some("")], &[Some(""), Some("ä")]]),
            (&csv, "1,\"a,\"\"b\"\"\nc\"\n,\"\"\n", &[&[Some("1"), Some("a,\"b\"\nc")], &[None, Some("")]]),
            (&csv, "a\"b,\"c\r\nd,e", &[&[Some("ab,c")], &[Some("d"), Some("e")]]),
            (&csv, "a\r\"b\n\"\r", &[&[Some("a")], &[Some("b\n")]]),
            (&backslash, "\"a\\\"\n\\\\\",b\n", &[&[Some("a\"\n\\"), Some("b")]]),
        ] {
            let wanted: Vec<Row> =
                wanted.iter().map(|row| row.iter().map(|field| Value::from(*field)).collect()).collect();
            for piece in [1, 3, 100] {
                assert_eq!(read(format, data, piece).unwrap(), wanted, "{data:?} in pieces of {piece}");
            }
        }
    }

    #[test]
    fn what_was_written_is_read_again() {
        let rows = ["a", "", "\\N", "\\.", "a,b", "\"", "\\", "\n\r\t", "ä", "NULL"];
        for format in [text_format(), csv(b'"'), csv(b'\\')] {
            let mut data = Vec::new();
            for row in rows {
                format.write(&[row.into(), Value::Null], &mut data);
                format.write(&[row.into()], &mut data);
            }
            let again = read(&format, std::str::from_utf8(&data).unwrap(), 7).unwrap();
            let wanted: Vec<Row> =
                rows.iter().flat_map(|&row| [vec![row.into(), Value::Null], vec![row.into()]]).collect();
            assert_eq!(again, wanted, "{format:?}");
        }
    }

    #[test]
    fn wrong_data_is_refused_with_its_row() {
        let error = read(&csv(b'"'), "a\n\"b\nc", 100).unwrap_err();
        assert_eq!(error, Report::error(SqlState::BAD_COPY_FORMAT, "row 2 of the data has a quote without an end"));
        assert!(read(&text_format(), "a\nb\rc\n", 1).is_err());
        let mut reader = Reader::new(text_format());
        reader.push(b"\xff\n");
        assert!(reader.next(false).is_err());
    }
}
