//! Makes the files for TLS: a certificate authority (CA), and a node's certificate that it signs.
//!
//! | file | who needs it | mode |
//! | --- | --- | --- |
//! | `ca.crt` | nodes and clients | 644 |
//! | `ca.key` | only whoever makes more certificates | 600 |
//! | `node.crt` | nodes | 644 |
//! | `node.key` | nodes | 600 |

use std::fmt::Display;
use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use engine::disk::Owner;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::ServerName;

use crate::tls;

pub(crate) const CA_CERTIFICATE: &str = "ca.crt";
const CA_KEY: &str = "ca.key";
pub(crate) const NODE_CERTIFICATE: &str = "node.crt";
pub(crate) const NODE_KEY: &str = "node.key";

/// The name that makes a certificate that of a peer.
pub(crate) const PEER_NAME: &str = "orrery-peer";

/// A node's certificate always has these names.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

const DAY: Duration = Duration::from_hours(24);
const CA_DAYS: u32 = 3_653;
const NODE_DAYS: u32 = 1_826;

const PUBLIC: u32 = 0o644;
const SECRET: u32 = 0o600;
/// An operator can choose this for a key that belongs to root, and that the server reads through its group.
const SECRET_OF_GROUP: u32 = 0o640;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("cannot read {}: {reason}; `orrery certs DIRECTORY` makes the files for TLS", path.display())]
    Read { path: PathBuf, reason: io::Error },
    #[error("cannot write {}: {reason}", path.display())]
    Write { path: PathBuf, reason: io::Error },
    #[error("cannot use {} for TLS: {reason}", path.display())]
    Invalid { path: PathBuf, reason: String },
    #[error(
        "other nodes would refuse {}: {reason}; it must be signed by ca.crt, have the name {PEER_NAME}, \
         and allow both serverAuth and clientAuth, as those of `orrery certs` do",
        path.display()
    )]
    NoPeer { path: PathBuf, reason: String },
    #[error("{0:?} is neither a host name nor an IP address; write it without a port")]
    Host(String),
    #[error(
        "the authority in {} cannot sign: it needs the ca.crt and ca.key that `orrery certs` has made, and must not have \
         expired; use an empty directory for a new one",
        .0.display()
    )]
    Authority(PathBuf),
}

impl Error {
    pub(crate) fn invalid(path: &Path, reason: impl Display) -> Self {
        Self::Invalid { path: path.into(), reason: reason.to_string() }
    }
}

/// What [`make`] has done.
#[derive(Debug)]
#[non_exhaustive]
pub struct Made {
    pub has_new_authority: bool,
    /// The names and addresses under which clients can verify the node.
    pub hosts: Vec<String>,
}

/// Writes a new key and certificate for a node with these `hosts`, in the place of the old ones. The directory's authority signs
/// it, and is made first if there is none.
pub fn make(directory: &Path, hosts: &[String]) -> Result<Made, Error> {
    let is_valid = |host: &str| ServerName::try_from(host.strip_prefix("*.").unwrap_or(host)).is_ok();
    if let Some(host) = hosts.iter().find(|host| !is_valid(host)) {
        return Err(Error::Host(host.clone()));
    }
    let loopback = LOOPBACK.map(String::from).into_iter().filter(|name| !hosts.contains(name));
    let hosts: Vec<String> = hosts.iter().cloned().chain(loopback).collect();
    let invalid = |error: rcgen::Error| Error::invalid(directory, error);

    let created = match Owner::of_place(directory) {
        Some(owner) => owner.create_directory(directory, 0o700),
        None => DirBuilder::new().recursive(true).mode(0o700).create(directory),
    };
    created.map_err(|reason| Error::Write { path: directory.into(), reason })?;
    let (ca_certificate, ca_key) = (directory.join(CA_CERTIFICATE), directory.join(CA_KEY));
    let has_new_authority = !ca_certificate.exists() && !ca_key.exists();
    if has_new_authority {
        let key = KeyPair::generate().map_err(invalid)?;
        write(&ca_key, &key.serialize_pem(), SECRET)?;
        write(&ca_certificate, &authority(&key).self_signed(&key).map_err(invalid)?.pem(), PUBLIC)?;
    } else if !ca_certificate.exists() || !ca_key.exists() {
        return Err(Error::Authority(directory.into()));
    }

    let signer = KeyPair::from_pem(&read(&ca_key)?).map_err(|error| Error::invalid(&ca_key, error))?;
    let (issuer, key) = (Issuer::new(authority(&signer), signer), KeyPair::generate().map_err(invalid)?);
    let certificate = node(&hosts).and_then(|node| node.signed_by(&key, &issuer)).map_err(invalid)?;
    let roots = tls::trust(tls::certificates(&read(&ca_certificate)?, &ca_certificate)?);
    let checked = roots.and_then(|roots| tls::check_peer(roots, std::slice::from_ref(certificate.der())));
    checked.map_err(|_| Error::Authority(directory.into()))?;
    write(&directory.join(NODE_KEY), &key.serialize_pem(), SECRET)?;
    write(&directory.join(NODE_CERTIFICATE), &certificate.pem(), PUBLIC)?;
    Ok(Made { has_new_authority, hosts })
}

/// Its name follows from its key. So the key suffices to sign later, and the authorities of two clusters differ in name.
fn authority(key: &KeyPair) -> CertificateParams {
    let tail = key.public_key_raw().last_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes));
    let mut params = described(CertificateParams::default(), &format!("Orrery CA {tail:08x}"), CA_DAYS);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn node(hosts: &[String]) -> Result<CertificateParams, rcgen::Error> {
    let mut params =
        described(CertificateParams::new([hosts, &[PEER_NAME.into()]].concat())?, "Orrery node", NODE_DAYS);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn described(mut params: CertificateParams, name: &str, days: u32) -> CertificateParams {
    params.distinguished_name.push(DnType::CommonName, name);
    // It begins yesterday, for machines whose clocks are behind.
    let now = SystemTime::now();
    (params.not_before, params.not_after) = ((now - DAY).into(), (now + DAY * days).into());
    params
}

pub(crate) fn read(path: &Path) -> Result<String, Error> {
    fs::read_to_string(path).map_err(|reason| Error::Read { path: path.into(), reason })
}

/// Always makes a new file, so that nobody who has opened an old one can read this.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), Error> {
    let replace = || {
        let (owner, old) = (Owner::of_place(path), fs::metadata(path));
        if fs::symlink_metadata(path).is_ok() {
            fs::remove_file(path)?;
        }
        let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
        if let Some(owner) = owner {
            owner.give(&file, path)?;
        }
        let group = file.metadata()?.gid();
        if old.is_ok_and(|old| old.mode() & 0o777 == SECRET_OF_GROUP && old.gid() == group) {
            file.set_permissions(Permissions::from_mode(SECRET_OF_GROUP))?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()
    };
    replace().map_err(|reason| Error::Write { path: path.into(), reason })
}
