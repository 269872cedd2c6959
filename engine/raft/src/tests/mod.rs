//! Tests of the protocol and of the durable log. Golden scripts show what should happen in known situations; arbitrary
//! schedules check what must never happen.

mod changes;
mod cluster;
mod codec;
mod compressed_log;
mod damaged_log;
mod durable_log;
mod lost_log;

mod safety;
mod schedule;
mod scripts;
