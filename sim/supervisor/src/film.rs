//! The film of a run has a line for each system call and each signal. The digest is a hash of these lines.
//!
//! ```text
//! orrery calls 1
//! 41 0.000041 thread 2 write(1, "hello\n" 99fc819aaba2462a) = 6
//! ```
//!
//! A line has the number of the call, the virtual time at its end, and its result. Of the arguments it has descriptors, paths,
//! and the start and the hash of written bytes.

use std::fmt::{self, Write as _};
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use commands::text;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::error::{Context, Error};

const HEADER: &str = "orrery calls 1";

/// How many equal lines are shown before a difference.
const CONTEXT: usize = 5;

pub(crate) struct Film {
    pub calls: u64,
    pub digest: u64,
    pub text: Option<String>,
    line: String,
}

impl Film {
    pub fn new(is_kept: bool) -> Self {
        Self { calls: 0, digest: 0, text: is_kept.then(|| format!("{HEADER}\n")), line: String::new() }
    }

    pub fn add(&mut self, time: Duration, what: fmt::Arguments<'_>) {
        self.calls += 1;
        self.line.clear();
        writeln!(self.line, "{} {}.{:06} {what}", self.calls, time.as_secs(), time.subsec_micros())
            .expect("a text grows");
        self.digest = xxh3_64_with_seed(self.line.as_bytes(), self.digest);
        if let Some(text) = &mut self.text {
            text.push_str(&self.line);
        }
    }
}

/// Whether a file is the film of a program.
pub fn is_film(path: &Path) -> bool {
    let mut start = [0; 64];
    // A look into a pipe would take its start away.
    path.is_file()
        && std::fs::File::open(path).and_then(|mut file| file.read(&mut start)).is_ok()
        && has_header(&text::decode(&start).unwrap_or_else(|error| error.before.into()))
}

fn has_header(text: &str) -> bool {
    text.lines().next() == Some(HEADER)
}

/// Compares two films. Returns the text for people, and whether they are the same.
pub fn diff(left: &Path, right: &Path) -> Result<(String, bool), Error> {
    let [left, right] = [left, right].map(|path| {
        let bytes = std::fs::read(path).doing(format_args!("read {}", path.display()))?;
        let text = text::decode(&bytes).doing(format_args!("read {}", path.display()))?.into_owned();
        let wrong =
            || Error::Usage(format!("{} is no film of a program: `sim exec --film` writes one", path.display()));
        has_header(&text).then_some(text).ok_or_else(wrong)
    });
    Ok(compare(&left?, &right?))
}

/// Like [`diff`], for the texts of two films.
pub fn compare(left: &str, right: &str) -> (String, bool) {
    let [left, right] = [left, right].map(|film| film.trim_end().lines().skip(1).collect::<Vec<_>>());
    let same = left.iter().zip(&right).take_while(|(left, right)| left == right).count();
    if left == right {
        return (format!("the same {same} calls\n"), true);
    }
    let mut lines = vec![format!("the first {same} calls are the same; then the runs differ")];
    lines.extend(left[same.saturating_sub(CONTEXT)..same].iter().map(|line| format!("  {line}")));
    for (sign, film) in [('-', left), ('+', right)] {
        lines.push(format!("{sign} {}", film.get(same).unwrap_or(&"the run has ended")));
    }
    (lines.join("\n") + "\n", false)
}
