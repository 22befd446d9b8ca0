//! The settings in the variables that the `stile` command reads.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use crate::driver::secret;
use crate::{Error, Result, misspelt};

const TLS_FILES: [&str; 3] = ["STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY"];

/// The `STILE_*` variables. Errors never quote the name of a file, as it may be the secret itself.
#[derive(Clone)]
pub(crate) struct Environment(BTreeMap<String, OsString>);

pub(crate) fn invalid(name: &str, problem: impl Display) -> Error {
    Error::invalid(format!("{name}: {problem}"))
}

impl Environment {
    pub fn new(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Self {
        let named = variables.into_iter().filter_map(|(n, v)| Some((n.into_string().ok()?, v)));
        Self(named.filter(|(name, _)| name.starts_with("STILE_")).collect())
    }

    /// A blank value is an error: it is what `"$CA"` gives where `CA` is not set.
    fn get(&self, name: &str) -> Result<Option<&OsStr>> {
        match self.0.get(name) {
            Some(value) if is_blank(value) => {
                Err(invalid(name, "it is empty: set it, or unset it"))
            }
            value => Ok(value.map(OsString::as_os_str)),
        }
    }

    pub fn text(&self, name: &str) -> Result<Option<&str>> {
        self.get(name)?
            .map(|v| v.to_str().ok_or_else(|| invalid(name, "it is not UTF-8")))
            .transpose()
    }

    /// Returns the path of a file that can be opened.
    pub fn file(&self, name: &str) -> Result<Option<PathBuf>> {
        let Some(path) = self.get(name)? else { return Ok(None) };
        match File::open(path) {
            Ok(_) => Ok(Some(path.into())),
            Err(error) => {
                Err(invalid(name, format!("expected the path of a readable file: {error}")))
            }
        }
    }

    /// Returns the path of a file that has a valid secret now.
    pub fn secret_file(&self) -> Result<Option<PathBuf>> {
        const NAME: &str = "STILE_SECRET_FILE";
        let Some(path) = self.file(NAME)? else { return Ok(None) };
        secret::read(&path).map_err(|error| invalid(NAME, format!("invalid file: {error}")))?;
        Ok(Some(path))
    }

    pub fn addresses(&self) -> Result<&str> {
        if self.0.contains_key("STILE_SECRET") {
            let advice = "put the secret in a file, and name that in STILE_SECRET_FILE";
            return Err(invalid("STILE_SECRET", format!("there is no such setting: {advice}")));
        }
        if let Some(addresses) = self.text("STILE_ADDRS")? {
            return Ok(addresses);
        }
        // A node at the default address may grant a key that the cluster has given to another machine.
        let problem = "there is no such setting, and STILE_ADDRS is not set: set STILE_ADDRS";
        match self.0.keys().find(|name| misspelt::is_meant_as_addresses(name)) {
            Some(name) => Err(invalid(&name.escape_debug().to_string(), problem)),
            None => Ok("127.0.0.1"),
        }
    }

    /// The warning never shows the value, which may be a secret.
    pub fn warn_of_misspelt_names(&self) {
        for name in self.0.keys() {
            if let Some(meant) = misspelt::meant_by(name) {
                let problem = format!("{} is no setting and is ignored", name.escape_debug());
                log::warn!(target: "stile_lock", "{problem}: did you mean {meant}?");
            }
        }
    }

    pub fn retry_for(&self) -> Result<Option<Duration>> {
        let Some(text) = self.text("STILE_RETRY_FOR")? else { return Ok(None) };
        parse_duration(text).map(Some).ok_or_else(|| {
            let advice = "give a number with a unit, like 500ms, 10s, 1m30s or 1h";
            invalid("STILE_RETRY_FOR", format!("{text:?} is not a duration: {advice}"))
        })
    }

    pub fn is_on(&self, name: &str) -> Result<bool> {
        match self.text(name)?.map(str::to_ascii_lowercase).as_deref() {
            Some("true" | "1" | "yes" | "on") => Ok(true),
            Some("false" | "0" | "no" | "off") | None => Ok(false),
            Some(_) => Err(invalid(name, "expected true, 1, yes, on, false, 0, no or off")),
        }
    }

    /// Returns the name of a variable that asks for TLS.
    pub fn tls(&self) -> Result<Option<&'static str>> {
        let is_on = self.is_on("STILE_TLS")?;
        let mut files = TLS_FILES.into_iter();
        Ok(files.find(|name| self.0.contains_key(*name)).or(is_on.then_some("STILE_TLS")))
    }

