//! The commands of `sim` for the system `sessions` alone, which build sooner after an edit.

sim_harness::program!(sim_sessions::adapter());
