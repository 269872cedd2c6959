//! The commands of `sim` for the system `embedded` alone, which build sooner after an edit.

sim_harness::program!(sim_embedded::adapter());
