package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.internal.driver.Futures;
import io.github.stilelock.internal.driver.Stack;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.LongConsumer;
import org.jspecify.annotations.Nullable;

/** The locks of several keys. {@link Stile#acquireAll} returns it. Close it to release them all. */
public final class LockGroup implements AutoCloseable {
  /** Work that runs under several locks. */
  @FunctionalInterface
  public interface Work<T extends @Nullable Object, E extends Exception> {
    /** Does the work, and returns its result. */
    T call(LockGroup locks) throws E, InterruptedException;
  }

  private final Map<String, StileLock> locks = new LinkedHashMap<>();

  /** Completes with a message when the first lock is lost. */
  final CompletableFuture<String> lost = new CompletableFuture<>();

  private final Driver driver;

  LockGroup(Driver driver) {
    this.driver = driver;
  }

  void add(StileLock lock) {
    locks.put(lock.key(), lock);
    lock.lost().thenAccept(lost::complete);
  }

  /** Returns the lock of each key, which has its token. */
  public Map<String, StileLock> locks() {
    return Collections.unmodifiableMap(locks);
  }

  /** Returns whether all locks are held. */
  public boolean isHeld() {
    return locks.values().stream().allMatch(StileLock::isHeld);
  }

  /** Like {@link StileLock#onLost}. The action runs once, when the first lock is lost. */
  public void onLost(Runnable action) {
    requireNonNull(action, "action");
    var ran = new AtomicBoolean();
    for (StileLock lock : locks.values()) {
      lock.onLost(() -> {
        if (!ran.getAndSet(true)) {
          action.run();
        }
      });
    }
  }

  /** Like {@link StileLock#release}, for all locks. Later errors are suppressed in the first. */
  public void release() throws InterruptedException {
    Futures.get(startRelease(false));
  }

  /** Like {@link StileLock#close}, for all locks. Later errors are suppressed in the first. */
  @Override
  public void close() {
    close(true);
  }

  void close(boolean endOfBlock) {
    CompletableFuture<@Nullable Void> confirmation = startRelease(endOfBlock);
    if (!locks.isEmpty()
        && !locks.values().iterator().next().awaitClose(confirmation)
        && lost.isDone()) {
      throw loss();
    }
  }

  private LeaseLostException loss() {
    return driver.failure().chain(new LeaseLostException(Futures.getUninterruptibly(lost), false));
  }

  private CompletableFuture<@Nullable Void> closeAsync() {
    StileLock first = locks.values().iterator().next();
    return first
        .awaitCloseAsync(startRelease(true))
        .thenAccept(confirmed -> {
          if (!confirmed && lost.isDone()) {
            throw loss();
          }
        });
  }

  private CompletableFuture<@Nullable Void> startRelease(boolean endOfBlock) {
    Stack.checkForRelease();
    var commands = new ArrayList<LongConsumer>(); // One step makes one write.
    CompletableFuture<@Nullable Throwable> error = CompletableFuture.completedFuture(null);
    for (StileLock lock : locks.values()) {
      error =
          error.thenCombine(
              lock.startRelease(endOfBlock, commands::add).handle((none, e) -> e),
              LockGroup::suppress);
    }
    driver.execute(now -> commands.forEach(command -> command.accept(now)));
    return error.thenCompose(e ->
        e == null ? CompletableFuture.completedFuture(null) : CompletableFuture.failedFuture(e));
  }

  private static @Nullable Throwable suppress(@Nullable Throwable first, @Nullable Throwable next) {
    if (first != null && next != null) {
      first.addSuppressed(next);
    }
    return first == null ? next : first;
  }

  <T extends @Nullable Object, E extends Exception> T callAndClose(Work<T, E> work)
      throws E, InterruptedException {
    var interrupter = new Interrupter();
    try (var end = new BlockEnd(this::close);
        interrupter) {
      locks.values().forEach(StileLock::checkHeldBeforeWork);
      var hasWarnedOfOverrun = new AtomicBoolean();
      locks.values().forEach(lock -> lock.workBegins(hasWarnedOfOverrun));
      locks.values().forEach(lock -> lock.interruptAtLoss(interrupter));
      T value = work.call(this);
      if (!AsyncBlock.isUnfinished(value)) {
        return value;
      }
      end.cancel();
      locks.values().forEach(StileLock::blockReturnedFuture);
      return AsyncBlock.closeAfter(value, driver, this::closeAsync);
    } catch (InterruptedException e) {
      throw interrupter.explain(e, lost, driver.failure());
    } catch (Exception | Error e) {
      if (lost.isDone()) {
        driver.log().lossBehind(e, Futures.getUninterruptibly(lost));
      }
      throw e;
    }
  }

  @Override
  public String toString() {
    return "LockGroup" + locks.values();
  }
}
