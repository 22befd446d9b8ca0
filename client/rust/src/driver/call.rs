//! The future of a call, which reads its result from a ticket.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use super::shared::Shared;
use crate::error::Result;
use crate::machine::{Id, Machine, Ticket};

/// Waits for the result of a call. Dropping it earlier abandons the call.
///
/// The result stays in the ticket until `poll` returns it. So a grant always has an owner that
/// releases it: first this future, then the [`Lock`](crate::Lock).
pub(crate) struct Call {
    pub ticket: Ticket,
    shared: Arc<Shared>,
    done: bool,
}

impl Shared {
    /// Starts a call on this thread.
    pub fn call(self: &Arc<Self>, start: impl FnOnce(&mut Machine, Id)) -> Call {
        let ticket = Ticket::default();
        self.input(|machine| _ = machine.call(ticket.clone(), start));
        self.adopt(ticket)
    }

    /// Returns the future of the call with this ticket.
    pub fn adopt(self: &Arc<Self>, ticket: Ticket) -> Call {
        Call { ticket, shared: Arc::clone(self), done: false }
    }
}

impl Call {
    /// Returns the result, if the call has one, and logs the warning that comes with it.
    pub fn take_result(&mut self) -> Option<Result<()>> {
        let mut notes = self.ticket.notes();
        if notes.result.as_ref()?.is_err() {
            // Until it forgets the call, the machine may replace an error.
            let id = notes.id;
            drop(notes);
            self.shared.lock().machine.forget(id);
            notes = self.ticket.notes();
        }
        self.done = true;
        let result = notes.result.take();
        if let Some(warning) = notes.warning.take() {
            drop(notes);
            self.shared.write_warning(warning.into());
        }
        result.map(|result| result.map_err(|error| *error))
    }
}

impl Future for Call {
    type Output = Result<()>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let mut notes = this.ticket.notes();
        if notes.result.is_none() {
            let _old_waker = notes.waker.replace(cx.waker().clone());
            drop(notes);
            return Poll::Pending;
        }
        drop(notes);
        Poll::Ready(this.take_result().expect("only the caller takes a result"))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if self.done {
            return;
        }
        self.ticket.set_waker(None);
        // This takes the call out of the inbox, so it has its id afterwards.
        let mut state = self.shared.lock();
        let id = self.ticket.id();
        let has_requests = state.machine.has_requests(id);
        if !has_requests {
            state.machine.forget(id);
        }
        drop(state);
        if has_requests {
            self.shared.last_input(|machine| machine.abandon(id));
        }
        let warning = self.ticket.notes().warning.take();
        if let Some(warning) = warning {
            self.shared.reports.queue_line(log::Level::Warn, warning.into());
        }
    }
}
