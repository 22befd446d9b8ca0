package io.github.stilelock.spring;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.StileLock;
import java.util.concurrent.Callable;
import org.jspecify.annotations.Nullable;

/** The lock of the {@link WithLock} method that this thread runs. */
public final class CurrentLock {
  private static final ThreadLocal<@Nullable CurrentLock> INNERMOST = new ThreadLocal<>();

  private final StileLock lock;
  private final NestedFutures nested;
  private final @Nullable CurrentLock enclosing = INNERMOST.get();

  private CurrentLock(StileLock lock, NestedFutures nested) {
    this.lock = lock;
    this.nested = nested;
  }

  /**
   * Returns the lock of the innermost such method, for its token.
   *
   * @throws IllegalStateException if this thread runs none
   */
  public static StileLock get() {
    CurrentLock current = INNERMOST.get();
    if (current == null) {
      throw new IllegalStateException(
          "this thread holds no lock through @WithLock: call the method on the injected bean, not"
              + " on `this`; without Boot's auto-configuration, import WithLockPostProcessor");
    }
    return current.lock;
  }

  static @Nullable CurrentLock find(String key) {
    for (CurrentLock each = INNERMOST.get(); each != null; each = each.enclosing) {
      if (each.lock.key().equals(key)) {
        return each;
      }
    }
    return null;
  }

  StileLock lock() {
    return lock;
  }

  NestedFutures nested() {
    return nested;
  }

  static void checkNoneLost() {
    for (CurrentLock each = INNERMOST.get(); each != null; each = each.enclosing) {
      if (each.lock.isLost()) {
        throw new LeaseLostException(
            each.lock + " was lost before the commit, so the transaction is rolled back", false);
      }
    }
  }

  static @Nullable Object proceed(
      StileLock lock, NestedFutures nested, Callable<@Nullable Object> call) throws Exception {
    var current = new CurrentLock(lock, nested);
    INNERMOST.set(current);
    try {
      return call.call();
    } finally {
      INNERMOST.set(current.enclosing);
    }
  }
}
