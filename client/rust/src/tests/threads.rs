//! Stands in for the threads of the log and the hook, because a paused clock would not wait for them.

use std::cell::RefCell;
use std::io;

type Work = Box<dyn FnOnce() + Send>;

thread_local!(static BLOCKED: RefCell<Option<Vec<Work>>> = const { RefCell::new(None) });

/// Does the work at once, unless the threads are blocked.
pub fn spawn(_name: &str, work: Work) -> io::Result<()> {
    if BLOCKED.with_borrow(Option::is_some) {
        BLOCKED.with_borrow_mut(|blocked| blocked.get_or_insert_default().push(work));
    } else {
        work();
    }
    Ok(())
}

pub fn block() {
    BLOCKED.set(Some(Vec::new()));
}

pub fn unblock() {
    BLOCKED.take().into_iter().flatten().for_each(|work| work());
}
