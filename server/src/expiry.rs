//! When the certificates of a node expire, and what the log says about that.

use std::fmt;

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;

use crate::certificates::{CA_CERTIFICATE, NODE_CERTIFICATE};
use crate::x509::Fields;

/// For so many days before an expiry, the log has a warning each day.
const WARNING_DAYS: i64 = 30;

/// The time in which a file of certificates is valid.
#[derive(Clone, Copy)]
pub struct Validity {
    pub file: &'static str,
    from: Timestamp,
    pub until: Timestamp,
}

/// Each change of it is logged, so the days make the log repeat itself daily.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Early,
    Valid,
    Expiring { days_left: i64 },
    Expired { days_ago: i64 },
}

impl Validity {
    /// That of `node.crt`, and that of `ca.crt`. A chain needs all its certificates, but only one of the authorities.
    pub fn of(chain: &[CertificateDer<'_>], roots: &[CertificateDer<'_>]) -> Result<[Self; 2], rustls::Error> {
        let chain = chain.iter().map(|certificate| Fields::of(certificate)).collect::<Result<Vec<_>, _>>()?;
        let has_signed = |root: &Fields| chain.iter().any(|link| link.issuer == root.subject);
        // A bundle can have old authorities that do not follow today's encoding.
        let roots = roots.iter().filter_map(|root| Fields::of(root).ok());
        let root = roots.max_by_key(|root| (has_signed(root), root.not_after));
        Ok([Self::of_all(NODE_CERTIFICATE, &chain), Self::of_all(CA_CERTIFICATE, root.as_slice())])
    }

    fn of_all(file: &'static str, certificates: &[Fields]) -> Self {
        let from = certificates.iter().map(|fields| fields.not_before).fold(Timestamp::MIN, Ord::max);
        let until = certificates.iter().map(|fields| fields.not_after).fold(Timestamp::MAX, Ord::min);
        Self { file, from, until }
    }

    pub fn stage(&self, now: Timestamp) -> Stage {
        match now.duration_until(self.until).as_hours() / 24 {
            _ if now < self.from => Stage::Early,
            days if now > self.until => Stage::Expired { days_ago: -days },
            days_left if days_left < WARNING_DAYS => Stage::Expiring { days_left },
            _ => Stage::Valid,
        }
    }

    pub fn log(&self, stage: Stage) {
        let Self { file, from, until } = self;
        let (harm, remedy) = ("whoever verifies it cannot connect", "renew it, and send SIGHUP");
        match stage {
            Stage::Early => {
                tracing::error!("the certificate {file} is not valid before {from}, so {harm}: check the clock");
            }
            Stage::Valid => tracing::info!("the certificate {file} expires at {until}"),
            Stage::Expiring { days_left } => {
                tracing::warn!(days_left, "the certificate {file} expires at {until}: {remedy}");
            }
            Stage::Expired { days_ago } => {
                tracing::error!(days_ago, "the certificate {file} has expired at {until}, so {harm}: {remedy}");
            }
        }
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is valid only from {} until it expires at {}", self.file, self.from, self.until)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, date_time_ymd};

    use super::*;

    fn certificate(name: &str, until_year: i32) -> CertificateDer<'static> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(until_year, 12, 31));
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().into()
    }

    #[test]
    fn the_earliest_link_and_the_signing_authority_count() {
        let chain = [certificate("own", 9999), certificate("own", 2030)];
        let roots = [certificate("old", 2021), certificate("own", 2060), certificate("next", 2070)];
        let [node, authority] = Validity::of(&chain, &roots).unwrap();
        assert_eq!(authority.until.to_string(), "2060-12-31T00:00:00Z");
        for (day, stage) in [
            ("2019-12-31", Stage::Early),
            ("2030-11-30", Stage::Valid),
            ("2030-12-01", Stage::Expiring { days_left: 29 }),
            ("2030-12-30", Stage::Expiring { days_left: 0 }),
            ("2030-12-31", Stage::Expired { days_ago: 0 }),
            ("2031-01-02", Stage::Expired { days_ago: 2 }),
        ] {
            assert_eq!(node.stage(format!("{day}T12:00:00Z").parse().unwrap()), stage);
        }
    }
}
