//! Directories that are new, lost, copied or damaged.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::nodes::{Node, copy_directory, eventually, fails, serve, succeeds, three};
use crate::support::{Served, orrery};

fn serve_at(data: &Path, peers: &str) -> Command {
    let mut command = orrery();
    command.arg("serve").arg("--data").arg(data).args(["--listen", "127.0.0.1:0", "--peer-listen", peers]);
    command
}

#[track_caller]
fn ends_with(mut command: Command, wanted: &str) {
    let mut served = Served { process: command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap(), port: 0 };
    eventually(|| served.process.try_wait().unwrap().is_some());
    let errors = std::io::read_to_string(served.process.stderr.take().unwrap()).unwrap();
    assert!(errors.contains(wanted), "{errors}");
}

#[test]
fn a_join_replaces_a_lost_member() {
    let place = tempfile::tempdir().unwrap();
    let [first, mut second, mut third] = three(place.path(), "first");
    let members = |node: &Node| node.status().members.iter().map(|member| member.id).collect::<Vec<_>>();
    third.served.kill();
    fs::remove_dir_all(&third.data).unwrap();
    let fourth = Node::start_with(&third.data, serve_at(&third.data, &third.peers).args(["--join", &first.peers]));
    assert_eq!(members(&fourth), [1, 2, 4]);

    second.served.kill();
    let data = place.path().join("fifth");
    let fifth = Node::start_with(&data, serve(&data, Some(&first)).arg("--replace=2"));
    assert_eq!(members(&fifth), [1, 4, 5]);
}

#[test]
fn an_empty_founder_at_the_address_of_a_member_ends_until_it_is_confirmed() {
    let place = tempfile::tempdir().unwrap();
    let mut first = Node::start(&place.path().join("first"), None);
    let second = Node::start(&place.path().join("second"), Some(&first));
    first.served.kill();
    fs::remove_dir_all(&first.data).unwrap();
    ends_with(serve_at(&first.data, &first.peers), "belongs to cluster");
    drop(second);
    ends_with(serve(&first.data, None), "orrery init");
    succeeds(&["init", first.directory()]);
    assert_eq!(Node::start(&first.data, None).sql("SELECT 1"), "1\n");
}

#[test]
fn a_refused_copy_stays_out_while_its_original_is_down() {
    let place = tempfile::tempdir().unwrap();
    let first = Node::start(&place.path().join("first"), None);
    let mut second = Node::start(&place.path().join("second"), Some(&first));
    let copy = place.path().join("copy");
    second.served.kill();
    copy_directory(&second.data, &copy);
    let second = Node::start_with(&second.data, &mut serve_at(&second.data, &second.peers));
    ends_with(serve(&copy, None), "is a copy");
    drop((first, second));
    ends_with(serve(&copy, None), "is a copy");
}

#[test]
fn a_moved_node_outlives_a_start_of_its_old_directory() {
    let place = tempfile::tempdir().unwrap();
    let first = Node::start(&place.path().join("first"), None);
    let mut old = Node::start(&place.path().join("old"), Some(&first));
    let data = place.path().join("moved");
    old.served.kill();
    copy_directory(&old.data, &data);
    let moved = Node::start(&data, Some(&old));
    eventually(|| moved.status().is_ready);
    // Without its peer, the moved node dials its `--join` five times a second.
    drop(first);
    let _old = Served { process: serve_at(&old.data, &old.peers).stdout(Stdio::null()).spawn().unwrap(), port: 0 };
    eventually(|| orrery().args(["status", &old.peers]).output().is_ok_and(|output| !output.stdout.is_empty()));
    std::thread::sleep(Duration::from_millis(600));
    assert_eq!(moved.status().id, 2);
}

#[test]
fn a_new_volume_becomes_a_node_whose_id_has_a_checksum() {
    let place = tempfile::tempdir().unwrap();
    let directory = place.path().to_str().unwrap();
    fs::create_dir(place.path().join("lost+found")).unwrap();
    let founded = succeeds(&["init", directory]);
    assert_eq!(succeeds(&["init", directory]), founded);
    assert!(founded.contains(&Node::start(place.path(), None).status().cluster.unwrap()));

    let file = place.path().join("node.json");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("\"id\": 1,", "\"id\": 3,")).unwrap();
    fails(&["inspect", directory, "--check"], "its checksum is wrong");
}
