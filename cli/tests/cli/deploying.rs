//! Runs what the files in `tools/deploy/database` run, with their addresses and paths moved to this machine.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::nodes::{eventually, fails, succeeds};
use crate::support::Served;

fn file(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/deploy/database").join(name)).unwrap()
}

/// Returns when the server is ready.
fn start(command: &mut Command) -> Served {
    let program = Path::new(env!("CARGO_BIN_EXE_orrery"));
    let path = format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut process = command.env("PATH", path).stdout(Stdio::piped()).spawn().unwrap();
    let ready = BufReader::new(process.stdout.take().unwrap()).lines().next().expect("the server starts").unwrap();
    Served { process, port: ready.rsplit(' ').next().unwrap().parse().unwrap() }
}

#[test]
fn the_unit_starts_a_node_that_writes_only_to_its_own_directories() {
    let place = tempfile::tempdir().unwrap();
    let (root, unit) = (place.path().to_str().unwrap(), file("orrery.service"));
    let value = |key| unit.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap();
    for (key, parent) in [("StateDirectory", "var/lib"), ("LogsDirectory", "var/log"), ("RuntimeDirectory", "run")] {
        fs::create_dir_all(format!("{root}/{parent}/{}", value(key))).unwrap();
    }
    fs::create_dir_all(format!("{root}/etc/orrery")).unwrap();
    let settings = file("orrery.toml").replace("\"/", &format!("\"{root}/")).replace(":5433", ":0");
    fs::write(format!("{root}/etc/orrery/orrery.toml"), settings).unwrap();
    let command = value("ExecStart").replace("/usr/local/bin/", "exec ").replace(" /", &format!(" {root}/"));
    let server = start(Command::new("sh").args(["-c", &command]));

    let url = format!("postgres://orrery@?host={root}/run/orrery&port={}", server.port);
    assert_eq!(succeeds(&["sql", &url, "-c", "CREATE TABLE t (i INT)"]), "CREATE TABLE\n");
    for parent in ["var/lib", "var/log", "run"] {
        assert_eq!(fs::read_dir(format!("{root}/{parent}")).unwrap().count(), 1);
    }
}

/// The pods of the manifest.
struct Pods {
    container: Value,
    root: String,
    /// For each pod: its ports in the manifest, each with the address that stands for it.
    addresses: [BTreeMap<u64, String>; 3],
}

impl Pods {
    fn new(root: &Path) -> Self {
        let documents: Vec<Value> =
            file("kubernetes.yaml").split("\n---\n").map(|text| serde_saphyr::from_str(text).unwrap()).collect();
        let set = documents.iter().find(|document| document["kind"] == "StatefulSet").unwrap();
        let container = set["spec"]["template"]["spec"]["containers"][0].clone();
        let bind = |port: &Value| (port["containerPort"].as_u64().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
        let listeners = [(); 3].map(|()| container["ports"].as_array().unwrap().iter().map(bind).collect::<Vec<_>>());
        let address = |(port, listener): (u64, TcpListener)| (port, listener.local_addr().unwrap().to_string());
        let addresses = listeners.map(|listeners| listeners.into_iter().map(address).collect());
        Self { container, root: root.display().to_string(), addresses }
    }

    fn address(&self, pod: usize, port_name: &str) -> &str {
        let port = self.container["ports"].as_array().unwrap().iter().find(|port| port["name"] == port_name).unwrap();
        &self.addresses[pod][&port["containerPort"].as_u64().unwrap()]
    }

    fn start(&self, pod: usize) -> Served {
        let name = format!("orrery-{pod}");
        let mut moves = vec![
            ("$(POD)".to_owned(), name.clone()),
            ("/var/lib/orrery".into(), format!("{}/{name}", self.root)),
            ("/etc/orrery".into(), format!("{}/secret", self.root)),
        ];
        moves.extend(self.addresses[pod].iter().map(|(port, address)| (format!("0.0.0.0:{port}"), address.clone())));
        moves.extend(
            (0..3).map(|peer| (format!("orrery-{peer}.orrery-peers:7001"), self.address(peer, "peers").into())),
        );
        let mut words = self.container["command"].as_array().unwrap().iter().map(|word| word.as_str().unwrap());
        let mut command = Command::new(words.next().unwrap());
        // As if nobody had removed the founder's name after the first start.
        command.args(words).env("POD", &name).env("FOUNDER", "orrery-0").stderr(Stdio::null());
        for variable in self.container["env"].as_array().unwrap() {
            if let Some(value) = variable["value"].as_str() {
                let value = moves.iter().fold(value.to_owned(), |value, (from, to)| value.replace(from, to));
                command.env(variable["name"].as_str().unwrap(), value);
            }
        }
        start(&mut command)
    }

    fn passes(&self, pod: usize, probe: &str) -> bool {
        let request = &self.container[probe]["httpGet"];
        let mut stream = TcpStream::connect(self.address(pod, request["port"].as_str().unwrap())).unwrap();
        let request =
            format!("GET {} HTTP/1.1\r\nHost: pod\r\nConnection: close\r\n\r\n", request["path"].as_str().unwrap());
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = [0; 12];
        stream.read_exact(&mut answer).unwrap();
        answer.ends_with(b" 200")
    }
}

#[test]
fn the_pods_form_one_cluster_also_after_the_founder_has_lost_its_volume() {
    let place = tempfile::tempdir().unwrap();
    let pods = Pods::new(place.path());
    let secret = format!("{}/secret", pods.root);
    succeeds(&["certs", &secret]);
    fs::write(format!("{secret}/password"), "p@ss\n").unwrap();
    let [first, _second, _third] = [0, 1, 2].map(|pod| pods.start(pod));
    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
        eventually(|| pods.passes(2, probe));
    }
    let url = |pod| {
        format!("postgres://orrery:p%40ss@{}?sslmode=verify-full&sslrootcert={secret}/ca.crt", pods.address(pod, "sql"))
    };
    succeeds(&["sql", &url(1), "-c", "CREATE TABLE t AS SELECT 7"]);
    fails(&["sql", &url(1).replace("p%40ss", "wrong")], "password authentication failed");
    fails(&["sql", &url(1).replace(":p%40ss", "")], "the server wants a password");
    fails(&["sql", &url(1).replace("verify-full", "disable")], "TLS");
    succeeds(&["certs", &format!("{secret}-other")]);
    fails(&["sql", &url(1).replace("/ca.crt", "-other/ca.crt")], "invalid peer certificate");

    drop(first);
    fs::remove_dir_all(place.path().join("orrery-0")).unwrap();
    let _again = pods.start(0);
    assert_eq!(succeeds(&["sql", &url(0), "-c", "TABLE t"]), "7\n");
    let peer = pods.address(0, "peers");
    let status: server::Status =
        serde_json::from_str(&succeeds(&["status", peer, "--json", "--certificates", &secret])).unwrap();
    assert_eq!(status.members.iter().map(|member| member.id).collect::<Vec<_>>(), [2, 3, 4]);
    succeeds(&["backup", peer, &format!("{}/backup", pods.root), "--certificates", &secret]);
}

#[test]
#[ignore = "needs PgBouncer, psql and pgbench"]
fn pgbouncer_pools_sessions_and_transactions() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../server/suites/pgbouncer");
    let output = Command::new(script).arg(env!("CARGO_BIN_EXE_orrery")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
