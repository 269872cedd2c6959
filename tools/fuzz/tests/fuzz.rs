//! The fuzz targets, one for each test.
//!
//! They share a file, because bolero derives the folder of a corpus from the folder and the module of its test.

use std::path::Path;

use differential::coverage::Tally;
use differential::render::{Dialect, script};
use differential::run::play;
use engine::sql::{self, SqlState, Statement};
use scenarios::Overrides;
use sim::search::guided;
use sim::systems::{self, Cluster, Embedded, FromBytes, Servers, Sessions, Store};
use sim_core::report::Report;
use sim_core::trace::Trace;
use sim_core::verdict::Verdict;
use sim_core::{Purpose, System};

/// Plays the universe that the bytes define, which must pass.
fn plays(bytes: &[u8]) {
    let overrides = Overrides { ops: Some(60), ..Overrides::default() };
    let (scenario, report) = guided::play(bytes, &overrides);
    assert_passed::<Cluster>(scenario, report);
}

/// Like [`plays`], for a system beside the cluster.
fn plays_system<S: FromBytes>(bytes: &[u8]) {
    let mut overrides = systems::Overrides::default();
    // The choices of a long run would lie beyond the end of the input.
    overrides.ops = match S::NAME {
        Store::NAME => Some(90),
        Embedded::NAME => Some(45),
        _ => None,
    };
    let scenario = S::from_bytes(bytes, &overrides);
    let report = S::play(&scenario, Purpose::Verdict).report;
    assert_passed::<S>(scenario, report);
}

/// Saves a failure as a trace. A vacuous universe is no failure, since a fuzzer may find scenarios without any work.
fn assert_passed<S: System>(scenario: S::Scenario, report: Report<S::Remarks>) {
    if !matches!(report.outcome, Verdict::Pass | Verdict::Vacuous(_)) {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fuzz-{}.json", report.digest));
        Trace::<S>::new(scenario, report.digest, report.outcome.clone()).save(&path).unwrap();
        panic!("{} | replay: cargo run -p sim -- replay {}", report.outcome.line(report.seed), path.display());
    }
}

/// Whole scenarios: any bytes define a universe, and every universe must pass.
///
/// The fuzzer's corpus, `tools/fuzz/tests/__fuzz__/universe/corpus`, works with `sim sweep --guided --corpus`, and vice
/// versa. A failure is saved as a trace.
#[test]
fn universe() {
    bolero::check!().with_iterations(effort::scaled(60)).with_max_len(scenarios::expand(0).len()).for_each(plays);
}

/// The longest input for a system beside the cluster. Each byte stands for one choice.
const MAX_CHOICES: usize = 16_384;

#[test]
fn store() {
    bolero::check!().with_iterations(effort::scaled(8)).with_max_len(MAX_CHOICES).for_each(plays_system::<Store>);
}

#[test]
fn embedded() {
    bolero::check!().with_iterations(effort::scaled(4)).with_max_len(MAX_CHOICES).for_each(plays_system::<Embedded>);
}

#[test]
fn sessions() {
    bolero::check!().with_iterations(effort::scaled(4)).with_max_len(MAX_CHOICES).for_each(plays_system::<Sessions>);
}

#[test]
fn servers() {
    bolero::check!().with_iterations(effort::scaled(2)).with_max_len(MAX_CHOICES).for_each(plays_system::<Servers>);
}

/// Random SQL: any bytes define a schema with rows and statements, and all judges must agree.
#[test]
fn cases() {
    let bytes = bolero::produce::<Vec<u8>>().with().len(0..6_000usize);
    let check = bolero::check!().with_generator(bytes).with_iterations(effort::scaled(30)).with_max_len(8_192);
    // `play` has already shrunk the case, so bolero need not shrink the bytes.
    check.with_shrink_time(std::time::Duration::ZERO).for_each(|bytes| {
        if let Some((small, mismatch)) = play(differential::case_of(bytes), &mut Tally::default()).unwrap() {
            let script: Vec<String> = script(&small, Dialect::Engine).into_iter().map(|step| step.sql + ";").collect();
            panic!("{}\n{mismatch}", script.join("\n"));
        }
    });
}

