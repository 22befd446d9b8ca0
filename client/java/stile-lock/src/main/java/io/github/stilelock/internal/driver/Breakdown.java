package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Failure;
import io.github.stilelock.internal.machine.Grant;
import java.lang.System.Logger.Level;
import java.util.function.Consumer;
import java.util.function.Predicate;

/**
 * The last work of the I/O thread of a client that has failed: SPEC.md 13.34.
 *
 * <p>The usual cause is a full heap, which may stay full for longer than a lease. So all steps are
 * created in advance, blocks are interrupted without an allocation, and the steps are repeated
 * until all have succeeded.
 */
final class Breakdown {
  /** Each allocation that fails costs a full collection, so the program gets time in between. */
  private static final long PAUSE_MILLIS = 50;

  private final Driver driver;
  private final Failure failure;
  private final Runnable[] steps;
  private final Runnable lastResort;
  private final Runnable endThreads;
  private boolean logged;

  Breakdown(Driver driver, Failure failure, Workers workers) {
    this.driver = driver;
    this.failure = failure;
    Predicate<Runnable> listIfLoss = failure::listIfLoss;
    Consumer<Grant> interrupt = Handle::interruptBlock;
    Consumer<Grant> tell = Grant::tellLoss;
    Consumer<Grant> callBack = this::callBackIfLate;
    this.steps =
        new Runnable[] {
          () -> driver.stopAndListLocks(listIfLoss),
          () -> failure.forEachListed(interrupt),
          () -> failure.forEachListed(tell),
          this::log,
          driver::endWaits,
          driver::failCalls,
          driver::disconnect,
          workers::startPostponed
        };
    this.lastResort = () -> failure.forEachListed(callBack);
    this.endThreads =
        () -> {
          driver.endThreads();
          workers.startPostponed();
        };
  }

  void run() {
    while (!attemptAll()) {
      attempt(lastResort);
    }
    boolean ended = false;
    while (!ended) {
      ended = attempt(endThreads);
    }
  }

  private boolean attemptAll() {
    boolean succeeded = true;
    for (Runnable step : steps) {
      succeeded &= attempt(step);
    }
    return succeeded;
  }

  private static boolean attempt(Runnable step) {
    try {
      step.run();
      return true;
    } catch (Throwable e) {
      pause();
      return false;
    }
  }

  private static void pause() {
    try {
      Thread.sleep(PAUSE_MILLIS);
    } catch (InterruptedException | OutOfMemoryError ignored) {
      // A stray interrupt only shortens the pause. Its exception needs memory too.
    }
  }

  /** A callback that hangs would hold up the steps, so it runs here only when time is short. */
  private void callBackIfLate(Grant grant) {
    if (grant.isAboutToEnd(driver.now())) {
      Handle.callBackHere(grant);
    }
  }

  private void log() {
    if (!logged) {
      String message = "the client has failed, and its locks are lost: create a new client";
      driver.log().add(Level.ERROR, message, failure.cause());
      logged = true;
    }
  }
}
