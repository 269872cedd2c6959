//! Errors of the operating system reach the caller of a real file. Two devices of Linux make them without a broken disk.

#![cfg(target_os = "linux")]

use engine_base::disk::{Disk as _, ErrorKind, File, OsDisk};

fn device(name: &str) -> impl File {
    OsDisk::new("/dev".into()).open(name).unwrap()
}

#[test]
fn a_sync_reaches_the_operating_system() {
    let file = device("null");
    file.write_at(b"data", 0).unwrap();
    assert_eq!(file.sync().expect_err("this device refuses syncs").operation, "sync");
}

#[test]
fn a_write_reports_a_full_disk() {
    assert_eq!(device("full").write_at(b"data", 0).unwrap_err().kind, ErrorKind::NoSpace);
}
