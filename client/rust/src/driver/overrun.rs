//! The warning of work that outlives its lock and the driver too (SPEC.md 13.32).

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::shared::Shared;
use crate::machine::{Effect, NEVER};

/// How soon the thread notices that the work has ended.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// Takes the machine's timer over from a driver that ends, if a warning may still come. Nobody
/// joins the thread, so it doesn't keep the program from exiting.
pub(super) fn watch_without_driver(shared: &Arc<Shared>) {
    if !shared.lock().machine.awaits_overrun() {
        return;
    }
    // The driver's clock may be that of its runtime, which this thread doesn't have.
    let (began, began_at) = (Instant::now(), shared.now());
    let shared = Arc::clone(shared);
    let watch = move || {
        let mut goes_on = true;
        while goes_on {
            thread::sleep(CHECK_EVERY);
            let mut state = shared.lock();
            state.machine.warn_of_overruns(began_at + began.elapsed());
            goes_on = state.machine.awaits_overrun();
            if !goes_on {
                state.machine.log_counts(NEVER);
            }
            let lines: Vec<_> = state.machine.effects.extract_if(.., |e| e.is_log()).collect();
            drop(state);
            for line in lines {
                if let Effect::Log(level, text) = line {
                    shared.reports.queue_line(level, text);
                }
            }
        }
    };
    // Without a thread, only the warning is missing.
    _ = thread::Builder::new().name("stile-overrun".into()).spawn(watch);
}