    /// Returns a reader of the TLS files, unless there are none or one is a pipe, which can be read
    /// only once.
    #[cfg(feature = "tls")]
    pub fn tls_reader(self, asking: &'static str) -> Option<crate::driver::tls::Reader> {
        let paths = TLS_FILES.iter().filter_map(|name| self.0.get(*name));
        let paths: Vec<_> = paths.map(PathBuf::from).collect();
        let can_reload = !paths.is_empty() && paths.iter().all(|path| path.is_file());
        can_reload.then(|| Box::new(move || self.tls_config(asking)) as _)
    }

    /// Returns the text of a PEM file, without byte order marks.
    #[cfg(feature = "tls")]
    fn pem(&self, name: &str) -> Result<Option<String>> {
        use std::io::Read;

        const MAX_FILE: usize = 4 << 20;
        let Some(path) = self.file(name)? else { return Ok(None) };
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes))
            .map_err(|error| invalid(name, format!("cannot read the file: {error}")))?;
        if bytes.len() > MAX_FILE {
            return Err(invalid(name, "the file has more than 4 MiB: give the right file"));
        }
        Ok(Some(String::from_utf8_lossy(&bytes).replace('\u{feff}', "")))
    }

    /// Makes the configuration that the variable `asking` asks for.
    #[cfg(feature = "tls")]
    pub fn tls_config(&self, asking: &str) -> Result<tokio_rustls::rustls::ClientConfig> {
        use tokio_rustls::rustls::crypto::CryptoProvider;
        use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
        use tokio_rustls::rustls::{ClientConfig, Error::InvalidCertificate, RootCertStore};

        use crate::driver::tls::VERSION_3;

        let certificates = |name| {
            let Some(text) = self.pem(name)? else { return Ok(None) };
            let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
            let all = all.ok().filter(|all| !all.is_empty());
            all.map(Some).ok_or_else(|| {
                invalid(name, "expected a PEM file with BEGIN CERTIFICATE, in UTF-8")
            })
        };
        let provider = CryptoProvider::get_default().ok_or_else(|| {
            let call = "rustls::crypto::aws_lc_rs::default_provider().install_default()";
            invalid(
                asking,
                format!("TLS needs a crypto provider: call {call} at the start of main"),
            )
        })?;
        let mut roots = RootCertStore::empty();
        let given = certificates("STILE_TLS_CA")?;
        roots.add_parsable_certificates(
            given.unwrap_or_else(|| rustls_native_certs::load_native_certs().certs),
        );
        if roots.is_empty() {
            return Err(invalid(asking, "found no authority: give a valid one in STILE_TLS_CA"));
        }
        let config = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| invalid(asking, error))?
            .with_root_certificates(roots);
        match (certificates("STILE_TLS_CERT")?, self.pem("STILE_TLS_KEY")?) {
            (None, None) => Ok(config.with_no_client_auth()),
            (Some(chain), Some(key)) => {
                let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| {
                    invalid("STILE_TLS_KEY", "expected a PEM file with an unencrypted private key")
                })?;
                config.with_client_auth_cert(chain, key).map_err(|error| match error {
                    InvalidCertificate(_) => {
                        invalid("STILE_TLS_CERT", format!("{VERSION_3}: {error}"))
                    }
                    _ => invalid(
                        "STILE_TLS_KEY",
                        format!("expected the key of STILE_TLS_CERT: {error}"),
                    ),
                })
            }
            _ => Err(Error::invalid(
                "STILE_TLS_CERT and STILE_TLS_KEY go together: set both, or neither",
            )),
        }
    }
}

fn is_blank(value: &OsStr) -> bool {
    value.as_encoded_bytes().trim_ascii().is_empty()
}

/// Parses a duration of Go that is not negative, such as `1m30s` or `1.5h`.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut nanos = 0.0;
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c))?);
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let unit = match unit {
            "ns" => 1.0,
            "us" | "µs" | "μs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3600e9,
            _ => return None,
        };
        nanos += number.parse::<f64>().ok()? * unit;
        if after.is_empty() {
            return (nanos < i64::MAX as f64).then(|| Duration::from_nanos(nanos.round() as u64));
        }
        rest = after;
    }
}
