//! The TLS configuration that the variables and a URL ask for (SPEC.md 13.26, 13.36).

use std::fs::File;
use std::io::Read;
use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio_rustls::rustls::{ClientConfig, Error::InvalidCertificate, RootCertStore};

use crate::driver::reloaded::{Reader, Reloaded};
use crate::driver::tls::VERSION_3;
use crate::environment::{Environment, invalid};
use crate::machine::url::Url;
use crate::{Error, Result};

pub(crate) struct TlsSettings {
    /// The variable or the scheme that asks for TLS, which an error names.
    asking: &'static str,
    variables: Environment,
    url: Option<Arc<Reloaded<Url>>>,
}

impl TlsSettings {
    /// Returns `None` if nothing asks for TLS. No variable turns off the TLS of a URL.
    pub fn new(variables: Environment, url: Option<Arc<Reloaded<Url>>>) -> Result<Option<Self>> {
        let by_url = url.as_ref().is_some_and(|url| url.current().tls);
        let asking = variables.tls()?.or(by_url.then_some("stiles://"));
        Ok(asking.map(|asking| Self { asking, variables, url }))
    }

    /// Reads the files now, and again for each connection. A pipe can be read only once.
    pub fn load(self) -> Result<Arc<Reloaded<ClientConfig>>> {
        let config = Arc::new(self.config()?);
        let paths = self.variables.tls_files();
        let has_files = !paths.is_empty() || self.url.as_ref().is_some_and(|url| url.reloads());
        let can_reload = has_files && paths.iter().all(|path| path.is_file());
        let reader: Reader<ClientConfig> = Box::new(move || self.config());
        Ok(Reloaded::new(config, can_reload.then_some(reader)))
    }

    /// Returns the CAs to trust, or `None` for those of the system.
    pub fn authorities(&self) -> Result<Option<Vec<CertificateDer<'static>>>> {
        let of_url = self.url.as_ref().map(|url| url.current().authorities.clone());
        Ok(self.certificates("STILE_TLS_CA")?.or(of_url.filter(|all| !all.is_empty())))
    }

    fn certificates(&self, name: &str) -> Result<Option<Vec<CertificateDer<'static>>>> {
        let Some(text) = self.pem(name)? else { return Ok(None) };
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        let all = all.ok().filter(|all| !all.is_empty());
        all.map(Some)
            .ok_or_else(|| invalid(name, "expected a PEM file with BEGIN CERTIFICATE, in UTF-8"))
    }

    /// Returns the text of a PEM file, without byte order marks.
    fn pem(&self, name: &str) -> Result<Option<String>> {
        const MAX_FILE: usize = 4 << 20;
        let Some(path) = self.variables.file(name)? else { return Ok(None) };
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes))
            .map_err(|error| invalid(name, format!("cannot read the file: {error}")))?;
        if bytes.len() > MAX_FILE {
            return Err(invalid(name, "the file has more than 4 MiB: give the right file"));
        }
        Ok(Some(String::from_utf8_lossy(&bytes).replace('\u{feff}', "")))
    }

    fn config(&self) -> Result<ClientConfig> {
        let asking = self.asking;
        // The fallback is not installed, so that the program can still install another provider.
        let provider = CryptoProvider::get_default()
            .map_or_else(|| Arc::new(aws_lc_rs::default_provider()), Arc::clone);
        let mut roots = RootCertStore::empty();
        let given = self.authorities()?;
        roots.add_parsable_certificates(
            given.unwrap_or_else(|| rustls_native_certs::load_native_certs().certs),
        );
        if roots.is_empty() {
            return Err(invalid(asking, "found no authority: give a valid one in STILE_TLS_CA"));
        }
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| invalid(asking, error))?
            .with_root_certificates(roots);
        match (self.certificates("STILE_TLS_CERT")?, self.pem("STILE_TLS_KEY")?) {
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
