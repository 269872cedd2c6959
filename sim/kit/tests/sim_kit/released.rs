//! Names the public items of the release 0b5257c, so it compiles only as long as each path works. Never remove a name.

#![allow(unused_imports, reason = "items are only named")]

use sim_kit::nodes::{
    Fault as _, Host as _, Node as _, NodeId as _, RequestId as _, first_failure as _, main as _, test as _,
};
use sim_kit::storage::{Engine as _, Fault as _, Pair as _, Write as _, first_failure as _, main as _, test as _};
use sim_kit::workloads::key_value::{KeyValue as _, Request as _, Response as _};
use sim_kit::workloads::register::{Register as _, Request as _, Response as _};
use sim_kit::workloads::transactions::{Level as _, Request as _, Response as _, Step as _, Transactions as _};
use sim_kit::workloads::{
    Call as _, Verdict as _, Violation as _, Workload as _, key_value as _, register as _, transactions as _,
};
use sim_kit::{Disk as _, Failure as _, File as _, Result as _, nodes as _, storage as _, workloads as _};
