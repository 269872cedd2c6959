//! Tests the systems beside the cluster: they pass, repeat themselves, and have the commands of the cluster.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use sim::systems::{Cluster, Embedded, Nodes, Overrides, Servers, Sessions, Store, Twins};
use sim_core::report::Counts;
use sim_core::sweep::{Options, Results, Shard, sweep, sweep_of};
use sim_core::trace::Trace;
use sim_core::{Purpose, System, Universe};

fn directory() -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("systems");
    std::fs::create_dir_all(&directory).unwrap();
    directory
}

/// Runs the program, and returns all that it has printed.
fn sim(arguments: &str, code: i32) -> String {
    let mut command = Command::new(crate::program::program());
    let output = command.args(arguments.split(' ')).current_dir(directory()).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "sim {arguments}:\n{printed}");
    printed
}

fn edit(from: &str, to: &str, change: impl FnOnce(&mut Value)) {
    let mut trace = serde_json::from_slice(&std::fs::read(directory().join(from)).unwrap()).unwrap();
    change(&mut trace);
    std::fs::write(directory().join(to), trace.to_string()).unwrap();
}

fn options<S: System>(seeds: u64) -> Options<S> {
    Options {
        seeds: 0..seeds,
        shard: Shard::WHOLE,
        jobs: 2,
        time_limit: None,
        overrides: S::Overrides::default(),
        failures: directory(),
        corpus: None,
        recheck: 100,
        progress: false,
    }
}

/// A seed alone draws runs that are too long for unoptimised code.
fn short(ops: usize) -> Overrides {
    let mut overrides = Overrides::default();
    overrides.ops = Some(ops);
    overrides
}

/// Returns what has happened.
fn passes_twice<S: System>(seeds: u64, overrides: S::Overrides) -> Counts {
    let summary = sweep(&Options { overrides, ..options::<S>(seeds) }).unwrap();
    assert_eq!(summary.exit_code(false), 0, "{}", summary.text(false));
    assert_eq!(summary.digests.values().collect::<BTreeSet<_>>().len() as u64, seeds);
    summary.counts
}

fn assert_crashes(counts: &Counts) {
    assert!(counts.faults.contains_key("power loss") && counts.unknown > 0, "{counts:?}");
}

#[test]
fn a_store_alone_passes() {
    assert_crashes(&passes_twice::<Store>(effort::scaled(200).max(8), short(90)));
}

#[test]
fn the_embedded_database_passes() {
    assert_crashes(&passes_twice::<Embedded>(effort::scaled(100), short(45)));
}

#[test]
fn sessions_pass() {
    assert!(passes_twice::<Sessions>(effort::scaled(30), short(4)).faults.contains_key("split message"));
}

#[test]
fn servers_pass() {
    assert!(passes_twice::<Servers>(effort::scaled(20), Overrides::default()).committed > 0);
}

#[test]
fn twins_pass() {
    assert!(passes_twice::<Twins>(effort::scaled(20), short(30)).committed > 0);
}

#[test]
fn nodes_pass() {
    assert!(passes_twice::<Nodes>(effort::scaled(10), short(100)).committed > 0);
}

fn keeps_the_rules<S: System>(overrides: &S::Overrides) {
    let scenario = S::draw(3, overrides);
    S::validate(&scenario).unwrap();
    assert_eq!((S::seed(&scenario), S::seed(&S::with_seed(scenario.clone(), 4))), (3, 4));
    let (plain, told) = (S::play(&scenario, Purpose::Verdict), S::play(&scenario, Purpose::Story));
    assert_eq!(plain.report.digest, told.report.digest, "{}", S::NAME);
    assert!(plain.story.is_empty() && !told.story.is_empty(), "{}", S::NAME);
}

#[test]
fn each_system_keeps_the_rules_of_the_trait() {
    keeps_the_rules::<Cluster>(&crate::short_cluster(20));
    keeps_the_rules::<Store>(&short(90));
    keeps_the_rules::<Embedded>(&short(45));
    keeps_the_rules::<Sessions>(&short(4));
    keeps_the_rules::<Nodes>(&short(50));
    keeps_the_rules::<Servers>(&short(10));
    keeps_the_rules::<Twins>(&short(10));
}

fn kept_traces_pass<S: System>() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../traces");
    let readme = std::fs::read_to_string(folder.join("README.md")).unwrap();
    let mut files: Vec<_> = std::fs::read_dir(folder.join(S::NAME)).unwrap().map(Result::unwrap).collect();
    assert!(!files.is_empty());
    // Most small files are short runs. CI replays all of them with an optimised program.
    files.sort_by_cached_key(|file| (file.metadata().unwrap().len(), file.file_name()));
    for file in files.iter().take(effort::scaled(files.len())) {
        let name = format!("{}/{}", S::NAME, file.file_name().display());
        Trace::<S>::load(&file.path()).unwrap();
        let replay = Command::new(crate::program::program()).arg("test").arg(file.path()).output().unwrap();
        assert!(replay.status.success(), "{name}: {}", String::from_utf8_lossy(&replay.stdout));
        assert!(readme.contains(&format!("`{name}`")), "traces/README.md does not say what {name} is");
        let error = Trace::<Cluster>::load(&file.path()).unwrap_err().to_string();
        assert!(error.contains(&format!("its system is `{}`", S::NAME)), "{error}");
    }
}