/// Statements that together use most of the grammar. Spaces separate their tokens.
const STATEMENTS: [&str; 12] = [
    "WITH RECURSIVE w ( n ) AS ( VALUES ( 1 ) UNION ALL SELECT n + 1 FROM w ) SELECT DISTINCT ON ( n ) * FROM w LIMIT $1",
    "SELECT t . * , ( r ) . f , a [ 1 : 2 ] FROM s . t LEFT JOIN LATERAL f ( x => 1 ) u USING ( a ) FOR KEY SHARE OF t",
    "SELECT sum ( a ) FILTER ( WHERE b ) OVER ( ORDER BY c RANGE '1' PRECEDING EXCLUDE TIES ) GROUP BY CUBE ( a , ( ) )",
    "SELECT CASE - 2 ^ 3 !! WHEN ~ 1 + 2 THEN E'\\u00e4' END :: bit ( 8 ) :: int , INTERVAL '1' DAY TO SECOND ( 2 )",
    "SELECT ( a , b ) < ( ( SELECT 1 , 2 ) ) OR a NOT LIKE ANY ( ARRAY [ ? ] ) AND trim ( BOTH FROM \"a\" ) IS NOT NULL",
    "INSERT INTO t AS u ( a ) VALUES ( DEFAULT ) ON CONFLICT ( lower ( a ) ) DO UPDATE SET ( a , b ) = ROW ( 1 , 2 )",
    "MERGE INTO t USING u ON a = ALL ( TABLE v ) WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES ( 1.5e3 )",
    "CREATE TABLE t ( a numeric ( 5 , 2 ) [ ] DEFAULT - - 1 NOT NULL CHECK ( a ?| b ) , FOREIGN KEY ( a ) REFERENCES u )",
    "CREATE UNIQUE INDEX ON t USING gin ( ( ( a ) || ( b ) ) text_ops DESC ) WHERE a BETWEEN U&'\\00e4' AND $$b$$",
    "ALTER TABLE ONLY t ADD b int GENERATED ALWAYS AS IDENTITY ( START 2 ) , ALTER a TYPE timestamp WITH TIME ZONE",
    "CREATE FUNCTION f ( OUT a t . a % TYPE = 1 ) LANGUAGE sql SET search_path TO a , 'b' RETURN extract ( day FROM a )",
    "EXPLAIN ( ANALYZE off ) SELECT 1 FROM t AS OF SYSTEM TIME 7 ; BEGIN ISOLATION LEVEL READ COMMITTED , READ ONLY",
];

/// The parser: any text is parsed or refused, and comments between its tokens change nothing.
///
/// The bytes are tried as a text. They also choose one of [`STATEMENTS`] and damage it, which gets much further into the
/// grammar: each three bytes remove a token, or insert one from any statement.
#[test]
fn parser() {
    let words: Vec<&str> = STATEMENTS.iter().flat_map(|statement| statement.split(' ')).collect();
    bolero::check!().with_iterations(effort::scaled(100_000)).with_max_len(256).for_each(|bytes: &[u8]| {
        _ = parses(&String::from_utf8_lossy(bytes));
        let [statement, count, changes @ ..] = bytes else { return };
        let mut tokens: Vec<&str> = STATEMENTS[usize::from(*statement) % STATEMENTS.len()].split(' ').collect();
        for &[place, high, low] in changes.as_chunks().0.iter().take(usize::from(count % 8)) {
            let (at, word) = (usize::from(place) % tokens.len(), usize::from(u16::from_be_bytes([high, low])));
            if word.is_multiple_of(3) {
                tokens.remove(at);
            } else {
                tokens.insert(at, words[word % words.len()]);
            }
        }
        let text = tokens.join(" ");
        assert_eq!(parses(&text), parses(&tokens.join(" /* ' /* ; */ */\t")), "{text}");
    });
}

/// Parses a text. An error must be one of SQL, and its position must be within the text.
fn parses(text: &str) -> Result<Vec<Statement>, SqlState> {
    sql::parse_all(text).map_err(|error| {
        assert_ne!(error.state, SqlState::INTERNAL_ERROR, "{text}");
        if let Some((line, column)) = error.position {
            let line = text.split('\n').nth(usize::try_from(line).unwrap() - 1).unwrap();
            assert!(usize::try_from(column).unwrap() <= line.chars().count() + 1, "{error}: {text}");
        }
        error.state
    })
}
