package io.github.stilelock;

/**
 * Work that runs under a lock. It must be finished when it returns: Java discards a future or a
 * {@code Mono} that a lambda of this type returns, and the client can't warn of that. Wait for it
 * in the work, or use {@link Stile#callLockedAsync}.
 *
 * @param <E> the checked exception that the work may throw
 */
@FunctionalInterface
public interface LockedRunnable<E extends Exception> {
  /** Does the work. The client interrupts the thread if the lock is lost. */
  void run(StileLock lock) throws E, InterruptedException;
}
