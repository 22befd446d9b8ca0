//! The TLS configuration, and its renewal from files.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use log::Level;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;

use super::log::Reports;
use crate::error::Result;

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