#[test]
fn kept_traces_of_format_4_pass() {
    kept_traces_pass::<Store>();
    kept_traces_pass::<Embedded>();
    kept_traces_pass::<Sessions>();
    kept_traces_pass::<Servers>();
    kept_traces_pass::<Twins>();
    kept_traces_pass::<Nodes>();
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn commands_learn_the_system_from_the_trace() {
    for system in ["store", "embedded", "sessions"] {
        let trace = format!("{system}.json");
        let played = sim(&format!("--system {system} --seed 3 --ops 12 --trace {trace}"), 0);
        assert!(played.contains(&format!("universe 3: scenario {system}")), "{played}");
        assert!(sim(&format!("replay {trace}"), 0).contains("verdict: the same; digest: the same"));
        assert!(sim(&format!("show {trace}"), 0).contains("n1 starts again (start 2)"));
        sim(&format!("film {trace} --out {system}.film"), 0);
        assert!(sim(&format!("diff {trace} {system}.film"), 0).contains("equal digests"));
        sim(&format!("report {trace} --out {system}.html"), 0);

        // A run without writes is vacuous, which is no failure to shrink.
        edit(&trace, "idle.json", |trace| {
            trace["scenario"]["lives"]
                .as_array_mut()
                .unwrap()
                .iter_mut()
                .for_each(|life| life["operations"] = json!([]));
        });
        assert!(sim("shrink idle.json", 5).contains("no failure to shrink: its verdict is vacuous/"));

        edit(&trace, "bad.json", |trace| trace["scenario"]["drive"]["device"]["sector"] = json!(7));
        assert!(sim("replay bad.json", 2).contains("drive.device.sector"));
        edit(&trace, "bad.json", |trace| trace["system"] = json!("abacus"));
        assert!(sim("replay bad.json", 2).contains("`abacus`, which this version does not have"));
    }
}

#[test]
fn only_sweeps_of_one_system_merge() {
    for shard in 1..=2 {
        sim(&format!("sweep --system store --seeds 0..4 --ops 10 --shard {shard}/2 --out {shard}.results"), 0);
    }
    assert!(sim("merge 1.results 2.results", 0).contains("PASS sweep seeds=0..4 played=4"));
    sim("sweep --system embedded --seeds 4..5 --ops 10 --out other.results", 0);
    assert!(sim("merge 1.results other.results", 2).contains("its system is `embedded`, where `store` is expected"));
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn a_seed_draws_its_system() {
    let swept = sim("sweep --seeds 140..170 --ops 4 --recheck 0 --faults none --json", 0);
    for system in ["store", "embedded", "sessions", "nodes"] {
        assert!(swept.contains(&format!("\"{system}\": ")), "{swept}");
    }
    let cluster = sim("sweep --system cluster --seeds 110..120 --ops 8 --faults none --json", 0);
    assert!(!cluster.contains("\"store\": "), "{cluster}");
}

#[test]
fn results_keep_the_traces_of_other_systems() {
    // A run without operations is vacuous.
    let idle = |seed| Universe::of::<Store>(Store::draw(seed, &short(0)));
    let summary = sweep_of(&options::<Cluster>(1), &idle).unwrap();
    Results::new(summary).unwrap().save(&directory().join("mixed.results")).unwrap();
    sim("merge mixed.results --failures merged", 5);
    assert!(sim("replay merged/0.json", 5).contains("verdict: the same; digest: the same"));
}

#[test]
fn options_of_the_cluster_are_refused() {
    assert!(sim("--system store --seed 1 --nodes 3", 2).contains("leave out --nodes 3"));
    assert!(sim("sweep --system embedded --seeds 0..1 --guided --corpus kept", 2).contains("leave out --corpus"));
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn guided_shards_keep_half_of_their_seeds_on_any_number_of_cores() {
    let digests = |options: &str| {
        sim(&format!("sweep --system store --ops 90 --seeds 0..120 --shard 1/2 --out first.results {options}"), 0);
        Results::<Store>::load(&directory().join("first.results")).unwrap().summary.digests
    };
    let plain = digests("--jobs 2");
    let guided = digests("--guided --jobs 1");
    assert_eq!(digests("--guided --jobs 3 --twice"), guided);
    let branches = guided.values().zip(plain.values()).filter(|(one, other)| one != other).count();
    assert!((1..=30).contains(&branches), "{branches}");
    sim("sweep --system store --ops 90 --seeds 0..120 --shard 2/2 --out second.results --guided", 0);
    sim("merge first.results second.results", 0);
}
