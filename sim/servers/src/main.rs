//! The commands of `sim` for the system `servers` alone, which build sooner after an edit.

sim_harness::program!(sim_servers::adapter());
