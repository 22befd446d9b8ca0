package io.github.stilelock;

import java.util.concurrent.locks.ReentrantLock;

/** Interrupts the thread that created it, but never after that thread has closed it. */
final class Interrupter implements AutoCloseable {
  private final Thread thread = Thread.currentThread();
  private final ReentrantLock lock = new ReentrantLock();
  private boolean closed;
  private volatile boolean fired;

  void interrupt() {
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

  boolean hasFired() {
    return fired;
  }

  /** Clears the interrupt if it came from here. */
  @Override
  public void close() {
    lock.lock();
    try {
      closed = true;
      if (fired) {
        Thread.interrupted();
      }
    } finally {
      lock.unlock();
    }
  }
}
