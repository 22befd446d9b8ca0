package io.github.stilelock.internal.driver;

import org.jspecify.annotations.Nullable;

/** Tells the adapter of a framework that the calling thread is about to run an exclusive block. */
public final class Blocks {
  /** Hears of the blocks of all clients, also of those that are no beans. */
  public interface Observer {
    /** A job is the block of {@code runOnce}. */
    void blockIsCalled(String key, boolean isJob);
  }

  private static volatile @Nullable Observer observer;

  private Blocks() {}

  /** Sets the one observer of this class loader. */
  public static void observeWith(Observer newObserver) {
    observer = newObserver;
  }

  /** Tells the observer, unless the lock is shared. */
  public static void called(String key, int share, boolean isJob) {
    Observer current = observer;
    if (current != null && share == 1) {
      current.blockIsCalled(key, isJob);
    }
  }
}
