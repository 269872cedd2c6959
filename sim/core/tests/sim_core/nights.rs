//! Tests sweeps with a state through the command line of the example `planted`, which `cargo test` builds.

#![expect(clippy::disallowed_methods, reason = "tests files and processes of the host")]

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use sim_core::host::WallClock;
use tempfile::TempDir;

pub struct Place(TempDir);

impl Place {
    pub fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    fn write(&self, name: &str, content: &str) {
        commands::files::write(&self.path(name), content.as_bytes()).unwrap();
    }

    fn command(&self, bugs: &str, line: &str) -> Command {
        let program = std::env::current_exe().unwrap().with_file_name("../examples/planted");
        assert!(program.exists(), "build it first: cargo build --example planted");
        let mut command = Command::new(program);
        command.args(line.split(' ')).current_dir(&self.0).env("BUGS", bugs).env("PLAYED", "played");
        command
    }

    /// Asserts the exit code. Returns the standard output, or the standard error if the code is 2.
    #[track_caller]
    pub fn run(&self, bugs: &str, line: &str, code: i32) -> String {
        let output = self.command(bugs, line).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        String::from_utf8(if code == 2 { output.stderr } else { output.stdout }).unwrap()
    }

    #[track_caller]
    pub fn json(&self, bugs: &str, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.run(bugs, &format!("{line} --json"), code)).unwrap()
    }

    /// The seeds that were played since the last call, sorted. Those of neighbours are left out.
    fn take_played(&self) -> Vec<u64> {
        let mut seeds: Vec<u64> = self.read("played").lines().map(|line| line.parse().unwrap()).collect();
        seeds.retain(|seed| *seed < 1 << 32);
        seeds.sort_unstable();
        self.write("played", "");
        seeds
    }
}

