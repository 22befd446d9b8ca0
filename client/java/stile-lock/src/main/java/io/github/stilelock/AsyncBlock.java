package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.internal.driver.Waits;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * A block whose work ends with a future. Its locks are closed when that future is done.
 *
 * <p>The caller gets a future of its own, which completes after the release and reports a loss. A
 * timeout on that future does not stop the work, so it must not end the block.
 */
final class AsyncBlock<T extends @Nullable Object> {
  private final CompletableFuture<T> result;
  private final Driver driver;

  /** Closes the locks. It also keeps them reachable, and so renewed, while the work runs. */
  private final Supplier<CompletableFuture<@Nullable Void>> close;

  /** Gets the work's value on a worker thread, after the release and before the caller does. */
  private final Consumer<@Nullable Object> checkValue;

  private AsyncBlock(
      CompletableFuture<T> result,
      Driver driver,
      Supplier<CompletableFuture<@Nullable Void>> close,
      Consumer<@Nullable Object> checkValue) {
    this.result = result;
    this.driver = driver;
    this.close = close;
    this.checkValue = checkValue;
  }

  /** Implements {@link Stile#callLockedAsync}. */
  static <T extends @Nullable Object> CompletableFuture<T> start(
      Driver driver,
      CompletableFuture<StileLock> acquire,
      Function<StileLock, ? extends CompletionStage<T>> work,
      Consumer<@Nullable Object> checkValue) {
    var result = new CompletableFuture<T>();
    result.whenComplete((value, error) -> acquire.cancel(false));
    acquire.whenComplete((lock, error) -> {
      if (error != null) {
        completeOnWorker(driver, () -> result.completeExceptionally(error));
        return;
      }
      try {
        var block = new AsyncBlock<>(result, driver, lock::closeAsync, checkValue);
        // Without an executor, the caller could come to run the work.
        driver.workers().execute(() -> block.run(lock, work));
      } catch (Throwable noThread) {
        lock.startRelease();
        driver.completeWithoutWorker(() -> result.completeExceptionally(noThread));
      }
    });
    return result;
  }

  private static void completeOnWorker(Driver driver, Runnable completion) {
    try {
      driver.workers().execute(completion);
    } catch (Throwable noThread) {
      driver.completeWithoutWorker(completion);
    }
  }

  private void run(StileLock lock, Function<StileLock, ? extends CompletionStage<T>> work) {
    if (result.isDone()) {
      close.get();
      return;
    }
    try {
      lock.checkHeldBeforeWork();
      lock.workBegins(new AtomicBoolean());
      requireNonNull(work.apply(lock), "the work returned null instead of a CompletionStage")
          .whenComplete(this::end);
    } catch (Throwable e) { // Kotlin throws checked exceptions without declaring them.
      end(null, e);
    }
  }

  /** Returns whether the result of a blocking call's work is a future that is not done. */
  static boolean isUnfinished(@Nullable Object value) {
    if (value instanceof CompletionStage<?> stage) {
      // Not isDone(): a minimal stage is a Future that refuses this call.
      var done = new CompletableFuture<@Nullable Void>();
      stage.whenComplete((result, error) -> done.complete(null));
      return !done.isDone();
    }
    return value instanceof Future<?> future && !future.isDone();
  }

  /** Closes the locks after an unfinished future, and returns the future for the caller. */
  @SuppressWarnings("unchecked")
  static <F> F closeAfter(
      F future, Driver driver, Supplier<CompletableFuture<@Nullable Void>> close) {
    var block =
        new AsyncBlock<@Nullable Object>(new CompletableFuture<>(), driver, close, value -> {});
    boolean replaceable = future.getClass() == CompletableFuture.class;
    if (replaceable) {
      block.forwardCancelTo((Future<?>) future);
    } else {
      block.result.cancel(false); // Nobody gets it, so a loss is logged.
    }
    if (future instanceof CompletionStage<?> stage) {
      stage.whenComplete(block::end);
    } else {
      block.awaitOnWorker((Future<?>) future);
    }
    return replaceable ? (F) block.result : future;
  }

  /** The caller takes the result for the work's own future, which it could cancel itself. */
  private void forwardCancelTo(Future<?> work) {
    result.whenComplete((value, error) -> {
      if (result.isCancelled()) {
        work.cancel(true);
      }
    });
  }

  private void awaitOnWorker(Future<?> future) {
    try {
      driver.workers().execute(() -> await(future));
    } catch (Throwable noThread) {
      await(future); // The work runs, so its lock may be neither released nor left without owner.
    }
  }

  private void await(Future<?> future) {
    try {
      Waits.await(future, Waits.NO_LIMIT); // The caller has the future, and gets its outcome.
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return; // The work may still run, so the key is left to its lease.
    }
    end(null, null);
  }

  private void end(@Nullable T value, @Nullable Throwable error) {
    close
        .get()
        .whenCompleteAsync(
            (none, closeError) -> complete(value, unwrap(error), unwrap(closeError)),
            completion -> completeOnWorker(driver, completion));
  }

  /** As in a blocking call, the work's own exception wins. */
  private void complete(
      @Nullable T value, @Nullable Throwable error, @Nullable Throwable closeError) {
    if (error != null && closeError != null) {
      error.addSuppressed(closeError);
    }
    checkValue.accept(value);
    Throwable failure = error != null ? error : closeError;
    boolean told = failure == null ? result.complete(value) : result.completeExceptionally(failure);
    if (!told && closeError != null) {
      driver.log().releaseFailed(closeError);
    } else if (error != null && closeError instanceof LeaseLostException) {
      driver.log().lossBehind(error, String.valueOf(closeError.getMessage()));
    }
  }

  private static @Nullable Throwable unwrap(@Nullable Throwable error) {
    boolean wrapped = error instanceof CompletionException && error.getCause() != null;
    return wrapped ? error.getCause() : error;
  }
}
