//! Clusters of real processes, and the commands that operate them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use crate::nodes::{Node, copy_directory, eventually, fails, serve, stored, succeeds, three};
use crate::sql::sql;
use crate::support::Served;

/// Repeats a write until it is acknowledged, since one that meets a change of the leader may fail.
fn insert(node: &Node, row: u8) {
    let statement = format!("INSERT INTO t VALUES ({row}) ON CONFLICT DO NOTHING");
    eventually(|| sql(node.served.url(), &["-c", &statement], "").2 == 0);
}

fn members(node: &Node) -> Vec<u8> {
    node.status().members.iter().map(|member| member.id).collect()
}

#[test]
fn writes_go_on_after_the_leader_is_killed_and_it_returns_with_its_directory_alone() {
    let place = tempfile::tempdir().unwrap();
    let nodes = three(place.path(), "first");
    nodes[1].sql("CREATE TABLE t (i INT PRIMARY KEY)");
    insert(&nodes[1], 1);
    assert_eq!(nodes[2].sql("TABLE t"), "1\n");

    succeeds(&["transfer", &nodes[0].peers, "1"]);
    let [mut leader, one, other] = nodes;
    leader.served.kill();
    insert(&one, 2);
    assert_eq!(other.sql("SELECT sum(i) FROM t"), "3\n");

    // On other ports, and without --join.
    let returned = Node::start(&leader.data, None);
    assert_eq!((returned.id, &returned.sql("SELECT sum(i) FROM t")[..]), (leader.id, "3\n"));
    drop(one);
    insert(&returned, 3);
    assert_eq!(other.sql("SELECT sum(i) FROM t"), "6\n");
}

#[test]
fn a_released_directory_grows_into_a_cluster_that_can_do_without_it() {
    let place = tempfile::tempdir().unwrap();
    copy_directory(&stored("node-1"), &place.path().join("released"));
    let [mut first, second, third] = three(place.path(), "released");
    assert_eq!(third.sql("SELECT name FROM planets WHERE id = 3"), "Earth\n");

    assert_eq!(succeeds(&["transfer", second.directory(), "3"]), "node 3 leads\n");
    let table = succeeds(&["status", third.directory()]);
    let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows[1], ["node", "3,", "leader,", "ready"], "{table}");
    assert_eq!(rows[7], ["id", "state", "connected", "log", "peers", "clients"], "{table}");
    assert_eq!((&rows[9][..3], rows[9][4]), (&["2", "voter", "yes"][..], &second.peers[..]), "{table}");
    assert!(matches!(rows[12][..], ["data", "compared", "at", _] | ["data", "not", "compared", "yet"]), "{table}");
    assert_ne!(succeeds(&["transfer", &third.peers]), "node 3 leads\n");
    fails(&["transfer", &third.peers, "9"], "node 9 is no voter");
    fails(&["remove", &third.peers, "9"], "the cluster has no node 9");

    assert_eq!(succeeds(&["remove", &second.peers, "1"]), "node 1 has left the cluster\n");
    eventually(|| first.served.process.try_wait().unwrap().is_some());
    assert!(first.served.process.wait().unwrap().success());
    fails(&["status", first.directory()], "no server runs on");
    assert_eq!(members(&second), [2, 3]);
    let fourth = Node::start(&place.path().join("fourth"), Some(&third));
    assert_eq!((members(&fourth), &fourth.sql("SELECT count(*) FROM planets")[..]), (vec![2, 3, 4], "3\n"));
}

#[test]
fn without_a_quorum_a_statement_fails_and_the_status_says_why() {
    let place = tempfile::tempdir().unwrap();
    let first = Node::start(&place.path().join("first"), None);
    first.sql("CREATE TABLE t (i INT PRIMARY KEY)");
    let mut second = Node::start(&place.path().join("second"), Some(&first));
    second.sql("TABLE t");
    second.served.kill();
    eventually(|| first.status().leader.is_none());
    let status = first.status();
    assert!(!status.is_ready && !status.members[1].is_connected, "{status:?}");

    let file = place.path().join("backup");
    std::thread::scope(|scope| {
        scope.spawn(|| fails(&["sql", &first.served.url(), "-c", "INSERT INTO t VALUES (1)"], "majority"));
        fails(&["backup", &first.peers, file.to_str().unwrap()], "reaches no quorum");
    });
    let second = Node::start(&second.data, None);
    insert(&first, 2);
    assert_eq!(second.sql("TABLE t"), "2\n");
}

#[test]
fn strangers_copies_and_garbage_are_refused() {
    let place = tempfile::tempdir().unwrap();
    let at = |name| place.path().join(name);
    let [first, mut second, third] = three(place.path(), "first");
    first.sql("CREATE TABLE t (i INT PRIMARY KEY)");

    for garbage in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"ORRERY1\n\x02\xff\xff\xff\xff", b"ORRERY1\n\0\0\0\0\x02\xfe\xfe"]
    {
        let (mut stream, mut answer) = (TcpStream::connect(&first.peers).unwrap(), Vec::new());
        stream.write_all(garbage).unwrap();
        // The node may close the connection before it has read all, which resets it.
        let _ = stream.read_to_end(&mut answer);
        assert_eq!(answer, b"");
    }

    let refusal = |data: &std::path::Path, join| {
        let process = serve(data, join).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut refused = Served { process, port: 0 };
        eventually(|| refused.process.try_wait().unwrap().is_some());
        assert_eq!(refused.process.wait().unwrap().code(), Some(1));
        std::io::read_to_string(refused.process.stderr.take().unwrap()).unwrap()
    };
    drop(Node::start(&at("stranger"), None));
    let errors = refusal(&at("stranger"), Some(&first));
    assert!(errors.contains("belongs to cluster"), "{errors}");

    second.served.kill();
    copy_directory(&second.data, &at("copy"));
    let second = Node::start(&second.data, None);
    eventually(|| second.status().members.iter().all(|member| member.is_connected));
    let errors = refusal(&at("copy"), None);
    assert!(errors.contains("copy"), "{errors}");

    insert(&second, 1);
    assert_eq!((members(&first), &third.sql("TABLE t")[..]), (vec![1, 2, 3], "1\n"));
}
