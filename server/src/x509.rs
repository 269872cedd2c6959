//! Reads the fields of a certificate (RFC 5280) that rustls does not show. It verifies nothing.

#![expect(clippy::redundant_closure_for_method_calls, reason = "yasna's methods are not general over lifetimes")]

use jiff::Timestamp;
use yasna::{Tag, parse_der};

/// Object identifiers, with their tag and length.
const COMMON_NAME: [u8; 5] = [6, 3, 85, 4, 3];
const ALTERNATIVE_NAMES: [u8; 5] = [6, 3, 85, 29, 17];
const NAME_CONSTRAINTS: [u8; 5] = [6, 3, 85, 29, 30];

/// The first bytes of optional and alternative parts.
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
const HOST_NAME: u8 = 0x82;
const ADDRESS: u8 = 0x87;

#[non_exhaustive]
pub struct Fields {
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    /// These two are encoded.
    pub issuer: Vec<u8>,
    pub subject: Vec<u8>,
    pub common_name: Option<String>,
    /// The alternative names that are host names.
    pub host_names: Vec<String>,
    /// Whether an alternative name is an IP address.
    pub has_address: bool,
    pub has_name_constraints: bool,
}

impl Fields {
    pub fn of(certificate: &[u8]) -> Result<Self, rustls::Error> {
        Self::parse(certificate).ok_or(rustls::CertificateError::BadEncoding.into())
    }

    fn parse(certificate: &[u8]) -> Option<Self> {
        let mut content = sequence(sequence(certificate)?.first()?)?;
        content.retain(|part| part[0] != VERSION);
        let [_serial, _algorithm, issuer, validity, subject, _key, optional @ ..] = &content[..] else { return None };
        let [not_before, not_after] = &sequence(validity)?[..] else { return None };
        let extensions = match optional.iter().find(|part| part[0] == EXTENSIONS) {
            Some(part) => {
                sequence(&parse_der(part, |part| part.read_tagged(Tag::context(3), |all| all.read_der())).ok()?)?
            }
            None => Vec::new(),
        };
        let names = match find(&extensions, ALTERNATIVE_NAMES) {
            Some(names) => sequence(&value(&names)?)?,
            None => Vec::new(),
        };
        let attributes =
            parse_der(subject, |name| name.collect_sequence_of(|set| set.collect_set_of(|one| one.read_der())));
        Some(Self {
            not_before: time(not_before)?,
            not_after: time(not_after)?,
            issuer: issuer.clone(),
            subject: subject.clone(),
            common_name: attributes.ok().and_then(|sets| text(&find(&sets.concat(), COMMON_NAME)?)),
            host_names: names
                .iter()
                .filter(|name| name[0] == HOST_NAME)
                .map(|name| text(name).unwrap_or_default())
                .collect(),
            has_address: names.iter().any(|name| name[0] == ADDRESS),
            has_name_constraints: find(&extensions, NAME_CONSTRAINTS).is_some(),
        })
    }
}

/// The parts of a sequence, each with its tag and length.
pub(crate) fn sequence(encoded: &[u8]) -> Option<Vec<Vec<u8>>> {
    parse_der(encoded, |reader| reader.collect_sequence_of(|part| part.read_der())).ok()
}

/// The last part of the first sequence that begins with this identifier.
fn find(sequences: &[Vec<u8>], identifier: [u8; 5]) -> Option<Vec<u8>> {
    let mut all = sequences.iter().filter_map(|encoded| sequence(encoded));
    all.find(|parts| parts.first().is_some_and(|first| *first == identifier))?.pop()
}

/// What follows the tag and the length.
fn value(encoded: &[u8]) -> Option<Vec<u8>> {
    Some(parse_der(encoded, |reader| reader.read_tagged_der()).ok()?.value().into())
}

fn text(encoded: &[u8]) -> Option<String> {
    String::from_utf8(value(encoded)?).ok()
}

fn time(encoded: &[u8]) -> Option<Timestamp> {
    let until_2049 = parse_der(encoded, |reader| Ok(*reader.read_utctime()?.datetime()));
    let time = until_2049.or_else(|_| parse_der(encoded, |reader| Ok(*reader.read_generalized_time()?.datetime())));
    // The last second of the year 9999 means "never", and is beyond the range of a timestamp.
    Some(Timestamp::from_second(time.ok()?.unix_timestamp()).unwrap_or(Timestamp::MAX))
}
