//! Certificates that are renewed, expire, or come from other tools.

use std::fs;
use std::path::Path;
use std::process::Command;

use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, date_time_ymd};

use crate::monitoring::{http, serve};
use crate::nodes::{eventually, fails, succeeds};
use crate::sql::sql;
use crate::support::Served;

/// Fills a directory with a certificate that is its own authority, and has the common name localhost.
fn self_signed(directory: &Path, mut params: CertificateParams) {
    params.distinguished_name.push(DnType::CommonName, "localhost");
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    for (name, text) in [("ca.crt", &certificate), ("node.crt", &certificate), ("node.key", &key.serialize_pem())] {
        fs::write(directory.join(name), text).unwrap();
    }
}

/// Sends SIGHUP, and waits for a new line of the log.
fn reload(server: &Served, place: &Path, wanted: &str) {
    let count = || fs::read_to_string(place.join("log")).unwrap().matches(wanted).count();
    let before = count();
    assert!(Command::new("sh").arg("-c").arg(format!("kill -HUP {}", server.process.id())).status().unwrap().success());
    eventually(|| count() > before);
}

fn verifies(server: &Served, host: &str, authority: &Path) -> bool {
    let query = format!("sslmode=verify-full&sslrootcert={}", authority.display());
    sql(format!("postgres://orrery@{host}:{}?{query}", server.port), &["-c", "SELECT 1"], "").2 == 0
}

#[test]
fn an_expired_certificate_is_reported_and_only_a_valid_one_replaces_it() {
    let place = tempfile::tempdir().unwrap();
    let (place, trusted) = (place.path(), place.path().join("trusted.crt"));
    let like_openssl = |until_year| {
        let mut params = CertificateParams::default();
        (params.is_ca, params.not_after) = (IsCa::Ca(BasicConstraints::Unconstrained), date_time_ymd(until_year, 1, 1));
        self_signed(place, params);
    };
    like_openssl(2000);
    let (server, mut lines) = serve(place, &["-v", "--certificates=.", "--metrics-listen=127.0.0.1:0"]);
    let line = lines.next().unwrap();
    let expires_at = |second: u64| {
        let metric = format!("orrery_certificate_expiry_timestamp_seconds{{file=\"node.crt\"}} {second}\n");
        http(line.split('/').nth(2).unwrap(), "GET /metrics").1.contains(&metric)
    };
    eventually(|| fs::read_to_string(place.join("log")).unwrap().contains("node.crt has expired at 2000-01-01"));
    assert!(expires_at(946_684_800) && !verifies(&server, "localhost", &place.join("ca.crt")));

    like_openssl(2100);
    fs::copy(place.join("ca.crt"), &trusted).unwrap();
    reload(&server, place, "node.crt expires at 2100-01-01");
    fs::write(place.join("node.key"), KeyPair::generate().unwrap().serialize_pem()).unwrap();
    reload(&server, place, "the certificates stay as they were");
    like_openssl(2001);
    reload(&server, place, "the certificates stay as they were");
    assert!(expires_at(4_102_444_800) && verifies(&server, "localhost", &trusted));
    assert!(!verifies(&server, "127.0.0.1", &trusted) && !verifies(&server, "localhost", &place.join("ca.crt")));
}

#[test]
fn the_peer_port_takes_new_certificates_that_allow_both_uses() {
    let place = tempfile::tempdir().unwrap();
    let (place, directory) = (place.path(), place.path().to_str().unwrap());
    succeeds(&["certs", directory]);
    let (server, mut lines) = serve(place, &["-v", "--certificates=.", "--peer-listen=localhost:0"]);
    let line = lines.next().unwrap();
    let status = ["status", line.split([' ', ',']).nth(1).unwrap(), "--certificates", directory];
    fails(&status[..2], "add --certificates");

    let mut params = CertificateParams::new(["orrery-peer".to_owned()]).unwrap();
    params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    self_signed(place, params.clone());
    reload(&server, place, "clientAuth");
    params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
    self_signed(place, params);
    fails(&status, "cannot talk to");
    reload(&server, place, "the certificates are reloaded");
    succeeds(&status);
}
