mod golden;
mod model;
mod readers;
mod recent;
mod schedule;
mod snapshot;
mod sweep;
