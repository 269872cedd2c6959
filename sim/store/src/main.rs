//! The commands of `sim` for the system `store` alone, which build sooner after an edit.

sim_harness::program!(sim_store::adapter());
