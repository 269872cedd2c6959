//! Names the public items of the simulator's crates in the release 0b5257c, so it compiles only as long as each path works.
//!
//! `cargo semver-checks` compares their fields and methods, but does not follow re-exports. Never remove a name: if an item moves,
//! leave a `pub use` at its old path.

// The supervisor exists only there.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(deprecated, unused_imports, reason = "items are only named")]

/// `module => item, ...;`
macro_rules! items {
    ($($($module:ident)::+ => $($item:ident),+;)+) => {
        $(use $($module)::+::{$($item as _),+};)+
    };
}

items! {
    scenarios => Activity, Aim, Answer, AnyStorage, BEGINNING_MS, Ballast, CheckResult, Client, ClientProgram, Clock,
        Damage, DiskFate, DiskOptions, End, EngineOptions, Error, Executed, FAULTS_HEADER, FAULT_RECORD,
        FailedStatement, Failure, Fate, Fault, FaultChoice, FaultClass, FaultKind, FaultsMode, FinalRead, Guard,
        Isolation, Latency, Later, Layout, MAX_CLIENTS, MAX_NODES, MAX_STATEMENTS, MAX_STEPS, MessageFate, MessageKind,
        MicroOperation, Mode, NetworkOptions, Number, OnDelete, Operation, Overrides, Partition, Protocol, ProtocolKind,
        Recorder, Replacement, RowOperation, Rows, Scenario, SchemaChange, Setup, SetupError, Side, Start, Stats, Step,
        StorageOptions, Style, Target, Told, Upkeep, Verdict, Way, When, Workload, WorkloadKind, World, expand, file,
        judge, knobs, real, regions, run_client, run_final, run_oldest, run_setup, run_write, streams;
    scenarios::file => Application, EXAMPLE, IsolationLevel, Logged, MAX_STATEMENT_STEPS, Mistake, Objection,
        ObjectionKind, Replica, START_MS, ScenarioFile, actions, judge, parse_duration, parse_fault, real, suggest,
        table;
    scenarios::file::real => SetupStatement, judge, judge_invariants, judge_scripts, setup, told, watch;
    scenarios::file::table => Flaw, Item, Table, read, top_keys;
    scenarios::knobs => Knobs, apply, draw, validate;
    sim => Footage, cli, clock, digest, disk, draw, explain, film, guided, hardware, host, html, inspect, narrate,
        network, orrery, play, play_twice, report, run, search, shrink, story, sweep, systems, trace, universe, verdict,
        watch;
    sim::cli => main;
    sim::explain => html, inspect, narrate;
    sim::explain::html => Comparison, Decisive, Edge, Event, Fate, Odds, Operation, Point, Report, Sentence, Turn, What,
        render;
    sim::explain::inspect => add_probes, diff, film, probes, probes_text, show;
    sim::explain::narrate => Account, Decisive, Sentence, moment;
    sim::host => WallClock, thread_cpu_us;
    sim::orrery => Orrery, Packet, Segment, run, wreck;
    sim::run => digest, film, pace, remarks, report, story, trace, verdict;
    sim::run::film => Event, FORMAT, What;
    sim::run::remarks => Remarks;
    sim::run::report => Counts, FAULTS, Report, countable, draw, faults, number, row, seconds;
    sim::run::trace => Error, FORMAT, Trace, schema;
    sim::run::verdict => Finding, REVISION, Verdict;
    sim::search => guided, shrink, sweep;
    sim::search::guided => Champion, Found, Input, Search, corpus, play;
    sim::search::guided::corpus => Error, load, save;
    sim::search::shrink => Error, OTHER_DICE, Options, Shrunk, Size, shrink;
    sim::search::sweep => Failure, Histogram, Options, Part, Results, Shard, Summary, merge, sweep, sweep_guided;
    sim::systems => Cluster, Embedded, Engine, Overrides, Servers, Sessions, Store, draw, embedded, servers, sessions,
        store;
    sim::systems::embedded => Action, Change, Embedded, Operation, Options, Scenario;
    sim::systems::servers => Fault, Scenario, Servers, Step, Trial;
    sim::systems::sessions => Dialogue, Options, Scenario, Sessions, Topic;
    sim::systems::store => FLUSHES_LOST, LAST_FLUSH_LOST, Operation, Options, REFUSED, Scenario, Store, Value, Write;
    sim::universe => Death, Packet, Played, Slot, System, Universe, Watch, here, run, run_on, system, wreck, wreck_of;
    sim::universe::system => Gauge, Input, Node, Output, Packet, Repair, Role, Status, System, Witness;
    sim_clients => Client, Error, Judge, Judgement, Operation, Options, Phase, Promise, Protocol, Reads, Symptom,
        Verdict, Workload, complete, main, postgres, read_scenario;
    sim_clusters => NAME, is_meant, main;
    sim_core => Description, Note, Played, Purpose, System, Universe, command, digest, hardware, host, isolation,
        machine, odds, pace, program, report, saved, shrink, signal, story, sweep, tasks, threads, trace, verdict;
    sim_core::command => Merge, Output, Reports, Shrink, Sweep, Why, merge_system, play_seed, print, print_json,
        refuse_same, replay, seeds, show, shrink_trace;
    sim_core::digest => Digest, VERSION, fingerprint, first_version, why_incomparable;
    sim_core::host => WallClock, cores, interrupt, stacks, thread_cpu_us;
    sim_core::host::interrupt => has_come, listen;
    sim_core::host::stacks => SHALLOW, for_coroutine, spawn, spawn_worker;
    sim_core::isolation => catch, on_new_thread, resume_caught_panic, twice;
    sim_core::machine => Class, Damage, Drive, Ending, Fault, Invalid, Life, Machine, Plan, Subject, play, scaled;
    sim_core::odds => Branch, MOMENTS, Odds, Options, Point, Turn, estimate, is_failure;
    sim_core::pace => Pace;
    sim_core::program => DECLARED, Program, this;
    sim_core::report => Counts, Report, Undone, disk_faults, draw, evidence, faults, moment, number, row, seconds;
    sim_core::saved => Saved, UNNAMED;
    sim_core::shrink => Dimension, Error, Gain, OTHER_DICE, Options, Shrinker, Shrunk, Size, ddmin, shrink,
        with_other_seeds;
    sim_core::signal => Signal;
    sim_core::story => Change, LEGEND, Moment, lanes;
    sim_core::sweep => Failure, Histogram, Options, Origin, Part, Results, Shard, Summary, Tally, merge, results, sweep,
        sweep_of;
    sim_core::sweep::results => Error, FORMAT, Results;
    sim_core::tasks => Alarm, Owner, Task, UNIVERSE, before, current, freeze, here, kill, kill_all, now_ns, reseed, run,
        run_interrupted, sleep_ns, sleep_until_ns, spawn, steps, thaw, wake;
    sim_core::threads => run, switch;
    sim_core::trace => Error, Trace;
    sim_core::verdict => Finding, Verdict;
    sim_hardware => clock, disk, draw, network, streams;
    sim_hardware::clock => EPOCH_NS, MAX_DRIFT_PPM, MAX_SKEW_US, NodeClock;
    sim_hardware::disk => CachedFile, Counters, Damage, Decision, DeviceOptions, DiskOptions, Kind, MAX_FILE_LEN,
        SECTOR, SimDisk, SimFile, SimLock;
    sim_hardware::draw => Dice, Draw, MILLION, below, chance, exponential;
    sim_hardware::network => Address, Counters, Delivery, Endpoints, Fate, MAX_KINDS, MAX_NODES, Name, Network,
        NetworkOptions, Partition, PartitionError, PartitionId, Sent, Shape;
    sim_hardware::streams => stream;
    sim_supervisor => Command, Error, cluster, diff, is_film, main;
    sim_supervisor::cluster => Action, Branch, Client, CommandLine, Counts, DiskCall, DiskFailure, Ending, Event,
        EventKind, Exit, Fault, FaultKind, Line, Names, Node, Outcome, Plan, Prepared, Printed, Readiness, play,
        prepare;
}
