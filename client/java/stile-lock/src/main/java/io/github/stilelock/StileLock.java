package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.internal.driver.Futures;
import io.github.stilelock.internal.driver.Handle;
import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.driver.Overrun;
import io.github.stilelock.internal.driver.Stack;
import io.github.stilelock.internal.machine.Grant;
import io.github.stilelock.internal.machine.Once;
import io.github.stilelock.internal.machine.Wire;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.LongConsumer;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * A lock that was granted. Close it to release it.
 *
 * <p>This object owns the lock, so any thread may use and close it. The client renews the lease
 * until then, unless it was acquired {@linkplain LockOptions#withoutRenewal without renewal}. If
 * the object is garbage collected first, the client logs a warning and lets the lease run out. The
 * JVM may collect it after the last use of its variable, unless you have called {@link #onLost}.
 *
 * <p>A lock is <em>lost</em> when its lease ends without a renewal, the server no longer knows it,
 * its {@linkplain LockOptions#withMaxHold maxHold} has passed, or the client is closed or has
 * failed. A lost lock stays lost (SPEC.md 13.11). Close it all the same when its work has stopped,
 * because the server may still hold the key. That also works after the client was closed.
 */
public final class StileLock implements AutoCloseable {
  private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(1);
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(5);

  private final Driver driver;
  private final Grant grant;
  private final String key;
  private final boolean shared;
  private final boolean fastRelease;
  private final AtomicBoolean released = new AtomicBoolean();
  private final Handle handle = new Handle(this);

  /** Set before the program gets the lock, if the client has a hook. */
  private Hook.@Nullable Hold hold;

  /** Null unless the client knows of work under this lock. */
  private volatile Overrun.@Nullable Work knownWork;

  StileLock(Driver driver, Grant grant, String key, int share, boolean fastRelease) {
    this.driver = driver;
    this.grant = grant;
    this.key = key;
    this.shared = share != 1;
    this.fastRelease = fastRelease;
    grant.renewFor(handle);
  }

  void reportTo(Hook hook, long waitedNanos) {
    hold = hook.granted(key, grant, waitedNanos);
    listen(hook.background, hold::lost, /* mayRunAnywhere= */ false);
  }

  private void listen(Executor executor, Runnable action, boolean mayRunAnywhere) {
    handle.listen(executor, action, mayRunAnywhere);
    if (lost().isDone()) {
      handle.tellLoss();
    }
  }

  /** Follows {@link #reportTo}, so that a blocked log holds up no event: SPEC.md 13.34. */
  void writeWarning() {
    String warning = grant.takeWarning();
    if (warning != null) {
      driver.log().warn(warning);
    }
  }

  /** Returns the key. */
  public String key() {
    return key;
  }

  /**
   * Returns the fencing token, which is greater than that of every earlier grant. The protected
   * resource should refuse a token below the greatest it has seen (SPEC.md 8.3).
   *
   * <p>The tokens of {@code stiled} are positive. Other servers may use all 64 bits: compare those
   * with {@link Long#compareUnsigned}.
   */
  public long token() {
    return grant.token();
  }

  /** Returns whether others may hold the key at the same time. */
  public boolean isShared() {
    return shared;
  }

  /**
   * Returns whether the lock is neither released nor lost. This reads the clock and asks no server.
   */
  public boolean isHeld() {
    return !expiresIn().isZero();
  }

  /**
   * Returns whether the lock was lost, as opposed to held, released or detached. This reads the
   * clock and asks no server.
   */
  public boolean isLost() {
    return grant.isLost(driver.now());
  }

  /**
   * Returns the time left of the lease, or zero if the lock is not held. The client counts only 99%
   * of a lease, so the server counts no less even if this machine's clock is a little slow.
   */
  public Duration expiresIn() {
    return released.get() ? Duration.ZERO : Duration.ofNanos(grant.remaining(driver.now()));
  }

  /**
   * Returns the lease that the server last granted, which may be shorter than the one requested.
   */
  public Duration lease() {
    return Duration.ofMillis(grant.leaseMillis());
  }

  /**
   * Adds an action that runs once when the lock is lost, or right away if it already is. A release
   * does not run it. The action runs on a worker thread of the client and may block; its exceptions
   * are logged. After this call, the renewal goes on even if nothing refers to this object.
   */
  public void onLost(Runnable action) {
    requireNonNull(action, "action");
    handle.pin(this);
    runAtLoss(action);
  }

  private void runAtLoss(Runnable action) {
    Log log = driver.log(); // The callback must not keep this object reachable.
    CompletableFuture<String> loss = lost();
    Runnable logged =
        () -> {
          try {
            action.run();
          } catch (Throwable e) { // Kotlin's code can throw a checked exception here.
            String message = "an onLost action failed after " + loss.getNow("the loss of its lock");
            log.warnLater("an onLost action failed", message, e);
          }
        };
    listen(driver.workers(), logged, /* mayRunAnywhere= */ true);
  }

  /** From now on, work runs until the lock is released: SPEC.md 13.32. */
  void workBegins(AtomicBoolean hasWarnedOfOverrun) {
    Overrun.Work work = driver.overrun().work(grant, handle, hasWarnedOfOverrun);
    knownWork = work;
    listen(Runnable::run, work::lockWasLost, /* mayRunAnywhere= */ false);
  }

  /** Returns whether this call is the first that releases or detaches the lock. */
  private boolean markReleased() {
    Overrun.Work work = knownWork;
    if (work != null) {
      work.end();
    }
    return !released.getAndSet(true);
  }

  void interruptAtLoss(Interrupter interrupter) {
    Runnable interrupt = interrupter::interrupt;
    handle.interruptWith(interrupt);
    runAtLoss(interrupt);
  }

  /**
   * Replaces the lease with one that counts from now. Later renewals use this duration too. While
   * no server answers, the call waits until the old lease ends.
   *
   * @throws LeaseLostException if the lock is not held
   * @throws InterruptedException if the thread is interrupted; the renewal goes on
   */
  public void keep(Duration lease) throws InterruptedException {
    var kept = driver.keep(grant, Wire.positiveMillis("lease", lease));
    try {
      Futures.get(kept);
    } catch (InterruptedException e) {
      writeWarningAfter(kept);
      throw e;
    }
    writeWarning();
  }

  /**
   * Like {@link #keep}, without blocking. The future completes on a worker thread of the client.
   */
  public CompletableFuture<@Nullable Void> keepAsync(Duration lease) {
    // The caller gets a copy, because a cancelled stage would skip the warning.
    return writeWarningAfter(driver.keep(grant, Wire.positiveMillis("lease", lease))).copy();
  }

  private CompletableFuture<@Nullable Void> writeWarningAfter(
      CompletableFuture<@Nullable Void> kept) {
    return kept.whenCompleteAsync((result, error) -> writeWarning(), driver.workers());
  }

  /**
   * Releases the lock, and waits for a server to confirm that (SPEC.md 13.12). Only the first of
   * all calls that release or close the lock has an effect.
   *
   * @throws LeaseLostException if the lock was lost, so that your work may have overlapped
   *     another's
   * @throws UndeliveredException if no server confirms within 5 seconds; the client goes on sending
   *     the release until the lease ends
   * @throws InterruptedException if the thread is interrupted; the release goes on
   */
  public void release() throws InterruptedException {
    Futures.get(startRelease());
  }

  /**
   * Like {@link #release}, without blocking. The future completes on a worker thread of the client.
   */
  public CompletableFuture<@Nullable Void> releaseAsync() {
    return startRelease().whenCompleteAsync((result, error) -> {}, driver.workers());
  }

  /**
   * Gives up the lock, but has the server keep the key held for this long, even if this program
   * ends. The servers' longest lease limits the delay.
   *
   * @throws LeaseLostException if the lock was lost
   * @throws UndeliveredException if no server confirms within 5 seconds
   */
  public void releaseAfter(Duration delay) {
    long millis = Wire.millis("delay", delay);
    end(() -> millis == 0 ? driver.release(grant) : driver.releaseAfter(grant, millis));
  }

  /** Sends the record. Returns null if the lock was released or detached before. */
  @Nullable CompletableFuture<@Nullable Void> finish(Once once) {
    return markReleased() ? endHold(once::finish) : null;
  }

  private void end(Supplier<CompletableFuture<@Nullable Void>> call) {
    Stack.checkForRelease();
    if (!markReleased()) {
      return;
    }
    boolean confirmed = Futures.awaitUninterruptibly(endHold(call), RELEASE_TIMEOUT);
    checkNotLost();
    if (!confirmed) {
      throw new UndeliveredException(
          "release of %s: no server confirmed it within %d seconds"
              .formatted(grant, RELEASE_TIMEOUT.toSeconds()));
    }
  }

  /**
   * Releases the lock, even if the thread is interrupted. Waits at most one second for the
   * confirmation; after that the release goes on in the background. With {@link
   * StileBuilder#fastRelease} it usually waits only until the release is written, unless the lock
   * was resumed.
   *
   * @throws LeaseLostException if the lock was lost, so that your work may have overlapped
   *     another's
   */
  @Override
  public void close() {
    Stack.checkForRelease();
    endBlock();
  }

  /** A block needs no further check of the stack, because its acquire has made that check. */
  private void endBlock() {
    awaitClose(startRelease(true, driver::execute));
  }

  /** Returns whether the confirmation came in time. A later error is logged. */
  boolean awaitClose(CompletableFuture<@Nullable Void> confirmation) {
    boolean confirmed = Futures.awaitUninterruptibly(confirmation, CLOSE_TIMEOUT);
    if (!confirmed) {
      stopWaitingFor(confirmation);
    }
    return confirmed;
  }

  /** Like {@link #close}, without blocking. The future may complete on any thread. */
  CompletableFuture<@Nullable Void> closeAsync() {
    return awaitCloseAsync(startRelease(true, driver::execute)).thenAccept(confirmed -> {});
  }

  /** Like {@link #awaitClose}, without blocking. */
  CompletableFuture<Boolean> awaitCloseAsync(CompletableFuture<@Nullable Void> confirmation) {
    return confirmation
        .thenApply(none -> true)
        .completeOnTimeout(false, CLOSE_TIMEOUT.toNanos(), TimeUnit.NANOSECONDS)
        .thenApply(confirmed -> {
          if (!confirmed) {
            stopWaitingFor(confirmation);
          }
          return confirmed;
        });
  }

  /** After the client's close, the release of a lost lock waits too: SPEC.md 13.31. */
  private void checkNotLost() {
    if (isLost()) {
      throw loss();
    }
  }

  private LeaseLostException loss() {
    return grant.lossError(lost().getNow(grant.lossMessage(driver.now())));
  }

  /** Returns an error with this message, unless the client has failed and has more to say. */
  LeaseLostException lossError(String message) {
    return driver.failure().hasHappened() ? loss() : new LeaseLostException(message, false);
  }

  private void stopWaitingFor(CompletableFuture<@Nullable Void> confirmation) {
    checkNotLost();
    confirmation.whenCompleteAsync(
        (result, error) -> {
          if (error != null) {
            driver.log().releaseFailed(error);
          }
        },
        driver.workers());
  }

  /**
   * Stops the renewal and gives up this object without a release, so that any client can
   * {@linkplain Stile#resume resume} the lock within its lease. Closing it afterwards does nothing.
   *
   * @return the token, which {@code resume} needs with the key
   * @throws LeaseLostException if the lock was lost; close it then, like any lost lock
   * @throws IllegalStateException if it was released or detached before
   */
  public long detach() {
    Stack.checkForRelease();
    if (released.get()) {
      throw new IllegalStateException(grant + " was released or detached before");
    }
    Futures.getUninterruptibly(endHold(() -> driver.detach(grant)));
    markReleased(); // Not earlier: the release of a lost lock must still be possible.
    return token();
  }

  CompletableFuture<@Nullable Void> startRelease() {
    Stack.checkForRelease();
    return startRelease(false, driver::execute);
  }

  /** Returns what the caller waits for. The executor gets the command for the driver. */
  CompletableFuture<@Nullable Void> startRelease(
      boolean endOfBlock, Consumer<LongConsumer> executor) {
    if (!markReleased()) {
      return CompletableFuture.completedFuture(null);
    }
    if (!endOfBlock || !fastRelease) {
      return endHold(() -> driver.release(grant, null, executor));
    }
    var blockEnd = new CompletableFuture<@Nullable Void>();
    endHold(() -> driver.release(grant, blockEnd, executor))
        .whenComplete((none, error) -> {
          if (error != null) {
            blockEnd.thenRun(() -> reportUnawaited((Exception) error));
          }
        });
    return blockEnd;
  }

  private void reportUnawaited(Exception error) {
    driver.log().releaseFailed(error);
    if (hold != null) {
      hold.releaseFailed(error);
    }
  }

  private CompletableFuture<@Nullable Void> endHold(
      Supplier<CompletableFuture<@Nullable Void>> call) {
    return hold == null ? call.get() : hold.end(call, driver.now());
  }

  void checkHeldBeforeWork() {
    if (!isHeld()) {
      throw lossError(grant + " was lost before the work began");
    }
  }

  void blockReturnedFuture() {
    grant.blockReturnedFuture();
  }

  void ownedBy(Thread owner) {
    handle.ownedBy(owner);
  }

  boolean isInDanger() {
    return grant.isInDanger(driver.now());
  }

  void stopRenewing() {
    driver.stopRenewing(grant);
  }

  CompletableFuture<String> lost() {
    return grant.lost();
  }

  /**
   * Runs work that is interrupted if the lock is lost, and then closes the lock. If the work
   * returns a future, the lock is closed when that is done.
   */
  <T extends @Nullable Object, E extends Exception> T callAndClose(LockedCallable<T, E> work)
      throws E, InterruptedException {
    var interrupter = new Interrupter();
    try (var end = new BlockEnd(this::endBlock);
        interrupter) {
      checkHeldBeforeWork();
      workBegins(new AtomicBoolean());
      interruptAtLoss(interrupter);
      T value = work.call(this);
      if (!AsyncBlock.isUnfinished(value) || released.get()) {
        return value;
      }
      end.cancel();
      blockReturnedFuture();
      // The server may still hold a lost lock, so its release waits for the work too: SPEC.md
      // 13.28.
      boolean lost = isLost();
      T result = AsyncBlock.closeAfter(value, driver, this::closeAsync);
      if (lost) {
        throw loss();
      }
      return result;
    } catch (InterruptedException e) {
      throw interrupter.explain(e, lost(), driver.failure());
    } catch (Exception | Error e) {
      if (isLost()) {
        driver.log().lossBehind(e, grant.lossMessage(driver.now()));
      }
      throw e;
    }
  }

  <E extends Exception> void runAndClose(LockedRunnable<E> work) throws E, InterruptedException {
    this.<@Nullable Void, E>callAndClose(lock -> {
      work.run(lock);
      return null;
    });
  }

  @Override
  public String toString() {
    return grant + " with token " + Long.toUnsignedString(token());
  }
}
