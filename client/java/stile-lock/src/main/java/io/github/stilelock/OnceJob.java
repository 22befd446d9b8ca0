package io.github.stilelock;

import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.internal.driver.Futures;
import io.github.stilelock.internal.machine.Once;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** The job of {@link Stile#runOnce} under its lock, and its record: SPEC.md 13.23. */
record OnceJob<E extends Exception>(Driver driver, Once once, LockedRunnable<E> work)
    implements LockedRunnable<E> {
  private static final String NOT_RECORDED =
      "the job ran, but that is not recorded, so it may run again in this period";
  private static final Duration MIN_PATIENCE = Duration.ofSeconds(5);

  @Override
  public void run(StileLock lock) throws E, InterruptedException {
    once.checkMaximum();
    lock.checkHeldBeforeWork();
    work.run(lock);
    // A loss interrupts too, but only after it has happened.
    boolean askedToStop = Thread.currentThread().isInterrupted() && !lock.isLost();
    if (askedToStop) {
      Thread.interrupted();
      throw new InterruptedException(
          lock + ": the job was interrupted, and does not count as done");
    }
    if (!once.hasTimeLeft() && !lock.isLost()) {
      return; // The end of the block releases the key.
    }
    try {
      record(lock);
    } catch (StileException e) {
      throw e.after(NOT_RECORDED);
    }
  }

  private void record(StileLock lock) {
    CompletableFuture<@Nullable Void> confirmation = lock.finish(once);
    if (confirmation == null) {
      driver.log().warn(NOT_RECORDED, NOT_RECORDED + ": the job itself gave up the " + lock, null);
      return;
    }
    Duration patience = Collections.max(List.of(MIN_PATIENCE, driver.retryFor()));
    if (Futures.awaitUninterruptibly(confirmation, patience)) {
      return;
    }
    // The record is sent until the lease ends. Programs know an outage this long as undelivered.
    try {
      Futures.get(confirmation);
    } catch (StileException e) {
      throw undelivered(lock, e);
    } catch (InterruptedException e) {
      if (!lock.isLost()) {
        Thread.currentThread().interrupt();
      }
      throw undelivered(lock, e);
    }
  }

  private static UndeliveredException undelivered(StileLock lock, Exception cause) {
    var error = new UndeliveredException("no server confirmed the record of " + lock);
    error.initCause(cause);
    return error;
  }
}
