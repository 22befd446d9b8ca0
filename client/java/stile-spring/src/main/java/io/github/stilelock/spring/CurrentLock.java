package io.github.stilelock.spring;

import io.github.stilelock.StileLock;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;

/** The lock of the {@link WithLock} method that this thread runs. */
public final class CurrentLock {
  private static final ThreadLocal<@Nullable CurrentLock> INNERMOST = new ThreadLocal<>();

  private final StileLock lock;
  private final @Nullable CurrentLock enclosing = INNERMOST.get();

  private CurrentLock(StileLock lock) {
    this.lock = lock;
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

  static @Nullable StileLock find(String key) {
    for (CurrentLock each = INNERMOST.get(); each != null; each = each.enclosing) {
      if (each.lock.key().equals(key)) {
        return each.lock;
      }
    }
    return null;
  }

  static @Nullable Object proceed(StileLock lock, MethodInvocation call) throws Throwable {
    var current = new CurrentLock(lock);
    INNERMOST.set(current);
    try {
      return call.proceed();
    } finally {
      INNERMOST.set(current.enclosing);
    }
  }
}
