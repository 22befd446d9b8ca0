//! One open connection, and the bytes that wait for it.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop::unconstrained;

use super::shared::Shared;
use super::transport::Stream;
use crate::machine::{ConnId, Machine, Unwritten};

pub(crate) struct Link {
    pub(super) id: ConnId,
    pub(super) stream: Box<dyn Stream>,
    pub(super) unsent: Vec<u8>,
    /// TLS may hold bytes that the kernel has not taken yet.
    pub(super) is_flushed: bool,
    pub(super) driver: Waker,
}

impl Link {
    /// Passes all input to the machine. Is ready only when the connection has ended.
    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
        shared: &Shared,
        has_follow_up: &mut bool,
    ) -> Poll<io::Error> {
        loop {
            let mut buffer = ReadBuf::new(buffer);
            if let Err(error) = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer)) {
                return Poll::Ready(error);
            }
            if buffer.filled().is_empty() {
                return Poll::Ready(io::Error::other("closed by the server"));
            }
            let machine = &mut shared.lock_now().machine;
            let earlier_output = machine.output_len();
            machine.received(self.id, buffer.filled());
            *has_follow_up |= machine.output_len() != earlier_output;
        }
    }

    /// Moves the machine's output to the links, and the fast releases in it to `unwritten`.
    pub fn fill(links: &mut [Self], unwritten: &mut Vec<Unwritten>, machine: &mut Machine) {
        unwritten.append(&mut machine.unwritten);
        for (id, output) in machine.outputs() {
            if let Some(link) = links.iter_mut().find(|link| link.id == id) {
                link.unsent.append(output);
                link.is_flushed = false;
            }
        }
    }

    /// Writes as much as the socket takes without waiting, and returns whether that was all. The
    /// driver writes the rest, or reports the error.
    pub fn write_now(&mut self) -> bool {
        if !self.is_flushed {
            let driver = self.driver.clone();
            // Tokio would refuse the write of a task that has used up its budget.
            let write = pin!(unconstrained(poll_fn(|cx| self.poll_write(cx))));
            if !matches!(write.poll(&mut Context::from_waker(&driver)), Poll::Ready(Ok(()))) {
                driver.wake();
            }
        }
        self.is_flushed
    }

    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => _ = self.unsent.drain(..written),
            }
        }
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        self.is_flushed = true;
        Poll::Ready(Ok(()))
    }
}
