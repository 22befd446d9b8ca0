package io.github.stilelock;

/**
 * Work that runs under a lock.
 *
 * @param <E> the checked exception that the work may throw
 */
@FunctionalInterface
public interface LockedRunnable<E extends Exception> {
  /** Does the work. The client interrupts the thread if the lock is lost. */
  void run(StileLock lock) throws E, InterruptedException;
}
