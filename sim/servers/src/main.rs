//! The commands of `sim` for the systems `servers` and `twins` alone, which build sooner after an edit.

sim_harness::program!(sim_servers::adapter(), sim_servers::twins::adapter());
