package io.github.stilelock;

import io.github.stilelock.internal.machine.Wire;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import org.jspecify.annotations.Nullable;

/**
 * A key as a {@link Lock}, for code that expects one. {@link Stile#asLock} creates it.
 *
 * <p>Unlike a {@link StileLock}, a view is <b>reentrant and owned by a thread</b>. All views of one
 * key from one client are the same lock. A thread cannot change between shared and exclusive while
 * it holds the key. If the thread ends without unlocking, the renewal ends too.
 *
 * <p>Methods that lock throw a {@link StileException} if no server is available. If the lock is
 * lost, the thread is not interrupted: reentering and the last {@link #unlock} throw a {@link
 * LeaseLostException}. Use {@link #current} to hear of the loss at once, and for the token.
 */
public final class LockView implements Lock {
  /** Longer waits, such as {@code Long.MAX_VALUE}, do not fit the protocol. */
  private static final long MAX_WAIT_NANOS = TimeUnit.DAYS.toNanos(10_000);

  /** A thread's hold on a key. */
  record Hold(StileLock lock, int share, long count) {
    Hold plus(int change) {
      return new Hold(lock, share, count + change);
    }
  }

  private final Stile client;
  private final ThreadLocal<Map<String, Hold>> holds;
  private final String key;
  private final LockOptions options;

  LockView(Stile client, ThreadLocal<Map<String, Hold>> holds, String key, LockOptions options) {
    Wire.key(key);
    this.client = client;
    this.holds = holds;
    this.key = key;
    this.options = options.withoutWaitLimit();
  }

  @Override
  public void lock() {
    if (!reenter()) {
      enter(client.acquireUninterruptibly(key, options));
    }
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    Stile.checkInterrupt();
    if (!reenter()) {
      enter(client.acquire(key, options));
    }
  }

  @Override
  public boolean tryLock() {
    return reenter() || enterIfPresent(client.tryOnce(key, options));
  }

  /**
   * {@inheritDoc}
   *
   * <p>Leader elections such as Spring's call this again and again to see whether they still lead.
   * So a reentry has the safety margin of {@link Stile#lead}: it throws a {@link
   * LeaseLostException} if renewals have failed and a third of the lease is left, 10 seconds at
   * most.
   */
  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    Stile.checkInterrupt();
    Hold hold = holds.get().get(key);
    if (hold != null && hold.lock().isHeld() && hold.lock().isInDanger()) {
      throw new LeaseLostException(hold.lock() + " is about to be lost: unlock it first", false);
    }
    Duration wait = Duration.ofNanos(Math.max(0, Math.min(unit.toNanos(time), MAX_WAIT_NANOS)));
    return reenter() || enterIfPresent(client.tryAcquire(key, options.withWait(wait)));
  }

  /**
   * Undoes one call that locked. The last one {@linkplain StileLock#close closes} the lock, and
   * waits for the confirmation even with {@link StileBuilder#fastRelease}.
   *
   * @throws IllegalMonitorStateException if this thread has not locked the key
   */
  @Override
  public void unlock() {
    Hold hold = ownHold();
    if (hold.count() > 1) {
      holds.get().put(key, hold.plus(-1));
    } else {
      var confirmation = hold.lock().startRelease(); // If the stack overflows, the hold stays.
      holds.get().remove(key);
      hold.lock().awaitClose(confirmation);
    }
  }

  /**
   * Returns the lock that this thread holds.
   *
   * @throws IllegalMonitorStateException if this thread has not locked the key
   */
  public StileLock current() {
    return ownHold().lock();
  }

  /** Throws {@link UnsupportedOperationException}. */
  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("Stile has no conditions");
  }

  private Hold ownHold() {
    Hold hold = holds.get().get(key);
    if (hold == null) {
      throw new IllegalMonitorStateException("this thread has not locked \"" + key + "\"");
    }
    return hold;
  }

  private boolean reenter() {
    Hold hold = holds.get().get(key);
    if (hold == null) {
      return false;
    }
    if (hold.share() != options.share()) {
      throw new IllegalStateException(
          "this thread holds \"" + key + "\" with another share: unlock it first");
    }
    if (!hold.lock().isHeld()) {
      throw hold.lock().lossError(hold.lock() + " was lost: unlock it first");
    }
    holds.get().put(key, hold.plus(1));
    return true;
  }

  private boolean enterIfPresent(Optional<StileLock> lock) {
    lock.ifPresent(this::enter);
    return lock.isPresent();
  }

  private void enter(StileLock lock) {
    try {
      lock.ownedBy(Thread.currentThread());
      lock.workBegins(new AtomicBoolean());
      holds.get().put(key, new Hold(lock, options.share(), 1));
    } catch (Throwable e) {
      lock.startRelease();
      throw e;
    }
  }

  /** Views are equal if they are the same lock: of one client and key, with the same share. */
  @Override
  public boolean equals(@Nullable Object other) {
    return other instanceof LockView that
        && client == that.client
        && key.equals(that.key)
        && options.share() == that.options.share();
  }

  @Override
  public int hashCode() {
    return key.hashCode();
  }

  @Override
  public String toString() {
    return "LockView[" + key + "]";
  }
}
