//! Stands in for the threads of the log and the hook, because a paused clock would not wait for them.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;

use crate::driver::queue::Queue;

thread_local!(static BLOCKED: RefCell<Option<Vec<Arc<Queue>>>> = const { RefCell::new(None) });

/// Closes the queue, so that it runs each job at once, unless the threads are blocked.
pub fn spawn(_name: &str, queue: Arc<Queue>) -> io::Result<()> {
    BLOCKED.with_borrow_mut(|blocked| match blocked {
        Some(blocked) => blocked.push(queue),
        None => queue.close(),
    });
    Ok(())
}

/// Blocks the queues that start after this call.
pub fn block() {
    BLOCKED.set(Some(Vec::new()));
}

pub fn unblock() {
    for queue in BLOCKED.take().into_iter().flatten() {
        queue.close();
        queue.serve();
    }
}
