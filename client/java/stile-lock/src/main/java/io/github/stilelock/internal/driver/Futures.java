package io.github.stilelock.internal.driver;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.jspecify.annotations.Nullable;

/** Waits for the driver's futures, and throws their exceptions with the caller's stack trace. */
public final class Futures {
  private Futures() {}

  public static <T extends @Nullable Object> T get(CompletableFuture<T> future)
      throws InterruptedException {
    Waits.await(future, Waits.NO_LIMIT);
    return resultOf(future);
  }

  public static <T extends @Nullable Object> T getUninterruptibly(CompletableFuture<T> future) {
    awaitUninterruptibly(future, Waits.NO_LIMIT);
    return resultOf(future);
  }

  /** Returns whether the future completed in time. */
  public static boolean awaitUninterruptibly(CompletableFuture<?> future, Duration timeout) {
    boolean isDone = awaitUninterruptibly(future, timeout.toNanos());
    if (isDone) {
      resultOf(future);
    }
    return isDone;
  }

  private static boolean awaitUninterruptibly(CompletableFuture<?> future, long nanos) {
    long start = System.nanoTime();
    long left = nanos;
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return Waits.await(future, left);
        } catch (InterruptedException e) {
          interrupted = true;
          left = nanos == Waits.NO_LIMIT ? nanos : nanos - (System.nanoTime() - start);
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** The future must be done. */
  private static <T extends @Nullable Object> T resultOf(CompletableFuture<T> future) {
    try {
      return future.join();
    } catch (CompletionException e) {
      if (e.getCause() instanceof Error error) {
        throw error;
      }
      throw (RuntimeException) e.getCause().fillInStackTrace();
    }
  }
}
