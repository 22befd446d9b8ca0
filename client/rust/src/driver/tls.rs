//! The TLS configuration, and its renewal from files.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use log::Level;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;

use super::log::Reports;
use crate::error::Result;

/// The cure for a certificate of version 1, which `openssl x509 -req` writes before OpenSSL 3.2.
pub(crate) const VERSION_3: &str = "expected a certificate of X.509 version 3, so issue it again \
                                    with an extension such as basicConstraints=CA:FALSE";

/// The cure for a self-signed certificate, which `openssl req -x509` marks as a CA.
const NO_CA: &str = "the server's certificate is marked as a CA, so issue it again with \
                     basicConstraints=CA:FALSE";

/// Returns the error of a handshake. rustls names these two causes only in its text.
pub(super) fn explain(error: &io::Error) -> io::Error {
    let text = format!("TLS handshake failed: {error}");
    let cures = [("CaUsedAsEndEntity", NO_CA), ("UnsupportedCertVersion", VERSION_3)];
    match cures.iter().find(|(cause, _)| text.contains(cause)) {
        Some((_, cure)) => io::Error::other(format!("{text}: {cure}")),
        None => io::Error::other(text),
    }
}

/// Makes a configuration from files. It may block.
pub(crate) type Reader = Box<dyn Fn() -> Result<ClientConfig> + Send + Sync>;

pub(crate) struct Tls {
    reader: Option<Reader>,
    state: Mutex<State>,
    /// The client's log, which does not exist yet when the files are first read.
    pub reports: OnceLock<Reports>,
}

struct State {
    config: Arc<ClientConfig>,
    /// Why the files could not be used at the last dial.
    problem: Option<String>,
}

impl Tls {
    pub fn new(config: Arc<ClientConfig>, reader: Option<Reader>) -> Arc<Self> {
        let state = Mutex::new(State { config, problem: None });
        Arc::new(Self { reader, state, reports: OnceLock::new() })
    }

    pub fn connector(&self) -> TlsConnector {
        Arc::clone(&self.state().config).into()
    }

    pub fn reloads(&self) -> bool {
        self.reader.is_some()
    }

    /// Reads the files again, since a program may outlive its certificate. May block.
    pub fn reload(&self) -> Result<()> {
        let Some(read) = &self.reader else { return Ok(()) };
        let config = Arc::new(read()?);
        *self.state() = State { config, problem: None };
        Ok(())
    }

    /// Logs a failed reload, but not again at each dial.
    pub fn warn(&self, problem: String) {
        let warning = format!("{problem}; the previous credentials stay in force");
        let before = self.state().problem.replace(problem.clone());
        if before != Some(problem)
            && let Some(reports) = self.reports.get()
        {
            reports.queue_line(Level::Warn, warning);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
