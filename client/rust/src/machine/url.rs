//! The addresses, the secret and the CAs in one text (SPEC.md 13.36).
//!
//! No error quotes a part of that text, because any part of a malformed URL may be the secret.

#[cfg(feature = "tls")]
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::address::{Address, DEFAULT_PORT};
use super::wire;
use crate::error::{Error, Result};

pub(crate) const MAX_SIZE: usize = 64 * 1024;
/// What an error or a printed object shows in place of a text that counts as a URL.
pub(crate) const HIDDEN: &str = "(hidden, as it may be a URL with a secret)";

const MAX_ADDRESSES: usize = 64;
const MAX_NAME: usize = 255;
const BLANKS: [char; 4] = [' ', '\t', '\r', '\n'];

/// It has no `Debug` because of the secret.
pub(crate) struct Url {
    /// Is never true without the feature `tls`.
    pub tls: bool,
    pub addresses: Vec<Address>,
    pub secret: Option<String>,
    /// The CAs to trust, or none for those of the system.
    #[cfg(feature = "tls")]
    pub authorities: Vec<CertificateDer<'static>>,
}

/// Whether a text in place of addresses is meant as a URL, even a malformed one.
pub(crate) fn is_url(text: &str) -> bool {
    text.contains('@') || has_scheme(text)
}

pub(crate) fn has_scheme(text: &str) -> bool {
    split_scheme(text).is_some()
}

/// Returns a wrong value or a path as an error may show it.
pub(crate) fn shown(text: &str) -> &str {
    if is_url(text) { HIDDEN } else { text }
}

/// Returns whether the scheme has TLS, and what follows it.
fn split_scheme(text: &str) -> Option<(bool, &str)> {
    let (scheme, rest) = text.trim_matches(BLANKS).split_once("://")?;
    let tls = scheme.eq_ignore_ascii_case("stiles");
    (tls || scheme.eq_ignore_ascii_case("stile")).then_some((tls, rest))
}

impl Url {
    pub fn parse(text: &str) -> Result<Self> {
        require(text.trim_matches(BLANKS).len() <= MAX_SIZE, "it has more than 64 KiB")?;
        let (tls, rest) = split_scheme(text)
            .ok_or_else(|| invalid("it must begin with stiles://, or with stile:// for no TLS"))?;
        if tls && cfg!(not(feature = "tls")) {
            let advice = "build it with the feature `tls` of stile-lock";
            return Err(Error::invalid(format!(
                "stiles:// needs TLS, which this program lacks: {advice}"
            )));
        }
        let (secret, rest) = match rest.rsplit_once('@') {
            Some((secrets, rest)) => (Some(client_secret(secrets)?), rest),
            None => (None, rest),
        };
        let (list, query) =
            rest.split_once('?').map_or((rest, None), |(list, query)| (list, Some(query)));
        let addresses = addresses(list.strip_suffix('/').unwrap_or(list))?;
        let ca = query.and_then(|query| query.strip_prefix("ca="));
        require(query.is_none() || ca.is_some(), "its only parameter is ca")?;
        require(tls || ca.is_none(), "the parameter ca needs TLS, so begin with stiles://")?;
        Ok(Self {
            tls,
            addresses,
            secret,
            #[cfg(feature = "tls")]
            authorities: ca.map(authorities).transpose()?.unwrap_or_default(),
        })
    }
}

/// The second secret is for the admin port, so the client checks it and does not keep it.
fn client_secret(text: &str) -> Result<String> {
    let Some((client, admin)) = text.split_once(':') else { return secret(text) };
    require(
        !admin.contains(':'),
        "it has more than two secrets: write a colon in a secret as %3A",
    )?;
    secret(admin)?;
    secret(client)
}

fn secret(text: &str) -> Result<String> {
    let bytes =
        unescaped(text).ok_or_else(|| invalid("write a percent sign in a secret as %25"))?;
    let secret = String::from_utf8(bytes).ok();
    secret.filter(|secret| wire::is_field(secret.as_bytes(), wire::MAX_SECRET)).ok_or_else(|| {
        invalid("a secret must have 1 to 255 bytes of UTF-8, without spaces or control characters")
    })
}

fn unescaped(text: &str) -> Option<Vec<u8>> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        bytes.push(u8::from_str_radix(digits, 16).ok().filter(|_| is_hex)?);
        bytes.extend(rest.bytes());
    }
    Some(bytes)
}

fn addresses(list: &str) -> Result<Vec<Address>> {
    const RULE: &str =
        "write each address as host, host:port or [v6]:port, with only commas between them";
    require(list.split(',').count() <= MAX_ADDRESSES, "it has more than 64 addresses")?;
    let mut addresses = Vec::new();
    for text in list.split(',') {
        let address = address(text).ok_or_else(|| invalid(RULE))?;
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    Ok(addresses)
}

fn address(text: &str) -> Option<Address> {
    let default_port = DEFAULT_PORT.to_string();
    let with_port = text.rsplit_once(':').filter(|_| !text.ends_with(']'));
    let (host, port) = with_port.unwrap_or((text, &default_port));
    let is_host = host.starts_with('[') || is_name(host);
    let is_valid = is_host && !port.starts_with('0');
    Address::parse(format!("{host}:{port}").as_bytes()).filter(|_| is_valid)
}

fn is_name(host: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    let is_number = host.bytes().all(|byte| byte.is_ascii_digit());
    host.len() <= MAX_NAME && host.bytes().all(is_allowed) && !is_number
}

#[cfg(feature = "tls")]
fn authorities(list: &str) -> Result<Vec<CertificateDer<'static>>> {
    const RULE: &str = "the parameter ca must be a whole certificate in DER, as base64url";
    require(list.split(',').count() <= 2, "the parameter ca has more than two certificates")?;
    list.split(',').map(|text| authority(text).ok_or_else(|| invalid(RULE))).collect()
}

#[cfg(feature = "tls")]
fn authority(text: &str) -> Option<CertificateDer<'static>> {
    use base64::Engine;
    use base64::engine::general_purpose::{URL_SAFE, URL_SAFE_NO_PAD};
    use tokio_rustls::rustls::RootCertStore;

    let engine = if text.ends_with('=') { URL_SAFE } else { URL_SAFE_NO_PAD };
    let certificate = CertificateDer::from(engine.decode(text).ok()?);
    RootCertStore::empty().add(certificate.clone()).ok()?;
    Some(certificate)
}

fn require(is_right: bool, problem: &str) -> Result<()> {
    if is_right { Ok(()) } else { Err(invalid(problem)) }
}

fn invalid(problem: &str) -> Error {
    Error::invalid(format!("invalid URL: {problem}; the form is stiles://SECRET@lock1,lock2?ca=CA"))
}
