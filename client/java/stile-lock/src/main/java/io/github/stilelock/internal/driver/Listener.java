package io.github.stilelock.internal.driver;

import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * An action for the loss of a lock. It runs once, however often it is told. A future could not do
 * this, because it drops an action for which it gets no memory or thread: SPEC.md 13.34.
 */
final class Listener implements Runnable {
  final @Nullable Listener next;

  private final Executor executor;
  private final Runnable action;
  private boolean mayRunAnywhere;
  private volatile boolean handedOver;
  private boolean begun;

  Listener(Executor executor, Runnable action, boolean mayRunAnywhere, @Nullable Listener next) {
    this.executor = executor;
    this.action = action;
    this.mayRunAnywhere = mayRunAnywhere;
    this.next = next;
  }

  void tell() {
    if (!handedOver) {
      executor.execute(this);
      handedOver = true;
    }
  }

  @Override
  public void run() {
    if (begin()) {
      action.run();
    }
  }

  /** Tries the action once on this thread. If it lacks memory, the executor gets it later. */
  void runHere() {
    if (!mayRunAnywhere) {
      return;
    }
    mayRunAnywhere = false;
    try {
      run();
    } catch (OutOfMemoryError e) {
      reset();
    }
  }

  private synchronized boolean begin() {
    boolean isFirst = !begun;
    begun = true;
    return isFirst;
  }

  private synchronized void reset() {
    begun = false;
    handedOver = false;
  }
}
