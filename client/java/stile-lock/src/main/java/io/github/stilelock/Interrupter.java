package io.github.stilelock;

import io.github.stilelock.internal.driver.Futures;
import io.github.stilelock.internal.machine.Failure;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/** Interrupts the thread that created it, but never after that thread has closed it. */
final class Interrupter implements AutoCloseable {
  private static final ThreadLocal<@Nullable Interrupter> INNERMOST = new ThreadLocal<>();

  private final @Nullable Interrupter enclosing = INNERMOST.get();
  private final Thread thread = Thread.currentThread();
  private final ReentrantLock lock = new ReentrantLock();
  private boolean closed;
  private volatile boolean requested;
  private volatile boolean fired;

  Interrupter() {
    INNERMOST.set(this);
  }

  /** Only the first call has an effect. This allocates nothing. */
  void interrupt() {
    lock.lock();
    try {
      if (!requested) {
        requested = true;
        interruptAgain();
      }
    } finally {
      lock.unlock();
    }
  }

  private void interruptAgain() {
    lock.lock();
    try {
      // Someone else's pending interrupt must survive the close.
      if (!closed && !thread.isInterrupted()) {
        fired = true;
        thread.interrupt();
      }
    } finally {
      lock.unlock();
    }
  }

  /** A thread has only one interrupt flag, which nested blocks share. */
  private void repeatEnclosingInterrupts() {
    for (Interrupter outer = enclosing; outer != null; outer = outer.enclosing) {
      if (outer.requested) {
        outer.interruptAgain();
      }
    }
  }

  /** Returns the exception if someone else caused it, and otherwise throws the loss. */
  InterruptedException explain(
      InterruptedException e, CompletableFuture<String> loss, Failure failure) {
    if (!fired) {
      return e;
    }
    var lost = failure.chain(new LeaseLostException(Futures.getUninterruptibly(loss), false));
    if (lost.getCause() == null) {
      lost.initCause(e);
    } else {
      lost.addSuppressed(e);
    }
    throw lost;
  }

  /** Clears the interrupt if it came from here. */
  @Override
  public void close() {
    lock.lock();
    try {
      closed = true;
      INNERMOST.set(enclosing);
      if (fired) {
        Thread.interrupted();
        repeatEnclosingInterrupts();
      }
    } finally {
      lock.unlock();
    }
  }
}
