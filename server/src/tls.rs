//! TLS for clients, and mutual TLS for peers, from the files of one directory.
//!
//! A peer is whoever has a certificate of the directory's authority for the name [`PEER_NAME`]. Its address does not count, so
//! nodes can move, and a certificate that the same authority has made for another purpose makes no peer.

use std::io;
use std::path::Path;
use std::sync::Arc;

use ring::digest;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, alg_id};
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::certificates::{CA_CERTIFICATE, Error, NODE_CERTIFICATE, NODE_KEY, PEER_NAME, read};
use crate::expiry::Validity;
use crate::x509;

#[derive(Clone)]
pub struct Tls {
    clients: TlsAcceptor,
    peers: TlsAcceptor,
    dialer: TlsConnector,
    /// Why other nodes would refuse this one, if they would.
    flaw: Option<rustls::Error>,
    certificate_hash: Option<Vec<u8>>,
    pub validities: [Validity; 2],
}

impl Tls {
    pub fn load(directory: &Path) -> Result<Self, Error> {
        let (roots, chain) = (directory.join(CA_CERTIFICATE), directory.join(NODE_CERTIFICATE));
        let (roots, chain) = (certificates(&read(&roots)?, &roots)?, certificates(&read(&chain)?, &chain)?);
        let path = directory.join(NODE_KEY);
        let key =
            PrivateKeyDer::from_pem_slice(read(&path)?.as_bytes()).map_err(|error| Error::invalid(&path, error))?;
        Self::new(roots, &chain, &key).map_err(|error| Error::invalid(directory, error))
    }

    fn new(
        roots: Vec<CertificateDer<'static>>,
        chain: &[CertificateDer<'static>],
        key: &PrivateKeyDer<'static>,
    ) -> Result<Self, Box<dyn std::error::Error>> {
        let validities = Validity::of(chain, &roots)?;
        let roots = trust(roots)?;
        let server = || ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let clients = server()?.with_no_client_auth().with_single_cert(chain.into(), key.clone_key())?;
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build()?;
        let peers = server()?.with_client_cert_verifier(verifier).with_single_cert(chain.into(), key.clone_key())?;
        let dialer = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
        let dialer = dialer.with_root_certificates(Arc::clone(&roots));
        Ok(Self {
            clients: Arc::new(clients).into(),
            peers: Arc::new(peers).into(),
            dialer: Arc::new(dialer.with_client_auth_cert(chain.into(), key.clone_key())?).into(),
            flaw: check_peer(roots, chain).err(),
            certificate_hash: certificate_hash(&chain[0]),
            validities,
        })
    }

    /// Like [`Tls::load`], but fails if other nodes would refuse the certificate.
    pub fn load_for_peer(directory: &Path) -> Result<Self, Error> {
        let tls = Self::load(directory)?;
        match &tls.flaw {
            None => Ok(tls),
            Some(flaw) => Err(Error::NoPeer { path: directory.join(NODE_CERTIFICATE), reason: flaw.to_string() }),
        }
    }

    /// What a client binds its login to.
    pub fn certificate_hash(&self) -> Option<Vec<u8>> {
        self.certificate_hash.clone()
    }

    pub async fn accept_client<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<TlsStream<S>> {
        Ok(self.clients.accept(stream).await?.into())
    }

    pub async fn accept_peer<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<TlsStream<S>> {
        let stream = self.peers.accept(stream).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.ok_or(rustls::Error::NoCertificatesPresented);
        let check = |certificate| verify_server_name(&ParsedCertificate::try_from(certificate)?, &peer_name());
        certificate.and_then(check).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        Ok(stream.into())
    }

    pub async fn dial_peer<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<TlsStream<S>> {
        self.dialer.connect(peer_name(), stream).await.map(Into::into).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
                io::Error::other("it has closed the connection before TLS began; does it run with --certificates?")
            }
            _ => error,
        })
    }
}

#[expect(deprecated, reason = "it lacks post-quantum key exchange, but is far smaller to build than aws-lc")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn peer_name() -> ServerName<'static> {
    PEER_NAME.try_into().expect("it is a name of DNS")
}

/// The certificates in the text of a file, of which there is at least one.
pub fn certificates(text: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let all = all.map_err(|error| Error::invalid(path, error))?;
    if all.is_empty() { Err(Error::invalid(path, "it has no certificate in the format PEM")) } else { Ok(all) }
}

pub fn trust(certificates: Vec<CertificateDer<'static>>) -> Result<Arc<RootCertStore>, rustls::Error> {
    let mut roots = RootCertStore::empty();
    certificates.into_iter().try_for_each(|certificate| roots.add(certificate))?;
    Ok(Arc::new(roots))
}

/// Checks a certificate and its intermediates as other nodes would: one that dials, and one that is dialled.
pub fn check_peer(roots: Arc<RootCertStore>, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
    let unusable = |error: VerifierBuilderError| rustls::Error::General(error.to_string());
    let dialer =
        WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), provider()).build().map_err(unusable)?;
    dialer.verify_server_cert(&chain[0], &chain[1..], &peer_name(), &[], UnixTime::now())?;
    let acceptor = WebPkiClientVerifier::builder_with_provider(roots, provider()).build().map_err(unusable)?;
    acceptor.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).map(drop)
}

/// `tls-server-end-point` of RFC 5929, which uses the hash function of the certificate's signature. `None` if the signature does
/// not name one, as with Ed25519.
fn certificate_hash(certificate: &[u8]) -> Option<Vec<u8>> {
    let parts = x509::sequence(certificate)?;
    let [_content, algorithm, _signature] = &parts[..] else { return None };
    let known = [
        (&digest::SHA256, [alg_id::ECDSA_SHA256, alg_id::RSA_PKCS1_SHA256]),
        (&digest::SHA384, [alg_id::ECDSA_SHA384, alg_id::RSA_PKCS1_SHA384]),
        (&digest::SHA512, [alg_id::ECDSA_SHA512, alg_id::RSA_PKCS1_SHA512]),
    ];
    // Behind the tag and the length of the sequence.
    let (hash, _) = known.into_iter().find(|(_, names)| names.iter().any(|name| algorithm.get(2..) == Some(name)))?;
    Some(digest::digest(hash, certificate).as_ref().into())
}
