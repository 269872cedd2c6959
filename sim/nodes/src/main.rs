//! The commands of `sim` for the system `nodes` alone, which build sooner after an edit.

sim_harness::program!(sim_nodes::adapter());
