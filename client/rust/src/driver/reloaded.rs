//! Credentials that are read again for each connection, since a program may outlive them.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use log::Level;

use super::log::Reports;
use crate::error::Result;

/// Makes a value from files. It may block.
pub(crate) type Reader<T> = Box<dyn Fn() -> Result<T> + Send + Sync>;

pub(crate) struct Reloaded<T> {
    reader: Option<Reader<T>>,
    state: Mutex<State<T>>,
    /// The client's log, which does not exist yet when the files are first read.
    reports: OnceLock<Reports>,
}

struct State<T> {
    value: Arc<T>,
    /// Why the files could not be used at the last dial.
    problem: Option<String>,
}

impl<T> Reloaded<T> {
    /// Without a reader, the value never changes.
    pub fn new(value: Arc<T>, reader: Option<Reader<T>>) -> Arc<Self> {
        let state = Mutex::new(State { value, problem: None });
        Arc::new(Self { reader, state, reports: OnceLock::new() })
    }

    pub fn current(&self) -> Arc<T> {
        Arc::clone(&self.state().value)
    }

    pub fn reloads(&self) -> bool {
        self.reader.is_some()
    }

    /// A value that never changes may serve several clients, so it keeps the log of none.
    pub fn report_to(&self, reports: &Reports) {
        if self.reloads() {
            self.reports.get_or_init(|| reports.clone());
        }
    }

    /// Reads the files again. May block.
    pub fn reload(&self) -> Result<()> {
        let Some(read) = &self.reader else { return Ok(()) };
        let value = Arc::new(read()?);
        *self.state() = State { value, problem: None };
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

    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
