package io.github.stilelock.spring;

import io.github.stilelock.StileLock;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * Interrupts the later blocks of a {@link PostponedRelease} if its lock is lost. The client
 * interrupts only the block that has acquired the lock.
 */
final class LossInterrupter {
  private @Nullable Thread running;
  private boolean isLost;
  private boolean hasInterrupted;

  LossInterrupter(StileLock lock) {
    lock.onLost(this::lose);
  }

  /** Runs a block, and then clears the interrupt if it came from here. */
  boolean run(BooleanSupplier block) {
    begin();
    try {
      return block.getAsBoolean();
    } finally {
      end();
    }
  }

  private synchronized void begin() {
    running = Thread.currentThread();
    if (isLost) {
      lose();
    }
  }

  private synchronized void lose() {
    isLost = true;
    // Someone else's pending interrupt must survive the block.
    if (running != null && !running.isInterrupted()) {
      hasInterrupted = true;
      running.interrupt();
    }
  }

  private synchronized void end() {
    running = null;
    if (hasInterrupted) {
      hasInterrupted = false;
      Thread.interrupted();
    }
  }
}
