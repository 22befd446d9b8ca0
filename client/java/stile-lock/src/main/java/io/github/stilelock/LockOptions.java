package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.stilelock.internal.machine.Terms;
import io.github.stilelock.internal.machine.Wire;
import java.time.Duration;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/**
 * How to acquire and hold a lock. Instances are immutable.
 *
 * <pre>{@code
 * var options = LockOptions.defaults().withWait(Duration.ofSeconds(5)).withShare(3);
 * }</pre>
 *
 * <p>Durations are rounded up to milliseconds, and may be up to 999,999,999 seconds. Values out of
 * range cause an {@link IllegalArgumentException}.
 */
public final class LockOptions {
  private static final LockOptions DEFAULTS =
      new LockOptions(Wire.NO_LIMIT, 0, 1, true, "", Terms.CLIENTS_MAX_HOLD);

  private final long waitMillis;
  private final long leaseMillis;
  private final int share;
  private final boolean renews;
  private final String value;
  private final long maxHoldMillis;

  private LockOptions(
      long waitMillis,
      long leaseMillis,
      int share,
      boolean renews,
      String value,
      long maxHoldMillis) {
    this.maxHoldMillis = maxHoldMillis;
    this.value = value;
    this.waitMillis = waitMillis;
    this.leaseMillis = leaseMillis;
    this.share = share;
    this.renews = renews;
  }

  /** Returns the options of an exclusive lock with the server's default lease, which is renewed. */
  public static LockOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Returns a copy that waits in the queue for at most this long. Zero tries once.
   *
   * <p>By default a call waits without limit. But {@code tryAcquire}, {@code runIfFree} and {@code
   * callIfFree} do not wait, and {@code runOnce} waits for 5 seconds, or longer for a holder that
   * may be dead. {@code lead}, {@code resume} and {@code asLock} ignore the wait.
   */
  public LockOptions withWait(Duration wait) {
    long millis = Wire.millis("wait", wait);
    return new LockOptions(
        millis == 0 ? Wire.NO_QUEUE : millis, leaseMillis, share, renews, value, maxHoldMillis);
  }

  /**
   * Returns a copy with this lease: the time after which the server frees the key if this program
   * dies. Choose several times the longest pause of your JVM. Servers usually default to 30
   * seconds, and grant at most 24 hours (SPEC.md 7).
   */
  public LockOptions withLease(Duration lease) {
    return new LockOptions(
        waitMillis, Wire.positiveMillis("lease", lease), share, renews, value, maxHoldMillis);
  }

  /**
   * Returns a copy that takes one permit of a semaphore. If clients disagree on the number, the
   * smallest counts (SPEC.md 6.7).
   *
   * @param holders how many may hold the key at the same time, 1 to 9,999
   */
  public LockOptions withShare(int holders) {
    if (holders < 1 || holders > Wire.MAX_SHARE) {
      throw new IllegalArgumentException(
          "share is " + holders + ": it must be from 1 to " + Wire.MAX_SHARE);
    }
    return new LockOptions(waitMillis, leaseMillis, holders, renews, value, maxHoldMillis);
  }

  /**
   * Returns a copy that takes a read lock, which any number may hold. An exclusive acquire is the
   * writer: it waits for all readers, and later readers wait behind it. This replaces {@link
   * #withShare}. {@link Stile#lead} and {@link Stile#runOnce} refuse it with an {@link
   * IllegalArgumentException}.
   */
  public LockOptions shared() {
    return new LockOptions(waitMillis, leaseMillis, 0, renews, value, maxHoldMillis);
  }

  /**
   * Returns a copy that limits how long the lock is held, from its grant or resumption. The default
   * is {@linkplain StileBuilder#maxHold the client's}, or no limit. {@link Stile#lead} does not use
   * the client's limit.
   *
   * <p>At the limit the lock counts as lost, and its renewal stops. The key passes on when you
   * close the lock, or when the lease ends (SPEC.md 13.28).
   */
  public LockOptions withMaxHold(Duration limit) {
    long millis = Wire.positiveMillis("maxHold", limit);
    return new LockOptions(waitMillis, leaseMillis, share, renews, value, millis);
  }

  /** Returns a copy whose lease runs out unless you call {@link StileLock#keep}. */
  public LockOptions withoutRenewal() {
    return new LockOptions(waitMillis, leaseMillis, share, false, value, maxHoldMillis);
  }

  /** Like {@link #withValue(byte[])}, with the UTF-8 of a text. */
  public LockOptions withValue(String value) {
    return withValue(value.getBytes(UTF_8));
  }

  /**
   * Returns a copy whose grant carries up to 255 bytes, such as this program's address, for {@link
   * Stile#holder} and {@link Stile#watch} to tell. Every client and operator can read them.
   */
  public LockOptions withValue(byte[] value) {
    return new LockOptions(
        waitMillis, leaseMillis, share, renews, Wire.value(value), maxHoldMillis);
  }

  boolean renews() {
    return renews;
  }

  Terms renewedTerms(String key, boolean inBlock) {
    return terms(key, true, inBlock);
  }

  LockOptions withoutWaitLimit() {
    return new LockOptions(Wire.NO_LIMIT, leaseMillis, share, renews, value, maxHoldMillis);
  }

  Duration waitOr(Duration fallback) {
    return waitMillis == Wire.NO_LIMIT ? fallback : Duration.ofMillis(Math.max(0, waitMillis));
  }

  int share() {
    return share;
  }

  void checkLimitsHolders(String call) {
    if (share == 0) {
      throw new IllegalArgumentException(
          call + " with shared() would run on every machine: remove that option");
    }
  }

  Terms terms(String key) {
    return terms(key, renews, false);
  }

  Terms blockTerms(String key) {
    return terms(key, renews, true);
  }

  private Terms terms(String key, boolean renewed, boolean inBlock) {
    return new Terms(
        Wire.key(key),
        waitMillis,
        leaseMillis,
        share,
        renewed,
        false,
        value,
        maxHoldMillis,
        false,
        inBlock);
  }

  Terms leaderTerms(String key) {
    return new Terms(
        Wire.key(key), Wire.NO_LIMIT, leaseMillis, share, renews, true, value, maxHoldMillis);
  }

  @Override
  public boolean equals(@Nullable Object other) {
    return other instanceof LockOptions that
        && waitMillis == that.waitMillis
        && leaseMillis == that.leaseMillis
        && maxHoldMillis == that.maxHoldMillis
        && share == that.share
        && renews == that.renews
        && value.equals(that.value);
  }

  @Override
  public int hashCode() {
    return Objects.hash(waitMillis, leaseMillis, share, renews, value, maxHoldMillis);
  }

  @Override
  public String toString() {
    return "LockOptions[wait=%s, lease=%s, share=%s, renewal=%s%s]"
        .formatted(
            waitMillis == Wire.NO_LIMIT ? "default" : waitOr(Duration.ZERO),
            leaseMillis == 0 ? "default" : Duration.ofMillis(leaseMillis),
            share == 0 ? "any" : share,
            renews,
            maxHoldMillis > 0 ? ", maxHold=" + Duration.ofMillis(maxHoldMillis) : "");
  }
}
