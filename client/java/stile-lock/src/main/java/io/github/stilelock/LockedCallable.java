package io.github.stilelock;

import org.jspecify.annotations.Nullable;

/**
 * Work that runs under a lock and has a result.
 *
 * @param <T> the result
 * @param <E> the checked exception that the work may throw
 */
@FunctionalInterface
public interface LockedCallable<T extends @Nullable Object, E extends Exception> {
  /** Does the work. The client interrupts the thread if the lock is lost. */
  T call(StileLock lock) throws E, InterruptedException;
}
