//! Tests of the simulator from outside: its command line, its library, and the traces and plants of the repository.

mod branching;
mod command_line;
mod damaged_files;
mod determinism;
mod directed;
mod disk_conformance;
mod filming;
mod from_bytes;
mod generated_sql;
mod html_report;
mod inspecting;
mod interface;
mod kept_digests;
mod live_view;
mod long_queries;
mod manual;
mod models;
mod on_postgres;
mod plants;
mod program;
mod protocol;
mod real;
mod reports;
mod scenario_files;
mod shrinking;
mod sql_scripts;
mod subjects;
mod sweep_at_scale;
mod systems;
mod trace_formats;
mod traces;
mod travelling;
mod verdicts;

/// For universes of the cluster that take a fraction of a second without optimisation. Each virtual second costs, also an idle one.
fn short_cluster(ops: usize) -> scenarios::Overrides {
    scenarios::Overrides { nodes: Some(3), ops: Some(ops), duration_us: Some(1_000_000), ..Default::default() }
}