/// One field of all groups, in the order of their names and ids.
fn column(review: &Value, field: &str) -> Value {
    let mut groups = review["groups"].as_array().unwrap().clone();
    groups.sort_by_key(|group| (group["name"].to_string(), group["id"].to_string()));
    groups.iter().map(|group| group[field].clone()).collect()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

#[test]
fn five_nights_play_no_seed_twice_and_each_bug_is_new_once() {
    let place = Place::new();
    fs::create_dir(place.path("all")).unwrap();
    let nights = [
        ("", 0, json!([])),
        ("lost-write:7", 1, json!(["new"])),
        ("lost-write:7,read:11", 1, json!(["new", "known"])),
        ("moved-read:11", 7, json!(["known", "no-longer-seen"])),
        ("moved-read:11", 7, json!(["known", "no-longer-seen"])),
    ];
    let mut review = json!({"groups": []});
    for (night, (bugs, code, statuses)) in (1..).zip(nights) {
        let end = night * 40;
        for shard in 1..=2 {
            let options = format!("--shard {shard}/2 --seeds 0..{end} --revision r{night} --recheck 0 --reports 0");
            place.run(bugs, &format!("sweep --state {shard} --from all --time-limit 600 {options}"), code);
        }
        // Beside the new seeds, each shard has replayed the trace of each open group.
        let open = review["groups"].as_array().unwrap().iter().filter(|group| group["status"] != "no-longer-seen");
        let mut expected: Vec<u64> =
            open.flat_map(|group| [group["seed"].as_u64().unwrap(); 2]).chain(end - 40..end).collect();
        expected.sort_unstable();
        assert_eq!(place.take_played(), expected, "night {night}");
        review = place.json("", "merge --state all 1 2", code);
        assert_eq!((column(&review, "status"), &review["played"]), (statuses, &json!(40)), "night {night}");
    }
    assert_eq!(column(&review, "first_revision"), json!(["r3", "r2"]));
    assert_eq!(column(&review, "last_revision"), json!(["r5", "r3"]));
    assert_eq!((column(&review, "count"), column(&review, "played")), (json!([11, 12]), json!([120, 80])));
    assert_eq!(column(&review, "seeds")[1], json!({"safety/durability/lost-write": 118}));
    assert_eq!(column(&review, "seed"), json!([109, 69]), "seeds that end in 9 have the fewest operations");
    place.run("read:11", &format!("replay {}", column(&review, "trace")[0].as_str().unwrap()), 7);

    let merged = place.read("all/state.json");
    place.run("", "merge --state all 2 1 2 all", 7);
    assert_eq!(place.read("all/state.json"), merged);
    assert_has(&place.run("", "merge --state other 1", 7), &["missing shards: 2/2"]);
    place.run("", "merge --state other 1 --partial", 7);
}

#[test]
fn another_number_of_shards_fills_the_gaps() {
    let place = Place::new();
    for (shard, end) in [("1/2", 50), ("2/2", 10), ("2/3", 70), ("1/1", 90)] {
        place.run("", &format!("sweep --state s --shard {shard} --seeds 0..{end} --recheck 0"), 0);
    }
    assert_eq!(place.take_played(), (0..90).collect::<Vec<u64>>());
    assert_has(&place.run("", "sweep --state s --seeds 0..90 --revision next", 5), &["no new seed"]);
}

#[test]
fn two_panics_with_equal_words_stay_two_groups_when_their_lines_move() {
    let place = Place::new();
    let before = place.json("read:7,write:10", "sweep --state s --seeds 0..30", 7);
    assert_eq!(column(&before, "status"), json!(["new", "new"]));
    let after = place.json("moved-read:7,moved-write:10", "sweep --state s --seeds 0..60", 7);
    assert_eq!(column(&after, "id"), column(&before, "id"));
    for group in 0..2 {
        assert_eq!(column(&after, "count")[group], column(&before, "count")[group].as_u64().unwrap() * 2);
    }
}

#[test]
fn a_group_stays_open_if_a_neighbour_or_another_shard_fails() {
    let place = Place::new();
    place.run("lost-write:7", "sweep --state s --seeds 0..7", 1);
    let review = place.json("lost-write:2", "sweep --state copy --from s --seeds 0..7", 1);
    assert_eq!((column(&review, "status"), &review["played"]), (json!(["known"]), &json!(0)));
    place.run("lost-write:1000", "sweep --state 2 --from s --seeds 990..1000 --shard 2/2", 1);
    place.run("lost-write:1000", "sweep --state 1 --from s --seeds 990..1000 --shard 1/2", 0);
    let review = place.json("", "merge --state s 2 1", 1);
    assert_eq!((column(&review, "status"), column(&review, "seed")), (json!(["known"]), json!([999])));
    assert_has(&place.read(column(&review, "report")[0].as_str().unwrap()), &["universe 999"]);
}

#[test]
fn a_universe_that_hangs_or_ends_its_process_is_a_failure_of_its_seed() {
    let place = Place::new();
    let sweep = "sweep --seeds 0..20 --recheck 0 --memory-limit 60";
    let review = place.json("abort:11,exit:12,leak:13,recursion:14", &format!("{sweep} --state s"), 7);
    let names = ["abort", "exit", "out-of-memory", "stack-overflow"].map(|name| format!("panic/process/{name}"));
    assert_eq!(column(&review, "name"), json!(names));
    assert_eq!((column(&review, "seed"), &review["played"]), (json!([10, 11, 12, 13]), &json!(20)));
    place.run("abort:11", &format!("{sweep} --state s"), 7);
    place.run("", &format!("{sweep} --state s"), 0);
    assert_eq!(column(&place.json("draw:11", &format!("{sweep} --state undrawn"), 7), "trace"), json!([null]));
    let plain = place.run("hang:11", &format!("{sweep} --hang-limit 2"), 3);
    assert_has(&plain, &["FAIL liveness/process/hang seed=10 ", "20 played, 1 failed"]);
}

#[test]
fn a_kill_loses_less_than_ten_seconds_even_while_a_universe_hangs() {
    let place = Place::new();
    let sweep = "sweep --state s --jobs 1 --recheck 0 --reports 0";
    let mut running = place.command("hang:30,lost-write:7", sweep).stdout(Stdio::null()).spawn().unwrap();
    let clock = WallClock::start();
    while !place.read("s/state.json").contains("\"end\": 29") && clock.elapsed() < Duration::from_secs(10) {
        std::thread::sleep(Duration::from_millis(50));
    }
    let second = place.command("", "sweep --state s --seeds 0..1").output().unwrap();
    running.kill().unwrap();
    running.wait().unwrap();
    assert_has(&String::from_utf8_lossy(&second.stderr), &["another sweep or merge is using s"]);
    let review = place.json("lost-write:7", &format!("{sweep} --seeds 0..40"), 1);
    assert_eq!((&review["played"], column(&review, "count")), (&json!(11), json!([5])));
}

#[test]
fn an_excused_group_neither_fails_nor_ends_a_sweep() {
    let place = Place::new();
    let sweep = "sweep --jobs 1 --max-failures 2 --seeds 0..100";
    assert_eq!(place.json("lost-write:7", sweep, 1)["played"], 14);
    let sweep = format!("{sweep} --state s --excuses excuses --junit junit.xml --github");
    place.write("excuses", "safety/durability/lost-wirte # a typo\n");
    let parts = ["played=14", "::error title=new%3A ", "excuses:1: there is no group", "did you mean"];
    assert_has(&place.run("lost-write:7", &sweep, 1), &parts);
    assert_has(&place.read("junit.xml"), &["failures=\"1\""]);
    place.write("excuses", "\u{feff}safety/durability/lost-write # see #12\r\n\r\n# A comment\r\n");
    assert_has(&place.run("lost-write:7", &sweep, 0), &["played=86", "excused=1"]);
    assert_has(&place.read("junit.xml"), &["failures=\"0\"", "<skipped message=\"see #12\""]);
    assert_has(&place.run("", &sweep, 0), &["is no longer seen"]);
    place.write("excuses", "\nsafety/durability/lost-write #\n");
    assert_has(&place.run("", &sweep, 2), &["excuses:2: an excuse needs a reason"]);
}

#[test]
fn a_later_kind_of_wrong_answer_is_new_and_not_excused() {
    let place = Place::new();
    let night = |bugs: &str, end: u64, code: i32| {
        place.run(bugs, &format!("sweep --state s --seeds 0..{end} --excuses excuses --reports 0"), code)
    };
    let (old, all) = ("append:7,bank:11", "append:7,bank:11,queue:13");
    place.write("excuses", "safety/wrong-answer # too broad\nsafety/append/stale # known\n");
    assert_has(&night(old, 20, 1), &["new=1 known=0 excused=0", "would excuse other bugs"]);
    place.write("excuses", "safety/append/stale # known\nsafety/bank/stale # known\n");
    assert_has(&night(old, 40, 0), &["new=0 known=1 excused=1"]);
    assert_has(&night(all, 60, 1), &["new=1 known=1 excused=1", "safety/queue/stale (seed 51)"]);
    assert_has(&night(all, 80, 1), &["new=0 known=2 excused=1"]);
}

#[test]
fn a_damaged_or_unfit_directory_is_an_error_that_names_it() {
    let place = Place::new();
    let sweep = "sweep --seeds 0..10 --state s";
    let trace = column(&place.json("lost-write:7", sweep, 1), "trace")[0].clone();
    for name in ["s/state.json", trace.as_str().unwrap()] {
        let whole = place.read(name);
        for damaged in ["", "{}", &whole[..whole.len() / 2]] {
            place.write(name, damaged);
            assert_has(&place.run("", sweep, 2), &[name, "is damaged"]);
            assert_has(&place.run("", "merge --state all s", 2), &[name, "is damaged"]);
        }
        place.write(name, &format!("\u{feff}{}", whole.replace('\n', "\r\n")));
    }
    place.run("", "sweep --seeds 0..1 --state other --ops 3", 0);
    place.write("home/index.html", "mine");
    place.write("flipped/state.json", &place.read("other/state.json").replace("\"end\": 1", "\"end\": 3"));
    place.write("newer/state.json", r#"{"format": 3}"#);
    for (line, words) in [
        ("sweep --state s --ops 3", "not of `planted --ops 3`"),
        ("merge --state s other", "cannot merge other"),
        ("merge --state s missing", "cannot read the state directory missing"),
        ("merge s", "add --state"),
        ("sweep --state home", "home has `index.html` but no state.json"),
        ("sweep --state flipped", "checksum"),
        ("sweep --state newer", "use a newer version"),
        ("sweep --state s --junit s/state.json", "is a file of the state"),
        ("sweep --state s --out results.json", "cannot be used with"),
        ("sweep --seeds 0..1 --from s --failures f", "cannot be used with"),
        ("sweep --time-limit 1", "--seeds"),
    ] {
        assert_has(&place.run("", line, 2), &[words]);
    }
}

#[test]
fn the_page_names_what_has_become_rare_and_escapes_messages() {
    let place = Place::new();
    place.run("", "sweep --state s --seeds 0..30 --revision a", 0);
    assert_eq!(place.json("blind:3", "sweep --state s --seeds 0..60 --revision b", 0)["rare"], json!([]));
    place.run("blind:1,lost-write:7", "sweep --state s --seeds 0..90 --revision c", 1);
    let rows =
        ["a page splits", "crash + vacuum"].map(|name| format!("<td>{name}<td>0 of 30 (0 %)<td>30 of 30 (100 %)"));
    assert_has(&place.read("s/index.html"), &[&rows[0], &rows[1], "&lt;img 69&gt;"]);
}

#[test]
fn a_state_of_format_1_goes_on() {
    let place = Place::new();
    std::os::unix::fs::symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/state-1"), place.path("old")).unwrap();
    let review = place.json("read:7", "sweep --state s --from old --seeds 0..21", 7);
    assert_eq!((column(&review, "status"), column(&review, "count")), (json!(["known"]), json!([3])));
    assert_eq!(review["played"], 1);
}
