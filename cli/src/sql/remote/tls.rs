//! TLS towards a server, which checks as much of its certificate as libpq does under the same `sslmode`.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, ensure};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use server::x509::Fields;
use tokio_rustls::TlsConnector;

use super::url::{SslMode, Url};

/// `None` if the URL wants no TLS.
pub fn connector(url: &Url) -> anyhow::Result<Option<TlsConnector>> {
    if url.ssl_mode == SslMode::Disable {
        return Ok(None);
    }
    let roots = url
        .root_certificate
        .as_deref()
        .map(|path| roots(path).with_context(|| format!("cannot read the certificates in {}", path.display())));
    #[expect(deprecated, reason = "ring lacks post-quantum algorithms, but is light to build")]
    let provider = ring::default_provider();
    let verifier = Verifier {
        roots: roots.transpose()?,
        checks_name: url.ssl_mode == SslMode::VerifyFull,
        algorithms: provider.signature_verification_algorithms,
    };
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    Ok(Some(Arc::new(config).into()))
}

/// The certificates of `sslrootcert`.
#[derive(Debug)]
struct Roots {
    certificates: Vec<CertificateDer<'static>>,
    store: RootCertStore,
}

fn roots(path: &Path) -> anyhow::Result<Roots> {
    let certificates = CertificateDer::pem_file_iter(path)?.collect::<Result<Vec<_>, _>>()?;
    ensure!(!certificates.is_empty(), "there is none in the format PEM");
    let mut store = RootCertStore::empty();
    certificates.iter().try_for_each(|certificate| store.add(certificate.clone()))?;
    Ok(Roots { certificates, store })
}

impl Roots {
    /// Whether any of these authorities, or of the intermediate ones, may sign only for some names.
    fn constrain_names(&self, intermediates: &[CertificateDer<'_>]) -> bool {
        self.store.roots.iter().any(|root| root.name_constraints.is_some())
            || !intermediates.iter().all(|link| Fields::of(link).is_ok_and(|fields| !fields.has_name_constraints))
    }
}

fn verify_dates(fields: &Fields, now: UnixTime) -> Result<(), CertificateError> {
    match now.as_secs() as i64 {
        now if now < fields.not_before.as_second() => Err(CertificateError::NotValidYet),
        now if now > fields.not_after.as_second() => Err(CertificateError::Expired),
        _ => Ok(()),
    }
}

/// The names that libpq accepts beyond those of rustls: the common name, unless there is an alternative name of the host's kind,
/// and an IP address that is listed as a host name.
fn has_legacy_name(fields: &Fields, host: &ServerName<'_>) -> bool {
    let is_address = matches!(host, ServerName::IpAddress(_));
    let has_alternative = if is_address { fields.has_address } else { !fields.host_names.is_empty() };
    let host = host.to_str();
    let wildcard = host.split_once('.').filter(|_| !is_address).map(|(_, domain)| format!("*.{domain}"));
    let mut names = fields.host_names.iter().chain(fields.common_name.as_ref().filter(|_| !has_alternative));
    names.any(|name| {
        name.eq_ignore_ascii_case(&host) || wildcard.as_ref().is_some_and(|any| name.eq_ignore_ascii_case(any))
    })
}

#[derive(Debug)]
struct Verifier {
    /// Without them, any certificate will do. That keeps out those who listen, but not those who can change the traffic.
    roots: Option<Roots>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _revocation: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(roots) = &self.roots else { return Ok(ServerCertVerified::assertion()) };
        let (parsed, fields) = (ParsedCertificate::try_from(certificate)?, Fields::of(certificate)?);
        // `openssl req -x509` marks a self-signed certificate as an authority, which rustls refuses for a server.
        let is_self_issued = fields.issuer == fields.subject;
        if is_self_issued && roots.certificates.contains(certificate) {
            verify_dates(&fields, now)?;
        } else {
            match verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &roots.store,
                intermediates,
                now,
                self.algorithms.all,
            ) {
                Err(Error::InvalidCertificate(CertificateError::Other(_))) if is_self_issued => {
                    return Err(CertificateError::UnknownIssuer.into());
                }
                verified => verified?,
            }
        }
        // rustls has not checked the legacy names against constraints.
        if self.checks_name && (!has_legacy_name(&fields, name) || roots.constrain_names(intermediates)) {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
