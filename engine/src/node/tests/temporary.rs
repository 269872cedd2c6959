//! The temporary files of jobs.

use std::cell::Cell;

use super::panics::{Clients, statement};
use crate::disk::AnyDisk;
use crate::disk::{Disk, File as _, MemDisk};
use crate::node::commits::SPARE_SPACE;
use crate::node::protocol::ReplyBody;
use crate::node::{Input, TemporaryFiles};
use crate::sql::executor::Spill as _;
use crate::sql::{Output, SqlState};
use engine_testing::faulty::FaultyDisk;

/// Sorts about 300 KB.
const SORT: &str = "SELECT i FROM generate_series(1, 6000) AS i ORDER BY md5(i::text) OFFSET 5990";

/// Runs a statement that has to become a job, with little memory. Calls `pause` while it runs.
fn spilled(files: &TemporaryFiles, sql: &str, pause: &dyn Fn()) -> Result<Output, SqlState> {
    let mut cluster = super::cluster::Cluster::new(1);
    cluster.temporary_files = Some(files.clone());
    let mut clients = Clients::of(cluster);
    clients.execute(0, "SET work_mem = '64kB'", 1, false).unwrap();
    let request = clients.send(0, statement(sql, 2, false));
    let (_, job) = clients.cluster.jobs.pop().expect("a statement that needs files is a job");
    let done = job.run_with(&clients.cluster.node(1).unwrap().replica(), Some(files), pause, None);
    clients.cluster.input(1, Input::Done(Box::new(done)));
    match clients.answer(0, request) {
        Some(ReplyBody::Executed { output, .. }) => Ok(output),
        Some(ReplyBody::Failed(error)) => Err(error.state),
        other => panic!("{other:?}"),
    }
}

fn names(disk: &impl Disk) -> Vec<String> {
    disk.list("tmp").unwrap_or_default()
}

#[test]
fn a_sort_beyond_work_mem_continues_in_files_which_go_with_it() {
    let (disk, most) = (MemDisk::new(), Cell::new(0));
    let files = TemporaryFiles::open(AnyDisk::local(disk.clone())).unwrap();
    let sorted = spilled(&files, SORT, &|| most.set(most.get().max(names(&disk).len())));
    assert_eq!(sorted, Ok(Clients::new().execute(0, SORT, 1, false).unwrap()));
    assert!(most.get() > 1);
    assert!(names(&disk).is_empty());
}

#[test]
fn a_damaged_file_fails_its_statement_whatever_handlers_it_has() {
    let handled = format!("DO $$ BEGIN PERFORM i FROM ({SORT}) AS s; EXCEPTION WHEN OTHERS THEN NULL; END $$");
    for sql in [SORT, &handled] {
        let disk = MemDisk::new();
        let damage = || {
            for name in names(&disk) {
                disk.open(&format!("tmp/{name}")).unwrap().write_at(b"rot", 9).unwrap();
            }
        };
        assert_eq!(
            spilled(&TemporaryFiles::open(AnyDisk::local(disk.clone())).unwrap(), sql, &damage),
            Err(SqlState::IO_ERROR)
        );
        assert!(names(&disk).is_empty());
    }
}

#[test]
fn the_next_start_removes_what_a_crash_has_left_and_nothing_else() {
    let disk = MemDisk::new();
    std::mem::forget(TemporaryFiles::open(AnyDisk::local(disk.clone())).unwrap().create().unwrap());
    disk.open("tmp/job-offers").unwrap();
    assert_eq!(names(&disk), ["job-0", "job-offers"]);
    TemporaryFiles::open(AnyDisk::local(disk.clone())).unwrap();
    assert_eq!(names(&disk), ["job-offers"]);
}

#[test]
fn all_files_together_leave_half_of_the_space_to_the_log() {
    const BLOCK: usize = 64 << 10;
    let disk = FaultyDisk::default();
    let files = TemporaryFiles::open(AnyDisk::local(disk.clone())).unwrap();
    // Files that are gone count no more.
    for _ in 0..2 {
        disk.limit_space(SPARE_SPACE.get() + 41 * BLOCK);
        let two = [files.create().unwrap(), files.create().unwrap()];
        let fits = |block: &usize| two[block % 2].write_at(&vec![1; BLOCK], (block / 2 * BLOCK) as u64).is_ok();
        assert_eq!((0..100).take_while(fits).count(), 20);
    }
    disk.limit_space(SPARE_SPACE.get() + 2 * BLOCK);
    assert_eq!(spilled(&files, SORT, &|| {}), Err(SqlState::DISK_FULL));
    assert!(names(&disk).is_empty());
}
