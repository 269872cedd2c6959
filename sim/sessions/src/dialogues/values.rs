//! Values of all types as parameters and results, in the text format and in the binary one.
//!
//! A value goes to the server as text, comes back in binary, and returns as a binary parameter. Its text must still be the
//! same. `differential-postgres` compares the bytes themselves with those of PostgreSQL.

use bytes::Bytes;
use engine_postgres::message::{Bind, Frontend, Status, Target};

use super::copy::encoded;
use crate::client::{Client, bind, execute, parse};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

/// Types with their OIDs, and values as PostgreSQL writes them.
const TYPES: [(&str, u32, &[&str]); 27] = [
    ("boolean", 16, &["t", "f"]),
    ("smallint", 21, &["-32768", "0", "257"]),
    ("integer", 23, &["-2147483648", "-1", "65536"]),
    ("bigint", 20, &["-9223372036854775808", "4294967296"]),
    ("real", 700, &["0.5", "NaN", "-Infinity"]),
    ("double precision", 701, &["-1e+300", "0.1", "-0"]),
    ("numeric", 1700, &["0", "0.000", "1.50", "-0.0025", "100020000", "12345.678901", "NaN", "0.00000000012"]),
    ("text", 25, &["", "ä", "a'b"]),
    ("bytea", 17, &["\\x", "\\x01ff"]),
    ("date", 1082, &["1999-12-31", "2024-02-29", "infinity"]),
    ("time", 1083, &["00:00:00", "24:00:00", "12:00:00.5"]),
    ("timetz", 1266, &["12:34:56.7-05:30", "00:00:00+00"]),
    ("timestamp", 1114, &["2024-02-29 01:02:03.5", "-infinity"]),
    ("timestamptz", 1184, &["1969-12-31 23:00:00+00", "2000-01-01 00:00:00.000001+00"]),
    ("interval", 1186, &["1 year -2 days +00:00:03", "-00:00:01.5", "00:00:00"]),
    ("uuid", 2950, &["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"]),
    ("json", 114, &["{\"a\" :1}", "\"ä\""]),
    ("jsonb", 3802, &["[1, null]", "{\"ä\": {}}"]),
    ("inet", 869, &["10.1.2.3/8", "2001:db8::1"]),
    ("cidr", 650, &["10.1.0.0/16", "2001:db8::/32"]),
    ("tsvector", 3614, &["'cat':1A,3 'rat'", ""]),
    ("tsquery", 3615, &["'cat':*AC & !( 'fat' <2> 'rat' )", "'a' | 'b'"]),
    ("xml", 142, &["<a>b</a>"]),
    ("integer[]", 1007, &["{}", "{7,NULL}", "{NULL}"]),
    ("text[]", 1009, &["{a,\"\"}", "{\"a,b\",NULL}"]),
    ("numeric[]", 1231, &["{1.0,-20000}"]),
    ("timestamp[]", 1115, &["{\"2000-01-01 00:00:00\"}"]),
];

/// These have a fixed number of bytes.
const FIXED: [u32; 9] = [16, 21, 23, 20, 700, 701, 1082, 1186, 2950];

#[derive(Clone, Copy)]
enum Format {
    Text = 0,
    Binary = 1,
}

/// A value whose bytes are known in each [`Format`].
struct Sample {
    name: &'static str,
    oid: u32,
    forms: [Option<Bytes>; 2],
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let _knobs = super::in_memory::move_by_chance(scene);
    scene.start_node();
    let encoding = scene.choose(&["UTF8", "SQL_ASCII", "LATIN1", "WIN1252"]);
    let mut client = scene.connect(&[("client_encoding", encoding)])?;
    let mut samples = Vec::new();
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        let (name, oid, values) = scene.choose(&TYPES);
        let text = Bytes::from(encoded(scene.choose(values), encoding));
        let text = Some(text).filter(|_| !scene.one_in(12));
        // Without a declared type, the statement decides.
        let statement = parse("", &format!("SELECT $1::{name}"), &[scene.choose(&[oid, 0])]);
        let echo = |client: &mut Client, value, from: Format, to: Format| {
            let (param_formats, result_formats) = (vec![from as i16], vec![to as i16]);
            let bind = Frontend::Bind(Bind { params: vec![value], param_formats, result_formats, ..bind("", "") });
            let describe = Frontend::Describe(Target::Portal(String::new()));
            client.ask(&[statement.clone(), bind, describe, execute("", 0), Frontend::Sync])
        };
        let one_row = |value| [Said::Row(vec![value]), Said::tag("SELECT 1"), Said::Ready(Status::Idle)];

