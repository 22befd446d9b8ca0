//! A race of two futures.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// Runs `work` unless `stop` completes first. `stop` wins if both are ready.
pub(crate) async fn unless<T, S>(
    stop: impl Future<Output = S>,
    work: impl Future<Output = T>,
) -> Result<T, S> {
    let (mut stop, mut work) = (pin!(stop), pin!(work));
    poll_fn(|cx| match stop.as_mut().poll(cx) {
        Poll::Ready(reason) => Poll::Ready(Err(reason)),
        Poll::Pending => work.as_mut().poll(cx).map(Ok),
    })
    .await
}
