//! Tests of the program `orrery`, which they run as a process.

mod backups;
mod bench;
mod certificates;
mod cluster;
mod demo;
mod deploying;
mod encryption;
mod files;
mod life_cycle;
mod monitoring;
mod nodes;
mod outdated;
mod passwords;
mod permissions;
mod remote;
mod resources;
mod serving;
mod settings;
mod sql;
mod support;