        let answer = echo(&mut client, text.clone(), Format::Text, Format::Binary);
        let binary = if let Some(Said::Row(row)) = answer.first() { row.first().cloned().flatten() } else { None };
        client.compare(&answer, &one_row(binary.clone()))?;
        let described: Vec<_> = client.columns.iter().map(|column| (column.oid, column.is_binary)).collect();
        client.check(described == [(oid, true)], || format!("a binary column of type {oid}, not {described:?}"))?;
        let answer = echo(&mut client, binary.clone(), Format::Binary, Format::Text);
        client.compare(&answer, &one_row(text.clone()))?;
        samples.push(Sample { name, oid, forms: [text, binary.clone()] });
        echo_row(scene, &mut client, &samples[samples.len().saturating_sub(3)..])?;
        if let Some(binary) = binary.filter(|_| FIXED.contains(&oid) && scene.one_in(3)) {
            let answer = echo(&mut client, Some([&binary[..], &[0]].concat().into()), Format::Binary, Format::Text);
            client.compare(&answer, &[Said::error("22P03"), Said::Ready(Status::Idle)])?;
        }
    }
    check_local_time(scene, &mut client)?;
    client.hang_up()
}

/// One statement runs several times. Each value has its own formats, and may be NULL.
fn echo_row(scene: &mut Scene, client: &mut Client, samples: &[Sample]) -> Result<(), Wrong> {
    let columns: Vec<String> =
        (1..).zip(samples).map(|(number, sample)| format!("${number}::{}", sample.name)).collect();
    let oids: Vec<u32> = samples.iter().map(|sample| scene.choose(&[sample.oid, 0])).collect();
    let mut messages = vec![parse("", &format!("SELECT {}", columns.join(", ")), &oids)];
    let mut expected = Vec::new();
    for _ in 0..3 {
        if scene.one_in(3) {
            messages.push(Frontend::Describe(Target::Statement(String::new())));
            expected.push(Said::Parameters(samples.iter().map(|sample| sample.oid).collect()));
        }
        let (mut bound, mut row) = (bind("", ""), Vec::new());
        for sample in samples {
            let (from, to) = (scene.below(2), scene.below(2));
            let forms = if scene.one_in(4) { &[None, None] } else { &sample.forms };
            bound.params.push(forms[from].clone());
            bound.param_formats.push(from as i16);
            bound.result_formats.push(to as i16);
            row.push(forms[to].clone());
        }
        messages.extend([Frontend::Bind(bound), execute("", 0)]);
        expected.extend([Said::Row(row), Said::tag("SELECT 1")]);
    }
    messages.push(Frontend::Sync);
    expected.push(Said::Ready(Status::Idle));
    client.expect(&messages, &expected)
}

/// A parameter without a time zone is in that of the session.
fn check_local_time(scene: &mut Scene, client: &mut Client) -> Result<(), Wrong> {
    client.set_up("SET TimeZone TO 'Asia/Tokyo'")?;
    let (name, oid, text) = scene.choose(&[("timestamptz", 1184, "2020-01-01 00:00:00"), ("timetz", 1266, "12:00:00")]);
    let bound = Bind { params: vec![Some(text.into())], ..bind("", "") };
    let messages =
        [parse("", &format!("SELECT $1::{name}"), &[oid]), Frontend::Bind(bound), execute("", 0), Frontend::Sync];
    client.expect(&messages, &[Said::row([format!("{text}+09")]), Said::tag("SELECT 1"), Said::Ready(Status::Idle)])
}
