//! Tests of the simulator from outside: its command line, its library, and the traces and plants of the repository.

mod command_line;
mod determinism;
mod disk_conformance;
mod filming;
mod generated_sql;
mod html_report;
mod inspecting;
mod interface;
mod kept_digests;
mod live_view;
mod long_queries;
mod manual;
mod plants;
mod program;
mod protocol;
mod real;
mod released;
mod reports;
mod scenario_files;
mod shrinking;
mod sql_scripts;
mod sweep_at_scale;
mod systems;
mod trace_formats;
mod traces;
mod travelling;
