//! A logger that keeps the warnings of each thread. A test and its clients share one thread.

use std::cell::RefCell;

use log::{Level, LevelFilter, Log, Metadata, Record};

thread_local!(static WARNINGS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) });

struct Logger;

impl Log for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= Level::Warn
    }

    fn log(&self, record: &Record<'_>) {
        WARNINGS.with_borrow_mut(|warnings| warnings.push(record.args().to_string()));
    }

    fn flush(&self) {}
}

/// Returns the warnings since the last call. The first call installs the logger.
pub fn warnings() -> Vec<String> {
    _ = log::set_logger(&Logger);
    log::set_max_level(LevelFilter::Warn);
    WARNINGS.take()
}
