package io.github.stilelock;

import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.machine.Wire;
import java.time.Duration;
import java.util.function.LongSupplier;

/** The work of one call of lead. Warns if that work only starts its service: SPEC.md 13.33. */
final class LeaderWork implements LockedRunnable<Exception> {
  private static final Duration AT_ONCE = Duration.ofSeconds(1);
  private static final String TEXT =
      "the work has returned at once, which ends the term, so anything that it has started runs"
          + " without the lock. Let the work wait until it is interrupted";

  private final LockedRunnable<Exception> work;
  private final LongSupplier nanoClock;
  private boolean returnedAtOnce;
  private boolean warned;

  LeaderWork(LockedRunnable<Exception> work, LongSupplier nanoClock) {
    this.work = work;
    this.nanoClock = nanoClock;
  }

  @Override
  public void run(StileLock term) throws Exception {
    long start = nanoClock.getAsLong();
    work.run(term);
    long elapsed = nanoClock.getAsLong() - start;
    returnedAtOnce = elapsed < AT_ONCE.toNanos() && !term.isLost();
  }

  /** Only the first term whose work has returned at once causes a warning. */
  void warnIfReturnedAtOnce(Log log, String key) {
    if (returnedAtOnce && !warned) {
      warned = true;
      log.warn("lead: " + TEXT, "lead \"" + Wire.show(Wire.key(key)) + "\": " + TEXT, null);
    }
  }
}
