package io.github.stilelock.internal.machine;

/**
 * What an acquire asks for. The numbers are those of the wire: SPEC.md 4.1.
 *
 * @param key the bytes of the key
 * @param waitMillis the limit, {@link Wire#NO_LIMIT} or {@link Wire#NO_QUEUE}
 * @param leaseMillis the lease, or 0 for the server's default
 * @param share how many may hold the key, or 0 for any number
 * @param renews whether the client renews the lease
 * @param leads whether the holder hears of a loss before the lease ends, so that it can stop in
 *     time
 * @param value the bytes of the value, or ""
 * @param maxHoldMillis the longest hold, {@link Wire#NO_LIMIT} or {@link #CLIENTS_MAX_HOLD}
 * @param skipsWork whether the caller skips its work if the key is busy, so that the call waits for
 *     its answer: SPEC.md 13.7
 * @param inBlock whether a loss interrupts the holder's work, so that closing waits for its
 *     release: SPEC.md 13.31
 */
public record Terms(
    String key,
    long waitMillis,
    long leaseMillis,
    int share,
    boolean renews,
    boolean leads,
    String value,
    long maxHoldMillis,
    boolean skipsWork,
    boolean inBlock) {
  public static final long CLIENTS_MAX_HOLD = -1;

  public Terms(
      String key,
      long waitMillis,
      long leaseMillis,
      int share,
      boolean renews,
      boolean leads,
      String value,
      long maxHoldMillis) {
    this(key, waitMillis, leaseMillis, share, renews, leads, value, maxHoldMillis, false, leads);
  }

  Terms(
      String key,
      long waitMillis,
      long leaseMillis,
      int share,
      boolean renews,
      boolean leads,
      String value) {
    this(key, waitMillis, leaseMillis, share, renews, leads, value, Wire.NO_LIMIT);
  }

  Terms(String key, long waitMillis, long leaseMillis, int share, boolean renews, boolean leads) {
    this(key, waitMillis, leaseMillis, share, renews, leads, "");
  }

  public Terms withWait(long millis) {
    return new Terms(
        key, millis, leaseMillis, share, renews, leads, value, maxHoldMillis, skipsWork, inBlock);
  }

  /** Returns the terms of work that is skipped if its key is busy. It queues only with a limit. */
  public Terms ifFree() {
    long millis = waitMillis == Wire.NO_LIMIT ? Wire.NO_QUEUE : waitMillis;
    return new Terms(
        key, millis, leaseMillis, share, renews, leads, value, maxHoldMillis, true, inBlock);
  }
}
